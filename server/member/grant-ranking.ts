/** Sorts locks by name, hold time or number of waiters. That scans all locks, so it yields to the event loop regularly. */
import { type ByteString, compareByteStrings } from '../lib/bytes.ts';
import { type Clock, yieldToEventLoop } from '../lib/clock.ts';
import type { GrantView } from '../state/grant/grant-table.ts';
import type { KeyRange } from '../state/model/key-range.ts';
import { SlicedSort } from '../state/mvcc/sliced-sort.ts';
import { lockNames, SLICE_ITEMS, visitInSlices } from './sliced-scan.ts';

/** `oldest`: longest held first. `mostAwaited`: most waiters first. */
export type GrantOrder = 'name' | 'oldest' | 'mostAwaited';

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
  name: () => 0,
  oldest: ({ heldSinceMs }) => heldSinceMs,
  mostAwaited: ({ waiting }) => (waiting.length === 0 ? undefined : -waiting.length),
};

/** Returns the first `max` lock names in the requested order. */
export async function rankedNames(
  grants: () => GrantView,
  { order, range, after }: Ranking,
  max: number,
  clock: Pick<Clock, 'defer'>,
  isVisible: (name: ByteString) => boolean = () => true,
): Promise<readonly RankedName[]> {
  const ranked: RankedName[] = [];
  await visitInSlices(clock, lockNames(grants, range), (name) => {
    const queue = grants().queue(name);
    const rank = queue === undefined ? undefined : RANKS[order](queue);
    if (rank === undefined || !isVisible(name)) return true;
    if (after === undefined || compareRanks(after, { rank, name }) < 0) ranked.push({ rank, name });
    // The scan is in name order, so that order needs only the first names.
    return order !== 'name' || ranked.length < max;
  });
  const sort = new SlicedSort(ranked, compareRanks, max);
  for (;;) {
    const sorted = sort.step(SLICE_ITEMS);
    if (sorted !== undefined) return sorted;
    await yieldToEventLoop(clock);
  }
}

function compareRanks(a: RankedName, b: RankedName): number {
  return a.rank - b.rank || compareByteStrings(a.name, b.name);
}
