/**
 * Reads the buckets of a bbolt database. The file may be corrupt or malicious, so each page is validated before use. A
 * traversal visits each page at most once, so no file can cause an endless loop.
 */
import { messageOf } from '../../lib/quorate-error.ts';
import { BackupError } from '../storage-errors.ts';
import { HEADER_BYTES, type LeafElement, type MetaPage, openMeta, openPage, type Page } from './bolt-page.ts';

/** Reads `bytes` bytes at `position`, or fewer at the end of the file. The result is valid until the next call. */
export type ReadAt = (position: number, bytes: number) => Buffer;

const META_BYTES = 80;
/** The possible page sizes. bbolt uses the page size of the machine that created the file. */
const PAGE_SIZES: readonly number[] = Array.from({ length: 15 }, (_, power) => 1_024 * 2 ** power);
const BUCKET_HEADER_BYTES = 16;
const DEPTH_MAX = 64;

export class BoltReader {
  readonly #read: ReadAt;
  readonly #meta: MetaPage;
  /** The value of each bucket by name: a header with its root page, followed by the content if the bucket is inline. */
  readonly #buckets = new Map<string, Buffer>();

  /** Reads the meta page and the list of buckets. Throws BackupError. */
  constructor(read: ReadAt) {
    this.#read = read;
    this.#meta = newestMeta(read);
    const { pages, pageBytes } = this.#meta;
    if (read(pages * pageBytes - 1, 1).length === 0) {
      throw corruptBackup(`it is truncated before the end of page ${pages - 1}`);
    }
    for (const elements of this.#tree(this.#meta.root, 'the list of buckets')) {
      for (const { key, value, isBucket } of elements) {
        if (isBucket && value.length >= BUCKET_HEADER_BYTES)
          this.#buckets.set(key.toString('latin1'), Buffer.from(value));
      }
    }
  }

  /**
   * Yields a bucket's entries in key order, one page at a time, or nothing if the bucket does not exist. A page is
   * valid until the next one is requested. Throws BackupError.
   */
  *entries(bucket: string): Generator<readonly LeafElement<Buffer>[]> {
    const value = this.#buckets.get(bucket);
    if (value === undefined) return;
    const root = Number(value.readBigUInt64LE());
    const isInline = root === 0;
    let last: Buffer | undefined;
    for (const elements of isInline ? [inlineElements(value, bucket)] : this.#tree(root, `bucket ${bucket}`)) {
      for (const { key } of elements) {
        if (last !== undefined && last.compare(key) >= 0) {
          throw corruptBackup(`bucket ${bucket}: ${key.toString('hex')} comes after ${last.toString('hex')}`);
        }
        last = key;
      }
      if (last !== undefined) last = Buffer.from(last);
      yield elements;
    }
  }

  *#tree(root: number, what: string): Generator<Extract<Page, { readonly kind: 'leaf' }>['elements']> {
    const seen = new Uint8Array(Math.ceil(this.#meta.pages / 8));
    // The pages still to visit at each level of the depth-first traversal.
    const path: number[][] = [[root]];
    while (path.length > 0) {
      const id = path.at(-1)?.shift();
      if (id === undefined) {
        path.pop();
        continue;
      }
      const page = this.#page(id, seen, what);
      if (page.kind === 'leaf') {
        yield page.elements;
        continue;
      }
      if (path.length === DEPTH_MAX) throw corruptBackup(`${what}: more than ${DEPTH_MAX} levels`);
      path.push([...page.children]);
    }
  }

  #page(id: number, seen: Uint8Array, what: string): Page {
    const { pages, pageBytes } = this.#meta;
    if (id < 2 || id >= pages) throw corruptBackup(`${what}: page ${id} of ${pages}`);
    const header = this.#read(id * pageBytes, HEADER_BYTES);
    const count = header.readUInt32LE(12) + 1;
    if (id + count > pages) throw corruptBackup(`${what}: page ${id} extends beyond the last page`);
    for (let part = id; part < id + count; part += 1) {
      const byte = part >> 3;
      const bit = 1 << (part & 7);
      if (((seen[byte] ?? 0) & bit) !== 0) throw corruptBackup(`${what}: page ${part} is referenced twice`);
      seen[byte] = (seen[byte] ?? 0) | bit;
    }
    try {
      return openPage(id, this.#read(id * pageBytes, count * pageBytes));
    } catch (error: unknown) {
      throw corruptBackup(`${what}: page ${id}: ${messageOf(error)}`, error);
    }
  }
}

/** Runs `read` on a bucket's entry, and converts its error to a BackupError that names the entry. */
export function readAs<T>(bucket: string, { key }: LeafElement<Buffer>, read: () => T): T {
  try {
    return read();
  } catch (error: unknown) {
    throw corruptBackup(`bucket ${bucket}, entry ${key.toString('hex')}: ${messageOf(error)}`, error);
  }
}

/** Returns the elements of a bbolt inline bucket, whose only page is stored in `value`, after the bucket header. */
function inlineElements(value: Buffer, bucket: string): readonly LeafElement<Buffer>[] {
  try {
    const page = openPage(0, value.subarray(BUCKET_HEADER_BYTES));
    if (page.kind === 'leaf') return page.elements;
    throw new RangeError('its inline page is not a leaf');
  } catch (error: unknown) {
    throw corruptBackup(`bucket ${bucket}: ${messageOf(error)}`, error);
  }
}

/** Returns the newer of the two meta pages that are valid. A crash leaves at least one intact. */
function newestMeta(read: ReadAt): MetaPage {
  const first = openMeta(read(0, META_BYTES));
  const sizes = first === undefined ? PAGE_SIZES : [first.pageBytes];
  const second = sizes.map((size) => openMeta(read(size, META_BYTES))).find((meta) => meta !== undefined);
  const [newest] = [first, second]
    .filter((meta) => meta !== undefined && PAGE_SIZES.includes(meta.pageBytes))
    .toSorted((a, b) => (b?.transaction ?? 0) - (a?.transaction ?? 0));
  if (newest === undefined) {
    throw new BackupError('DAMAGED', 'it is not a backup of etcd or Quorate: it has no valid bbolt meta page');
  }
  return newest;
}

function corruptBackup(where: string, cause?: unknown): BackupError {
  return new BackupError('DAMAGED', `it is damaged: ${where}`, { cause });
}
