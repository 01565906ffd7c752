/** The options that make a lock expire, and their validation. */
import { DURATION_MS_MAX } from '../../../../common/lock-duration.ts';
import { invalid } from '../../../core/numbers.ts';
import { invalidArgument } from '../../../core/quorate-error.ts';

/** Options of `mutex` and `multiLock` for a lock that ends after a fixed time, like a lock in Redis. */
export interface ExpiryOptions {
  /**
   * The lock ends this many milliseconds after its grant or its last `extendLock`, at most 7 days. It is not renewed, and
   * it outlasts `client.close` and the process. It excludes `ttl`, `lease`, `outageGrace`, `releaseOnDisconnect` and
   * `keepFor`. Default: none, so the client renews the lock until it is released.
   */
  readonly duration?: number;
  /**
   * The ID with which any process can call `extendLock`, `releaseLock` and `attach`, at most 128 characters. It needs
   * `duration`, and is no secret. While an owner holds or awaits the lock, its `tryAcquire` returns null and its `acquire`
   * rejects with GRANT_OWNED. Default: a random ID, which is the `owner` of the grant.
   */
  readonly owner?: string;
}

/** The options that only a renewed lock can honor. */
const LEASE_OPTIONS = ['ttl', 'lease', 'outageGrace', 'releaseOnDisconnect'] as const;

/** Returns whether `options` request an expiring lock. Throws INVALID_ARGUMENT for an `owner` without a `duration`. */
export function isExpiring({ duration, owner }: ExpiryOptions): boolean {
  if (duration === undefined && owner !== undefined)
    throw invalidArgument(
      '"owner" needs "duration": add it for an expiring lock, or describe the holder in "metadata"',
    );
  return duration !== undefined;
}

/** Throws INVALID_ARGUMENT for an option that contradicts `duration`. */
export function checkNoLeaseOptions(options: { readonly [Name in (typeof LEASE_OPTIONS)[number]]?: unknown }): void {
  const name = LEASE_OPTIONS.find((one) => options[one] !== undefined && options[one] !== false);
  if (name !== undefined)
    throw invalidArgument(`"duration" cannot be combined with "${name}", because an expiring lock is not renewed`);
}

/** Returns a duration in whole milliseconds. Throws INVALID_ARGUMENT. */
export function durationOf(duration: unknown): number {
  if (!(typeof duration === 'number' && duration > 0 && duration <= DURATION_MS_MAX))
    throw invalid(`duration must be above 0 and at most ${DURATION_MS_MAX} (7 days), in milliseconds`, duration);
  return Math.ceil(duration);
}

/** Throws INVALID_ARGUMENT. The member checks the length. */
export function checkOwner(owner: unknown): asserts owner is string {
  // UTF-8 would turn different lone surrogates into the same owner.
  if (typeof owner !== 'string' || owner === '' || /\p{Surrogate}/u.test(owner))
    throw invalid('owner must be a non-empty string of well-formed Unicode', owner);
}
