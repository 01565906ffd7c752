/**
 * Computes the HashKV checksum of the history up to a revision from the records on disk. Compacted versions are skipped
 * even if this member has not removed them yet, so members with equal `revision` and `compactedRevision` get equal
 * hashes.
 */
import { assert } from '../../../common/assert.ts';
import { type ByteString, bytesFrom } from '../../lib/bytes.ts';
import { CRC32, CRC_START, crcOver, crcWith } from '../../lib/crc.ts';
import type { Revision } from '../model/result.ts';
import type { Pin } from './pins.ts';
import { isVisibleAt, type RevisionRecord } from './revision.ts';
import type { Store } from './store.ts';

export class HashCursor {
  /** The highest revision that the hash covers. */
  readonly revision: number;
  /** The compacted revision at the time the hash was opened, or -1 if the store was never compacted. */
  readonly compactedRevision: number;
  readonly #store: Store;
  #crc = CRC_START;
  /**
   * Blocks later compactions from changing the in-memory key histories while the hash is computed. `add` reads those
   * histories to skip the disk records that are already compacted.
   */
  readonly #pin: Pin;
  #last: Revision = { main: 0, sub: -1 };

  constructor(store: Store, revision: number) {
    this.revision = revision;
    this.compactedRevision = store.compactedRevision;
    this.#store = store;
    this.#pin = store.pins.pin(store.compactedRevision);
  }

  /** Hashes one record. Pass all records up to `revision` in order, from a scan begun after the hash was opened. */
  add({ revision, tombstone, kv }: RevisionRecord): void {
    const { main, sub } = revision;
    assert(!isVisibleAt(this.#last, main, sub), 'records out of order', { main, sub });
    assert(main <= this.revision, 'a record beyond the hashed revision', { main, revision: this.revision });
    this.#last = revision;
    if (this.#store.keys.get(kv.key)?.keeps(revision, this.compactedRevision) !== true) return;
    this.#addInteger(main);
    this.#addInteger(sub);
    this.#addString(kv.key);
    this.#addInteger(tombstone ? 0 : kv.version);
    if (tombstone) return;
    this.#addInteger(kv.createRevision);
    this.#addWord(Number(BigInt.asUintN(32, kv.lease)));
    this.#addWord(Number(BigInt.asUintN(32, kv.lease >> 32n)));
    this.#addString(kv.value);
  }

  /** Closes the cursor and returns the unsigned CRC-32. */
  result(): number {
    this.close();
    return ~this.#crc >>> 0;
  }

  /** Releases the revision pinned against compaction. Idempotent, and required if the computation is abandoned. */
  close(): void {
    this.#pin.release();
  }

  #addString(text: ByteString): void {
    this.#addInteger(text.length);
    this.#crc = crcOver(CRC32, this.#crc, bytesFrom(text), 0, text.length);
  }

  /** Hashes a non-negative safe integer as eight bytes, little-endian. */
  #addInteger(value: number): void {
    this.#addWord(value % 2 ** 32);
    this.#addWord(Math.floor(value / 2 ** 32));
  }

  #addWord(word: number): void {
    for (let shift = 0; shift < 32; shift += 8) this.#crc = crcWith(CRC32, this.#crc, word >>> shift);
  }
}
