/**
 * A map from keys to values in byte order: an array of chunks, each a small sorted array.
 *
 *   bounds:  [ 'a', 'k', 't' ]            bounds[i] <= every key of chunk i, > every key of chunk i-1
 *   chunks:  [ a b e | k m p r | t z ]    bounds[0] is ignored: chunk 0 also takes all lower keys
 *
 * Scans run in batches. Each batch returns the key at which to resume, which stays valid across inserts and deletes
 * between batches.
 */
import type { ByteString } from './bytes.ts';

/** At this chunk size, shifting half a chunk on insert costs less than the binary search for the position. */
const CHUNK_KEYS_MAX = 512;
/** A chunk with fewer keys is merged with a neighbor, if both fit into one chunk. */
const CHUNK_KEYS_MIN = CHUNK_KEYS_MAX / 8;

interface Chunk<V> {
  readonly keys: ByteString[];
  readonly values: V[];
}

export class SortedKeys<V> {
  #bounds: ByteString[] = [];
  #chunks: Chunk<V>[] = [];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(key: ByteString): V | undefined {
    if (this.#isAfterLast(key)) return undefined;
    const chunk = this.#chunks[this.#chunkFor(key)];
    if (chunk === undefined) return undefined;
    const at = lowerBound(chunk.keys, key);
    return chunk.keys[at] === key ? chunk.values[at] : undefined;
  }

  set(key: ByteString, value: V): void {
    if (this.#isAfterLast(key)) return this.#append(key, value);
    const index = this.#chunkFor(key);
    const chunk = this.#chunks[index];
    if (chunk === undefined) return this.#append(key, value);
    const at = lowerBound(chunk.keys, key);
    if (chunk.keys[at] === key) {
      chunk.values[at] = value;
      return;
    }
    chunk.keys.splice(at, 0, key);
    chunk.values.splice(at, 0, value);
    this.#size += 1;
    if (chunk.keys.length > CHUNK_KEYS_MAX) this.#split(index, chunk, at);
  }

  /** Returns false if the key was absent. */
  delete(key: ByteString): boolean {
    const index = this.#chunkFor(key);
    const chunk = this.#chunks[index];
    if (chunk === undefined) return false;
    const at = lowerBound(chunk.keys, key);
    if (chunk.keys[at] !== key) return false;
    chunk.keys.splice(at, 1);
    chunk.values.splice(at, 1);
    this.#size -= 1;
    if (chunk.keys.length < CHUNK_KEYS_MIN) this.#join(index);
    return true;
  }

  /**
   * Visits up to `max` entries in [from, end) in order; an undefined `end` is unbounded. Returns the key at which to
   * resume, or undefined if the range is exhausted or `visit` returned false. `visit` must not insert or delete.
   */
  scan(
    from: ByteString,
    end: ByteString | undefined,
    max: number,
    visit: (value: V, key: ByteString) => boolean,
  ): ByteString | undefined {
    let index = this.#chunkFor(from);
    let at = lowerBound(this.#chunks[index]?.keys ?? [], from);
    let left = max;
    for (let chunk = this.#chunks[index]; chunk !== undefined; index += 1, chunk = this.#chunks[index], at = 0) {
      const { keys, values } = chunk;
      for (; at < keys.length; at += 1) {
        const key = keys[at];
        const value = values[at];
        if (key === undefined || value === undefined || (end !== undefined && key >= end)) return undefined;
        if (left === 0) return key;
        left -= 1;
        if (!visit(value, key)) return undefined;
      }
    }
    return undefined;
  }

  /** Counts the keys in [from, end). It visits each chunk of the range, but no key. */
  count(from: ByteString, end: ByteString | undefined): number {
    if (end !== undefined && end <= from) return 0;
    const first = this.#chunkFor(from);
    const last = end === undefined ? this.#chunks.length : this.#chunkFor(end);
    let count = end === undefined ? 0 : lowerBound(this.#chunks[last]?.keys ?? [], end);
    for (let index = first; index < last; index += 1) count += this.#chunks[index]?.keys.length ?? 0;
    return count - lowerBound(this.#chunks[first]?.keys ?? [], from);
  }

  /** Returns a new map with the entries whose value `keeps` accepts. It compares no keys. */
  filter(keeps: (value: V) => boolean): SortedKeys<V> {
    const kept = new SortedKeys<V>();
    this.scan('', undefined, Infinity, (value, key) => {
      if (keeps(value)) kept.#append(key, value);
      return true;
    });
    return kept;
  }

  /** Whether `key` is known to sort after all keys. Keys that arrive in ascending order thus need no search. */
  #isAfterLast(key: ByteString): boolean {
    const last = this.#chunks.at(-1)?.keys.at(-1);
    return last !== undefined && last < key;
  }

  /** Adds a key that sorts after all others. */
  #append(key: ByteString, value: V): void {
    const chunk = this.#chunks.at(-1);
    this.#size += 1;
    if (chunk === undefined || chunk.keys.length === CHUNK_KEYS_MAX)
      return this.#insertChunk(this.#chunks.length, { keys: [key], values: [value] });
    chunk.keys.push(key);
    chunk.values.push(value);
  }

  /** Returns the index of the only chunk that can contain `key`. */
  #chunkFor(key: ByteString): number {
    let low = 1;
    let high = this.#bounds.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#bounds[middle] ?? '') <= key) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  #split(index: number, chunk: Chunk<V>, insertedAt: number): void {
    // An insert at the end starts a new chunk, because sequential inserts would otherwise leave every chunk half empty.
    const middle = insertedAt === CHUNK_KEYS_MAX ? CHUNK_KEYS_MAX : CHUNK_KEYS_MAX >>> 1;
    this.#insertChunk(index + 1, { keys: chunk.keys.splice(middle), values: chunk.values.splice(middle) });
  }

  #insertChunk(index: number, chunk: Chunk<V>): void {
    this.#chunks.splice(index, 0, chunk);
    this.#bounds.splice(index, 0, chunk.keys[0] ?? '');
  }

  #join(index: number): void {
    const left = index === 0 ? 0 : index - 1;
    const into = this.#chunks[left];
    const from = this.#chunks[left + 1];
    if (into !== undefined && from !== undefined) {
      if (into.keys.length + from.keys.length > CHUNK_KEYS_MAX) return;
      into.keys.push(...from.keys);
      into.values.push(...from.values);
      this.#chunks.splice(left + 1, 1);
      this.#bounds.splice(left + 1, 1);
    } else if (this.#size === 0) {
      this.#chunks = [];
      this.#bounds = [];
    }
  }
}

/** Returns the index of the first key >= `key`. */
function lowerBound(keys: readonly ByteString[], key: ByteString): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] ?? '') < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
