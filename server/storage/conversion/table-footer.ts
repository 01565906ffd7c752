/** Parses the footer of a LevelDB or RocksDB table file. The footer locates the index and has no checksum. */
import { WireReader } from '../../lib/wire-reader.ts';
import type { FileWindow } from '../engine/files/file-window.ts';

const HANDLES_BYTES = 40;
const MAGIC_BYTES = 8;
const FOOTER_BYTES_MAX = 53;

export interface BlockHandle {
  readonly at: number;
  /** The size of the block without its trailer. */
  readonly size: number;
}

export interface TableFooter {
  /** The offset of the footer in the file. */
  readonly at: number;
  readonly metaIndex: BlockHandle;
  readonly index: BlockHandle;
  /** Whether index entries include the length of their value, as in LevelDB's format. */
  readonly hasLengths: boolean;
}

interface Kind {
  /** `before` and `after` are the constant bytes that precede and follow the footer's two block handles. */
  readonly before: Buffer;
  readonly after: Buffer;
  readonly hasLengths: boolean;
}

/** Footer formats by magic number: LevelDB's, then RocksDB's, which adds a checksum type and a format version. */
const KINDS = new Map<string, Kind>([
  ['57fb808b247547db', { before: Buffer.alloc(0), after: Buffer.alloc(0), hasLengths: true }],
  ['f7cff485b741e288', { before: Buffer.from([1]), after: Buffer.from([4, 0, 0, 0]), hasLengths: false }],
]);

/** Returns the parsed footer, or the offset of the footer if it is corrupt. */
export async function readFooter(file: FileWindow): Promise<TableFooter | number> {
  const end = Buffer.from(await file.from(Math.max(0, file.size - FOOTER_BYTES_MAX), FOOTER_BYTES_MAX));
  const kind = KINDS.get(end.toString('hex', Math.max(0, end.length - MAGIC_BYTES)));
  if (kind === undefined) return Math.max(0, file.size - MAGIC_BYTES);
  const { before, after, hasLengths } = kind;
  const size = before.length + HANDLES_BYTES + after.length + MAGIC_BYTES;
  const at = Math.max(0, file.size - size);
  if (end.length < size) return at;
  const bytes = end.subarray(-size);
  const reader = new WireReader(bytes.subarray(before.length, before.length + HANDLES_BYTES));
  const metaIndex = { at: reader.varint(), size: reader.varint() };
  const index = { at: reader.varint(), size: reader.varint() };
  const handles = bytes.subarray(before.length, before.length + reader.position);
  const padding = Buffer.alloc(HANDLES_BYTES - reader.position);
  const isWritten = bytes.subarray(0, -MAGIC_BYTES).equals(Buffer.concat([before, handles, padding, after]));
  const isIntact = isWritten && reader.isAt(reader.position);
  return isIntact ? { at, metaIndex, index, hasLengths } : at;
}
