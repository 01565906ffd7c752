/**
 * Checks that the sequence numbers in an engine's WAL files have no gaps, since a gap means a lost write. One kind of
 * gap is harmless. After a write without fsync, the write queue copies that write's operations into the next write,
 * with a marker that holds their count (see write-queue.ts). If a power failure loses the first write but not the
 * second, no data is lost. After a failed write, the WAL may end with arbitrary bytes (see sync-mark.ts).
 */
import type { EngineOp } from '../engine.ts';
import { corruptFile, corruptionError } from './corruption.ts';
import { type WalRecord, readWalRecords } from './wal-records.ts';

/** A write batch starts with its first sequence number (8 bytes) and its operation count (4 bytes). */
const COUNT_AT = 8;
export const HEADER_BYTES = 12;

/** Parses the header of a write batch. Returns undefined if the batch is too short. */
export function readHeader(write: Buffer): { readonly first: number; readonly operations: number } | undefined {
  if (write.length < HEADER_BYTES) return undefined;
  return { first: Number(write.readBigUInt64LE()), operations: write.readUInt32LE(COUNT_AT) };
}

/**
 * A write batch that repeats the operations of the previous, unsynced batch starts with a marker: a delete of this key.
 * The key is never put, so the delete affects no read. Its last four bytes hold the number of repeated operations.
 */
const REPEATED_KEY = Buffer.from([0xff, 0x72, 0, 0, 0, 0]);
const REPEATED_AT = 2;
/**
 * The fixed WAL bytes of the marker that starts a batch of repeated operations (a delete of REPEATED_KEY): operation
 * type, key length and the start of the key. The number of repeated operations follows them.
 */
const REPEATED_PREFIX = Buffer.from([0, REPEATED_KEY.length, ...REPEATED_KEY.subarray(0, REPEATED_AT)]);
const REPEATED_START = HEADER_BYTES + REPEATED_PREFIX.length;
const REPEATED_END = REPEATED_START + 4;

/**
 * Returns a marker operation to put first in a write batch. It records that the next `operations` operations are copies
 * of the previous, unsynced batch, so the WAL check at startup can accept the loss of that batch.
 */
export function repeatedOp(operations: number): EngineOp {
  const key = Buffer.from(REPEATED_KEY);
  key.writeUInt32BE(operations, REPEATED_AT);
  return { type: 'del', key };
}

function repeatedIn(write: Buffer): number {
  const isThere = write.length >= REPEATED_END && write.subarray(HEADER_BYTES, REPEATED_START).equals(REPEATED_PREFIX);
  return isThere ? write.readUInt32BE(REPEATED_START) : 0;
}

export class WalSequence {
  /** The last sequence number that the engine will recover. */
  #end: number;
  #gap: { readonly file: string; readonly at: number } | undefined;
  #fileEnd: { readonly file: string; readonly at: number } | undefined;

  /** If an engine write failed in the previous run, the last sequence number fsynced before it, else Infinity. */
  readonly #last: number;
  /**
   * Set at the first unreadable WAL bytes that follow sequence number `#last`. A write that is known to have failed
   * left them, so they are not corruption. The engine recovers nothing beyond them.
   */
  #isOver = false;

  /** `lastSequence` comes from the manifest. `last` comes from the sync mark, if that records a failed write. */
  constructor(lastSequence: number, last = Infinity) {
    this.#end = lastSequence;
    this.#last = last;
  }

  get end(): number {
    return this.#end;
  }

  /** Checks one WAL file. Call it for each file in order. Rejects with EngineError CORRUPTION. */
  async follow(file: string): Promise<void> {
    const size = await readWalRecords(file, REPEATED_END, (record) => {
      const { at } = record;
      this.#isOver ||= record.isGap && this.#end >= this.#last;
      if (this.#isOver) return;
      if (!record.isGap) return this.#take(file, record);
      if (!record.isTorn) throw corruptFile(file, at);
      this.#gap ??= { file, at };
    });
    this.#fileEnd = { file, at: size };
  }

  #take(file: string, { at, payload, isSkipped }: WalRecord): void {
    const header = readHeader(payload);
    if (header === undefined) throw corruptFile(file, at);
    const { first, operations } = header;
    const lost = Math.max(first - this.#end - 1, this.#gap === undefined ? 0 : 1);
    if (lost > repeatedIn(payload)) throw this.#corruptionError(`writes are missing before byte ${at} of ${file}`);
    // The engine will not recover this record: after unreadable bytes, it skips the rest of the WAL block.
    if (isSkipped) return;
    this.#end = first + operations - 1;
    this.#gap = undefined;
  }

  /** Throws EngineError CORRUPTION if WAL recovery would end before `synced`, the last fsynced sequence number. */
  checkEnd(synced: number): void {
    if (this.#end >= synced) return;
    const { file, at } = this.#fileEnd ?? { file: 'the log', at: 0 };
    throw this.#corruptionError(`writes are missing at the end of ${file}, which has ${at} bytes`);
  }

  #corruptionError(otherwise: string): Error {
    return this.#gap === undefined ? corruptionError(otherwise) : corruptFile(this.#gap.file, this.#gap.at);
  }
}
