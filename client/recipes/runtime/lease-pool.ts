/**
 * Shares leases between the locks of a client, so that acquiring a lock does not also cost a lease request. Up to 900
 * locks with the same TTL and grace period share one lease. A lease that stays unused for its TTL is revoked, and so
 * is a lost lease. Locks with a lock-delay get leases of their own, because the delay can postpone a revocation.
 */
import { CHOSEN_ID, type Lease, type Leases } from '../../api/lease.js';
import { withTimeout } from '../../calls/waiting.js';
import type { LeaseId } from '../../core/ids.js';
import { isQuorateError, isUnavailable, QuorateError } from '../../core/quorate-error.js';
import type { Timer } from '../../lib/clock.js';
import { onAbort } from '../../lib/on-abort.js';
import { randomLeaseId } from '../../wire/lease-wire.js';
import { type RetryDeps, withRetries } from './retry.js';

/** The maximum number of locks per shared lease. It stays below the cluster's limit of 1,000. */
const USERS_MAX = 900;
/** The cluster counts a `multiLock` once for every 16 names. */
const NAMES_PER_USER = 16;
/** The maximum number of calls per client that may wait for a lease, for example during an outage. */
const WAITING_MAX = 65_536;

/** The settings, besides the TTL, in which the users of one lease agree. */
export interface LeaseKind {
  /** The grace period of `releaseOnDisconnect`. */
  readonly grace?: number | undefined;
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
  /** Called if `take` does not return that lease. Resolves with false if the request may remain on the lease. */
  withdraw(): Promise<boolean>;
}

interface Shared {
  /** Identifies the TTL and the {@link LeaseKind}. */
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
  idle: Timer | undefined;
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
  readonly #byKey = new Map<Shared['key'], Shared>();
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
   * Returns a reference to a shared lease with this TTL, retrying until the cluster grants one. Rejects with
   * DEADLINE_EXCEEDED, CANCELED, TOO_MANY_WAITING, LEASE_LOST, LEASE_AT_RISK, or a permanent error of `Leases.grant`.
   */
  async take(ttl: number, timeout: number, signal: AbortSignal | undefined, kind: TakeOptions = {}): Promise<LeaseUse> {
    if (this.#waiting >= WAITING_MAX) {
      throw new QuorateError('TOO_MANY_WAITING', { detail: `at most ${WAITING_MAX} calls may wait for a lease` });
    }
    const shared = this.#shared(ttl, kind);
    const weight = Math.max(1, Math.ceil((kind.nameCount ?? 1) / NAMES_PER_USER));
    shared.users += weight;
    shared.idle?.cancel();
    this.#waiting += 1;
    let early: EarlyRequest | undefined;
    try {
      if (shared.pendingId !== undefined) early = kind.sendEarly?.(shared.pendingId);
      if (early !== undefined) shared.early.add(early);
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
    for (const shared of [...this.#byKey.values()]) {
      shared.idle?.cancel();
      if (shared.users > 0 || shared.lease === undefined) continue;
      this.#drop(shared);
      shared.lease.discard();
    }
  }

  #shared(ttl: number, { grace, lockDelay = 0, takesOverKeys = false, sendEarly }: TakeOptions): Shared {
    const isPlain = grace === undefined && lockDelay === 0 && !takesOverKeys;
    const key = isPlain ? ttl : `${ttl} ${grace} ${lockDelay > 0} ${takesOverKeys}`;
    const known = this.#byKey.get(key);
    if (known !== undefined && known.lease?.state !== 'lost' && known.users < USERS_MAX) return known;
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
        this.#forget(shared);
        throw new QuorateError('CANCELED', { outcome: 'notApplied', detail: 'no call is waiting for the lease' });
      }
      const chosen = isAgain ? undefined : pendingId;
      isAgain = true;
      return this.#grant(ttl, grace, chosen);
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
      idle: undefined,
    };
    this.#byKey.set(key, shared);
    granted.then(
      (lease) => {
        shared.lease = lease;
        shared.pendingId = undefined;
        onAbort(lease.signal, () => (takesOverKeys ? this.#drop(shared) : this.#revoke(shared)));
      },
      () => {
        // The LeaseGrant request failed, so there is no lease to revoke and no idle timer is needed.
        shared.isRetired = true;
        this.#drop(shared);
      },
    );
    return shared;
  }

  /** Idempotent. A failure retires the lease. */
  #withdraw(shared: Shared, early: EarlyRequest): void {
    if (shared.early.delete(early)) void early.withdraw().then((isGone) => isGone || this.#leave(shared, 0, false));
  }

  /** Requests a lease. One that has expired by the time it arrives counts as a timeout, so that the caller retries. */
  async #grant(ttl: number, grace: number | undefined, id: LeaseId | undefined): Promise<Lease> {
    try {
      return await this.#leases.grant({
        ttl,
        [CHOSEN_ID]: id,
        timeout: Math.min(this.#grantMs, ttl),
        ...(grace !== undefined && { releaseOnDisconnect: { grace } }),
      });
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
    if (shared.users > 0 || this.#isClosed) return;
    // A lease that the pool no longer hands out cannot be reused, so revoke it without an idle period.
    if (this.#byKey.get(shared.key) !== shared) this.#revoke(shared);
    else shared.idle = this.#deps.clock.setTimer(() => this.#revoke(shared), shared.ttl);
  }

  #revoke(shared: Shared): void {
    if (shared.isDropped) return;
    this.#drop(shared);
    shared.granted.then((lease) => lease.giveUp()).catch(() => undefined);
  }

  #drop(shared: Shared): void {
    shared.isDropped = true;
    shared.idle?.cancel();
    this.#forget(shared);
  }

  #forget(shared: Shared): void {
    if (this.#byKey.get(shared.key) === shared) this.#byKey.delete(shared.key);
  }
}
