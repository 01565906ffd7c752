/** Reads the blocks of a table file (SST). */
import { WireReader } from '../../lib/wire-reader.ts';
import { storedCrcOf } from '../engine/files/crc32c.ts';
import { malformedBlock } from '../engine/files/corruption.ts';
import type { FileWindow } from '../engine/files/file-window.ts';
import { uncompress } from './snappy.ts';
import { entriesEnd } from './table-entries.ts';
import type { BlockHandle, TableFooter } from './table-footer.ts';

/** Each block ends with a 1-byte compression type and a 4-byte checksum. */
export const TRAILER_BYTES = 5;
const COMPRESSED = 1;
/** Snappy's highest compression ratio: a 3-byte element copies at most 64 bytes. */
const EXPANSION_MAX = 22;

/** Returns a block with its trailer, or undefined if it is corrupt. The buffer is valid until the file's next read. */
export async function readBlock(file: FileWindow, { at, size }: BlockHandle): Promise<Buffer | undefined> {
  // `size` may come from the file's footer, which has no checksum. Check it before allocating that many bytes.
  if (at + size + TRAILER_BYTES > file.size) return undefined;
  const bytes = await file.from(at, size + TRAILER_BYTES);
  const isWhole = bytes.length >= size + TRAILER_BYTES;
  const isIntact = isWhole && storedCrcOf(bytes, 0, size + 1) === bytes.readInt32LE(size + 1);
  return isIntact ? bytes.subarray(0, size + TRAILER_BYTES) : undefined;
}

/** Returns the uncompressed content of a table block with a verified checksum. */
export function decompressBlock(block: Buffer): Buffer {
  const size = block.length - TRAILER_BYTES;
  const stored = block.subarray(0, size);
  const header = new WireReader(stored);
  const isCompressed = block[size] === COMPRESSED;
  const bytes = isCompressed ? header.varint() : size;
  if (bytes > size * EXPANSION_MAX) throw malformedBlock(`${size} bytes cannot decompress to ${bytes}`);
  const content = Buffer.allocUnsafe(bytes);
  if (isCompressed) uncompress(stored.subarray(header.position), content);
  else stored.copy(content);
  return content;
}

export interface IndexEntry {
  /** An upper bound on the keys in the block. */
  readonly lastKey: Buffer;
  readonly handle: BlockHandle;
}

/** Returns the index entries of the table's data blocks in order, or undefined if the index block is corrupt. */
export async function readIndex(
  file: FileWindow,
  { index, hasLengths }: TableFooter,
): Promise<Iterable<IndexEntry> | undefined> {
  const block = await readBlock(file, index);
  if (block === undefined) return undefined;
  return indexEntries(decompressBlock(block), hasLengths);
}

function* indexEntries(index: Buffer, hasLengths: boolean): Generator<IndexEntry> {
  const end = entriesEnd(index);
  const reader = new WireReader(index.subarray(0, end));
  while (reader.position < end) {
    reader.varint(); // The length of the shared key prefix, which is always 0 in an index block.
    const keyBytes = reader.varint();
    if (hasLengths) reader.varint();
    const lastKey = reader.next(keyBytes);
    const handle = { at: reader.varint(), size: reader.varint() };
    if (reader.hasFailed) throw malformedBlock('an index entry is truncated');
    yield { lastKey, handle };
  }
}
