/**
 * Measures how long a cluster acknowledges no write. The probe sends writes at a fixed rate without waiting for earlier
 * ones, so a lost request or a client's timeout cannot lengthen the gap.
 */
import type { Writer } from './contender.ts';

export const PROBE_INTERVAL_MS = 10;
/** A cluster serves once it has acknowledged this many new writes. */
const WRITES_MIN = 20;

export class WriteProbe {
  readonly #writers: readonly Writer[];
  readonly #timer: NodeJS.Timeout;
  /** In the order of their acknowledgements, with times from `performance.now()`. */
  readonly #writes: { readonly sentAt: number; readonly acknowledgedAt: number }[] = [];

  /** Starts to write through the writers in turn. */
  constructor(writers: readonly Writer[]) {
    this.#writers = writers;
    let turn = 0;
    this.#timer = setInterval(() => {
      const sentAt = performance.now();
      turn = (turn + 1) % writers.length;
      writers[turn]?.write().then(
        () => this.#writes.push({ sentAt, acknowledgedAt: performance.now() }),
        // Writes fail during a failover, which shows as the gap.
        () => undefined,
      );
    }, PROBE_INTERVAL_MS);
  }

  /** Returns whether the cluster serves writes that were sent after `time`. */
  isServedSince(time: number): boolean {
    return this.#writes.filter(({ sentAt }) => sentAt > time).length >= WRITES_MIN;
  }

  /** Returns the longest interval without an acknowledgement between `time` and the last acknowledgement, in ms. */
  longestGapSince(time: number): number {
    const times = this.#writes.map(({ acknowledgedAt }) => acknowledgedAt).filter((at) => at > time);
    return Math.max(...times.map((at, index) => at - (times[index - 1] ?? time)));
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    for (const writer of this.#writers) await writer.close();
  }
}
