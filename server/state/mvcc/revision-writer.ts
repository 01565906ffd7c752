/**
 * Performs the writes of one request. They share one main revision and are numbered from 0 within it. The first write
 * advances the store revision, so a request without writes leaves it unchanged. The caller validates beforehand.
 */
import { assert } from '../../../common/assert.ts';
import { type ByteString, compareByteStrings } from '../../lib/bytes.ts';
import type { DeleteRangeCommand, PutCommand } from '../model/command.ts';
import type { DeleteCause, Event, KeyValue, Revision, StateWrite } from '../model/result.ts';
import type { KeyHistory } from './key-history.ts';
import { exclusiveEnd, type KeyRange } from '../model/key-range.ts';
import { afterAllOf } from './revision.ts';
import { SortedKeys } from '../../lib/sorted-keys.ts';
import type { Store } from './store.ts';

type Writable<T> = { -readonly [Field in keyof T]: T[Field] };

/**
 * The event and the write that delete one key. A deletion has two steps: `allocateDeletion` creates these objects and can run in
 * advance; RevisionWriter then fills in the revision and the previous value, and changes the store.
 */
export interface KeyDeletion {
  readonly history: KeyHistory;
  readonly event: Writable<Omit<Event, 'kv' | 'revision'>> & {
    readonly kv: Writable<KeyValue>;
    readonly revision: Writable<Revision>;
  };
  readonly write: StateWrite;
}

/** KeyDeletion objects created before a command is applied, in key order, per key range or lease ID to delete. */
export type PreparedKeys = Map<KeyRange | bigint, readonly KeyDeletion[]>;

export class RevisionWriter {
  #events: Event[] = [];
  #writes: StateWrite[] = [];
  readonly #store: Store;
  readonly #cause: DeleteCause;
  readonly #begin: number;
  readonly #prepared: PreparedKeys | undefined;
  /**
   * Keys that this request has created so far. A large range deletion uses a key list that was collected before the
   * request started (`#prepared`). That list lacks these keys, so the deletion looks them up here.
   */
  #created: SortedKeys<KeyHistory> | undefined;

  /** `cause` is recorded with every delete that this writer performs. */
  constructor(store: Store, cause: DeleteCause, prepared?: PreparedKeys) {
    this.#store = store;
    this.#prepared = prepared;
    this.#cause = cause;
    this.#begin = store.revision;
  }

  get level(): number {
    return this.#store.level;
  }
  get events(): readonly Event[] {
    return this.#events;
  }
  get writes(): readonly StateWrite[] {
    return this.#writes;
  }

  /** The revision for an operation's response header: the previous revision until the first write, then the new one. */
  get headerRevision(): number {
    return this.#events.length === 0 ? this.#begin : this.#begin + 1;
  }

  /** The position in history for a read at this point of the request. It sees all writes made so far. */
  get point(): Revision {
    const written = this.#events.length;
    return written === 0 ? afterAllOf(this.#begin) : { main: this.#begin + 1, sub: written - 1 };
  }

  /** The position in history that the next write will get. */
  get next(): Revision {
    return { main: this.#begin + 1, sub: this.#events.length };
  }

  /** The last version of the key that the previous write has deleted, if that write was a deletion. */
  get lastDeleted(): KeyValue | undefined {
    const event = this.#events.at(-1);
    return event?.type === 'delete' ? event.prevKv : undefined;
  }

  /** Counts the existing keys of a range, including the writes made so far. */
  count(range: KeyRange): number {
    return this.#store.countLive(range);
  }

  /** Returns the current version of a key, including the writes made so far. */
  live(key: ByteString): KeyValue | undefined {
    return this.#store.live(key);
  }

  /** Returns the first key that `matches` accepts among the first `max` existing keys of the range. */
  find(range: KeyRange, matches: (kv: KeyValue) => boolean, max: number): KeyValue | undefined {
    let left = max;
    let found: KeyValue | undefined;
    this.#store.everyLive(range, (kv) => {
      if (matches(kv)) found = kv;
      return found === undefined && (left -= 1) > 0;
    });
    return found;
  }

