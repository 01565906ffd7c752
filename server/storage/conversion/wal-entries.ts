/**
 * Sorts the writes of an engine's WAL by key, like the entries of a table. There may be hundreds of thousands, so they are
 * kept in several runs, each of which is sorted without blocking the event loop for long.
 */
import { countLeading } from '../../lib/binary-search.ts';
import { WireReader } from '../../lib/wire-reader.ts';
import type { KeyRange } from '../engine/engine.ts';
import { PUT, type TableEntry } from './table-entries.ts';
import type { EntrySource } from './table-merge.ts';
import type { WalWrite } from './wal-sequence.ts';

const DELETE = 0;
const RUN_ENTRIES = 16_384;
/** The most entries that one `next` call returns. */
const SLICE_ENTRIES = 1_000;
/** The numbers kept for each entry instead of an object, which would take five times the heap. */
const FIELDS = 6;
const [WRITE, KEY, KEY_END, VALUE, VALUE_END, OPERATION] = [0, 1, 2, 3, 4, 5];
/** Stored in place of the value's offset for a delete. */
const DELETED = -1;

export class WalEntries {
  readonly #writes: Buffer[] = [];
  /** FIELDS numbers for each entry. A run is sorted by key, and has only the newest entry of a key. */
  readonly #runs: Float64Array[] = [];
  #unsorted: (readonly number[])[] = [];

  /** Adds a write batch. Returns false if it is malformed. */
  add({ first, operations, body }: WalWrite): boolean {
    const reader = new WireReader(body);
    // Copy the batch, because the next record may overwrite its buffer.
    const write = this.#writes.push(Buffer.from(body)) - 1;
    for (let operation = first; operation < first + operations && !reader.hasFailed; operation += 1) {
      const isPut = reader.has(PUT);
      if (!isPut) reader.expect(DELETE);
      const keyBytes = reader.bytes().length;
      const keyEnd = reader.position;
      const valueBytes = isPut ? reader.bytes().length : 0;
      const value = isPut ? reader.position - valueBytes : DELETED;
      this.#unsorted.push([write, keyEnd - keyBytes, keyEnd, value, reader.position, operation]);
      if (this.#unsorted.length === RUN_ENTRIES) this.#endRun();
    }
    return reader.isAt(body.length);
  }

  /** Returns the entries in `range` as inputs of a merge. */
  sources({ gte, lt }: KeyRange): readonly EntrySource[] {
    this.#endRun();
    return this.#runs.map((run) => {
      const entryAt = (place: number): TableEntry => this.#entryOf(run.subarray(place * FIELDS, (place + 1) * FIELDS));
      const placeOf = (key: Buffer): number =>
        countLeading(run.length / FIELDS, (place) => entryAt(place).key.compare(key) < 0);
      let next = placeOf(gte);
      const end = placeOf(lt);
      return {
        firstKey: next < end ? entryAt(next).key : gte,
        next: async () => Array.from({ length: Math.min(SLICE_ENTRIES, end - next) }, () => entryAt(next++)),
        close: async () => undefined,
      };
    });
  }

  #endRun(): void {
    const newest = new Map<string, readonly number[]>();
    for (const fields of this.#unsorted) newest.set(this.#entryOf(fields).key.toString('latin1'), fields);
    this.#unsorted = [];
    if (newest.size > 0)
      this.#runs.push(Float64Array.from([...newest.keys()].sort().flatMap((key) => newest.get(key) ?? [])));
  }

  #entryOf(fields: ArrayLike<number>): TableEntry {
    const write = this.#writes[fields[WRITE] ?? 0] as Buffer;
    return {
      key: write.subarray(fields[KEY], fields[KEY_END]),
      value: fields[VALUE] === DELETED ? undefined : write.subarray(fields[VALUE], fields[VALUE_END]),
      operation: fields[OPERATION] ?? 0,
    };
  }
}
