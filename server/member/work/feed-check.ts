/**
 * Checks a change feed. The distance between its cursor and the store's revision proves nothing, because other keys
 * advance the revision too. A feed is stalled only if a change under its own prefix waits.
 */
import { cursorKey, decodeCursor, feedLock, isCursorKey } from '../../../common/recipes/feed.ts';
import { type ByteString, byteStringFrom } from '../../lib/bytes.ts';
import { exclusiveEnd, prefixKeyRange } from '../../state/model/key-range.ts';
import type { KeyValue } from '../../state/model/result.ts';
import type { RecipeObject } from '../recipe-index.ts';
import { clientOf, type Problem, recordOf, STUCK_MS, type WorkState } from './work-state.ts';

/** The keys of a feed's prefix that one check visits. The next check continues after them. */
const SEARCH_KEYS_MAX = 10_000;

/** The search for a change after one version of a cursor. */
interface Search {
  /** The key at which the search continues. */
  next: ByteString | undefined;
  /** The revision of the oldest waiting change that was found, or Infinity. */
  changedAt: number;
}

export class FeedCheck {
  /** A search is garbage collected when its cursor is overwritten. */
  readonly #searches = new WeakMap<KeyValue, Search>();

  check(state: WorkState, { namespace, name }: RecipeObject): readonly Problem[] {
    const cursor = state.machine.keyIndex.live(namespace + cursorKey(name));
    if (cursor === undefined || state.ageOf(cursor.modRevision) < STUCK_MS) return [];
    const record = decodeCursor(recordOf(cursor));
    if (record === undefined) return [];
    const followed = namespace + byteStringFrom(Buffer.from(record.prefix));
    // An unfinished snapshot is waiting work, whether or not a key has changed.
    const changedAt = record.synced ? this.#search(state, cursor, followed, record.revision) : 0;
    const ageMs = state.ageOf(Math.max(cursor.modRevision, changedAt));
    if (ageMs < STUCK_MS) return [];
    const lock = state.machine.grants.queue(namespace + feedLock(name));
    const holder = lock?.granted.find(({ barsUntilMs }) => barsUntilMs === 0);
    const client = holder && clientOf(holder);
    return [{ code: 'feed-stalled', count: 1, ageMs, client, reveals: { prefix: followed, namedIn: cursor.key } }];
  }

  #search({ machine }: WorkState, cursor: KeyValue, prefix: ByteString, revision: number): number {
    const search = this.#searches.getOrInsert(cursor, { next: undefined, changedAt: Infinity });
    if (search.changedAt < Infinity) return search.changedAt;
    const end = exclusiveEnd(prefixKeyRange(prefix));
    search.next = machine.keyIndex.keys.scan(search.next ?? prefix, end, SEARCH_KEYS_MAX, (history, key) => {
      if (history.modRevision > revision && !isCursorKey(key))
        search.changedAt = Math.min(search.changedAt, history.firstChangeAfter(revision));
      return true;
    });
    return search.changedAt;
  }
}
