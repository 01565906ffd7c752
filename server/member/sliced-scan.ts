/** Scans all locks or leases in slices, and yields to the event loop after each slice. */
import type { ByteString } from '../lib/bytes.ts';
import { type Clock, yieldToEventLoop } from '../lib/clock.ts';
import type { GrantView } from '../state/grant/grant-table.ts';
import { exclusiveEnd, isSingleKey, type KeyRange } from '../state/model/key-range.ts';

export const SLICE_ITEMS = 2_000;

/** Iterates over the names in `range`. The iterator stays valid while locks change or a snapshot replaces `grants`. */
export function* lockNames(grants: () => GrantView, range: KeyRange): Generator<ByteString> {
  const end = isSingleKey(range) ? `${range.key}\0` : exclusiveEnd(range);
  for (let from = range.key; ;) {
    const names = grants().names(from, end, SLICE_ITEMS);
    yield* names;
    if (names.length < SLICE_ITEMS) return;
    from = `${names.at(-1)}\0`;
  }
}

/** Visits the items until `visit` returns false. */
export async function visitInSlices<Item>(
  clock: Pick<Clock, 'defer'>,
  items: Iterator<Item>,
  visit: (item: Item) => boolean,
): Promise<void> {
  const visitSlice = (): boolean => {
    for (let count = 0; count < SLICE_ITEMS; count += 1) {
      const next = items.next();
      if (next.done === true || !visit(next.value)) return false;
    }
    return true;
  };
  while (visitSlice()) await yieldToEventLoop(clock);
}
