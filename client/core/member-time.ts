/**
 * Estimates a member's wall-clock time, because the client's own wall clock may be wrong. Every reply frame carries the
 * member's time, and the client extrapolates from the latest one with its monotonic clock.
 *
 * Apart from clock drift, the estimate can be early but never late: network delay, a blocked event loop and a suspended
 * machine all make it lag.
 */
export class MemberTime {
  /** The member's wall-clock time minus the client's monotonic time. */
  #ahead: number | undefined;

  /** Replaces the estimate with a member's `wallTime`, received at `now`. Ignores 0, which older members send. */
  update(wallTime: number, now: number): void {
    if (wallTime > 0) this.#ahead = wallTime - now;
  }

  /** Estimates a member's wall-clock time in Unix milliseconds. Returns undefined if no member has sent its time. */
  wallTime(now: number): number | undefined {
    return this.#ahead === undefined ? undefined : now + this.#ahead;
  }
}
