/**
 * The hash over the kept history up to a revision, fed with the records on disk. It is a function of (revision,
 * compactedRevision) alone: what compaction drops does not count, whether this member has removed it yet or not.
 */
import { assert } from '../../lib/assert.js';
import type { ByteString } from '../../lib/bytes.js';
import { CRC32, CRC_START, crcWith } from '../../lib/crc.js';
import type { Pin } from './pins.js';
import type { RevisionRecord } from './revision.js';
import type { Store } from './store.js';

export class HashCursor {
  /** The revision that is hashed: the current one if none was asked for. */
  readonly revision: number;
  /** As it was when the hash was opened; -1 when never compacted. */
  readonly compactedRevision: number;
  readonly #store: Store;
  #crc = CRC_START;
  /** Which records compaction keeps is asked of the histories in memory, so they must not be thinned any further. */
  readonly #pin: Pin;
  #lastMain = 0;
  #lastSub = -1;

  constructor(store: Store, revision: number) {
    this.revision = revision;
    this.compactedRevision = store.compactedRevision;
    this.#store = store;
    this.#pin = store.pins.pin(store.compactedRevision);
  }

  /** Every record on disk up to `revision`, ascending, as it was at some moment since the hash was opened. */
  add({ revision, tombstone, kv }: RevisionRecord): void {
    const { main, sub } = revision;
    const isNext = main > this.#lastMain || (main === this.#lastMain && sub > this.#lastSub);
    assert(isNext, 'records out of order', { main, sub });
    assert(main <= this.revision, 'a record beyond the hashed revision', { main, revision: this.revision });
    this.#lastMain = main;
    this.#lastSub = sub;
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

  /** CRC-32, unsigned. Closes. */
  result(): number {
    this.close();
    return ~this.#crc >>> 0;
  }

  /** Idempotent. Required when a hash is abandoned. */
  close(): void {
    this.#pin.release();
  }

  #addString(text: ByteString): void {
    this.#addInteger(text.length);
    let crc = this.#crc;
    for (let at = 0; at < text.length; at += 1) crc = crcWith(CRC32, crc, text.charCodeAt(at));
    this.#crc = crc;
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
