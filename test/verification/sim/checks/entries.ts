/**
 * All entries that were ever durable on any member, by term and index. Checks Raft's Log Matching property: a term and
 * index identify one entry, which always has the same predecessor.
 */
import type { Entry, EntryId, LogIndex, Term } from '../../../../server/raft/types.ts';
import { decodeStored } from '../../../../server/storage/codec/codec.ts';
import { decodeEntry } from '../../../../server/storage/codec/entry-codec.ts';
import { openRecord } from '../../../../server/storage/codec/record.ts';
import type { EntryDecoder } from './durable-image.ts';
import type { Report } from './check-report.ts';

const STEP = 2 ** 32;

export class Entries implements EntryDecoder {
  readonly #report: Report;
  /** Decoding cache, keyed by index and record checksum. */
  readonly #byRecord = new Map<number, Entry>();
  readonly #byId = new Map<number, Entry>();
  /** For each entry, the term of its predecessor. */
  readonly #before = new Map<number, Term>();

  constructor(report: Report) {
    this.#report = report;
  }

  entryOf(index: LogIndex, key: Buffer, record: Buffer): Entry {
    const fingerprint = index * STEP + record.readUInt32BE(0);
    const known = this.#byRecord.get(fingerprint);
    if (known !== undefined) return known;
    const what = `log entry ${index}`;
    const entry = this.#register(decodeStored(decodeEntry, openRecord(key, record, what, index), what, index));
    if (entry.index !== index) this.#report('entry-identity', `${what} is stored as entry ${entry.index}`);
    this.#byRecord.set(fingerprint, entry);
    return entry;
  }

  get({ term, index }: EntryId): Entry | undefined {
    return this.#byId.get(term * STEP + index);
  }

  /** Returns the term of the entry's predecessor, which is the same in every log. */
  termBefore({ term, index }: EntryId): Term | undefined {
    return this.#before.get(term * STEP + index);
  }

  /** Records that entry `id` follows an entry of term `before` in some log, and checks that all other logs agree. */
  follows(id: EntryId, before: Term, where: string): void {
    const key = id.term * STEP + id.index;
    const known = this.#before.get(key);
    if (known === undefined) this.#before.set(key, before);
    else if (known !== before) {
      const text = `entry ${id.term}/${id.index} follows term ${before} ${where}, and term ${known} elsewhere`;
      this.#report('log-matching', text);
    }
  }

  #register(entry: Entry): Entry {
    const key = entry.term * STEP + entry.index;
    const known = this.#byId.get(key);
    if (known === undefined) {
      this.#byId.set(key, entry);
      return entry;
    }
    if (known.kind !== entry.kind || !Buffer.from(known.data).equals(entry.data)) {
      this.#report('entry-identity', `two different entries have the ID ${entry.term}/${entry.index}`);
    }
    return known;
  }
}
