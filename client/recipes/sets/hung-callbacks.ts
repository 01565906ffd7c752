/** Tracks a worker's stalled callbacks until they end. They need a restart if the worker is suspect, or has too many. */
import type { RunnerDeps } from '../runtime/runner.js';
import type { SetSpec } from './item-source.js';

/** An item runs again beside its hung callbacks. With this many in a worker, the items that have one wait for a restart. */
export const HUNG_ITEMS_MAX = 10_000;

export class HungCallbacks {
  readonly #deps: RunnerDeps;
  readonly #spec: SetSpec;
  readonly #isSuspect: () => boolean;
  /** The item of each hung callback of a work set. Those of partitions are among the client's abandoned callbacks. */
  readonly #items = new Map<object, string>();
  readonly #countsByItem = new Map<string, number>();
  #withdrawReason: (() => void) | undefined;

  constructor(deps: RunnerDeps, spec: SetSpec, isSuspect: () => boolean) {
    this.#deps = deps;
    this.#spec = spec;
    this.#isSuspect = isSuspect;
  }

  /** The partitions whose stalled callback still runs in this client. */
  get partitions(): readonly string[] {
    return this.#deps.tasks.abandoned.blocking(this.#spec.label).map(({ index }) => String(index));
  }

  /** Whether a work set's item must not add a further hung callback. */
  isRefused(id: string): boolean {
    return this.#items.size >= HUNG_ITEMS_MAX && this.#countsByItem.has(id);
  }

  /** Records a stall. Call `remove` when the callback has ended. */
  add(handle: object, id: string, work: string): void {
    const deps = this.#deps;
    const { policy, label } = this.#spec;
    const needsRestart = this.#isSuspect;
    if (!policy.runsBesideStalled)
      return deps.tasks.abandoned.add(deps, handle, { work, blocks: label, index: Number(id), needsRestart });
    this.#items.set(handle, id);
    this.#count(id, 1);
    this.#withdrawReason ??= deps.tasks.restartReasons.add(deps, () => this.#restartReason);
  }

  remove(handle: object): void {
    this.#deps.tasks.abandoned.remove(handle);
    const id = this.#items.get(handle);
    if (id === undefined) return;
    this.#items.delete(handle);
    this.#count(id, -1);
    if (this.#items.size > 0) return;
    this.#withdrawReason?.();
    this.#withdrawReason = undefined;
  }

  get #restartReason(): string | undefined {
    const hang = `callbacks of ${this.#spec.label} hang in this process`;
    if (this.#items.size >= HUNG_ITEMS_MAX) return `${HUNG_ITEMS_MAX} ${hang}, so their items no longer run here`;
    return this.#isSuspect() ? `${hang}, while other workers are healthy` : undefined;
  }

  #count(id: string, by: 1 | -1): void {
    const count = (this.#countsByItem.get(id) ?? 0) + by;
    if (count > 0) this.#countsByItem.set(id, count);
    else this.#countsByItem.delete(id);
  }
}
