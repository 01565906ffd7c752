/** The client's deadline for an expiring lock, in the form of a lease that is never renewed and unknown to the cluster. */
import { Lease, type LeaseArgs } from '../../../api/lease.ts';
import type { HeldLease } from '../../../calls/stream/kept-lease.ts';
import { leaseIdFrom, type Revision } from '../../../core/ids.ts';
import { CLOCK_DRIFT, type Moment } from '../../../core/lease-deadline.ts';
import type { Clock, Timer } from '../../../lib/clock.ts';
import { onAbort } from '../../../lib/on-abort.ts';

export type DurationDeps = Omit<LeaseArgs['deps'], 'leaseKeeper'>;

/** The moment until which a lock certainly lasts. The wall clock covers a suspend, which stops the monotonic clock. */
export interface Validity extends Moment {
  /** The requested duration, for messages. */
  readonly durationMs: number;
}

const NO_LEASE = leaseIdFrom(0n);
const NO_KEEPER = { verify: () => undefined, release: () => undefined };
const NO_REVOKER = { revoke: () => Promise.resolve(), giveUp: () => Promise.resolve() };

/** Returns the validity of a duration that the cluster starts after this call. */
export function validityFor(clock: Clock, durationMs: number): Validity {
  const certainMs = durationMs * (1 - CLOCK_DRIFT);
  return { now: clock.now() + certainMs, wall: clock.wallTime() + certainMs, durationMs };
}

export function remainingMsOf(clock: Clock, { now, wall }: Validity): number {
  return Math.max(0, Math.min(now - clock.now(), wall - clock.wallTime()));
}

export function earlierOf(a: Validity, b: Validity): Validity {
  return { ...(a.now <= b.now ? a : b), wall: Math.min(a.wall, b.wall) };
}

export class LockDuration implements HeldLease {
  readonly id = NO_LEASE;
  /** No renewal is ever overdue. */
  readonly ttlMs = Infinity;
  readonly isDisconnected = false;
  readonly lapses = 0;
  readonly lease: Lease;
  /** Whether the cluster has reported the end of the lock. After any other end of the lease, it may still have the lock. */
  isGone = false;
  readonly #deps: DurationDeps;
  #validity: Validity;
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

  get confirmedMs(): number {
    return this.remainingMs;
  }

  get remainingMs(): number {
    return remainingMsOf(this.#deps.clock, this.#validity);
  }

  /** Reading the state ends the lease after its deadline, even if a blocked event loop has delayed the timer. */
  get state(): 'held' | 'lost' {
    if (this.remainingMs > 0) return 'held';
    this.#expire();
    return 'lost';
  }

  /** Records an extension that is about to be sent. It can be shorter than the remaining time. */
  extending(extension: Validity): void {
    this.#set(earlierOf(this.#validity, extension));
  }

  /** Records the validity that the cluster has confirmed. A lock that has expired in the client stays lost. */
  extended(validity: Validity): void {
    if (validity.now >= this.#validity.now && this.lease.state === 'held') this.#set(validity);
  }

  /** Ends the lease, because the cluster no longer has the lock. Does nothing if the lease has already ended. */
  endAsGone(cause: string): void {
    this.isGone ||= !this.lease.signal.aborted;
    this.lease.end(cause);
  }

  #set(validity: Validity): void {
    this.#validity = validity;
    this.#timer?.cancel();
    // The lock outlasts the process, so it must not keep the process alive.
    this.#timer = this.#deps.clock.setTimer(() => this.#expire(), this.remainingMs, { unref: true });
  }

  #expire(): void {
    this.lease.end(`its duration of ${this.#validity.durationMs} ms has passed`);
  }
}
