/**
 * Shares leases between the locks of a client, so that acquiring a lock does not also cost a lease request. Up to 900
 * locks with the same terms share one lease. An unused lease is revoked after a while, and a lost
 * lease at once. Locks with a lock-delay get leases of their own, because the delay can postpone a revocation.
 */
import { type Lease, type Leases, POOLED, type PooledLease } from '../../api/lease.ts';
import { withTimeout } from '../../calls/waiting.ts';
import type { LeaseId } from '../../core/ids.ts';
import { grantOptionsOf, type LeaseTerms } from '../../core/lease-terms.ts';
import { isQuorateError, isUnavailable, QuorateError } from '../../core/quorate-error.ts';
import type { Timer } from '../../lib/clock.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { randomLeaseId } from '../../wire/lease-wire.ts';
import { retryCleanup } from './cleanup.ts';
import { type RetryDeps, withRetries } from './retry.ts';

/** The maximum number of locks per shared lease. It stays below the cluster's limit of 1,000. */
const USERS_MAX = 900;
/** The cluster counts a `multiLock` once for every 16 names. */
const NAMES_PER_USER = 16;
/** The maximum number of calls per client that may wait for a lease, for example during an outage. */
const WAITING_MAX = 65_536;
/** An unused lease is kept for its TTL, but at most this long, and only the most recently used ones are kept. */
const IDLE_MS_MAX = 60_000;
const IDLE_LEASES_MAX = 8;

/** The settings, besides the terms, in which the users of one lease agree. */
interface LeaseKind {
  readonly lockDelay?: number | undefined;
  /** The number of locks that this user acquires together. Users of one lease may differ in it. Default: 1. */
  readonly nameCount?: number;
  /** Lets a lost lease expire, so that its users can move their keys to the next lease without a gap. */
  readonly takesOverKeys?: boolean;
}

export interface TakeOptions extends LeaseKind {
  /** Called if the lease request is still in flight, to send a request that uses the lease right behind it. */
  readonly sendEarly?: ((lease: LeaseId) => EarlyRequest | undefined) | undefined;
}

interface EarlyRequest {
  /** Called if `take` does not return that lease. Idempotent. Rejects if the request may remain on the lease. */
  withdraw(): Promise<void>;
}

interface Shared {
  /** Identifies the terms and the {@link LeaseKind}. */
  readonly key: number | string;
  readonly ttl: number;
  readonly granted: Promise<Lease>;
  lease: Lease | undefined;
  /** The ID that the client has chosen for the first lease request, while that request is pending. */
  pendingId: LeaseId | undefined;
  /** The requests that were sent with `pendingId`, each until it is withdrawn or its `take` succeeds. */
  readonly early: Set<EarlyRequest>;
  users: number;
  /** See {@link LeaseUse.isRetired}. */
  isRetired: boolean;
  /** True once the lease is given up or left to expire, or if it was never granted. */
  isDropped?: true;
}

/** A reference to a shared lease, held by one lock holder, barrier participant or cron run. */
export interface LeaseUse {
  readonly lease: Lease;
  /** True if a failed cleanup may have left a lock or key on the lease. It gets no new users, and is then revoked. */
  readonly isRetired: boolean;
  /** Drops this reference. Idempotent. If a lock or key may still be on the lease, pass false to retire the lease. */
  end(isClean: boolean): void;
}

export class LeasePool {
  readonly #leases: Pick<Leases, 'grant'>;
  readonly #deps: RetryDeps;
  /** The leases that accept further users. The first one gets them, so that the others become unused. */
  readonly #byKey = new Map<Shared['key'], Set<Shared>>();
  /** The unused leases, oldest first, with the timers that revoke them. */
  readonly #idle = new Map<Shared, Timer>();
  /** The timeout of one lease grant request. */
  readonly #grantMs: number;
  #waiting = 0;
  #isClosed = false;

  constructor(leases: Pick<Leases, 'grant'>, deps: RetryDeps, grantMs: number) {
    this.#leases = leases;
    this.#deps = deps;
    this.#grantMs = grantMs;
  }