  /** Writes a key and returns its previous version, if it existed. */
  put(command: PutCommand): KeyValue | undefined {
    const known = this.#store.keys.get(command.key);
    // All versions of a key share one string, which the indexes hold too.
    const key = known?.key ?? command.key;
    const prevKv = known?.live;
    const revision = { main: this.#begin + 1, sub: this.#nextSub() };
    const kv: KeyValue = {
      key,
      value: command.ignoreValue && prevKv !== undefined ? prevKv.value : command.value,
      createRevision: prevKv === undefined ? revision.main : prevKv.createRevision,
      modRevision: revision.main,
      version: prevKv === undefined ? 1 : prevKv.version + 1,
      lease: command.ignoreLease && prevKv !== undefined ? prevKv.lease : command.lease,
    };
    const history = this.#store.write(kv, revision.sub, known);
    if (this.#prepared !== undefined && prevKv === undefined) (this.#created ??= new SortedKeys()).set(key, history);
    this.#record({ type: 'put', kv, revision, prevKv }, { kind: 'putRevision', revision, tombstone: false, kv });
    return prevKv;
  }

  /** Writes a key whose value or name an operation has computed. */
  set(key: ByteString, value: ByteString, lease: bigint): void {
    this.put({ kind: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false });
  }

  /** Deletes a key if it exists. */
  delete(key: ByteString): void {
    const history = this.#store.keys.get(key);
    if (history?.live !== undefined) this.#delete(allocateDeletion(history, this.#cause));
  }

  /** Deletes a range and returns the deleted versions in key order. */
  deleteRange(command: DeleteRangeCommand): readonly KeyValue[] {
    const deleted: KeyValue[] = [];
    for (const deletion of this.#preparedRange(command) ?? this.#allocateRange(command)) {
      const prevKv = this.#delete(deletion);
      if (prevKv !== undefined) deleted.push(prevKv);
    }
    return deleted;
  }

  /** Deletes the keys attached to a lease, in key order. */
  deleteLeaseKeys(id: bigint): void {
    const store = this.#store;
    const deletions =
      this.#prepared?.get(id) ??
      store.leases.keysOf(id).map((key) => allocateDeletion(liveHistoryOf(store, key), this.#cause));
    for (const deletion of deletions) this.#delete(deletion);
  }

  #allocateRange(range: KeyRange): readonly KeyDeletion[] {
    const deletions: KeyDeletion[] = [];
    this.#store.everyLive(range, (_, history) => deletions.push(allocateDeletion(history, this.#cause)) > 0);
    return deletions;
  }

  /**
   * Returns the deletions for a large `range` whose keys were collected before this request ran, plus deletions for the
   * keys that the request has since created in it. Returns undefined if no keys were collected for `range`.
   */
  #preparedRange(range: KeyRange): readonly KeyDeletion[] | undefined {
    const prepared = this.#prepared?.get(range);
    if (prepared === undefined) return undefined;
    // Use each preallocated KeyDeletion only once, because the event object in it is passed on to watchers.
    this.#prepared?.delete(range);
    const created: KeyDeletion[] = [];
    const add = (history: KeyHistory): boolean => created.push(allocateDeletion(history, this.#cause)) > 0;
    this.#created?.scan(range.key, exclusiveEnd(range), Infinity, add);
    if (created.length === 0) return prepared;
    // `prepared` and `created` are each sorted by key, so this sort is a single merge.
    return prepared.concat(created).sort((a, b) => compareByteStrings(a.event.kv.key, b.event.kv.key));
  }

  /** Deletes a key and returns its last version, or undefined if this request has already deleted the key. */
  #delete({ history, event, write }: KeyDeletion): KeyValue | undefined {
    const prevKv = history.live;
    if (prevKv === undefined) return undefined;
    // Overlapping ranges share a deletion, and the request has created the key again since it used that one.
    if (event.prevKv !== undefined) return this.#delete(allocateDeletion(history, this.#cause));
    const { kv, revision } = event;
    revision.main = this.#begin + 1;
    revision.sub = this.#nextSub();
    kv.modRevision = revision.main;
    event.prevKv = prevKv;
    this.#store.write(kv, revision.sub, history);
    this.#record(event, write);
    return prevKv;
  }

  #nextSub(): number {
    const sub = this.#events.length;
    if (sub === 0) this.#store.advance(this.#begin + 1);
    return sub;
  }

  #record(event: Event, write: StateWrite): void {
    if (this.#events.length === 0) {
      // Most requests write one key. A push into an empty array would make V8 allocate room for 17 elements.
      this.#events = [event];
      this.#writes = [write];
      return;
    }
    this.#events.push(event);
    this.#writes.push(write);
  }
}

/** Allocates the watch event and the disk write for deleting a key. It changes nothing in the store. */
export function allocateDeletion(history: KeyHistory, cause: DeleteCause): KeyDeletion {
  const revision = { main: 0, sub: 0 };
  const kv = tombstone(history.key, 0);
  return {
    history,
    event: { type: 'delete', kv, revision, prevKv: undefined, cause },
    write: { kind: 'putRevision', revision, tombstone: true, kv, cause },
  };
}

/** Returns the history of a key, and asserts that the key currently exists. */
export function liveHistoryOf(store: Store, key: ByteString): KeyHistory {
  const history = store.keys.get(key);
  assert(history?.live !== undefined, 'a key to delete does not exist', { key });
  return history;
}

/** Returns the KeyValue that records a delete. It has version 0, which no existing key has. */
export function tombstone(key: ByteString, modRevision: number): KeyValue {
  return { key, value: '', createRevision: 0, modRevision, version: 0, lease: 0n };
}
