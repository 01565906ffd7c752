/** Sorts locks by hold time or number of waiters. That scans all locks, so it yields to the event loop regularly. */
import { type ByteString, compareByteStrings } from '../lib/bytes.js';
import type { Clock } from '../lib/clock.js';
import type { GrantView } from '../state/grant/grant-table.js';
import { exclusiveEnd, isSingleKey, type KeyRange } from '../state/model/key-range.js';
import { SlicedSort } from '../state/mvcc/sliced-sort.js';

/** `oldest`: longest held first. `mostAwaited`: most waiters first. */
export type GrantOrder = 'oldest' | 'mostAwaited';

/** A lock name with its sort key. Lower ranks come first, and ties are broken by name. */
export interface RankedName {
  readonly rank: number;
  readonly name: ByteString;
}

export interface Ranking {
  readonly order: GrantOrder;
  readonly range: KeyRange;
  /** The last entry of the previous page. */
  readonly after?: RankedName | undefined;
  /** Leaves out the locks that the caller may not read, instead of denying the request. */
  readonly skipsDenied?: boolean;
}

type Queue = NonNullable<ReturnType<GrantView['queue']>>;

/** Computes a lock's sort key for each sort order. Undefined excludes the lock from the result. */
const RANKS: Readonly<Record<GrantOrder, (queue: Queue) => number | undefined>> = {
  oldest: ({ heldSinceMs }) => heldSinceMs,
  mostAwaited: ({ waiting }) => (waiting.length === 0 ? undefined : -waiting.length),
};

const SLICE_NAMES = 2_000;

/** Returns the first `max` lock names in the requested order. */
export async function rankedNames(
  grants: () => GrantView,
  { order, range, after }: Ranking,
  max: number,
  clock: Pick<Clock, 'defer'>,
  isVisible: (name: ByteString) => boolean = () => true,
): Promise<readonly RankedName[]> {
  const pause = (): Promise<void> => new Promise((resolve) => clock.defer(resolve));
  const ranked: RankedName[] = [];
  const end = isSingleKey(range) ? `${range.key}\0` : exclusiveEnd(range);
  for (let from: ByteString | undefined = range.key; from !== undefined; ) {
    const names = grants().names(from, end, SLICE_NAMES);
    for (const name of names) {
      const queue = grants().queue(name);
      const rank = queue === undefined ? undefined : RANKS[order](queue);
      if (rank === undefined || !isVisible(name)) continue;
      const one = { rank, name };
      if (after === undefined || compareRanks(after, one) < 0) ranked.push(one);
    }
    const last = names.at(-1);
    from = names.length < SLICE_NAMES || last === undefined ? undefined : `${last}\0`;
    if (from !== undefined) await pause();
  }
  const sort = new SlicedSort(ranked, compareRanks, max);
  for (;;) {
    const sorted = sort.step(SLICE_NAMES);
    if (sorted !== undefined) return sorted;
    await pause();
  }
}

function compareRanks(a: RankedName, b: RankedName): number {
  return a.rank - b.rank || compareByteStrings(a.name, b.name);
}
