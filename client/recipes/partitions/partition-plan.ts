/** Decides which worker gets which partition. Every worker computes the same plan from the same keys. */

export interface Plan {
  /** The number of partitions that the worker should own. */
  readonly share: number;
  /** The free partitions that the worker should claim. No other worker's plan has them. */
  readonly claims: readonly number[];
}

/**
 * `workers` is ordered from the newest to the oldest, and `owners` maps each owned partition to its worker.
 * `limitOf` caps how many partitions a worker owns after its claims. It does not affect the shares, which all releases
 * must compute alike: otherwise partitions would move back and forth. The `stalled` workers keep the partitions that
 * they own, and `workers` share the rest.
 */
export function planFor<Id>(
  self: Id,
  workers: readonly Id[],
  owners: ReadonlyMap<number, Id | undefined>,
  count: number,
  limitOf: (worker: Id) => number = () => count,
  stalled: readonly Id[] = [],
): Plan {
  const owned = new Map<Id | undefined, number>();
  for (const owner of owners.values()) owned.set(owner, (owned.get(owner) ?? 0) + 1);
  const sharedCount = stalled.reduce((rest, worker) => rest - (owned.get(worker) ?? 0), count);
  const base = Math.floor(sharedCount / workers.length);
  // The larger shares stay with workers that have one already, which saves a move each. The ranking ignores how far
  // above `base` a worker is, so that it does not change while the workers carry out the plan.
  const hasMore = (worker: Id): number => Number((owned.get(worker) ?? 0) > base);
  const larger = new Set(workers.toSorted((a, b) => hasMore(b) - hasMore(a)).slice(0, sharedCount % workers.length));
  const shareOf = (worker: Id): number => base + Number(larger.has(worker));
  const needOf = (worker: Id): number =>
    Math.max(0, Math.min(shareOf(worker), limitOf(worker)) - (owned.get(worker) ?? 0));
  const first = workers.slice(0, workers.indexOf(self)).reduce((sum, worker) => sum + needOf(worker), 0);
  const free = freePartitions(owners, count);
  return { share: shareOf(self), claims: free.slice(first, first + needOf(self)) };
}

export function freePartitions(owners: ReadonlyMap<number, unknown>, count: number): readonly number[] {
  return Array.from({ length: count }, (_, index) => index).filter((index) => !owners.has(index));
}
