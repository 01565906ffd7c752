/** Names of grants in another order than their own. All of them have to be looked at for that, so it is done in slices. */
import { type ByteString, compareByteStrings } from '../lib/bytes.js';
import type { Clock } from '../lib/clock.js';
import type { GrantView } from '../state/grant/grant-table.js';
import { endOf, isSingleKey, type KeyRange } from '../state/model/key-range.js';
import { SlicedSort } from '../state/mvcc/sliced-sort.js';

/** `oldest`: what has been held for longest comes first. `mostAwaited`: what most attempts wait for does. */
export type GrantOrder = 'oldest' | 'mostAwaited';

/** The lowest comes first, and among equals the name decides. */
export interface RankedName {
  readonly rank: number;
  readonly name: ByteString;
}

export interface Ranking {
  readonly order: GrantOrder;
  readonly range: KeyRange;
  /** The last one of the page before. */
  readonly after?: RankedName | undefined;
}

type Queue = NonNullable<ReturnType<GrantView['queue']>>;

/** Undefined: it has no place in that order. */
const RANKS: Readonly<Record<GrantOrder, (queue: Queue) => number | undefined>> = {
  oldest: ({ heldSinceMs }) => heldSinceMs,
  mostAwaited: ({ waiting }) => (waiting.length === 0 ? undefined : -waiting.length),
};

const SLICE_NAMES = 2_000;

/** The first `max` of them. */
export async function rankedNames(
  grants: () => GrantView,
  { order, range, after }: Ranking,
  max: number,
  clock: Pick<Clock, 'defer'>,
): Promise<readonly RankedName[]> {
  const pause = (): Promise<void> => new Promise((resolve) => clock.defer(resolve));
  const ranked: RankedName[] = [];
  const end = isSingleKey(range) ? `${range.key}\0` : endOf(range);
  for (let from: ByteString | undefined = range.key; from !== undefined; ) {
    const names = grants().names(from, end, SLICE_NAMES);
    for (const name of names) {
      const queue = grants().queue(name);
      const rank = queue === undefined ? undefined : RANKS[order](queue);
      if (rank === undefined) continue;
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
