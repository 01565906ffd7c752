/** Sums the stored bytes of keys and of their history by prefix. It works in slices, and changes nothing. */
import { type ByteString, compareByteStrings } from '../../lib/bytes.ts';
import type { KeyRights } from '../auth/key-rights.ts';
import { exclusiveEnd, prefixKeyRange } from '../model/key-range.ts';
import type { Revision } from '../model/result.ts';
import type { KeyHistory } from './key-history.ts';
import { storedBytes } from './revision.ts';
import type { Store } from './store.ts';

export interface Usage {
  /** A prefix that ends with a slash, or a key. */
  readonly path: ByteString;
  readonly isPrefix: boolean;
  keys: number;
  liveBytes: number;
  historyVersions: number;
  historyBytes: number;
}

export interface UsageQuery {
  readonly prefix: ByteString;
  readonly fromKey: ByteString;
  /** Keys are grouped by this many segments after the last slash of the prefix. */
  readonly depth: number;
  /** The number of largest groups to keep. */
  readonly limit: number;
}

/** A longer prefix or key is counted in the total only, which bounds the size of the result. */
export const USAGE_PATH_BYTES_MAX = 2_048;

export class UsageScan {
  readonly total: Usage = emptyUsage('', true);
  readonly #store: Store;
  readonly #query: UsageQuery;
  readonly #rights: KeyRights;
  readonly #end: ByteString | undefined;
  readonly #dirBytes: number;
  #first: Usage | undefined;
  #current: Usage | undefined;
  #largest: Usage[] = [];
  /** A group of at most this size can no longer be among the largest. */
  #tooSmall = 0;
  #nextKey: ByteString | undefined;
  /** If a step ended within the history of `#nextKey`, the newest version that it did not count. */
  #nextVersion: Revision | undefined;

  constructor(store: Store, query: UsageQuery, rights: KeyRights) {
    const { prefix, fromKey } = query;
    this.#store = store;
    this.#query = query;
    this.#rights = rights;
    this.#end = exclusiveEnd(prefixKeyRange(prefix));
    this.#dirBytes = prefix.lastIndexOf('/') + 1;
    this.#nextKey = fromKey > prefix ? fromKey : prefix;
  }

  /** Where the scan continues, or undefined if it is complete. Never the name of a key that the user may not read. */
  get nextKey(): ByteString | undefined {
    return this.#nextKey;
  }

  /** Whether the last step ended within the history of a key, where another scan cannot continue. */
  get isWithinKey(): boolean {
    return this.#nextVersion !== undefined;
  }

  /** The largest groups, and the first and the last one, which another scan may extend. */
  get groups(): readonly Usage[] {
    this.#trim();
    const groups = new Set([this.#first, ...this.#largest, this.#current]);
    return [...groups].filter((group) => group !== undefined).filter(isListed);
  }

  /** Counts about `max` versions. */
  step(max: number): void {
    const resumedKey = this.#nextKey;
    const resumedAt = this.#nextVersion;
    const span = resumedKey === undefined ? undefined : this.#rights.firstReadable(resumedKey, this.#end);
    this.#nextKey = this.#nextVersion = undefined;
    if (span === undefined) return;
    // A step that continues a key ends with that key, so that a series of long histories has points at which to stop.
    let left = resumedAt === undefined ? max : 1;
    this.#store.keys.scan(span.from, span.to, Infinity, (history, key) => {
      if (left > 0) left -= this.#add(history, key === resumedKey ? resumedAt : undefined, max);
      else this.#nextKey = key;
      if (this.isWithinKey) this.#nextKey = key;
      return this.#nextKey === undefined;
    });
    if (span.to !== this.#end) this.#nextKey ??= span.to;
  }

  /** Counts a key, or only its versions up to `resumedAt`. Returns the number of versions counted. */
  #add(history: KeyHistory, resumedAt: Revision | undefined, max: number): number {
    const { total } = this;
    const group = this.#groupOf(history.key);
    const live = resumedAt === undefined ? history.live : undefined;
    if (live !== undefined) {
      group.keys += 1;
      total.keys += 1;
      group.liveBytes += storedBytes(live);
      total.liveBytes += storedBytes(live);
      if (history.versions === 1) return 1;
    }
    let visited = 0;
    history.visitVersions(resumedAt, (main, sub, bytes) => {
      if (visited === max) {
        this.#nextVersion = { main, sub };
        return false;
      }
      if (visited > 0 || live === undefined) {
        group.historyVersions += 1;
        total.historyVersions += 1;
        group.historyBytes += bytes;
        total.historyBytes += bytes;
      }
      visited += 1;
      return true;
    });
    return visited;
  }

  /** The keys of a group are adjacent, so a key belongs to the current group or starts the next one. */
  #groupOf(key: ByteString): Usage {
    const current = this.#current;
    if (current !== undefined && (current.isPrefix ? key.startsWith(current.path) : key === current.path))
      return current;
    if (current !== undefined && current !== this.#first && sizeOf(current) > this.#tooSmall && isListed(current)) {
      if (this.#largest.push(current) >= 2 * this.#query.limit) this.#trim();
    }
    // As in `quoratectl ls`, a slash at the start of a segment is part of its name.
    let end = this.#dirBytes;
    for (let level = 0; level < this.#query.depth && (level === 0 || end > 0); level += 1)
      end = key.indexOf('/', end + 1) + 1;
    this.#current = end === 0 ? emptyUsage(key, false) : emptyUsage(key.slice(0, end), true);
    this.#first ??= this.#current;
    return this.#current;
  }

  #trim(): void {
    const { limit } = this.#query;
    this.#largest = this.#largest
      .sort((a, b) => sizeOf(b) - sizeOf(a) || compareByteStrings(a.path, b.path))
      .slice(0, limit);
    const smallest = this.#largest[limit - 1];
    if (smallest !== undefined) this.#tooSmall = sizeOf(smallest);
  }
}

function emptyUsage(path: ByteString, isPrefix: boolean): Usage {
  return { path, isPrefix, keys: 0, liveBytes: 0, historyVersions: 0, historyBytes: 0 };
}

function sizeOf({ liveBytes, historyBytes }: Usage): number {
  return liveBytes + historyBytes;
}

function isListed({ path }: Usage): boolean {
  return path.length <= USAGE_PATH_BYTES_MAX;
}
