/**
 * The format in which both engines write their log and their manifest: blocks of 32 KiB, and in them pieces of records with a
 * checksum, a length and a type. Where a piece does not read back, the engines pass over the rest of its block without a word. This
 * reader tells what they would pass over, and whether a power cut can have left it like that.
 */
import { storedCrcOf } from './crc32c.js';
import { FileWindow } from './file-window.js';

const BLOCK_BYTES = 32 * 1024;
/** Checksum, length and type. */
const HEADER_BYTES = 7;
/** The least that a disk writes. */
const SECTOR_BYTES = 512;

/** Types of pieces; 3 stands between the first and the last. Those of recycled files do not occur: nobody turns recycling on. */
const WHOLE = 1;
const FIRST = 2;
const LAST = 4;

export interface LogRecord {
  readonly isGap: false;
  /** Where it begins in the file. */
  readonly at: number;
  /** Its beginning, valid until the next record. */
  readonly payload: Buffer;
  /** It stands behind a gap in the same block: the engine does not read it. */
  readonly isPassedOver: boolean;
}

export interface LogGap {
  readonly isGap: true;
  readonly at: number;
  /** The file ends inside the record, or a sector of it was never written. Anything else is damage. */
  readonly isTorn: boolean;
  /** The offset of the record's first fragment, if that fragment is intact. */
  readonly begunAt?: number | undefined;
}

type Visit = (record: LogRecord | LogGap) => void;

/** Shows `visit` at least the first `payloadBytes` of each record. Answers the size of the file. */
export function readLogRecords(path: string, payloadBytes: number, visit: Visit): Promise<number> {
  return FileWindow.over(path, async (file) => {
    const records = new RecordReader(payloadBytes, visit);
    for (let at = 0; at < file.size; at += BLOCK_BYTES) {
      const block = (await file.from(at, BLOCK_BYTES)).subarray(0, BLOCK_BYTES);
      for (const piece of readPieces(block, at + block.length >= file.size)) records.take(piece, at + piece.at);
    }
    records.end(file.size);
    return file.size;
  });
}

interface Piece {
  readonly isGap: false;
  /** In its block. */
  readonly at: number;
  readonly type: number;
  readonly data: Buffer;
  readonly isPassedOver: boolean;
}

/** A record whose last piece has not come yet. */
interface Begun {
  readonly at: number;
  /** Copies: the next piece may come from another part of the file, when these are gone from memory. */
  readonly data: Buffer[];
  bytes: number;
  isPassedOver: boolean;
}

/** Makes records of pieces. */
class RecordReader {
  readonly #payloadBytes: number;
  readonly #visit: Visit;
  #begun: Begun | undefined;
  #isBehindGap = false;

  constructor(payloadBytes: number, visit: Visit) {
    this.#payloadBytes = payloadBytes;
    this.#visit = visit;
  }

  take(piece: Piece | LogGap, at: number): void {
    if (piece.isGap) return this.#gap(at, piece.isTorn);
    const isBeginning = piece.type === WHOLE || piece.type === FIRST;
    if (isBeginning === (this.#begun !== undefined)) {
      // What is left of a record belongs to the gap in it. Else no crash has left a beginning without an end, or an end alone.
      if (isBeginning || !this.#isBehindGap) this.#gap(at, false);
      if (!isBeginning) return;
    }
    this.#isBehindGap = false;
    const { data: payload, isPassedOver } = piece;
    if (piece.type === WHOLE) return this.#visit({ isGap: false, at, payload, isPassedOver });
    const begun = (this.#begun ??= { at, data: [], bytes: 0, isPassedOver: false });
    begun.isPassedOver ||= isPassedOver;
    const wanted = payload.subarray(0, this.#payloadBytes - begun.bytes);
    if (wanted.length > 0) begun.data.push(Buffer.from(wanted));
    begun.bytes += wanted.length;
    if (piece.type !== LAST) return;
    this.#begun = undefined;
    const whole = { isGap: false, at: begun.at, isPassedOver: begun.isPassedOver } as const;
    this.#visit({ ...whole, payload: Buffer.concat(begun.data, begun.bytes) });
  }

  end(fileSize: number): void {
    if (this.#begun !== undefined) this.#gap(fileSize, true);
  }

  #gap(at: number, isTorn: boolean): void {
    const begunAt = this.#begun?.at;
    this.#begun = undefined;
    this.#isBehindGap = true;
    this.#visit({ isGap: true, at, isTorn, begunAt });
  }
}

/** `isLast`: the file ends with this block. */
function* readPieces(block: Buffer, isLast: boolean): Generator<Piece | LogGap> {
  let isPassedOver = false;
  let at = 0;
  while (at + HEADER_BYTES <= block.length) {
    const end = endOfPiece(block, at);
    if (end === undefined) {
      yield { isGap: true, at, isTorn: isTorn(block, at, isLast) };
      isPassedOver = true;
      at = nextPiece(block, at);
    } else {
      yield { isGap: false, at, type: block[at + 6] ?? 0, data: block.subarray(at + HEADER_BYTES, end), isPassedOver };
      at = end;
    }
  }
  // No header has room at the end of a block. Anywhere else the file ends inside one.
  if (at < block.length && at + HEADER_BYTES <= BLOCK_BYTES) yield { isGap: true, at, isTorn: true };
}

/** Undefined when no piece that reads back begins there. */
function endOfPiece(block: Buffer, at: number): number | undefined {
  const type = block[at + 6] ?? 0;
  const end = at + HEADER_BYTES + block.readUInt16LE(at + 4);
  return type >= WHOLE && type <= LAST && end <= block.length && isIntact(block, at, end) ? end : undefined;
}

function isIntact(block: Buffer, at: number, end: number): boolean {
  return block.readInt32LE(at) === storedCrcOf(block, at + 6, end);
}

/** A damaged length does not say where the next piece begins. */
function nextPiece(block: Buffer, after: number): number {
  for (let at = after + 1; at + HEADER_BYTES <= block.length; at += 1) {
    if (endOfPiece(block, at) !== undefined) return at;
  }
  return block.length;
}

function isTorn(block: Buffer, at: number, isLast: boolean): boolean {
  const end = at + HEADER_BYTES + block.readUInt16LE(at + 4);
  // All of it is there, and only its length is wrong.
  if (isLast && isIntact(block, at, block.length)) return false;
  if (isLast && end > block.length) return true;
  for (let from = at; from < Math.min(end, block.length); ) {
    const sectorEnd = Math.min(from + SECTOR_BYTES - (from % SECTOR_BYTES), block.length);
    // Of the first and the last one, the record may have a single byte.
    if (isZero(block.subarray(from, sectorEnd))) return true;
    from = sectorEnd;
  }
  return false;
}

function isZero(bytes: Buffer): boolean {
  return bytes.every((byte) => byte === 0);
}
