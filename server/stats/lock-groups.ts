/** Groups locks by their names, so that a bounded history of many similar locks keeps room for a rare one. */
import type { ByteString } from '../lib/bytes.ts';

/** The number of leading segments of a name that determine its group. */
const GROUP_DEPTH_MAX = 6;

/** Returns the segments of a lock's name without their IDs: `mutex/order-17` becomes `mutex` and `order-*`. */
export function groupOf(name: ByteString): readonly string[] {
  return name
    .split('/', GROUP_DEPTH_MAX)
    .map((segment) => (/\d/.test(segment) ? `${/^[a-z]+[-_:.]/i.exec(segment)?.[0] ?? ''}*` : segment));
}

interface Grouped {
  readonly place: number;
  readonly group: readonly string[];
}

/** Returns `max` of `items`, which are sorted oldest first. It drops the oldest items of the largest groups. */
export function keepRare<Item>(items: readonly Item[], max: number, of: (item: Item) => readonly string[]): Item[] {
  const newestFirst = items.map((item, place) => ({ place, group: of(item) })).reverse();
  const kept = new Set(
    inTurns(newestFirst, 0)
      .slice(0, max)
      .map(({ place }) => place),
  );
  return items.filter((_, place) => kept.has(place));
}

/** Orders items round-robin by their group's segment at `depth`, and likewise by the deeper segments. */
function inTurns(items: readonly Grouped[], depth: number): readonly Grouped[] {
  if (items.length < 2 || items.every(({ group }) => group.length <= depth)) return items;
  const branches = new Map<string | undefined, Grouped[]>();
  for (const item of items) {
    const branch = branches.get(item.group[depth]) ?? [];
    branch.push(item);
    branches.set(item.group[depth], branch);
  }
  return [...branches.values()]
    .flatMap((branch) => inTurns(branch, depth + 1).map((item, turn) => ({ item, turn })))
    .sort((a, b) => a.turn - b.turn)
    .map(({ item }) => item);
}
