/**
 * Streams a bbolt database, followed by its SHA-256. The first pages point to later ones, so the entries are read
 * twice: once to compute the layout and once to write it. They are not kept in memory.
 */
import { createHash } from 'node:crypto';
import { assert } from '../../../common/assert.ts';
import { bucketValue, type LeafElement, PAGE_BYTES, writeLeaf, writeMeta } from './bolt-page.ts';
import { type Allocate, BoltTree } from './bolt-tree.ts';

/** The size of an output chunk. A larger page gets a chunk of its own. */
const PIECE_BYTES = 512 * 1024;
const ROOT_PAGE = 2;
/** The first data page. Pages 0 and 1 are the meta pages, and page 2 is the root, which lists the buckets. */
const FIRST_PAGE = 3;

/** A bbolt database's entries in batches, bucket by bucket and in key order. An empty bucket needs one empty batch. */
export type Slices = AsyncIterable<readonly [bucket: string, elements: readonly LeafElement[]]>;

export interface BoltFile {
  /** The size of the database without the checksum. */
  readonly bytes: number;
  /** The file in chunks, each with its own buffer and many pages. The last chunk is the checksum. */
  readonly pieces: AsyncIterable<Buffer>;
}

/**
 * Builds a bbolt file from two iterables with the same content: `first` to count the pages, `second` to write them. The
 * caller may put consumed output chunks into `spare` for reuse.
 */
export async function boltFileOf(first: Slices, second: Slices, spare: Buffer[] = []): Promise<BoltFile> {
  const layout = new Layout();
  for await (const [bucket, elements] of first) layout.add(bucket, elements);
  const counted = layout.end();
  return { bytes: counted.pages * PAGE_BYTES, pieces: piecesOf(second, counted, spare) };
}

interface Counted {
  readonly pages: number;
  readonly roots: ReadonlyMap<string, number>;
}

async function* piecesOf(slices: Slices, counted: Counted, spare: Buffer[]): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  const memory = new PageMemory(spare);
  const layout = new Layout(memory.allocate);
  const hashed = (piece: Buffer): Buffer => {
    hash.update(piece);
    return piece;
  };
  writeHead(memory.allocate, counted);
  for await (const [bucket, elements] of slices) {
    layout.add(bucket, elements);
    for (const piece of memory.takeFull()) yield hashed(piece);
  }
  const { pages } = layout.end();
  assert(pages === counted.pages, 'the entries changed between the two passes', {
    pages,
    counted: counted.pages,
  });
  for (const piece of memory.takeAll()) yield hashed(piece);
  yield hash.digest();
}

/** Allocates bbolt pages in the buffers that are output as the file. They avoid Node's shared buffer pool. */
class PageMemory {
  readonly #spare: Buffer[];
  #full: Buffer[] = [];
  #piece: Buffer = Buffer.alloc(0);
  #used = 0;

  constructor(spare: Buffer[]) {
    this.#spare = spare;
  }

  readonly allocate: Allocate = (pages) => {
    const start = this.#used;
    const end = start + pages * PAGE_BYTES;
    if (end <= this.#piece.length) {
      this.#used = end;
      return this.#piece.subarray(start, end);
    }
    this.#full = this.takeAll();
    const bytes = Math.max(PIECE_BYTES, pages * PAGE_BYTES);
    const spare = this.#spare.pop();
    this.#piece = spare !== undefined && spare.length >= bytes ? spare : Buffer.allocUnsafeSlow(bytes);
    return this.allocate(pages);
  };

  takeFull(): Buffer[] {
    return this.#full.splice(0);
  }

  takeAll(): Buffer[] {
    const last = this.#piece.subarray(0, this.#used);
    this.#piece = Buffer.alloc(0);
    this.#used = 0;
    return last.length === 0 ? this.takeFull() : [...this.takeFull(), last];
  }
}

function writeHead(allocate: Allocate, { pages, roots }: Counted): void {
  for (const [id, transaction] of [2, 1].entries()) writeMeta(allocate(1), id, { root: ROOT_PAGE, pages, transaction });
  const buckets = [...roots].map(([name, root]) => ({ key: Buffer.from(name), value: bucketValue(root) }));
  writeLeaf(allocate(1), ROOT_PAGE, buckets.toSorted(byKey), true);
}

/** Lays out the trees of the buckets one after another. Without `allocate`, it only counts pages. */
class Layout {
  readonly #allocate: Allocate | undefined;
  readonly #roots = new Map<string, number>();
  #bucket: string | undefined;
  #tree: BoltTree;

  constructor(allocate?: Allocate) {
    this.#allocate = allocate;
    this.#tree = new BoltTree(FIRST_PAGE, allocate);
  }

  add(bucket: string, elements: readonly LeafElement[]): void {
    if (this.#bucket !== undefined && this.#bucket !== bucket) {
      this.#tree = new BoltTree(this.#endTree(this.#bucket), this.#allocate);
    }
    this.#bucket = bucket;
    for (const { key, value } of elements) this.#tree.add(key, value);
  }

  end(): Counted {
    assert(this.#bucket !== undefined, 'a file without buckets');
    return { pages: this.#endTree(this.#bucket), roots: this.#roots };
  }

  #endTree(bucket: string): number {
    const { root, nextPage } = this.#tree.end();
    this.#roots.set(bucket, root);
    return nextPage;
  }
}

/** Compares elements in bbolt's key order. */
export function byKey(a: LeafElement, b: LeafElement): number {
  return Buffer.compare(a.key, b.key);
}
