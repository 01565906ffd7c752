import { wrongType } from '../core/argument-types.ts';
import type { ClientState } from '../calls/caller.ts';

/**
 * Returns true from the client's first connection until `close`, without a request. Use it in a readiness probe: it
 * stays true in an outage of the cluster, which would otherwise take all instances of the application out of service.
 *
 * @example
 * ```ts
 * app.get('/ready', (request, response) => response.sendStatus(isReady(client) ? 200 : 503));
 * ```
 */
export function isReady(client: { readonly state: ClientState }): boolean {
  if (client === undefined || client === null) throw wrongType('isReady takes a client', client);
  const { state } = client;
  return state === 'connected' || state === 'leaderless' || state === 'reconnecting';
}
