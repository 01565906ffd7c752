const MS_MIN = 1_000;
const MS_MAX = 30_000;

/** The delays before long-running work starts again after an error. They double from 1 s to 30 s. */
export class RestartBackoff {
  #ms = MS_MIN;

  /** Records that the work has run for `ms`. After a long run, the delays start over. */
  ranFor(ms: number): void {
    if (ms > MS_MAX) this.#ms = MS_MIN;
  }

  nextMs(): number {
    const ms = this.#ms;
    this.#ms = Math.min(2 * ms, MS_MAX);
    return ms;
  }
}
