/**
 * Reads the log format that LevelDB and RocksDB use for their WAL and manifest: 32 KiB blocks of record fragments, each
 * with a checksum, a length and a type. After a corrupt fragment, the engines silently skip the rest of the block. This
 * reader reports each such gap, and whether a power failure could have caused it.
 */
import { storedCrcOf } from './crc32c.ts';
import { FileWindow } from './file-window.ts';

const BLOCK_BYTES = 32 * 1024;
/** A fragment header: checksum (4 bytes), length (2) and type (1). */
const HEADER_BYTES = 7;
/** The smallest unit that a disk writes. */
const SECTOR_BYTES = 512;

/** Fragment types; 3 is a middle fragment. RocksDB's types for recycled WAL files do not occur, as recycling is off. */
const FULL = 1;
const FIRST = 2;
const LAST = 4;

export interface WalRecord {
  readonly isGap: false;
  /** The offset of the record in the file. */
  readonly at: number;
  /** Valid until the next record. */
  readonly payload: Buffer;
  /** Whether the record follows corrupt or torn bytes in the same 32 KiB block, so that the engine skips it. */
  readonly isSkipped: boolean;
}

export interface WalGap {
  readonly isGap: true;
  readonly at: number;
  /** Whether these unreadable bytes are a torn write (a truncated record or a zeroed sector), not corruption. */
  readonly isTorn: boolean;
  /** The offset of the record's first fragment, if that fragment is intact. */
  readonly begunAt?: number | undefined;
}

type Visit = (record: WalRecord | WalGap) => void;

/** Calls `visit` for each record of a WAL file, and for each gap (torn or corrupt bytes). Returns the file size. */
export function readWalRecords(path: string, visit: Visit): Promise<number> {
  return FileWindow.over(path, async (file) => {
    const records = new RecordReader(visit);
    for (let at = 0; at < file.size; at += BLOCK_BYTES) {
      const block = (await file.from(at, BLOCK_BYTES)).subarray(0, BLOCK_BYTES);
      for (const fragment of readFragments(block, at + block.length >= file.size))
        records.take(fragment, at + fragment.at);
    }
    records.end(file.size);
    return file.size;
  });
}

interface Fragment {
  readonly isGap: false;
  /** The offset of the fragment in its block. */
  readonly at: number;
  readonly type: number;
  readonly data: Buffer;
  readonly isSkipped: boolean;
}

/** A record whose last fragment has not been read yet. */
interface PartialRecord {
  readonly at: number;
  /** The record's fragments read so far. They are copies, because the next read may overwrite the file buffer. */
  readonly data: Buffer[];
  isSkipped: boolean;
}

/** Assembles fragments into records. */
class RecordReader {
  readonly #visit: Visit;
  #begun: PartialRecord | undefined;
  #isBehindGap = false;

  constructor(visit: Visit) {
    this.#visit = visit;
  }

  take(fragment: Fragment | WalGap, at: number): void {
    if (fragment.isGap) return this.#gap(at, fragment.isTorn);
    const isBeginning = fragment.type === FULL || fragment.type === FIRST;
    if (isBeginning === (this.#begun !== undefined)) {
      // This fragment is out of order, which is corruption, unless it continues a record whose start was in the
      // unreadable bytes just reported.
      if (isBeginning || !this.#isBehindGap) this.#gap(at, false);
      if (!isBeginning) return;
    }
    this.#isBehindGap = false;
    const { data: payload, isSkipped } = fragment;
    if (fragment.type === FULL) return this.#visit({ isGap: false, at, payload, isSkipped });
    const begun = (this.#begun ??= { at, data: [], isSkipped: false });
    begun.isSkipped ||= isSkipped;
    begun.data.push(Buffer.from(payload));
    if (fragment.type !== LAST) return;
    this.#begun = undefined;
    const whole = { isGap: false, at: begun.at, isSkipped: begun.isSkipped } as const;
    this.#visit({ ...whole, payload: Buffer.concat(begun.data) });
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

/** Yields the record fragments and unreadable parts of one WAL block. `isLast` is true for the file's last block. */
function* readFragments(block: Buffer, isLast: boolean): Generator<Fragment | WalGap> {
  let isSkipped = false;
  let at = 0;
  while (at + HEADER_BYTES <= block.length) {
    const end = endOfFragment(block, at);
    if (end === undefined) {
      yield { isGap: true, at, isTorn: isTorn(block, at, isLast) };
      isSkipped = true;
      at = nextFragment(block, at);
    } else {
      yield { isGap: false, at, type: block[at + 6] ?? 0, data: block.subarray(at + HEADER_BYTES, end), isSkipped };
      at = end;
    }
  }
  // Leftover bytes are padding only at the end of a full block. Anywhere else, the file ends inside a header.
  if (at < block.length && at + HEADER_BYTES <= BLOCK_BYTES) yield { isGap: true, at, isTorn: true };
}

/** Returns the end of the fragment at offset `at`, or undefined if no valid fragment starts there. */
function endOfFragment(block: Buffer, at: number): number | undefined {
  const type = block[at + 6] ?? 0;
  const end = at + HEADER_BYTES + block.readUInt16LE(at + 4);
  return type >= FULL && type <= LAST && end <= block.length && isIntact(block, at, end) ? end : undefined;
}

function isIntact(block: Buffer, at: number, end: number): boolean {
  return block.readInt32LE(at) === storedCrcOf(block, at + 6, end);
}

/** Scans for the next valid fragment byte by byte, because the length of a corrupt fragment cannot be trusted. */
function nextFragment(block: Buffer, after: number): number {
  for (let at = after + 1; at + HEADER_BYTES <= block.length; at += 1) {
    if (endOfFragment(block, at) !== undefined) return at;
  }
  return block.length;
}

function isTorn(block: Buffer, at: number, isLast: boolean): boolean {
  const end = at + HEADER_BYTES + block.readUInt16LE(at + 4);
  // If the checksum matches the rest of the file, the fragment is complete and its length field is corrupt.
  if (isLast && isIntact(block, at, block.length)) return false;
  if (isLast && end > block.length) return true;
  for (let from = at; from < Math.min(end, block.length);) {
    const sectorEnd = Math.min(from + SECTOR_BYTES - (from % SECTOR_BYTES), block.length);
    // A zeroed sector was never written, so the write is torn, even if only one byte of the fragment is in that sector.
    if (block.subarray(from, sectorEnd).every((byte) => byte === 0)) return true;
    from = sectorEnd;
  }
  return false;
}
