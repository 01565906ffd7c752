/**
 * Builds the B+ tree of one bucket from sorted entries, writing each branch after its children. It keeps only about one
 * page per level in memory.
 *
 * etcd fails when it later modifies the file unless these invariants hold: a branch has at least two children, its keys
 * are the first keys of its children, and all leaves have the same depth.
 */
import { assert } from '../../../common/assert.ts';
import { type BranchElement, ELEMENT_BYTES, HEADER_BYTES, type LeafElement } from './bolt-page.ts';
import { PAGE_BYTES, pagesOf, writeBranch, writeLeaf } from './bolt-page.ts';

/** The maximum number of children of a branch page: one fewer than would fill the page with etcd's revision keys. */
const CHILDREN_MAX = 119;
/**
 * A B+tree leaf, which may span several pages, counts as full once at most this fraction of its bytes is unused. This
 * keeps large values from wasting much space.
 */
const EMPTY_SHARE_MAX = 1 / 16;
const LEAF_PAGES_MAX = 16;
/**
 * A branch page is written only once the pending children fill it with two to spare. This ensures that the last branch
 * page of a tree level has at least two children, as etcd requires.
 */
const WAITING_MAX = CHILDREN_MAX + 2;

/** Returns the buffer for the next `pages` pages of the file. */
export type Allocate = (pages: number) => Buffer;

export class BoltTree {
  /** Undefined in the first pass, which only counts pages. */
  readonly #allocate: Allocate | undefined;
  #nextPage: number;
  #leaf: LeafElement[] = [];
  #leafBytes = HEADER_BYTES;
  /** For each level, from the leaves up, the pages that have no parent branch yet. */
  readonly #waiting: BranchElement[][] = [];

  constructor(firstPage: number, allocate?: Allocate) {
    this.#nextPage = firstPage;
    this.#allocate = allocate;
  }

  /** Adds an entry. Keys must be added in ascending order. */
  add(key: Uint8Array, value: Uint8Array): void {
    this.#leaf.push({ key, value });
    this.#leafBytes += ELEMENT_BYTES + key.length + value.length;
    const pages = pagesOf(this.#leafBytes);
    const emptyShare = 1 - this.#leafBytes / (pages * PAGE_BYTES);
    if (emptyShare <= EMPTY_SHARE_MAX || pages >= LEAF_PAGES_MAX) this.#endLeaf();
  }

  /** Writes the remaining pages. Returns the ID of the root page and of the first page after the tree. */
  end(): { readonly root: number; readonly nextPage: number } {
    // An empty bucket consists of one empty leaf.
    if (this.#leaf.length > 0 || this.#waiting.length === 0) this.#endLeaf();
    for (let level = 0; ; level += 1) {
      const children = this.#waiting[level] ?? [];
      const [first] = children;
      assert(first !== undefined, 'a level without pages', { level });
      if (children.length === 1) return { root: first.child, nextPage: this.#nextPage };
      this.#endBranch(level, children.length);
    }
  }

  #endLeaf(): void {
    const leaf = this.#leaf;
    const bytes = this.#leafBytes;
    this.#leaf = [];
    this.#leafBytes = HEADER_BYTES;
    const id = this.#take(bytes, (page) => writeLeaf(page, this.#nextPage, leaf));
    this.#adopt(0, { key: leaf[0]?.key ?? new Uint8Array(), child: id });
  }

  #endBranch(level: number, count: number): void {
    const children = this.#waiting[level]?.splice(0, count) ?? [];
    const bytes = children.reduce((sum, { key }) => sum + ELEMENT_BYTES + key.length, HEADER_BYTES);
    const id = this.#take(bytes, (page) => writeBranch(page, this.#nextPage, children));
    this.#adopt(level + 1, { key: children[0]?.key ?? new Uint8Array(), child: id });
  }

  #adopt(level: number, child: BranchElement): void {
    const children = (this.#waiting[level] ??= []);
    children.push(child);
    if (children.length === WAITING_MAX) this.#endBranch(level, CHILDREN_MAX);
  }

  /** Allocates and writes the next page, and returns its ID. */
  #take(bytes: number, write: (page: Buffer) => void): number {
    const id = this.#nextPage;
    const pages = pagesOf(bytes);
    if (this.#allocate !== undefined) write(this.#allocate(pages));
    this.#nextPage += pages;
    return id;
  }
}
