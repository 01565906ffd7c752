/**
 * Reads the log format that LevelDB and RocksDB use for their WAL and manifest: 32 KiB blocks of record fragments, each
 * with a checksum, a length and a type. After a corrupt fragment, the engines silently skip the rest of the block. This
 * reader reports each such gap, and whether a power failure could have caused it.
 */
import { storedCrcOf } from './crc32c.js';
import { FileWindow } from './file-window.js';

const BLOCK_BYTES = 32 * 1024;
/** A fragment header: checksum (4 bytes), length (2) and type (1). */
const HEADER_BYTES = 7;
/** The smallest unit that a disk writes. */
const SECTOR_BYTES = 512;

/** Fragment types; 3 is a middle fragment. RocksDB's types for recycled WAL files do not occur, as recycling is off. */
const WHOLE = 1;
const FIRST = 2;
const LAST = 4;

export interface LogRecord {
  readonly isGap: false;
  /** The offset of the record in the file. */
  readonly at: number;
  /** The record's payload, or at least the requested prefix of it. Valid until the next record. */
  readonly payload: Buffer;
  /** Whether the record follows a gap in the same block, so that the engine skips it. */
  readonly isPassedOver: boolean;
}

export interface LogGap {
  readonly isGap: true;
  readonly at: number;
  /**
   * Whether the gap can be a torn write: the file ends inside the record, or a sector is all zeros. If not, it is
   * corruption.
   */
  readonly isTorn: boolean;
  /** The offset of the record's first fragment, if that fragment is intact. */
  readonly begunAt?: number | undefined;
}

type Visit = (record: LogRecord | LogGap) => void;

/** Calls `visit` for each gap and record, with at least `payloadBytes` of the payload. Returns the file size. */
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
  /** The offset of the fragment in its block. */
  readonly at: number;
  readonly type: number;
  readonly data: Buffer;
  readonly isPassedOver: boolean;
}

/** A record whose last fragment has not been read yet. */
interface Begun {
  readonly at: number;
  /** Copies of the fragments so far, because reading the next fragment may overwrite the file buffer. */
  readonly data: Buffer[];
  bytes: number;
  isPassedOver: boolean;
}

/** Assembles fragments into records. */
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
      // Fragments right after a gap belong to that gap. No crash can cause any other unmatched fragment, so it is
      // corruption.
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

/** Yields the fragments and gaps of one block. `isLast` is true for the last block of the file. */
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
  // Leftover bytes are padding only at the end of a full block. Anywhere else, the file ends inside a header.
  if (at < block.length && at + HEADER_BYTES <= BLOCK_BYTES) yield { isGap: true, at, isTorn: true };
}

/** Returns the end of the fragment at offset `at`, or undefined if no valid fragment starts there. */
function endOfPiece(block: Buffer, at: number): number | undefined {
  const type = block[at + 6] ?? 0;
  const end = at + HEADER_BYTES + block.readUInt16LE(at + 4);
  return type >= WHOLE && type <= LAST && end <= block.length && isIntact(block, at, end) ? end : undefined;
}

function isIntact(block: Buffer, at: number, end: number): boolean {
  return block.readInt32LE(at) === storedCrcOf(block, at + 6, end);
}

/** Scans for the next valid fragment byte by byte, because the length of a corrupt fragment cannot be trusted. */
function nextPiece(block: Buffer, after: number): number {
  for (let at = after + 1; at + HEADER_BYTES <= block.length; at += 1) {
    if (endOfPiece(block, at) !== undefined) return at;
  }
  return block.length;
}

function isTorn(block: Buffer, at: number, isLast: boolean): boolean {
  const end = at + HEADER_BYTES + block.readUInt16LE(at + 4);
  // If the checksum matches the rest of the file, the fragment is complete and its length field is corrupt.
  if (isLast && isIntact(block, at, block.length)) return false;
  if (isLast && end > block.length) return true;
  for (let from = at; from < Math.min(end, block.length); ) {
    const sectorEnd = Math.min(from + SECTOR_BYTES - (from % SECTOR_BYTES), block.length);
    // Only the fragment's own bytes are tested in its first sector, and that may be a single byte.
    if (isZero(block.subarray(from, sectorEnd))) return true;
    from = sectorEnd;
  }
  return false;
}

function isZero(bytes: Buffer): boolean {
  return bytes.every((byte) => byte === 0);
}
