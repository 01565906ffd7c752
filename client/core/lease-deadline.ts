/**
 * Computes how long the client may rely on a lease. The server counts the TTL from when it receives a renewal. The
 * client counts from when it sent the renewal and subtracts the possible clock drift, so the client's deadline always
 * comes first. The arrival time of the response does not matter.
 *
 * client: sent + ttl x (1 - CLOCK_DRIFT); server: received + ttl
 *
 * With both `releaseOnDisconnect` and `outageGrace`, a close that the client does not see can end the lease sooner. A
 * renewal then confirms the lease only for the shortest time from a disconnect to that end, and the outage grace follows.
 */
import { WITNESS_DELAY_MS } from '../../common/binding-epoch.ts';
import type { Clock } from '../lib/clock.ts';

/** How much faster the server's clock may run than the client's: 1 %, far more than real hardware drifts. */
export const CLOCK_DRIFT = 0.01;

/** The share of a grace period on which the client relies. The member may have seen the connection close earlier. */
const RECONNECT_SHARE = 0.9;

/** One instant, read from the monotonic clock (`now`) and the wall clock (`wall`). */
export interface Moment {
  readonly now: number;
  readonly wall: number;
}

export function momentOf(clock: Clock): Moment {
  return { now: clock.now(), wall: clock.wallTime() };
}

/**
 * The monotonic clock stops during a suspend or a VM migration, so the wall clock counts too. If the wall clock was merely
 * set forward, a lease appears shorter until its next renewal.
 */
function elapsedMs(from: Moment, to: Moment): number {
  return Math.max(to.now - from.now, to.wall - from.wall);
}

/** Returns the most time that can have passed on a member's clock between two moments of the client. */
export function elapsedAtMost(from: Moment, to: Moment): number {
  return elapsedMs(from, to) * (1 + CLOCK_DRIFT);
}

/** Returns the shortest time from a disconnect until the leader ends a lease with both options. Infinity without both. */
export function takeoverMsOf(reconnectMs = Infinity, outageGraceMs = 0): number {
  return outageGraceMs > 0 ? Math.max(reconnectMs, WITNESS_DELAY_MS) : Infinity;
}

/**
 * Whether the client can rely on a lease.
 *
 * - `held`: the lease has not expired.
 * - `atRisk`: the lease may have expired, and awaits the cluster's confirmation. Its `outageGrace` is running, or the
 *   wall clock suggests that the machine was suspended. With `releaseOnDisconnect`, the `outageGrace` already starts when
 *   the last renewal is older than both 1 s and the `grace` of a disconnect.
 * - `lost`: the lease was revoked, or has or may have expired. This state is final.
 */
export type LeaseState = 'held' | 'atRisk' | 'lost';

export class LeaseDeadline {
  #sent: Moment;
  #ttlMs: number;
  #isLost = false;
  readonly #reconnectMs: number;
  readonly #outageGraceMs: number;
  readonly #takeoverMs: number;
  /** When the connection to which the lease was bound broke, unless a renewal has succeeded since. */
  disconnectedAt: Moment | undefined;

  /** `sent` is the time just before the first attempt to grant the lease, and `ttlMs` is the granted TTL. */
  constructor(sent: Moment, ttlMs: number, reconnectMs = Infinity, outageGraceMs = 0) {
    this.#outageGraceMs = outageGraceMs;
    this.#reconnectMs = reconnectMs * RECONNECT_SHARE;
    this.#takeoverMs = takeoverMsOf(reconnectMs, outageGraceMs);
    this.#sent = sent;
    this.#ttlMs = ttlMs;
  }

  /** Extends the deadline after a successful renewal that was sent at `sent`. A lost lease stays lost. */
  renewed(sent: Moment, ttlMs: number): void {
    if (this.#isLost || sent.now < this.#sent.now) return;
    this.#sent = sent;
    this.#ttlMs = ttlMs;
  }

  /** Marks the lease as lost, because it was revoked or the server does not know it. */
  end(): void {
    this.#isLost = true;
  }

  /** Returns the state at `at`. `lost` is final, because another client may already hold the lease's locks. */
  state(at: Moment): LeaseState {
    if (!this.#isLost && at.now >= this.lostAt) this.#isLost = true;
    if (this.#isLost) return 'lost';
    return this.#confirmed(at) > 0 ? 'held' : 'atRisk';
  }

  /** Returns how long the client can still rely on the lease: 0 if it is `lost` or `atRisk`. */
  confirmedMs(at: Moment): number {
    return this.state(at) === 'lost' ? 0 : Math.max(0, this.#confirmed(at));
  }

  /** Returns the time until the TTL or the grace period of a disconnect ends. It is at least `confirmedMs`. */
  remainingMs(at: Moment): number {
    return this.state(at) === 'lost' ? 0 : Math.max(0, this.#remaining(at));
  }

  /** The monotonic time at which the lease is lost unless it is renewed. */
  get lostAt(): number {
    const takeoverAt = this.#sent.now + this.#takeoverMs * (1 - CLOCK_DRIFT);
    return this.#isLost ? -Infinity : Math.min(this.expiresAt, takeoverAt) + this.#outageGraceMs;
  }

  /** When the next renewal is due: after a third of the time for which the last one confirms the lease. */
  get renewAt(): number {
    return this.#sent.now + Math.min(this.#ttlMs, this.#takeoverMs) / 3;
  }

  /** When the client warns of a missing renewal: after two thirds of the TTL, or half of an earlier outage grace. */
  get warnAt(): number {
    const thirdMs = this.#ttlMs / 3;
    return Math.min(this.#sent.now + thirdMs + thirdMs, this.#sent.now + this.#takeoverMs + this.#outageGraceMs / 2);
  }

  get ttlMs(): number {
    return this.#ttlMs;
  }

  /** The monotonic time from which the cluster may have ended the lease. */
  get expiresAt(): number {
    if (this.disconnectedAt === undefined) return this.ttlEndsAt;
    return Math.min(this.ttlEndsAt, this.disconnectedAt.now + this.#reconnectMs);
  }

  /** Like `expiresAt`, but ignores a disconnect. */
  get ttlEndsAt(): number {
    return this.#sent.now + this.#ttlMs * (1 - CLOCK_DRIFT);
  }

  #confirmed(at: Moment): number {
    return Math.min(this.#remaining(at), this.#takeoverMs * (1 - CLOCK_DRIFT) - elapsedMs(this.#sent, at));
  }

  #remaining(at: Moment): number {
    const leftMs = this.#ttlMs * (1 - CLOCK_DRIFT) - elapsedMs(this.#sent, at);
    const from = this.disconnectedAt;
    return from === undefined ? leftMs : Math.min(leftMs, this.#reconnectMs - elapsedMs(from, at));
  }
}
