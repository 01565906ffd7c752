/** Tracks a worker's stalled callbacks until they end. They need a restart of the process only if the worker is suspect. */
import type { RunnerDeps } from '../runtime/runner.js';
import type { SetSpec } from './item-source.js';

/** An item runs again beside its hung callbacks. With this many in the process, it waits for a restart or another worker. */
export const HUNG_ITEMS_MAX = 10_000;

export class HungCallbacks {
  readonly #deps: RunnerDeps;
  readonly #spec: SetSpec;
  readonly #isSuspect: () => boolean;
  /** The handles of a work set's hung callbacks. Those of partitions are among the client's abandoned callbacks. */
  readonly #items = new Set<object>();
  #withdrawReason: (() => void) | undefined;

  constructor(deps: RunnerDeps, spec: SetSpec, isSuspect: () => boolean) {
    this.#deps = deps;
    this.#spec = spec;
    this.#isSuspect = isSuspect;
  }

  get isFull(): boolean {
    return this.#items.size >= HUNG_ITEMS_MAX;
  }

  /** The partitions whose stalled callback still runs in this client. */
  get partitions(): readonly string[] {
    return this.#deps.tasks.abandoned.blocking(this.#spec.label).map(({ index }) => String(index));
  }

  /** Records a stall. Call `remove` when the callback has ended. */
  add(handle: object, id: string, work: string): void {
    const deps = this.#deps;
    const { noun, label } = this.#spec;
    const needsRestart = this.#isSuspect;
    if (noun === 'partition')
      return deps.tasks.abandoned.add(deps, handle, { work, blocks: label, index: Number(id), needsRestart });
    this.#items.add(handle);
    const reason = `callbacks of ${label} hang in this process, while other workers are healthy`;
    this.#withdrawReason ??= deps.tasks.restartReasons.add(deps, () => (needsRestart() ? reason : undefined));
  }

  remove(handle: object): void {
    this.#deps.tasks.abandoned.remove(handle);
    if (!this.#items.delete(handle) || this.#items.size > 0) return;
    this.#withdrawReason?.();
    this.#withdrawReason = undefined;
  }
}
