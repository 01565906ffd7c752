/**
 * Tracks the writes, fsyncs and reads that are in flight, to detect a stalled disk. A member whose disk hangs still
 * responds on the network, so the stall is not visible in any other way.
 */
import type { Clock } from '../lib/clock.ts';

/** Receives the duration of a completed write, and whether the write included an fsync. */
type Ended = (ms: number, isSynced: boolean) => void;

export class DiskCalls {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #ended: Ended;
  /** The calls in flight, oldest first. */
  readonly #running = new Set<{ readonly sinceMs: number }>();

  /** The total bytes that were passed to the log and the engine. */
  writtenBytes = 0;

  /** `ended` is called after each successful write. */
  constructor(clock: Pick<Clock, 'now'>, ended: Ended = () => undefined) {
    this.#clock = clock;
    this.#ended = ended;
  }

  /** The age of the oldest call in flight, or 0 if there is none. */
  get longestMs(): number {
    const [oldest] = this.#running;
    return oldest === undefined ? 0 : this.#clock.now() - oldest.sinceMs;
  }

  /** Tracks `call` until it settles, and returns the same promise. */
  watch<T>(call: Promise<T>): Promise<T> {
    const running = { sinceMs: this.#clock.now() };
    this.#running.add(running);
    const end = (): boolean => this.#running.delete(running);
    call.then(end, end);
    return call;
  }

  /** Tracks a write of the log or the engine, and reports its duration if it succeeds. */
  async write(call: Promise<void>, bytes: number, isSynced: boolean): Promise<void> {
    const running = { sinceMs: this.#clock.now() };
    this.writtenBytes += bytes;
    this.#running.add(running);
    try {
      await call;
    } finally {
      this.#running.delete(running);
    }
    this.#ended(this.#clock.now() - running.sinceMs, isSynced);
  }
}
