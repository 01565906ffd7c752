/**
 * Sends writes that have a `ttl`. Each key is attached to a lease that the client never renews or revokes. Keys with
 * close deadlines share a lease, but only if that lease is certain to outlast the TTL of each key.
 */
import type { LeaseId } from '../core/ids.ts';
import { elapsedAtMost, type Moment, momentOf } from '../core/lease-deadline.ts';
import { type ErrorCode, errorCodes } from '../core/error-code.ts';
import { markAsKeyLease } from '../core/lock-loss.ts';
import { isQuorateError, QuorateError } from '../core/quorate-error.ts';
import { BoundedMap } from '../lib/bounded-map.ts';
import type { Clock } from '../lib/clock.ts';
import type { Random } from '../lib/random.ts';
import { leaseGrant, leaseTimeToLive, randomLeaseId } from '../wire/lease-wire.ts';
import type { Request } from '../wire/request.ts';
import type { Caller, CallOptions } from './caller.ts';
import { timeLeft, withTimeout } from './waiting.ts';

/** The longest `ttl` of a key: about 100 years. */
export const TTL_MS_MAX = 3_000_000_000_000;
/** Keys per lease. Members delete this many keys in one short step. */
const LEASE_KEYS_MAX = 2_000;
/** The leases that a client remembers for reuse. */
const LEASES_MAX = 4_096;
/**
 * A lease lasts longer than its first key needs by a slack of `ttl / SLACK_DIVISOR`, from SLACK_MS_MIN to SLACK_MS_MAX. A
 * client that writes steadily holds `ttl / slack` leases, so the slack of a very long TTL is `ttl / LONG_SLACK_DIVISOR`.
 */
const SLACK_DIVISOR = 32;
const SLACK_MS_MIN = 1_000;
const SLACK_MS_MAX = 64_000;
const LONG_SLACK_DIVISOR = 1_024;
/** The cluster counts TTLs in whole seconds. */
const SECOND_MS = 1_000;
/** Errors after which a lease is not reused. */
const UNUSABLE: readonly ErrorCode[] = ['LEASE_NOT_FOUND', 'LEASE_TOO_LARGE'];

export interface ExpiringWritesDeps {
  readonly caller: Caller;
  readonly clock: Clock;
  readonly random: Random;
  readonly timeoutMs: number;
  /** Whether the cluster applies this client's writes in order, so that a write can follow its lease grant at once. */
  readonly isExactlyOnce: () => boolean;
}

/** Encodes a write, and calls `leaseFor` for each of its keys that has a TTL. */
export type BuildWrite<Result> = (leaseFor: (ttl: number) => LeaseId) => Request<Result>;

interface SharedLease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** A moment before the grant request was sent. The cluster starts the TTL later. */
  readonly sent: Moment;
  keys: number;
  /** Whether a write on this lease has succeeded. */
  isUsed?: boolean;
  /** Resolves with the error if the grant failed. Undefined until the request is sent. */
  granted?: Promise<QuorateError | undefined>;
}

export class ExpiringWrites {
  readonly #deps: ExpiringWritesDeps;
  /** The leases by slack and deadline. See `formatSlotKey`. */
  readonly #leases = new BoundedMap<string, SharedLease>(LEASES_MAX);

  constructor(deps: ExpiringWritesDeps) {
    this.#deps = deps;
  }

