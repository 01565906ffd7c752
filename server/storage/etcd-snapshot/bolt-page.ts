/**
 * The page format of bbolt, etcd's database. All numbers are little-endian.
 *
 *   page             id u64 | kind u16 | element count u16 | overflow pages u32 | elements | keys and values
 *   leaf element     flags u32 | position u32 | key bytes u32 | value bytes u32
 *   branch element   position u32 | key bytes u32 | child page id u64
 *
 * A position is the offset of the key from the start of its element.
 */
import { BOLT_MAGIC } from '../../../common/backup-format.ts';
export const PAGE_BYTES = 4_096;
export const HEADER_BYTES = 16;
/** Leaf and branch elements have the same size. */
export const ELEMENT_BYTES = 16;

const kinds = { branch: 1, leaf: 2, meta: 4 } as const;
const IS_BUCKET = 1;
const META_BYTES = 56;
const VERSION = 2;
/** Marks a database without a freelist. bbolt then treats every unreachable page as free. */
const NO_FREELIST = 0xffff_ffff_ffff_ffffn;
/** The constants of 64-bit FNV-1a, the checksum of a meta page. */
const FNV = { start: 0xcbf2_9ce4_8422_2325n, prime: 0x100_0000_01b3n } as const;

export interface LeafElement<Bytes = Uint8Array> {
  readonly key: Bytes;
  readonly value: Bytes;
}

export interface BranchElement {
  /** The first key of the child page. */
  readonly key: Uint8Array;
  readonly child: number;
}

/** Returns the number of pages needed for `bytes`, which must include the page header. */
export function pagesOf(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES);
}

/** Writes a leaf into `page`, which includes its overflow pages. `areBuckets` flags all elements as buckets. */
export function writeLeaf(page: Buffer, id: number, elements: readonly LeafElement[], areBuckets = false): void {
  writeHeader(page, id, kinds.leaf, elements.length);
  let data = HEADER_BYTES + elements.length * ELEMENT_BYTES;
  for (const [place, { key, value }] of elements.entries()) {
    const at = HEADER_BYTES + place * ELEMENT_BYTES;
    page.writeUInt32LE(areBuckets ? IS_BUCKET : 0, at);
    page.writeUInt32LE(data - at, at + 4);
    page.writeUInt32LE(key.length, at + 8);
    page.writeUInt32LE(value.length, at + 12);
    page.set(key, data);
    page.set(value, data + key.length);
    data += key.length + value.length;
  }
  page.fill(0, data);
}

/** Writes a branch into `page`, which includes its overflow pages. */
export function writeBranch(page: Buffer, id: number, elements: readonly BranchElement[]): void {
  writeHeader(page, id, kinds.branch, elements.length);
  let data = HEADER_BYTES + elements.length * ELEMENT_BYTES;
  for (const [place, { key, child }] of elements.entries()) {
    const at = HEADER_BYTES + place * ELEMENT_BYTES;
    page.writeUInt32LE(data - at, at);
    page.writeUInt32LE(key.length, at + 4);
    page.writeBigUInt64LE(BigInt(child), at + 8);
    page.set(key, data);
    data += key.length;
  }
  page.fill(0, data);
}

/** Writes a meta page, which points to the root. Of the two, bbolt uses the one with the higher transaction ID. */
export function writeMeta(
  page: Buffer,
  id: number,
  { root, pages, transaction }: Pick<MetaPage, 'root' | 'pages' | 'transaction'>,
): void {
  writeHeader(page.fill(0), id, kinds.meta, 0);
  page.writeUInt32LE(BOLT_MAGIC, HEADER_BYTES);
  page.writeUInt32LE(VERSION, HEADER_BYTES + 4);
  page.writeUInt32LE(PAGE_BYTES, HEADER_BYTES + 8);
  page.writeBigUInt64LE(BigInt(root), HEADER_BYTES + 16);
  page.writeBigUInt64LE(NO_FREELIST, HEADER_BYTES + 32);
  page.writeBigUInt64LE(BigInt(pages), HEADER_BYTES + 40);
  page.writeBigUInt64LE(BigInt(transaction), HEADER_BYTES + 48);
  const body = page.subarray(HEADER_BYTES, HEADER_BYTES + META_BYTES);
  page.writeBigUInt64LE(checksum(body), HEADER_BYTES + META_BYTES);
}

