/** Names the items that begin to fail, several in one event. Items beyond the rate limits wait for a later event. */
import type { ByteString } from '../../lib/bytes.ts';
import { itemName } from './work-set.ts';
import type { ProblemItem, StuckWork } from './work-state.ts';

/** An event ends after the item that takes its text beyond this size. */
const TEXT_BYTES = 1_200;
/** The most events per minute, in all sets and in one. */
export const ITEM_EVENTS_PER_MINUTE = { total: 60, perSet: 30 } as const;
const MINUTE_MS = 60_000;

export interface FailingItems {
  /** The full name of the set. */
  readonly set: ByteString;
  readonly count: number;
  /** The items, grouped by their errors. */
  readonly text: string;
}

export class ItemEvents {
  readonly #record: (event: FailingItems) => void;
  /** The failing items that have had their event, by the prefix of their set. */
  #named = new Map<ByteString, ReadonlySet<ByteString>>();
  /** The prefix of each event in this minute. */
  #recent: ByteString[] = [];
  #minuteAt = -Infinity;

  constructor(record: (event: FailingItems) => void) {
    this.#record = record;
  }

  /** All members know the same failures, so only the leader records events. The others assume that it has. */
  update(problems: readonly StuckWork[], isLeader: boolean, now: number): void {
    if (now - this.#minuteAt >= MINUTE_MS) {
      this.#minuteAt = now;
      this.#recent = [];
    }
    const before = this.#named;
    this.#named = new Map();
    for (const { code, prefix, items = [] } of problems) {
      if (code !== 'items-failing') continue;
      const begun = items.filter(({ item }) => before.get(prefix)?.has(item) !== true);
      const waiting = new Set(isLeader ? this.#name(prefix, begun) : []);
      this.#named.set(prefix, new Set(items.flatMap((one) => (waiting.has(one) ? [] : one.item))));
    }
  }

  /** Returns the items that exceed the rate limits. */
  #name(prefix: ByteString, items: readonly ProblemItem[]): readonly ProblemItem[] {
    const { total, perSet } = ITEM_EVENTS_PER_MINUTE;
    let left = items;
    while (
      left.length > 0 &&
      this.#recent.length < total &&
      this.#recent.filter((one) => one === prefix).length < perSet
    ) {
      const event = firstOf(left);
      this.#record({ set: prefix.slice(0, -1), ...event });
      this.#recent.push(prefix);
      left = left.slice(event.count);
    }
    return left;
  }
}

/** Describes as many of the first items as fit into one event, such as `"acme", "hooli": no route; "initech": no url`. */
function firstOf(items: readonly ProblemItem[]): Omit<FailingItems, 'set'> {
  const byError = new Map<string, string[]>();
  let bytes = 0;
  let count = 0;
  for (const { item, error } of items) {
    if (bytes > TEXT_BYTES) break;
    const name = itemName(item);
    const names = byError.getOrInsert(error, []);
    bytes += Buffer.byteLength(`${name}, ${names.length === 0 ? error : ''}`);
    names.push(name);
    count += 1;
  }
  return { count, text: [...byError].map(([error, names]) => `${names.join(', ')}: ${error}`).join('; ') };
}
