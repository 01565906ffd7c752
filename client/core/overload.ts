/** One overload of a client: which timeouts fail in it, and when it ends. See contributing/adr/0047-load-shedding.md. */
import { clearlyExceeds } from './margin.ts';

/** An overload ends this long, plus its missed timeout, after it was last confirmed. */
const CALM_MS = 1_000;
/** Below this share of the capacity, the rate of responses shows a slow link, and the load shows a pause between bursts. */
const LOW_SHARE = 1 / 4;
/** The mean rate of responses covers at least this time. */
const MEAN_MS_MIN = 500;
/** Bursts confirm an overload if the dropped calls would have waited for this share of their timeout. */
const WAIT_SHARE = 3 / 4;

/** All rates are per millisecond. */
interface SampleSummary {
  readonly ms: number;
  /** The shortest response time. */
  readonly fastestMs: number;
  /** The sample's answered requests, plus the requests of its dropped calls. */
  readonly requests: number;
  /** The rate of responses in the recent samples. */
  readonly rate: number;
  /** The rate of `requests` in the recent samples. */
  readonly load: number;
}

export class Overload {
  readonly #startedAt: number;
  #missedMs = 0;
  /** The longest timeout of a dropped call. */
  #droppedMs = 0;
  /** The rate of responses while the backlog grew. */
  #capacity = Infinity;
  #responses = 0;
  /** The highest value so far of the mean rate of responses since the start. */
  #meanRate = 0;
  /** The requests that would wait if the client dropped no call. */
  #queued = 0;
  #sincePauseMs = Infinity;
  /** When the backlog last grew, or a call was dropped. */
  #activeAt: number;
  /** For how long the samples have not confirmed the overload. */
  #calmMs = 0;

  constructor(now: number) {
    this.#startedAt = now;
    this.#activeAt = now;
  }

  /** The longest timeout that a call has missed, or would have missed behind the backlog. */
  get missedMs(): number {
    return this.#missedMs;
  }

  missed(timeoutMs: number): void {
    this.#missedMs = Math.max(this.#missedMs, timeoutMs);
  }

  dropped(now: number, timeoutMs: number): void {
    this.#activeAt = now;
    this.#droppedMs = Math.max(this.#droppedMs, timeoutMs);
  }

  /** Records that no request is in flight. */
  idle(): void {
    this.#sincePauseMs = 0;
  }

  /** Records a lost stream or a new leader. The gap in the responses is not a pause between bursts. */
  interrupted(): void {
    this.#sincePauseMs = Infinity;
  }

  responded(now: number, responses: number): void {
    this.#responses += responses;
    this.#meanRate = Math.max(this.#meanRate, this.#responses / Math.max(MEAN_MS_MIN, now - this.#startedAt));
  }

  /** Records a sample in which the backlog grew. */
  grew(now: number, capacity: number): void {
    this.#capacity = Math.min(this.#capacity, capacity);
    this.#activeAt = now;
    this.#calmMs = 0;
  }

  /** Records a sample in which the backlog did not grow. */
  sampled(sample: SampleSummary): { isLinkSlow: boolean } {
    // A sample with only late responses does not count as calm, because more calls would fail too.
    if (sample.fastestMs > this.#missedMs) return { isLinkSlow: false };
    const isStarved = sample.rate < this.#capacity * LOW_SHARE;
    this.#calmMs = this.#isExceeded(sample) && !isStarved ? 0 : this.#calmMs + sample.ms;
    return { isLinkSlow: isStarved && this.#calmMs > CALM_MS };
  }

  hasEnded(now: number): boolean {
    return Math.max(now - this.#activeAt, this.#calmMs) > CALM_MS + this.#missedMs;
  }

  /** Returns whether the application still makes more calls than the cluster can finish in time. */
  #isExceeded({ ms, requests, load }: SampleSummary): boolean {
    this.#sincePauseMs = requests / ms < this.#capacity * LOW_SHARE ? 0 : this.#sincePauseMs + ms;
    if (this.#sincePauseMs > CALM_MS) {
      this.#queued = 0;
      return clearlyExceeds(load, this.#capacity);
    }
    // Even a harmless burst exceeds the capacity, so calculate how long its calls would wait.
    const rate = Math.max(this.#capacity, this.#meanRate);
    // Until the first drop, the limit is 0 and every burst confirms the overload. It then ends only by `#activeAt`.
    const limit = rate * this.#droppedMs * WAIT_SHARE;
    this.#queued = Math.min(limit, Math.max(0, this.#queued + requests - rate * ms));
    return this.#queued === limit;
  }
}
