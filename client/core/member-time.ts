/**
 * What a member's wall clock shows, for a client whose own may be wrong. Members tell their time with every reply, and the
 * client's monotonic clock goes on from there: the last word stays useful for as long as no other comes.
 *
 * The estimate may be too low, but not too high, apart from what two clocks drift apart. A reply takes its time on the way,
 * and lies in the socket while the loop is blocked. The monotonic clock stands still while the machine sleeps.
 */
export class MemberTime {
  /** How far the member's wall clock is ahead of the client's monotonic one. */
  #ahead: number | undefined;

  /** Heard at `now`; takes the place of what any member said before. 0: the member does not tell its time. */
  update(wallTime: number, now: number): void {
    if (wallTime > 0) this.#ahead = wallTime - now;
  }

  /** Milliseconds since 1970. Undefined: no member has said it. */
  wallTime(now: number): number | undefined {
    return this.#ahead === undefined ? undefined : now + this.#ahead;
  }
}
