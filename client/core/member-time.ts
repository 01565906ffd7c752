/**
 * Estimates the members' time, because the client's own wall clock may be wrong. Every reply frame carries the quorum
 * clock (adr/0042), and the client extrapolates from the latest one with its monotonic clock.
 *
 * Apart from clock drift and slewing, the estimate can be early but never late: network delay, a blocked event loop and
 * a suspended machine all make it lag.
 */
export class MemberTime {
  /** The quorum clock minus the client's monotonic time. */
  #ahead: number | undefined;
  /** How far the quorum clock is ahead of the members' wall clocks. */
  #leadMs = 0;

  /** Replaces the estimate with a member's `timeMs`, received at `now`. Ignores 0, which means unknown. */
  update(timeMs: number, now: number, leadMs = 0): void {
    if (timeMs <= 0) return;
    this.#ahead = timeMs - now;
    this.#leadMs = leadMs;
  }

  /** Estimates the quorum clock in Unix milliseconds. Returns undefined if no member has sent its time. */
  quorumTime(now: number): number | undefined {
    return this.#ahead === undefined ? undefined : now + this.#ahead;
  }

  /** Estimates the wall clock of a majority of the members. Unlike the quorum clock, it can be set back. */
  wallTime(now: number): number | undefined {
    return this.quorumTime(now - this.#leadMs);
  }
}
