/** Reads a work set from the state. Its items are the keys under a prefix that only the records of its workers name. */
import {
  decodeFailure,
  decodeWorker,
  FAILURES,
  type ItemFailure,
  OWNERS,
  type WorkerRecord,
  WORKERS,
} from '../../../common/recipes/sets.ts';
import { keyOfItemId, keyStartOfItemId } from '../../../common/recipes/work-sets.ts';
import { type ByteString, bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { prefixKeyRange } from '../../state/model/key-range.ts';
import type { KeyValue } from '../../state/model/result.ts';
import type { RecipeObject } from '../recipe-index.ts';
import { type ForeignKeys, keysUnder, recordOf, STUCK_MS, type WorkState, writersMayRead } from './work-state.ts';

/** Further workers of a set are ignored. */
const WORKERS_MAX = 4_096;
/** The SDK's limit of the prefix. */
const PREFIX_BYTES_MAX = 1_024;
/** The most keys, and their bytes, that one check of a set visits to find the items whose ID has a digest. */
const HASHED_MAX = { keys: 1_000, bytes: 1024 * 1024 } as const;

export interface StoredWorker {
  readonly kv: KeyValue;
  readonly record: WorkerRecord;
}

/** Returns the workers of the set with this prefix, oldest first. */
export function workersOf(state: WorkState, prefix: ByteString): readonly StoredWorker[] {
  return keysUnder(state, prefix + WORKERS, WORKERS_MAX)
    .flatMap((kv) => {
      const record = kv.lease === 0n ? undefined : decodeWorker(recordOf(kv));
      return record === undefined ? [] : { kv, record };
    })
    .sort((a, b) => a.kv.createRevision - b.kv.createRevision);
}

/** Returns the keys that are the items, according to the record of a worker. */
export function itemKeysOf({ namespace }: RecipeObject, worker: KeyValue | undefined): ForeignKeys | undefined {
  const text = decodeWorker(recordOf(worker))?.prefix;
  if (worker === undefined || text === undefined || Buffer.byteLength(text) > PREFIX_BYTES_MAX) return undefined;
  return { prefix: namespace + byteStringFrom(Buffer.from(text)), namedIn: worker.key };
}

/** Names an item in a message: by its key, or by its ID if that has only a digest of the key. */
export function itemName(id: ByteString): string {
  const text = bytesFrom(id).toString();
  return JSON.stringify(keyOfItemId(text) ?? text);
}

/** Returns the failure that the workers keep until the item has recovered. `prefix` is that of the set's own keys. */
export function storedFailure({ machine }: WorkState, prefix: ByteString, id: ByteString): ItemFailure | undefined {
  const kv = machine.keyIndex.live(prefix + FAILURES + id);
  return kv && decodeFailure(recordOf(kv));
}

/**
 * Returns a function for how long the workers could have claimed an item, which is 0 for one that they own. Returns undefined
 * if there is no worker, or if the workers reserve the free items for a missing one.
 */
export function unownedTimes(
  state: WorkState,
  prefix: ByteString,
  workers: readonly StoredWorker[],
): ((id: ByteString) => number) | undefined {
  const [oldest] = workers;
  if (oldest === undefined) return undefined;
  // The workers lower `expected` when their `rebalanceDelay` has passed. The items beyond a limit wait in any case.
  const isOverLimit = workers.some(({ record }) => record.problem !== undefined);
  const delaying = isOverLimit ? [] : workers.filter(({ record }) => record.expected !== undefined);
  const isMissingWorker =
    delaying.length > 0 && delaying.every(({ record }) => workers.length < (record.expected ?? 0));
  if (isMissingWorker || oldest.record.returning === true) return undefined;
  const since = delaying.reduce((last, { kv }) => Math.max(last, kv.modRevision), oldest.kv.createRevision);
  return (id) => {
    const owner = state.machine.keyIndex.keys.get(prefix + OWNERS + id);
    // A stopping worker deletes its own key before its last items.
    const isOwned = owner?.live !== undefined && owner.live.lease !== 0n;
    return isOwned ? 0 : state.ageOf(Math.max(since, owner?.modRevision ?? 0));
  };
}

/**
 * Returns a test of whether an item was deleted. It looks up the item's key, unless that exceeds `HASHED_MAX`, or the
 * result would reveal a foreign key. The item then counts as deleted when the workers leave it without an owner.
 */
export function deletedKeys(
  state: WorkState,
  prefix: ByteString,
  items: ForeignKeys | undefined,
): (id: ByteString) => boolean {
  const find = itemFinder(state, items);
  const unownedMs = unownedTimes(state, prefix, workersOf(state, prefix));
  return (id) => {
    const found = find(id);
    return found === undefined ? (unownedMs?.(id) ?? 0) >= STUCK_MS : found.kv === undefined;
  };
}

/** Returns a function for the modRevision of an item's key, which is undefined where `deletedKeys` cannot look it up. */
export function itemRevisions(
  state: WorkState,
  items: ForeignKeys | undefined,
): (id: ByteString) => number | undefined {
  const find = itemFinder(state, items);
  return (id) => find(id)?.kv?.modRevision;
}

/** Returns a function that looks up an item. Its result has no `kv` for a deleted item, and is undefined if that is unknown. */
function itemFinder(
  state: WorkState,
  items: ForeignKeys | undefined,
): (id: ByteString) => { readonly kv: KeyValue | undefined } | undefined {
  if (items === undefined || !writersMayRead(state, items)) return () => undefined;
  const { keyIndex } = state.machine;
  const hashed = new Map<string, KeyValue>();
  const scanned = new Set<ByteString>();
  const spent = { keys: 0, bytes: 0 };
  const isOverLimit = (): boolean => spent.keys > HASHED_MAX.keys || spent.bytes > HASHED_MAX.bytes;
  const hash = (kv: KeyValue): boolean => {
    spent.keys += 1;
    spent.bytes += kv.key.length;
    if (isOverLimit()) return false;
    hashed.set(state.itemId(bytesFrom(kv.key.slice(items.prefix.length))), kv);
    return true;
  };
  return (id) => {
    const key = keyOfId(id);
    if (key !== undefined) return { kv: keyIndex.live(items.prefix + key) };
    const text = bytesFrom(id).toString();
    const start = items.prefix + byteStringFrom(Buffer.from(keyStartOfItemId(text)));
    if (!scanned.has(start)) keyIndex.everyLive(prefixKeyRange(start), hash);
    scanned.add(start);
    const kv = hashed.get(text);
    return kv === undefined && isOverLimit() ? undefined : { kv };
  };
}

function keyOfId(id: ByteString): ByteString | undefined {
  if (!id.includes('%')) return id;
  const key = keyOfItemId(bytesFrom(id).toString());
  return key && byteStringFrom(Buffer.from(key));
}
