/** Summarizes one kind of delay of this member: the durations of its disk syncs, or the stalls of its event loop. */

/** Slowness is sustained after this many consecutive slow samples that add up to this many times the slow limit. */
const SUSTAINED = { samples: 2, limits: 7 } as const;
/** Faster samples replace the peak after this many times the slow limit. */
const PEAK_LIMITS = 10;

export class DelayMeter {
  readonly #slowMs: number;
  readonly #gapMs: number;
  #peakMs = 0;
  #peakAt = -Infinity;
  /** The current series of slow samples. */
  #series: { count: number; totalMs: number; lastAt: number } | undefined;

  /** A sample is slow from `slowMs`. A series of slow samples ends after `gapMs` without one. */
  constructor(slowMs: number, gapMs: number) {
    this.#slowMs = slowMs;
    this.#gapMs = gapMs;
  }

  /** About the longest recent delay. Only new samples lower it, so an idle member does not appear to have recovered. */
  get peakMs(): number {
    return this.#peakMs;
  }

  /** Returns the mean delay while slowness is sustained, and otherwise 0. */
  sustainedMs(now: number): number {
    if (this.#series === undefined || now - this.#series.lastAt > this.#gapMs) return 0;
    const { count, totalMs } = this.#series;
    return count >= SUSTAINED.samples && totalMs >= SUSTAINED.limits * this.#slowMs ? totalMs / count : 0;
  }

  add(ms: number, now: number): void {
    if (ms >= this.#peakMs / 2 || now - this.#peakAt > PEAK_LIMITS * this.#slowMs) {
      this.#peakMs = ms;
      this.#peakAt = now;
    }
    if (ms < this.#slowMs) return;
    if (this.#series === undefined || now - ms - this.#series.lastAt > this.#gapMs) {
      this.#series = { count: 0, totalMs: 0, lastAt: now };
    }
    this.#series.count += 1;
    this.#series.totalMs += ms;
    this.#series.lastAt = now;
  }

  endSeries(): void {
    this.#series = undefined;
  }
}
