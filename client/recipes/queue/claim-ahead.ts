/**
 * Decides how many jobs a consumer claims beyond its `concurrency`. While a queue has a backlog of jobs that are shorter
 * than a round trip, the consumer would otherwise spend most of its time waiting for the next job.
 */

/** How long a claimed job may wait for its start before the consumer hands it back. */
export const WAIT_MS_MAX = 50;
/** How much longer it may wait while a busy event loop delays the timer of that wait. */
export const TIMER_DELAY_MS_MAX = 40;
/** How long the additional slots stay open after the backlog has ended. */
export const BACKLOG_GAP_MS_MAX = 1_000;
/** The most slots of a consumer that claims ahead: four full transactions of acknowledgements. */
export const SLOTS_MAX = 128;
/** Bounds the payloads that are claimed ahead, because a hand-back writes them again, also into the reserve of a full store. */
const BYTES_MAX = 2 * 1024 * 1024;
/** The number of short jobs in a row after which a consumer starts to claim ahead. */
const STREAK_MIN = 16;
/** The weight of a new sample in the means of the durations. */
const SAMPLE_WEIGHT = 1 / 8;

export class ClaimAhead {
  readonly #concurrency: number;
  readonly #slotsMax: number;
  #slots = 0;
  #streak = 0;
  #jobMs = 0;
  /** The size of the largest recent payload. */
  #jobBytes = 0;
  #roundTripMs = 0;

  constructor(concurrency: number, globalConcurrency = Infinity) {
    this.#concurrency = concurrency;
    this.#slotsMax = Math.min(SLOTS_MAX, globalConcurrency) - concurrency;
  }

  /** The number of additional slots. It only grows, until `reset`. */
  get slots(): number {
    return this.#slots;
  }

  onRoundTrip(ms: number): void {
    this.#roundTripMs += SAMPLE_WEIGHT * (ms - this.#roundTripMs);
  }

  /** Records a job that has held one of the `concurrency` places for `ms`. Only a job from a backlog `counts`. */
  onJob(ms: number, bytes: number, counts: boolean): void {
    this.#jobBytes = Math.max(bytes, (1 - SAMPLE_WEIGHT) * this.#jobBytes);
    this.#jobMs += SAMPLE_WEIGHT * (ms - this.#jobMs);
    if (this.#jobMs >= this.#roundTripMs) this.#streak = 0;
    else if (counts) this.#streak += 1;
    // The slots at most double in each step, so a return of their jobs never costs more than the finished jobs have saved.
    const isStep = this.#streak >= STREAK_MIN && this.#streak >= 2 * this.#slots;
    if (!isStep) return;
    const jobsPerRoundTrip = (this.#concurrency * Math.min(this.#roundTripMs, WAIT_MS_MAX / 2)) / this.#jobMs;
    const wanted = Math.floor(Math.min(this.#streak, jobsPerRoundTrip, BYTES_MAX / this.#jobBytes, this.#slotsMax));
    this.#slots = Math.max(this.#slots, wanted);
  }

  reset(): void {
    this.#slots = 0;
    this.#streak = 0;
  }
}
