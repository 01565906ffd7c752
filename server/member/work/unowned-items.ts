/** Checks a work set for items without a worker. A set can have very many items, so the search runs in slices. */
import { OWNERS } from '../../../common/recipes/sets.ts';
import { ITEM_ID_BYTES_MAX } from '../../../common/recipes/work-sets.ts';
import { type ByteString, bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { exclusiveEnd, prefixKeyRange } from '../../state/model/key-range.ts';
import type { KeyValue } from '../../state/model/result.ts';
import type { RecipeObject } from '../recipe-index.ts';
import { itemKeysOf, type StoredWorker, unownedTimes, workersOf } from './work-set.ts';
import { countUnder, type Problem, type ProblemItem, shortened, STUCK_MS, type WorkState } from './work-state.ts';

/** The keys that one report visits in all sets, and in one. The latter is twice the default of `maxKeys`. */
export const SEARCHED_KEYS_MAX = { total: 1_000_000, perSet: 200_000 } as const;
/** A slice ends after this many keys, or bytes of keys, because the ID of a long key is a digest. */
const SLICE = { keys: 500, bytes: 256 * 1024 } as const;
/** A problem names this many of its items. */
const NAMED_MAX = 100;
/** A set with as many owners as items is searched only this often. It has an unowned item only beside a foreign owner key. */
const RECHECK_MS = 300_000;
/** Most keys are their own ID. */
const PLAIN_KEY = new RegExp(`^[ -$&-.0-~]{1,${ITEM_ID_BYTES_MAX}}$`);

/** Returns the ID of an item, whose key is relative to the prefix. It may need a digest. */
export type ItemId = (key: Uint8Array) => string;

/** The limits and permissions that the searches of one report share. */
export interface Search {
  keysLeft: number;
  isComplete: boolean;
  /** Yields to the event loop if that is due. Resolves with false if the report must end. */
  readonly pause: () => Promise<boolean>;
  readonly mayReveal: (problem: Pick<Problem, 'reveals'>) => boolean;
}

export class UnownedItems {
  /** The time of the last search that found nothing, by the record of the oldest worker, with which it is garbage collected. */
  readonly #cleanAt = new WeakMap<KeyValue, number>();
  readonly #itemId: ItemId;

  constructor(itemId: ItemId) {
    this.#itemId = itemId;
  }

  /** Checks a set that has workers. `AbandonedSets` reports a set whose workers have all died. */
  async check(state: WorkState, set: RecipeObject, search: Search, now: number): Promise<readonly Problem[]> {
    const workers = workersOf(state, set.prefix);
    const oldest = workers[0]?.kv;
    const reveals = itemKeysOf(set, oldest);
    const unownedMs = unownedTimes(state, set.prefix, workers);
    if (oldest === undefined || reveals === undefined || unownedMs === undefined) return [];
    if (!search.mayReveal({ reveals })) return [];
    const hasAllOwners = countUnder(state, reveals.prefix) === countUnder(state, set.prefix + OWNERS);
    if (hasAllOwners && now - (this.#cleanAt.get(oldest) ?? -Infinity) < RECHECK_MS) return [];
    const items: ProblemItem[] = [];
    let count = 0;
    let ageMs = 0;
    await visitItems(state, reveals.prefix, search, ({ key, createRevision }) => {
      const item = idOfKey(key.slice(reveals.prefix.length), this.#itemId);
      const ms = unownedMs(item);
      const waitedMs = ms < STUCK_MS ? ms : Math.min(ms, state.ageOf(createRevision));
      if (waitedMs < STUCK_MS) return;
      count += 1;
      ageMs = Math.max(ageMs, waitedMs);
      if (items.length < NAMED_MAX) items.push({ item, failures: 0, client: '', error: '' });
    });
    if (count === 0) this.#cleanAt.set(oldest, now);
    else this.#cleanAt.delete(oldest);
    return count === 0
      ? []
      : [{ code: 'items-unowned', count, ageMs, error: limitOf(workers), items, reveals, itemKeys: reveals }];
  }
}

export function idOfKey(key: ByteString, itemId: ItemId): ByteString {
  return PLAIN_KEY.test(key) ? key : byteStringFrom(Buffer.from(itemId(bytesFrom(key))));
}

async function visitItems(
  { machine }: WorkState,
  prefix: ByteString,
  search: Search,
  visit: (kv: KeyValue) => void,
): Promise<void> {
  const end = exclusiveEnd(prefixKeyRange(prefix));
  const lastLeft = Math.max(0, search.keysLeft - SEARCHED_KEYS_MAX.perSet);
  let next: ByteString | undefined = prefix;
  while (next !== undefined && search.keysLeft > lastLeft && (await search.pause())) {
    let bytes = 0;
    let stoppedAt: ByteString | undefined;
    const after: ByteString | undefined = machine.keyIndex.keys.scan(next, end, SLICE.keys, ({ live }, key) => {
      if (bytes > SLICE.bytes) stoppedAt = key;
      if (stoppedAt !== undefined) return false;
      bytes += key.length;
      search.keysLeft -= 1;
      if (live !== undefined) visit(live);
      return true;
    });
    next = stoppedAt ?? after;
  }
  if (next !== undefined) search.isComplete = false;
}

function limitOf(workers: readonly StoredWorker[]): string | undefined {
  return shortened(workers.find(({ record }) => record.problem !== undefined)?.record.problem);
}
