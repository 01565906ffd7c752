/**
 * Follows the writes of an engine through its log files. The engines number all operations, so a lost write leaves a gap in the
 * numbers. A power cut may leave one: of a write that was not synced, when the write after it did reach the disk. That one holds it
 * once more (see write-lane.ts), and says so. Behind the last write before one that failed, anything may stand (see sync-mark.ts).
 */
import type { EngineOp } from '../engine.js';
import { damagedFile, damagedFiles } from './corruption.js';
import { type LogRecord, readLogRecords } from './wal-records.js';

/** A write begins with the number of its first operation and with how many there are. */
const COUNT_AT = 8;
export const HEADER_BYTES = 12;

/** Undefined when it does not read back. */
export function readHeader(write: Buffer): { readonly first: number; readonly operations: number } | undefined {
  if (write.length < HEADER_BYTES) return undefined;
  return { first: Number(write.readBigUInt64LE()), operations: write.readUInt32LE(COUNT_AT) };
}

/**
 * The deletion of a key that nobody writes, so that no read ever sees it. It is the first operation of a write that repeats others, and
 * its last bytes say how many operations.
 */
const REPEATED_KEY = Buffer.from([0xff, 0x72, 0, 0, 0, 0]);
const REPEATED_AT = 2;
/** How both engines store it up to there: header, type, length of the key, key. */
const REPEATED_PREFIX = Buffer.from([0, REPEATED_KEY.length, ...REPEATED_KEY.subarray(0, REPEATED_AT)]);
const REPEATED_START = HEADER_BYTES + REPEATED_PREFIX.length;
const REPEATED_END = REPEATED_START + 4;

/** The first operation of a write whose next `operations` were written before. */
export function repeatedOp(operations: number): EngineOp {
  const key = Buffer.from(REPEATED_KEY);
  key.writeUInt32BE(operations, REPEATED_AT);
  return { type: 'del', key };
}

function repeatedIn(write: Buffer): number {
  const isThere = write.length >= REPEATED_END && write.subarray(HEADER_BYTES, REPEATED_START).equals(REPEATED_PREFIX);
  return isThere ? write.readUInt32BE(REPEATED_START) : 0;
}

export class LogChain {
  /** The last operation that the engine will know. */
  #end: number;
  #gap: { readonly file: string; readonly at: number } | undefined;
  #fileEnd: { readonly file: string; readonly at: number } | undefined;

  /** The newest operation that anybody counts on; Infinity where that is not known. */
  readonly #last: number;
  /** What does not read back behind the last operation is no damage, and the engine reads no further. */
  #isOver = false;

  /** `lastWrite`: of the manifest. `last`: the write after this operation failed, and there was none after that. */
  constructor(lastWrite: number, last = Infinity) {
    this.#end = lastWrite;
    this.#last = last;
  }

  get end(): number {
    return this.#end;
  }

  /** The log files in their order. Rejects with EngineError CORRUPTION. */
  async follow(file: string): Promise<void> {
    const size = await readLogRecords(file, REPEATED_END, (record) => {
      const { at } = record;
      this.#isOver ||= record.isGap && this.#end >= this.#last;
      if (this.#isOver) return;
      if (!record.isGap) return this.#take(file, record);
      if (!record.isTorn) throw damagedFile(file, at);
      this.#gap ??= { file, at };
    });
    this.#fileEnd = { file, at: size };
  }

  #take(file: string, { at, payload, isPassedOver }: LogRecord): void {
    const header = readHeader(payload);
    if (header === undefined) throw damagedFile(file, at);
    const { first, operations } = header;
    const lost = Math.max(first - this.#end - 1, this.#gap === undefined ? 0 : 1);
    if (lost > repeatedIn(payload)) throw this.#damage(`writes are missing before byte ${at} of ${file}`);
    // The engine goes on behind the gap, in the next block.
    if (isPassedOver) return;
    this.#end = first + operations - 1;
    this.#gap = undefined;
  }

  /** `synced`: a write that was on the disk. Throws EngineError CORRUPTION when the engine will not know it. */
  checkEnd(synced: number): void {
    if (this.#end >= synced) return;
    const { file, at } = this.#fileEnd ?? { file: 'the log', at: 0 };
    throw this.#damage(`writes are missing at the end of ${file}, which has ${at} bytes`);
  }

  #damage(otherwise: string): Error {
    return this.#gap === undefined ? damagedFiles(otherwise) : damagedFile(this.#gap.file, this.#gap.at);
  }
}
