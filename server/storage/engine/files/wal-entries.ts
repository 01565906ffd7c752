/**
 * Reads an engine's WAL files into sorted entries, like those of a table. Each WAL record is a write batch: puts and
 * deletes with consecutive sequence numbers. There may be hundreds of thousands of entries, so each is kept as a few
 * offsets instead of an object.
 */
import { WireReader } from '../../../lib/wire-reader.ts';
import type { KeyRange } from '../engine.ts';
import { corruptFile } from './corruption.ts';
import { HEADER_BYTES, readHeader } from './wal-sequence.ts';
import { readWalRecords } from './wal-records.ts';
import type { EntrySource } from './table-merge.ts';
import { PUT, type TableEntry } from './table-entries.ts';

const DELETE = 0;
/** The most entries that one `next` call returns. */
const SLICE_ENTRIES = 1_000;

/** Returns the newest entry of each key in `range`, sorted by key. Rejects with EngineError CORRUPTION. */
export async function readWalEntries(logs: readonly string[], range: KeyRange): Promise<WalIndex> {
  const found = new WalIndex();
  let next: number | undefined;
  for (const log of logs) {
    await readWalRecords(log, Infinity, (record) => {
      // Skip a torn record: it may be the write in progress. If it is a lost write instead, the sequence number check
      // fails on the next record.
      if (record.isGap && record.isTorn) return;
      if (record.isGap) throw corruptFile(log, record.at);
      const { at, payload } = record;
      const header = readHeader(payload);
      if (header === undefined || header.first !== (next ?? header.first)) throw corruptFile(log, at);
      next = header.first + header.operations;
      if (!found.takeWrite(payload, header.first, next, range)) throw corruptFile(log, at);
    });
  }
  found.end();
  return found;
}

/** The numbers kept per entry: index of its write batch, start and end of key and value, and sequence number. */
const FIELDS = 6;
const WRITE = 0;
const KEY = 1;
const KEY_END = 2;
const VALUE = 3;
const VALUE_END = 4;
const OPERATION = 5;
/** Stored in place of the value's byte offset when a WAL entry is a delete. */
const DELETED = -1;

export class WalIndex {
  readonly #writes: Buffer[] = [];
  /** FIELDS numbers per entry, in WAL order. */
  readonly #fields: number[] = [];
  /** The offsets of the entries in `#fields`, sorted by key. */
  #order: readonly number[] = [];

  /** Indexes a write batch with the sequence numbers [`first`, `end`). Returns false if it is malformed. */
  takeWrite(payload: Buffer, first: number, end: number, { gte, lt }: KeyRange): boolean {
    const before = this.#fields.length;
    const reader = new WireReader(payload);
    reader.skip(HEADER_BYTES);
    for (let operation = first; operation < end && !reader.hasFailed; operation += 1) {
      const isPut = reader.has(PUT);
      if (!isPut) reader.expect(DELETE);
      const key = reader.bytes();
      const keyEnd = reader.position;
      const valueBytes = isPut ? reader.bytes().length : 0;
      if (key.compare(gte) < 0 || key.compare(lt) >= 0) continue;
      const value = isPut ? reader.position - valueBytes : DELETED;
      this.#fields.push(this.#writes.length, keyEnd - key.length, keyEnd, value, reader.position, operation);
    }
    // Copy the payload, because the next record may overwrite its buffer.
    if (this.#fields.length > before) this.#writes.push(Buffer.from(payload));
    return reader.isAt(payload.length);
  }

  /** Sorts the entries and drops the older versions of each key. Call it after the last `takeWrite`. */
  end(): void {
    const places = Array.from({ length: this.#fields.length / FIELDS }, (_, entry) => entry * FIELDS);
    places.sort((a, b) => this.#compareKeys(a, b) || this.#field(b, OPERATION) - this.#field(a, OPERATION));
    this.#order = places.filter((place, at) => at === 0 || this.#compareKeys(places[at - 1] ?? 0, place) !== 0);
  }

  /** Returns the entries at the positions from `from` to `to`, exclusive, in key order. */
  slice(from: number, to: number): readonly TableEntry[] {
    return this.#order.slice(from, to).map((place) => {
      const write = this.#writeOf(place);
      const value = this.#field(place, VALUE);
      return {
        key: write.subarray(this.#field(place, KEY), this.#field(place, KEY_END)),
        value: value === DELETED ? undefined : write.subarray(value, this.#field(place, VALUE_END)),
        operation: this.#field(place, OPERATION),
      };
    });
  }

  #compareKeys(a: number, b: number): number {
    const start = this.#field(b, KEY);
    const end = this.#field(b, KEY_END);
    return this.#writeOf(a).compare(this.#writeOf(b), start, end, this.#field(a, KEY), this.#field(a, KEY_END));
  }

  #writeOf(place: number): Buffer {
    return this.#writes[this.#field(place, WRITE)] as Buffer;
  }

  #field(place: number, field: number): number {
    return this.#fields[place + field] ?? 0;
  }
}

export class WalEntrySource implements EntrySource {
  readonly firstKey: Buffer;
  readonly #entries: WalIndex;
  #next = 0;

  constructor(entries: WalIndex) {
    this.#entries = entries;
    this.firstKey = entries.slice(0, 1)[0]?.key ?? Buffer.alloc(0);
  }

  next(): Promise<readonly TableEntry[]> {
    const slice = this.#entries.slice(this.#next, this.#next + SLICE_ENTRIES);
    this.#next += slice.length;
    return Promise.resolve(slice);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}
