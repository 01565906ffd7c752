/**
 * Leases that the grants of a client share: one for each ttl and 900 grants, so that taking a lock does not take a lease as
 * well. A lease that nobody uses for its ttl is revoked.
 */
import type { Lease, Leases } from '../api/lease.js';
import { withTimeout } from '../calls/with-timeout.js';
import { isQuorateError, QuorateError } from '../core/quorate-error.js';
import type { Timer } from '../lib/clock.js';
import { type AskPorts, untilAnswered } from './retry.js';

/** Of one lease: members take at most 1,000 grants on it. */
const USERS_MAX = 900;
/** Of a client: how many may wait for a lease, while the cluster is away. */
const WAITING_MAX = 65_536;

interface Shared {
  readonly granted: Promise<Lease>;
  lease: Lease | undefined;
  users: number;
  /** Nobody new gets it: something may hang on it that nobody knows of. */
  isRetired: boolean;
  idle: Timer | undefined;
}

/** One use of a shared lease. */
export interface LeaseUse {
  readonly lease: Lease;
  /** Something may hang on it that nobody knows of: it is to end soon. */
  readonly isRetired: boolean;
  /** `isClean`: nothing hangs on it any more on account of this use. Safe to call again. */
  end(isClean: boolean): void;
}

export class LeasePool {
  readonly #leases: Pick<Leases, 'grant'>;
  readonly #ports: AskPorts;
  readonly #byTtl = new Map<number, Shared>();
  /** How long one attempt to get a lease takes at most. */
  readonly #grantMs: number;
  #waiting = 0;
  #isClosed = false;

  constructor(leases: Pick<Leases, 'grant'>, ports: AskPorts, grantMs: number) {
    this.#leases = leases;
    this.#ports = ports;
    this.#grantMs = grantMs;
  }

  /**
   * Waits until the cluster grants one. Rejects with DEADLINE_EXCEEDED after `timeout`, with CANCELED when the signal is
   * aborted first, with TOO_MANY_WAITING, and with what `Leases.grant` rejects with and no waiting mends.
   */
  async take(ttl: number, timeout: number, signal: AbortSignal | undefined): Promise<LeaseUse> {
    if (this.#waiting >= WAITING_MAX) {
      throw new QuorateError('TOO_MANY_WAITING', { detail: `at most ${WAITING_MAX} wait for a lease at a time` });
    }
    const shared = this.#shared(ttl);
    shared.users += 1;
    shared.idle?.cancel();
    this.#waiting += 1;
    try {
      const lease = await withTimeout(this.#ports.clock, { timeout, signal }, shared.granted);
      lease.assertAlive();
      return this.#use(ttl, shared, lease);
    } catch (error) {
      this.#leave(ttl, shared, true);
      throw error;
    } finally {
      this.#waiting -= 1;
    }
  }

  /** The client ends its leases itself: nothing is left to wait for, and no timer may keep the process alive. */
  close(): void {
    this.#isClosed = true;
    for (const { idle } of this.#byTtl.values()) idle?.cancel();
  }

  #shared(ttl: number): Shared {
    const known = this.#byTtl.get(ttl);
    if (known !== undefined && known.lease?.state !== 'lost' && known.users < USERS_MAX) return known;
    let isAgain = false;
    const granted = untilAnswered(this.#ports, {}, () => {
      if (isAgain && shared.users === 0) {
        this.#forget(ttl, shared);
        throw new QuorateError('CANCELED', { outcome: 'notApplied', detail: 'nobody waits for the lease any more' });
      }
      isAgain = true;
      return this.#grant(ttl);
    });
    const shared: Shared = { granted, lease: undefined, users: 0, isRetired: false, idle: undefined };
    this.#byTtl.set(ttl, shared);
    granted.then(
      (lease) => {
        shared.lease = lease;
      },
      () => {
        // There is nothing to revoke, and nobody to wait for.
        shared.isRetired = true;
        this.#forget(ttl, shared);
      },
    );
    return shared;
  }

  /** One that took its whole ttl to be granted is as good as none: then another one is asked for. */
  async #grant(ttl: number): Promise<Lease> {
    try {
      return await this.#leases.grant({ ttl, timeout: Math.min(this.#grantMs, ttl) });
    } catch (error) {
      if (!isQuorateError(error, 'LEASE_LOST') && !isQuorateError(error, 'LEASE_AT_RISK')) throw error;
      throw new QuorateError('DEADLINE_EXCEEDED', { detail: 'the lease was granted too late', cause: error });
    }
  }

  #use(ttl: number, shared: Shared, lease: Lease): LeaseUse {
    let isOver = false;
    return {
      lease,
      get isRetired() {
        return shared.isRetired;
      },
      end: (isClean) => {
        if (isOver) return;
        isOver = true;
        this.#leave(ttl, shared, isClean);
      },
    };
  }

  #leave(ttl: number, shared: Shared, isClean: boolean): void {
    shared.users -= 1;
    if (!isClean) {
      shared.isRetired = true;
      this.#forget(ttl, shared);
    }
    if (shared.users > 0 || this.#isClosed) return;
    // Nobody new gets one that was retired, lost or full.
    if (this.#byTtl.get(ttl) !== shared) this.#revoke(ttl, shared);
    else shared.idle = this.#ports.clock.setTimer(() => this.#revoke(ttl, shared), ttl);
  }

  #revoke(ttl: number, shared: Shared): void {
    this.#forget(ttl, shared);
    // It ends by itself where that fails.
    shared.granted.then((lease) => lease.revoke()).catch(() => undefined);
  }

  #forget(ttl: number, shared: Shared): void {
    if (this.#byTtl.get(ttl) === shared) this.#byTtl.delete(ttl);
  }
}