/** Returns the bucket header that points to the bucket's root page. */
export function bucketValue(root: number): Buffer {
  const value = Buffer.alloc(16);
  value.writeBigUInt64LE(BigInt(root));
  return value;
}

/** The fields of a bbolt meta page that Quorate uses. */
export interface MetaPage {
  readonly pageBytes: number;
  readonly root: number;
  readonly pages: number;
  readonly transaction: number;
}

/** Parses a meta page. Returns undefined if its magic number, version or checksum is wrong. */
export function openMeta(page: Buffer): MetaPage | undefined {
  const end = HEADER_BYTES + META_BYTES;
  if (page.length < end + 8 || page.readUInt32LE(HEADER_BYTES) !== BOLT_MAGIC) return undefined;
  const isWhole = page.readBigUInt64LE(end) === checksum(page.subarray(HEADER_BYTES, end));
  if (!isWhole || page.readUInt32LE(HEADER_BYTES + 4) !== VERSION) return undefined;
  const number = (offset: number): number => Number(page.readBigUInt64LE(HEADER_BYTES + offset));
  return {
    pageBytes: page.readUInt32LE(HEADER_BYTES + 8),
    root: number(16),
    pages: number(40),
    transaction: number(48),
  };
}

export type Page =
  | { readonly kind: 'leaf'; readonly elements: readonly (LeafElement<Buffer> & { readonly isBucket: boolean })[] }
  | { readonly kind: 'branch'; readonly children: readonly number[] };

/** Parses a leaf or branch. `page` includes its overflow pages. Throws RangeError if it is malformed. */
export function openPage(id: number, page: Buffer): Page {
  const found = page.readBigUInt64LE();
  const kind = page.readUInt16LE(8);
  const count = page.readUInt16LE(10);
  if (found !== BigInt(id)) throw new RangeError(`its header has the page ID ${found}`);
  if (HEADER_BYTES + count * ELEMENT_BYTES > page.length) throw new RangeError(`it has no room for ${count} elements`);
  const places = Array.from({ length: count }, (_, place) => HEADER_BYTES + place * ELEMENT_BYTES);
  if (kind === kinds.leaf) return { kind: 'leaf', elements: places.map((at) => leafElement(page, at)) };
  if (kind !== kinds.branch) throw new RangeError(`it is of kind ${kind}`);
  return { kind: 'branch', children: places.map((at) => Number(page.readBigUInt64LE(at + 8))) };
}

function leafElement(page: Buffer, at: number): LeafElement<Buffer> & { readonly isBucket: boolean } {
  const key = at + page.readUInt32LE(at + 4);
  const value = key + page.readUInt32LE(at + 8);
  const end = value + page.readUInt32LE(at + 12);
  if (end > page.length) throw new RangeError(`an element ends at ${end}, after the page of ${page.length} bytes`);
  const isBucket = page.readUInt32LE(at) === IS_BUCKET;
  return { key: page.subarray(key, value), value: page.subarray(value, end), isBucket };
}

function writeHeader(page: Buffer, id: number, kind: number, elements: number): void {
  page.writeBigUInt64LE(BigInt(id));
  page.writeUInt16LE(kind, 8);
  page.writeUInt16LE(elements, 10);
  page.writeUInt32LE(page.length / PAGE_BYTES - 1, 12);
}

function checksum(bytes: Uint8Array): bigint {
  let sum: bigint = FNV.start;
  for (const byte of bytes) sum = BigInt.asUintN(64, (sum ^ BigInt(byte)) * FNV.prime);
  return sum;
}
