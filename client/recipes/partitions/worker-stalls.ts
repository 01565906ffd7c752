/**
 * Decides whether a partition worker counts as stalled. Such a worker keeps its other partitions, but gets no further
 * ones while a healthy worker runs. That makes a stalled partition move instead of returning to the same worker.
 */
import type { RunnerDeps } from '../runtime/runner.js';

/** How often a stalled worker checks whether it has recovered. */
export const STALL_CHECK_MS = 1_000;
/**
 * A callback that obeys its signal ends at once, although its process may still be broken. The worker therefore counts as
 * stalled for this many times its `progressTimeout`, and for at least PROBATION_MS_MIN.
 */
const PROBATION_TIMEOUTS = 10;
const PROBATION_MS_MIN = 60_000;

export class WorkerStalls {
  readonly #deps: RunnerDeps;
  /** Describes the partition set. */
  readonly #set: string;
  readonly #probationMs: number;
  #probationEndsAt = -Infinity;

  constructor(deps: RunnerDeps, set: string, progressTimeout: number) {
    this.#deps = deps;
    this.#set = set;
    this.#probationMs = Math.max(PROBATION_MS_MIN, PROBATION_TIMEOUTS * progressTimeout);
  }

  get isStalled(): boolean {
    const { clock, tasks } = this.#deps;
    return clock.now() < this.#probationEndsAt || tasks.abandoned.blocking(this.#set).length > 0;
  }

  /** Records that the callback of `partition` has stalled. Call `onEnded` when the callback has ended. */
  onStall(partition: { readonly index: number }, work: string): void {
    const { clock, tasks } = this.#deps;
    this.#probationEndsAt = clock.now() + this.#probationMs;
    tasks.abandoned.add(this.#deps, partition, { work, blocks: this.#set, index: partition.index });
  }

  onEnded(partition: object): void {
    this.#deps.tasks.abandoned.remove(partition);
  }

  /** Returns `indexes` without the partitions whose stalled callback still runs in this client. */
  runnable(indexes: readonly number[]): readonly number[] {
    const running = new Set(this.#deps.tasks.abandoned.blocking(this.#set).map(({ index }) => index));
    return indexes.filter((index) => !running.has(index));
  }
}
