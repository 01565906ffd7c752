const DELAY_MS_MIN = 1_000;
const DELAY_MS_MAX = 30_000;

/** The delays before long-running work starts again after an error. They double from 1 s to 30 s. */
export class RestartBackoff {
  #nextDelayMs = DELAY_MS_MIN;

  /** Records that the work has run for `ms`. After a long run, the delays start over. */
  ranFor(ms: number): void {
    if (ms > DELAY_MS_MAX) this.#nextDelayMs = DELAY_MS_MIN;
  }

  nextMs(): number {
    const ms = this.#nextDelayMs;
    this.#nextDelayMs = Math.min(2 * ms, DELAY_MS_MAX);
    return ms;
  }
}
