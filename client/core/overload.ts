/** One overload of a client: which timeouts fail in it, and when it ends. See contributing/adr/0047-load-shedding.md. */
import { MARGIN } from './timeout-streaks.ts';

/** An overload ends this long, plus its missed timeout, after it was last confirmed. */
const CALM_MS = 1_000;
/** Below this share of the capacity, the rate of responses shows a slow link, and the load shows a pause between bursts. */
const LOW_SHARE = 1 / 4;
/** The mean rate of responses covers at least this time. */
const MEAN_MS_MIN = 500;
/** Bursts confirm an overload if, without drops, calls would wait for this share of the missed timeout. */
const WAIT_SHARE = 3 / 4;

/** All rates are per millisecond. */
interface Sample {
  readonly ms: number;
  readonly responseMs: number;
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

  dropped(now: number): void {
    this.#activeAt = now;
  }

  /** Records that no request is in flight. */
  idle(): void {
    this.#sincePauseMs = 0;
  }

  responded(now: number, responses: number): void {
    this.#responses += responses;
    this.#meanRate = Math.max(this.#meanRate, this.#responses / Math.max(MEAN_MS_MIN, now - this.#startedAt));
  }

  /** Records a sample in which the backlog grew. `rate` is the best rate of responses during that growth. */
  grew(now: number, rate: number): void {
    this.#capacity = Math.min(this.#capacity, rate);
    this.#activeAt = now;
    this.#calmMs = 0;
  }

  /** Records a sample in which the backlog did not grow. */
  sampled(sample: Sample): { isLinkSlow: boolean } {
    // The overload cannot end while responses are slower than the missed timeout, because more calls would fail too.
    if (sample.responseMs > this.#missedMs) return { isLinkSlow: false };
    const isStarved = sample.rate < this.#capacity * LOW_SHARE;
    this.#calmMs = this.#isExceeded(sample) && !isStarved ? 0 : this.#calmMs + sample.ms;
    return { isLinkSlow: isStarved && this.#calmMs > CALM_MS };
  }

  hasEnded(now: number): boolean {
    return Math.max(now - this.#activeAt, this.#calmMs) > CALM_MS + this.#missedMs;
  }

  /** Returns whether the application still makes more calls than the cluster can finish in time. */
  #isExceeded({ ms, requests, load }: Sample): boolean {
    this.#sincePauseMs = requests / ms < this.#capacity * LOW_SHARE ? 0 : this.#sincePauseMs + ms;
    if (this.#sincePauseMs > CALM_MS) {
      this.#queued = 0;
      return load > this.#capacity * MARGIN;
    }
    // Even a harmless burst exceeds `capacity`, which the pauses before the overload have also made too low.
    const rate = Math.max(this.#capacity, this.#meanRate);
    const limit = rate * this.#missedMs * WAIT_SHARE;
    this.#queued = Math.min(limit, Math.max(0, this.#queued + requests - rate * ms));
    return this.#queued === limit;
  }
}
