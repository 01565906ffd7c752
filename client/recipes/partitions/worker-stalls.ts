/**
 * Decides whether a partition worker counts as stalled. Such a worker keeps its other partitions, but leaves the free
 * ones to healthy workers. That makes a stalled partition move instead of returning to the same worker.
 */
import type { RunnerDeps } from '../runtime/runner.js';

/** How often a stalled worker checks whether it has recovered. */
export const STALL_CHECK_MS = 1_000;
/** How long a stalled worker leaves a free partition to the healthy workers, in addition to `rebalanceDelay`. */
export const YIELD_MS = 5_000;
/**
 * A callback that obeys its signal ends at once, although its process may still be broken. The worker therefore counts as
 * stalled for a probation, which doubles if the worker stalls again afterward.
 */
const PROBATION_MS_MIN = 30_000;
const PROBATION_MS_MAX = 1_800_000;

export class WorkerStalls {
  readonly #deps: RunnerDeps;
  /** Describes the partition set, and identifies it among the abandoned callbacks. */
  readonly #label: string;
  #probationMs = PROBATION_MS_MIN;
  /** Undefined before the first stall. */
  #probationEndsAt: number | undefined;

  constructor(deps: RunnerDeps, label: string) {
    this.#deps = deps;
    this.#label = label;
  }

  get isStalled(): boolean {
    const { clock, tasks } = this.#deps;
    const isOnProbation = this.#probationEndsAt !== undefined && clock.now() < this.#probationEndsAt;
    return isOnProbation || tasks.abandoned.blocking(this.#label).length > 0;
  }

  /** Records that the callback of `partition` has stalled. Call `onEnded` when the callback has ended. */
  onStall(partition: { readonly index: number }, work: string): void {
    const { clock, tasks } = this.#deps;
    if (this.#probationEndsAt !== undefined) {
      const healthyMs = clock.now() - this.#probationEndsAt;
      if (healthyMs > PROBATION_MS_MAX) this.#probationMs = PROBATION_MS_MIN;
      else if (healthyMs > 0) this.#probationMs = Math.min(2 * this.#probationMs, PROBATION_MS_MAX);
    }
    this.#probationEndsAt = clock.now() + this.#probationMs;
    tasks.abandoned.add(this.#deps, partition, {
      work,
      blocks: this.#label,
      index: partition.index,
      needsRestart: () => true,
    });
  }

  onEnded(partition: object): void {
    this.#deps.tasks.abandoned.remove(partition);
  }

  /** Returns `indexes` without the partitions whose stalled callback still runs in this client. */
  runnable(indexes: readonly number[]): readonly number[] {
    const running = new Set(this.#deps.tasks.abandoned.blocking(this.#label).map(({ index }) => index));
    return indexes.filter((index) => !running.has(index));
  }
}
