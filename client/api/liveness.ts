/** The public side of liveness. `recipes/supervision/unfinished-callbacks.ts` decides it. */
import type { ClientState } from '../calls/caller.ts';
import { wrongType } from '../core/argument-types.ts';

/** A global symbol, because `isLive` can come from another copy of this package. */
const IS_LIVE = Symbol.for('@quorate/client/is-live');

/**
 * Returns false if a hung callback has blocked work for 30 s, and only a restart of this process would end that: the
 * callback keeps a nested lock, or the process waits for it. The client logs the reason. Use it in a liveness probe: it
 * sends no request, and is true in an outage of the cluster and after `close`.
 *
 * @throws INVALID_ARGUMENT if `client` is no client.
 * @example
 * ```ts
 * app.get('/live', (request, response) => response.sendStatus(isLive(client) ? 200 : 503));
 * ```
 */
export function isLive(client: { readonly state: ClientState }): boolean {
  const check: unknown = Reflect.get(Object(client) as object, IS_LIVE);
  if (typeof check !== 'function') throw wrongType('isLive takes a client', client);
  return check() === true;
}

/** Makes `isLive(client)` return the result of `check`. */
export function defineLiveness(client: object, check: () => boolean): void {
  // A proxy of the client may return a bound copy of a function only if its property is configurable.
  Object.defineProperty(client, IS_LIVE, { value: check, configurable: true });
}
