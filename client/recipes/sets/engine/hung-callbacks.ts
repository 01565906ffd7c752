/** Tracks a worker's stalled callbacks until they end. They need a restart if the worker is suspect, or has too many. */
import type { SupervisorDeps } from '../../supervision/owned.ts';
import type { SetSpec } from './item-source.ts';

/** An item runs again beside its hung callbacks. With this many in a worker, the items that have one wait for a restart. */
export const HUNG_ITEMS_MAX = 10_000;

export class HungCallbacks {
  readonly #deps: SupervisorDeps;
  readonly #spec: SetSpec;
  readonly #isSuspect: () => boolean;
  /** The hung callbacks of a work set. Those of partitions are among the client's abandoned callbacks. */
  #itemCount = 0;
  readonly #countsByItem = new Map<string, number>();
  #withdrawReason: (() => void) | undefined;

  constructor(deps: SupervisorDeps, spec: SetSpec, isSuspect: () => boolean) {
    this.#deps = deps;
    this.#spec = spec;
    this.#isSuspect = isSuspect;
  }

  /** The partitions whose stalled callback still runs in this client. */
  get partitions(): readonly string[] {
    return this.#deps.tasks.unfinished.blocking(this.#spec.label).map(({ index }) => String(index));
  }

  /** Whether a work set's item must not add a further hung callback. */
  isRefused(id: string): boolean {
    return this.#itemCount >= HUNG_ITEMS_MAX && this.#countsByItem.has(id);
  }

  /** Records a stall. Returns a function to call when the callback has ended. */
  add(id: string, work: string): () => void {
    const deps = this.#deps;
    const { unfinished } = deps.tasks;
    const { policy, label } = this.#spec;
    if (!policy.runsBesideStalled)
      return unfinished.abandon(deps, { work, blocks: label, index: Number(id), needsRestart: this.#isSuspect });
    this.#count(id, 1);
    this.#withdrawReason ??= unfinished.addRestartReason(deps, () => this.#restartReason);
    return () => {
      this.#count(id, -1);
      if (this.#itemCount > 0) return;
      this.#withdrawReason?.();
      this.#withdrawReason = undefined;
    };
  }

  get #restartReason(): string | undefined {
    const hang = `callbacks of ${this.#spec.label} hang in this process`;
    if (this.#itemCount >= HUNG_ITEMS_MAX) return `${HUNG_ITEMS_MAX} ${hang}, so their items no longer run here`;
    return this.#isSuspect() ? `${hang}, while other workers are healthy` : undefined;
  }

  #count(id: string, by: 1 | -1): void {
    this.#itemCount += by;
    const count = (this.#countsByItem.get(id) ?? 0) + by;
    if (count > 0) this.#countsByItem.set(id, count);
    else this.#countsByItem.delete(id);
  }
}
