/**
 * Removes a client's ended leases from the cluster. A plain revocation skips the lock-delay, so a lease that ends under
 * the holder of such a lock needs a forced one. In the background, the lease is instead
 * emptied of everything else, and then expires or is revoked after the delay.
 */
import type { Caller, CallOptions } from '../calls/caller.ts';
import { retryLoop } from '../calls/retry-loop.ts';
import { orAborted, pause } from '../calls/waiting.ts';
import type { LeaseId } from '../core/ids.ts';
import { CLOCK_DRIFT } from '../core/lease-deadline.ts';
import { isQuorateError, isUnavailable, type QuorateError } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import type { Random } from '../lib/random.ts';
import { grantRelease } from '../wire/grant-wire.ts';
import { leaseRevoke, leaseTimeToLive, type RevokeFlags } from '../wire/lease-wire.ts';
import type { Requests } from './requests.ts';

export interface RevokerDeps {
  readonly caller: Caller;
  readonly requests: Requests;
  readonly clock: Clock;
  readonly random: Random;
}

/** A lease that the client no longer renews. */
export interface EndedLease extends Pick<RevokeFlags, 'lost' | 'blocked' | 'canceled'> {
  readonly id: LeaseId;
  /** The end of the longest lock-delay, on the client's clock. */
  readonly revocableAt: number;
  /** The earliest time at which the lease expires by itself, if that is known. */
  readonly expiresAt?: number;
  /** The IDs of the acquire requests that need no lock-delay. */
  readonly undelayed: readonly string[];
}

/** The acquire requests on one lease, each with the lock-delay that is due if the lease ends now. */
export class LeaseLocks {
  /** True once a request with a lock-delay has used the lease. Its grant can arrive after a revocation was sent. */
  mayDelay = false;
  readonly #delays = new Map<string, number>();
  /** The requests that have not been granted. */
  readonly #waits = new Map<string, 'waiting' | 'timedOut'>();

  get isEmpty(): boolean {
    return this.#delays.size === 0;
  }

  get longestDelayMs(): number {
    return [...this.#delays.values()].reduce((longest, ms) => Math.max(longest, ms), 0);
  }

  add(attempt: string): void {
    this.#delays.set(attempt, 0);
    this.#waits.set(attempt, 'waiting');
  }

  /** @internal Records how the wait of a request has ended. */
  endWait(attempt: string, end: 'granted' | 'timedOut'): void {
    if (end === 'granted') this.#waits.delete(attempt);
    else this.#waits.set(attempt, end);
  }

  setDelay(attempt: string, ms: number): void {
    if (this.#delays.has(attempt)) this.#delays.set(attempt, ms);
  }

  delete(attempt: string): void {
    this.#delays.delete(attempt);
    this.#waits.delete(attempt);
  }

  toEnded(id: LeaseId, now: number): EndedLease {
    const undelayed = [...this.#delays].flatMap(([attempt, ms]) => (ms === 0 ? attempt : []));
    const isCanceled = this.#waits.size > 0 && ![...this.#waits.values()].includes('timedOut');
    return { id, revocableAt: now + withDrift(this.longestDelayMs), undelayed, ...(isCanceled && { canceled: true }) };
  }
}

/** Returns how long the client must wait so that `ms` have certainly passed on other clocks. */
export function withDrift(ms: number): number {
  return Math.ceil(ms * (1 + CLOCK_DRIFT));
}

export class LeaseRevoker {
  readonly #deps: RevokerDeps;
  /** The leases that are being given up. An outage adds only leases that the client held before it. */
  readonly #pending = new Map<EndedLease, Promise<void>>();
  readonly #closing = new AbortController();

  constructor(deps: RevokerDeps) {
    this.#deps = deps;
  }

  /** Returns the lease with this ID, if it is being given up. */
  find(id: LeaseId): EndedLease | undefined {
    return [...this.#pending.keys()].find((lease) => lease.id === id);
  }

  /** Makes one attempt to revoke `lease`. */
  async revoke(lease: EndedLease, options: CallOptions): Promise<void> {
    if (this.#delayLeft(lease) <= 0) return this.revokeNow(lease.id, options, lease);
    try {
      await Promise.all([
        ...this.#releaseUndelayed(lease, options),
        this.#deps.caller.call(leaseRevoke(lease.id, { ...lease, forced: true }), options),
      ]);
    } catch (error) {
      if (isQuorateError(error, 'LEASE_NOT_FOUND')) return;
      void this.giveUp(lease);
      throw error;
    }
  }

  /** Revokes a lease at once. Also resolves if the lease does not exist. */
  async revokeNow(id: LeaseId, options: CallOptions, flags: RevokeFlags): Promise<void> {
    try {
      await this.#deps.caller.call(leaseRevoke(id, flags), options);
    } catch (error) {
      if (!isQuorateError(error, 'LEASE_NOT_FOUND')) throw error;
    }
  }

  /** Revokes `lease` as soon as that is safe and `after` has resolved, through an outage of any length. Never rejects. */
  giveUp(lease: EndedLease, after?: Promise<void>): Promise<void> {
    if (this.#closing.signal.aborted) return Promise.resolve();
    const forget = (): void => void this.#pending.delete(lease);
    // After a permanent error, the lease expires by itself.
    return this.#pending.getOrInsertComputed(lease, () => this.#revokeWhenSafe(lease, after).then(forget, forget));
  }

  /** Cancels all retries and timers, and returns the leases that are not revoked yet. */
  close(): readonly EndedLease[] {
    this.#closing.abort();
    return [...this.#pending.keys()];
  }

  async #revokeWhenSafe(lease: EndedLease, after: Promise<void> | undefined): Promise<void> {
    const { signal } = this.#closing;
    if (after !== undefined) await orAborted(after, signal);
    const policy = { signal, retryIf: (error: QuorateError): boolean => error.retryable || isUnavailable(error) };
    if (this.#delayLeft(lease) > 0) {
      await retryLoop(this.#deps, policy, () => this.#empty(lease, { signal }));
      await pause(this.#deps.clock, Math.max(0, this.#delayLeft(lease)), signal);
    }
    const request = { ...leaseRevoke(lease.id, lease), isOptional: true };
    await retryLoop(this.#deps, policy, () => this.#deps.caller.call(request, { signal }));
  }

  #delayLeft({ revocableAt }: EndedLease): number {
    return revocableAt - this.#deps.clock.now();
  }

  async #empty(lease: EndedLease, options: CallOptions): Promise<void> {
    await Promise.all([...this.#releaseUndelayed(lease, options), this.#deleteKeys(lease.id, options)]);
  }

  #releaseUndelayed({ undelayed, lost, canceled }: EndedLease, options: CallOptions): readonly Promise<boolean>[] {
    const flags = lost ? { lost } : canceled && { canceled };
    return undelayed.map((attempt) => this.#deps.caller.call(grantRelease(attempt, '', flags), options));
  }

  async #deleteKeys(id: LeaseId, options: CallOptions): Promise<void> {
    const { caller, requests } = this.#deps;
    const { keys } = await caller.call(leaseTimeToLive(requests.namespace, id, true), options);
    const deletes = keys.map((key) => {
      const isAttached = { key, target: 'lease', is: 'equal', operand: id } as const;
      return caller.call(requests.txn([isAttached], [{ kind: 'delete', range: key, prevKv: false }], []), options);
    });
    await Promise.all(deletes);
  }
}