  async call<Result>(build: BuildWrite<Result>, options: CallOptions): Promise<Result> {
    const { caller, clock, timeoutMs, isExactlyOnce } = this.#deps;
    const { signal, timeout = timeoutMs } = options;
    const left = timeLeft(clock, { signal, timeout });
    for (let isRetry = false; ; isRetry = true) {
      const leases: SharedLease[] = [];
      const request = build((ttl) => this.#take(ttl, leases));
      // The grant does not use `signal`, because other writes may share the lease.
      for (const lease of leases) lease.granted ??= this.#grant(lease, Math.max(timeout, timeoutMs));
      const position = caller.writes.begun + 1;
      if (!isExactlyOnce()) await withTimeout(clock, left(), allGranted(leases));
      try {
        const result = await caller.call(request, left());
        for (const lease of leases) lease.isUsed = true;
        return result;
      } catch (error) {
        // The user may have lost the permission for another key on the lease. An unused lease cannot be the reason.
        if (isQuorateError(error, 'PERMISSION_DENIED')) retire(leases.filter(({ isUsed }) => isUsed));
        if (!isQuorateError(error) || !UNUSABLE.includes(error.code) || error.outcome !== 'notApplied') throw error;
        retire(leases);
        await withTimeout(clock, left(), allGranted(leases));
        // A retry would be applied after the later writes of this client, and could overwrite them.
        if (!isRetry && caller.writes.begun === position) continue;
        const isKeyLease = await this.#mayConcern(error, leases, left());
        if (isKeyLease) markAsKeyLease(error);
        throw notApplied(error, isKeyLease && !isRetry);
      }
    }
  }

  /** Returns whether one of `leases` may have caused `error`. etcd does not name the lease, so each one is checked. */
  async #mayConcern(error: QuorateError, leases: readonly SharedLease[], options: CallOptions): Promise<boolean> {
    const { detail } = error;
    if (detail !== '') return leases.some(({ id }) => detail.includes(id));
    const checks = [...new Set(leases)].map(({ id }) =>
      this.#deps.caller.call(leaseTimeToLive(undefined, id, false), options),
    );
    const results = await Promise.allSettled(checks);
    return results.some((result) => result.status === 'rejected' || result.value.remainingMs === undefined);
  }

  /** Returns a lease that lasts `ttl` and at most the slack and one second longer, and adds it to `taken`. */
  #take(ttl: number, taken: SharedLease[]): LeaseId {
    const { clock, random } = this.#deps;
    const at = momentOf(clock);
    const slack = slackOf(ttl);
    const fits = (lease: SharedLease | undefined): boolean => {
      if (lease === undefined || lease.keys >= LEASE_KEYS_MAX) return false;
      const remainingMs = lease.ttlMs - elapsedAtMost(lease.sent, at);
      return remainingMs >= ttl && lease.sent.now + lease.ttlMs - at.now <= ttl + slack + SECOND_MS;
    };
    let lease: SharedLease | undefined;
    for (let step = 0; step <= 2 && lease === undefined; step += 1) {
      const known = this.#leases.get(formatSlotKey(slack, at.now + ttl + step * slack));
      if (fits(known)) lease = known;
    }
    if (lease === undefined) {
      const id = randomLeaseId(random);
      lease = { id, ttlMs: Math.ceil((ttl + slack) / SECOND_MS) * SECOND_MS, sent: at, keys: 0 };
      this.#leases.set(formatSlotKey(slack, at.now + lease.ttlMs), lease);
    }
    lease.keys += 1;
    taken.push(lease);
    return lease.id;
  }

  async #grant(lease: SharedLease, timeout: number): Promise<QuorateError | undefined> {
    try {
      await this.#deps.caller.call(leaseGrant(lease.ttlMs, lease.id), { timeout });
      return undefined;
    } catch (error) {
      retire([lease]);
      return error as QuorateError;
    }
  }
}

/** Keeps later writes from using the leases. */
function retire(leases: readonly SharedLease[]): void {
  for (const lease of leases) lease.keys = LEASE_KEYS_MAX;
}

/** Returns a power of two times SLACK_MS_MIN, so that similar TTLs have the same slack. */
function slackOf(ttl: number): number {
  let slack = SLACK_MS_MIN;
  const most = Math.max(Math.min(ttl / SLACK_DIVISOR, SLACK_MS_MAX), ttl / LONG_SLACK_DIVISOR);
  while (2 * slack <= most) slack *= 2;
  return slack;
}

/** Names the interval of length `slack` that contains `deadline`. */
function formatSlotKey(slack: number, deadline: number): string {
  return `${slack} ${Math.floor(deadline / slack)}`;
}

/** Rejects with the first error of a grant. */
async function allGranted(leases: readonly SharedLease[]): Promise<void> {
  for (const { granted } of leases) {
    const error = await granted;
    if (error !== undefined) throw notApplied(error, errorCodes[error.code].outcome === 'unknown' || error.retryable);
  }
}

/** Returns the error of a write that had no effect because it had no lease. */
function notApplied(cause: QuorateError, retryable: boolean): QuorateError {
  const { code, detail, attempts, member } = cause;
  return new QuorateError(code, { outcome: 'notApplied', retryable, detail, attempts, member, cause });
}
