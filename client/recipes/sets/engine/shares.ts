/** Decides which worker gets which healthy item. Every worker computes the same plan from the same keys. */

export interface Seat {
  /** The number of healthy items that the worker owns. */
  readonly owned: number;
  /** The share of a worker that takes no part in the even split. */
  readonly fixed?: number | undefined;
}

/** The workers, from the newest to the oldest. */
export type Seats<Id> = ReadonlyMap<Id, Seat>;

/** Splits `count` items. All releases must compute these shares alike, or partitions would move back and forth. */
export function sharesOf<Id>(seats: Seats<Id>, count: number): (worker: Id) => number {
  const even = [...seats].filter(([, { fixed }]) => fixed === undefined);
  const fixedCount = [...seats.values()].reduce((sum, { fixed = 0 }) => sum + fixed, 0);
  const sharedCount = Math.max(0, count - fixedCount);
  const base = Math.floor(sharedCount / even.length);
  // The larger shares stay with workers that have one already, which saves a move each. The ranking ignores how far
  // above `base` a worker is, so that it does not change while the workers carry out the plan.
  const hasMore = ({ owned }: Seat): number => Number(owned > base);
  const ranked = even.toSorted(([, a], [, b]) => hasMore(b) - hasMore(a));
  const larger = new Set(ranked.slice(0, sharedCount % even.length).map(([worker]) => worker));
  return (worker) => seats.get(worker)?.fixed ?? base + Number(larger.has(worker));
}

/** Returns the part of the list of free items with which `self` reaches its target. No other worker's part overlaps it. */
export function sliceOf<Id>(
  self: Id,
  seats: Seats<Id>,
  targetOf: (worker: Id) => number,
): { readonly start: number; readonly length: number } {
  let start = 0;
  for (const [worker, { owned }] of seats) {
    const length = Math.max(0, targetOf(worker) - owned);
    if (worker === self) return { start, length };
    start += length;
  }
  return { start, length: 0 };
}
