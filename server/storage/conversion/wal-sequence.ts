/**
 * Checks that the sequence numbers in an engine's WAL files have no gaps, since a gap means a lost write. One kind of gap
 * is harmless. After a write without fsync, the old releases repeated its operations in the next write, with a marker that
 * holds their count. If a power failure lost the first write but not the second, no data is lost. After a failed write, the
 * WAL may end with arbitrary bytes (see sync-mark.ts).
 */
import { corruptFile, corruptionError } from '../engine/files/corruption.ts';
import { type WalRecord, readWalRecords } from '../engine/files/wal-records.ts';

/** A write batch starts with its first sequence number (8 bytes) and its operation count (4 bytes). */
const COUNT_AT = 8;
const HEADER_BYTES = 12;
/** The marker is the batch's first operation: a delete of a key of six bytes, whose last four hold the count. */
const REPEATED_PREFIX = Buffer.from([0, 6, 0xff, 0x72]);

/** A write batch: puts and deletes with consecutive sequence numbers. */
export interface WalWrite {
  readonly first: number;
  readonly operations: number;
  /** The encoded operations. Valid until the next write. */
  readonly body: Buffer;
}

/** Receives each write that the engine would recover. Returns false if the write is malformed. */
type Recover = (write: WalWrite) => boolean;

function repeatedIn(body: Buffer): number {
  const { length } = REPEATED_PREFIX;
  return body.length >= length + 4 && body.subarray(0, length).equals(REPEATED_PREFIX) ? body.readUInt32BE(length) : 0;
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

  /** Checks one WAL file. Call it for each file in order. Rejects with EngineError CORRUPTION. */
  async follow(file: string, recover: Recover): Promise<void> {
    const size = await readWalRecords(file, (record) => {
      const { at } = record;
      this.#isOver ||= record.isGap && this.#end >= this.#last;
      if (this.#isOver) return;
      if (!record.isGap) return this.#take(file, record, recover);
      if (!record.isTorn) throw corruptFile(file, at);
      this.#gap ??= { file, at };
    });
    this.#fileEnd = { file, at: size };
  }

  #take(file: string, { at, payload, isSkipped }: WalRecord, recover: Recover): void {
    if (payload.length < HEADER_BYTES) throw corruptFile(file, at);
    const first = Number(payload.readBigUInt64LE());
    const operations = payload.readUInt32LE(COUNT_AT);
    const body = payload.subarray(HEADER_BYTES);
    const lost = Math.max(first - this.#end - 1, this.#gap === undefined ? 0 : 1);
    if (lost > repeatedIn(body)) throw this.#corruptionError(`writes are missing before byte ${at} of ${file}`);
    // The engine will not recover this record: after unreadable bytes, it skips the rest of the WAL block.
    if (isSkipped) return;
    if (!recover({ first, operations, body })) throw corruptFile(file, at);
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