  /**
   * Returns a reference to a shared lease with these terms, retrying until the cluster grants one. Rejects with
   * DEADLINE_EXCEEDED, CANCELED, TOO_MANY_WAITING, LEASE_LOST, LEASE_AT_RISK, or a permanent error of `Leases.grant`.
   */
  async take(
    terms: LeaseTerms,
    timeout: number,
    signal: AbortSignal | undefined,
    kind: TakeOptions = {},
  ): Promise<LeaseUse> {
    if (this.#waiting >= WAITING_MAX) {
      throw new QuorateError('TOO_MANY_WAITING', { detail: `at most ${WAITING_MAX} calls may wait for a lease` });
    }
    const shared = this.#shared(terms, kind);
    const weight = Math.max(1, Math.ceil((kind.nameCount ?? 1) / NAMES_PER_USER));
    shared.users += weight;
    if (shared.users >= USERS_MAX) this.#forget(shared);
    this.#endIdle(shared);
    this.#waiting += 1;
    let early: EarlyRequest | undefined;
    try {
      if (shared.pendingId !== undefined) early = kind.sendEarly?.(shared.pendingId);
      if (early !== undefined) shared.early.add(early);
      if (shared.lease?.isInGrace === true) await shared.lease.whenDecided({ timeout: Math.max(1, timeout), signal });
      const ready = signal?.aborted === true ? undefined : shared.lease;
      const lease = ready ?? (await withTimeout(this.#deps.clock, { timeout, signal }, shared.granted));
      lease.assertAlive();
      if (early !== undefined) shared.early.delete(early);
      return this.#use(shared, lease, weight);
    } catch (error) {
      if (early !== undefined) this.#withdraw(shared, early);
      this.#leave(shared, weight, true);
      // The outcome of the lease request does not concern the caller, whose own request is unsent or withdrawn.
      throw isQuorateError(error, 'CLOSED')
        ? new QuorateError('CLOSED', { detail: error.detail, outcome: 'notApplied' })
        : error;
    } finally {
      this.#waiting -= 1;
    }
  }

  /** Cancels the idle timers and discards the unused leases. The client revokes the other leases itself. */
  close(): void {
    this.#isClosed = true;
    for (const shared of [...this.#idle.keys()]) {
      this.#endIdle(shared);
      if (shared.lease === undefined) continue;
      this.#drop(shared);
      shared.lease.discard();
    }
  }

  #shared(terms: LeaseTerms, { lockDelay = 0, takesOverKeys = false, sendEarly }: TakeOptions): Shared {
    const { ttl, reconnectMs, outageGraceMs } = terms;
    const isPlain = reconnectMs === undefined && outageGraceMs === undefined && lockDelay === 0 && !takesOverKeys;
    // The cluster counts TTLs in whole seconds.
    const seconds = Math.ceil(ttl / 1_000);
    const key = isPlain ? seconds : `${seconds} ${reconnectMs} ${outageGraceMs} ${lockDelay > 0} ${takesOverKeys}`;
    for (const known of this.#byKey.get(key) ?? []) if (known.lease?.state !== 'lost') return known;
    const pendingId = sendEarly && randomLeaseId(this.#deps.random);
    let isAgain = false;
    const retryIf = (error: QuorateError): boolean => error.code === 'LEASE_EXISTS' || isUnavailable(error);
    const granted = withRetries(this.#deps, { retryIf }, () => {
      if (isAgain) {
        // The failed request may still have created its lease, with the locks of the early requests.
        shared.pendingId = undefined;
        for (const early of shared.early) this.#withdraw(shared, early);
      }
      if (isAgain && shared.users === 0) {
        this.#drop(shared);
        throw new QuorateError('CANCELED', { outcome: 'notApplied', detail: 'no call is waiting for the lease' });
      }
      const chosen = isAgain ? undefined : pendingId;
      isAgain = true;
      return this.#grant(terms, { id: chosen, isUnused: () => shared.users === 0 });
    });
    const shared: Shared = {
      key,
      ttl,
      granted,
      lease: undefined,
      pendingId,
      early: new Set(),
      users: 0,
      isRetired: false,
    };
    this.#offer(shared);
    granted.then(
      (lease) => {
        shared.lease = lease;
        shared.pendingId = undefined;
        onAbort(lease.signal, () => (takesOverKeys ? this.#drop(shared) : this.#revoke(shared)));
        // After an update of the cluster, new users get a lease whose grace the leader knows.
        if (lease.outage?.isStored === false) this.#retireLater(shared, lease);
      },
      () => {
        // The LeaseGrant request failed, so there is no lease to revoke and no idle timer is needed.
        shared.isRetired = true;
        this.#drop(shared);
      },
    );
    return shared;
  }

  #retireLater(shared: Shared, { signal }: Lease): void {
    const timer = this.#deps.clock.setTimer(() => this.#leave(shared, 0, false), IDLE_MS_MAX);
    onAbort(signal, () => timer.cancel());
  }

  /** Idempotent. A failure retires the lease. */
  #withdraw(shared: Shared, early: EarlyRequest): void {
    if (!shared.early.delete(early)) return;
    void early.withdraw().catch(async () => {
      this.#leave(shared, 0, false);
      const lease = await shared.granted.catch(() => undefined);
      if (lease !== undefined) await retryCleanup(this.#deps, lease, () => early.withdraw());
    });
  }

  /** Requests a lease. One that has expired by the time it arrives counts as a timeout, so that the caller retries. */
  async #grant(terms: LeaseTerms, pooled: PooledLease): Promise<Lease> {
    try {
      const options = { ...grantOptionsOf(terms), timeout: Math.min(this.#grantMs, terms.ttl), [POOLED]: pooled };
      return await this.#leases.grant(options);
    } catch (error) {
      if (!isQuorateError(error, 'LEASE_LOST') && !isQuorateError(error, 'LEASE_AT_RISK')) throw error;
      throw new QuorateError('DEADLINE_EXCEEDED', {
        detail: 'the lease expired before the response arrived',
        cause: error,
      });
    }
  }

  #use(shared: Shared, lease: Lease, weight: number): LeaseUse {
    let isOver = false;
    return {
      lease,
      get isRetired() {
        return shared.isRetired;
      },
      end: (isClean) => {
        if (isOver) return;
        isOver = true;
        this.#leave(shared, weight, isClean);
      },
    };
  }

  #leave(shared: Shared, weight: number, isClean: boolean): void {
    shared.users -= weight;
    if (!isClean) {
      shared.isRetired = true;
      this.#forget(shared);
    }
    const isUsable = !shared.isRetired && !shared.isDropped;
    if (isUsable && shared.users < USERS_MAX) this.#offer(shared);
    if (shared.users > 0 || this.#isClosed) return;
    if (!isUsable) return this.#revoke(shared);
    const [oldest] = this.#idle.keys();
    if (oldest !== undefined && this.#idle.size >= IDLE_LEASES_MAX) this.#revoke(oldest);
    const idleMs = Math.min(shared.ttl, IDLE_MS_MAX);
    this.#idle.set(
      shared,
      this.#deps.clock.setTimer(() => this.#revoke(shared), idleMs),
    );
  }

  #endIdle(shared: Shared): void {
    this.#idle.get(shared)?.cancel();
    this.#idle.delete(shared);
  }

  #revoke(shared: Shared): void {
    if (shared.isDropped) return;
    this.#drop(shared);
    shared.granted.then((lease) => lease.giveUp()).catch(() => undefined);
  }

  #drop(shared: Shared): void {
    shared.isDropped = true;
    this.#endIdle(shared);
    this.#forget(shared);
  }

  #offer(shared: Shared): void {
    this.#byKey.set(shared.key, (this.#byKey.get(shared.key) ?? new Set<Shared>()).add(shared));
  }

  #forget(shared: Shared): void {
    const offered = this.#byKey.get(shared.key);
    if (offered?.delete(shared) === true && offered.size === 0) this.#byKey.delete(shared.key);
  }
}
