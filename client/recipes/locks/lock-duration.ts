/** The client's deadline for an expiring lock, in the form of a lease that is never renewed and unknown to the cluster. */
import { Lease, type LeaseArgs } from '../../api/lease.js';
import type { HeldLease } from '../../calls/stream/kept-lease.js';
import { leaseIdFrom, type Revision } from '../../core/ids.js';
import { CLOCK_DRIFT, type Moment, momentOf } from '../../core/lease-deadline.js';
import type { Timer } from '../../lib/clock.js';
import { onAbort } from '../../lib/on-abort.js';

export type DurationDeps = Omit<LeaseArgs['deps'], 'leaseKeeper'>;

/** A duration that the cluster has started at some time after `sent`. */
export interface Validity {
  readonly sent: Moment;
  readonly durationMs: number;
}

const NO_LEASE = leaseIdFrom(0n);
const NO_KEEPER = { verify: () => undefined, release: () => undefined };
const NO_REVOKER = { revoke: () => Promise.resolve(), giveUp: () => Promise.resolve() };

/** Returns how much of a duration certainly remains. The wall clock covers a suspend, which stops the monotonic clock. */
export function remainingMsOf({ sent, durationMs }: Validity, at: Moment): number {
  return durationMs * (1 - CLOCK_DRIFT) - Math.max(at.now - sent.now, at.wall - sent.wall);
}

export class LockDuration implements HeldLease {
  readonly id = NO_LEASE;
  /** No renewal is ever overdue. */
  readonly ttlMs = Infinity;
  readonly isDisconnected = false;
  readonly lapses = 0;
  readonly lease: Lease;
  /** Whether the lease has ended at the deadline. The cluster may have the lock for longer. */
  hasExpired = false;
  readonly #deps: DurationDeps;
  #validity: Validity;
  /** The extension that was sent last. The cluster applies extensions in that order. */
  #lastSent: Validity | undefined;
  #timer: Timer | undefined;

  constructor(deps: DurationDeps, validity: Validity) {
    this.#deps = deps;
    this.#validity = validity;
    this.lease = new Lease({
      deps: { ...deps, leaseKeeper: NO_KEEPER },
      revoker: NO_REVOKER,
      kept: this,
      revision: 0 as Revision,
      reconnectMs: undefined,
      outage: undefined,
    });
    onAbort(this.lease.signal, () => this.#timer?.cancel());
    this.#set(validity);
  }

  get remainingMs(): number {
    return Math.max(0, remainingMsOf(this.#validity, momentOf(this.#deps.clock)));
  }

  /** Reading the state ends the lease after its deadline, even if a blocked event loop has delayed the timer. */
  get state(): 'held' | 'lost' {
    if (this.remainingMs > 0) return 'held';
    this.#expire();
    return 'lost';
  }

  /** Records an extension that is about to be sent. It can be shorter than the remaining time. */
  extending(extension: Validity): void {
    this.#lastSent = extension;
    if (remainingMsOf(extension, extension.sent) < this.remainingMs) this.#set(extension);
  }

  /** Records that the cluster has applied an extension. A lock that has expired in the client stays lost. */
  extended(extension: Validity): void {
    if (extension === this.#lastSent && this.lease.state === 'held') this.#set(extension);
  }

  #set(validity: Validity): void {
    this.#validity = validity;
    this.#timer?.cancel();
    // The lock outlasts the process, so it must not keep the process alive.
    this.#timer = this.#deps.clock.setTimer(() => this.#expire(), this.remainingMs, { unref: true });
  }

  #expire(): void {
    this.hasExpired ||= !this.lease.signal.aborted;
    this.lease.end(`its duration of ${this.#validity.durationMs} ms has passed`);
  }
}
