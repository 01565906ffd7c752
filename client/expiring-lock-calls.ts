import type { ClientState } from './calls/caller.ts';
import { wrongType } from './core/argument-types.ts';
import type { ExtendLockOptions, ReleaseLockOptions } from './recipes/locks/expiring/expiring-locks.ts';

/** A global symbol, because the functions can come from another copy of this package. */
const OWNED_LOCKS = Symbol.for('@quorate/client/owned-locks');

interface Methods {
  extend(name: string, options: ExtendLockOptions): Promise<boolean>;
  release(name: string, options: ReleaseLockOptions): Promise<boolean>;
}

/**
 * Makes an expiring lock end `duration` milliseconds from now. Any process can call it. One name of a `multiLock` extends
 * all its names. The lock's handle follows the new deadline only if it belongs to the same client.
 *
 * @returns False if `owner` does not hold the lock, or holds it without a `duration`.
 * @throws INVALID_ARGUMENT, DEADLINE_EXCEEDED, or UNSUPPORTED on etcd.
 * @example
 * ```ts
 * await client.mutex('order/42').acquire({ duration: 30_000, owner: 'checkout-17' });
 * const isHeld = await extendLock(client, 'order/42', { owner: 'checkout-17', duration: 60_000 });
 * ```
 */
export async function extendLock(
  client: { readonly state: ClientState },
  name: string,
  options: ExtendLockOptions,
): Promise<boolean> {
  return methodsOf('extendLock', client).extend(name, options);
}

/**
 * Releases an expiring lock. Any process can call it. One name of a `multiLock` releases all its names. Inside the `run`
 * callback of that lock, it acts like `lock.release`. Elsewhere, the lock's handle becomes `lost`.
 *
 * @returns False if `owner` does not hold the lock, or holds it without a `duration`.
 * @throws INVALID_ARGUMENT, DEADLINE_EXCEEDED, or UNSUPPORTED on etcd.
 * @example
 * ```ts
 * const wasHeld = await releaseLock(client, 'order/42', { owner: 'checkout-17' });
 * ```
 */
export async function releaseLock(
  client: { readonly state: ClientState },
  name: string,
  options: ReleaseLockOptions,
): Promise<boolean> {
  return methodsOf('releaseLock', client).release(name, options);
}

/** Makes `extendLock` and `releaseLock` on this client call `methods`. */
export function defineOwnedLocks(client: object, methods: Methods): void {
  Object.defineProperty(client, OWNED_LOCKS, { value: methods });
}

function methodsOf(caller: string, client: object): Methods {
  const methods = Reflect.get(Object(client) as object, OWNED_LOCKS) as Methods | undefined;
  if (methods === undefined) throw wrongType(`${caller} takes a client`, client);
  return methods;
}
