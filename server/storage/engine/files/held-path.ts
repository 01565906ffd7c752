import { type BigIntStats, closeSync, fstatSync, openSync, statSync } from 'node:fs';

/** A file or directory that stays open, so that no other can get its inode, and its path can be compared with it. */
export class HeldPath {
  readonly path: string;
  readonly #descriptor: number;
  #held: BigIntStats;

  constructor(path: string) {
    this.path = path;
    this.#descriptor = openSync(path, 'r');
    this.#held = fstatSync(this.#descriptor, { bigint: true });
  }

  /** Returns the size if the path still leads to the open file. Usually it costs one `stat`. */
  find(): number | 'missing' | 'replaced' {
    const found = statSync(this.path, { bigint: true, throwIfNoEntry: false });
    if (found === undefined) return 'missing';
    // Some file systems renumber their inodes, so the open file must confirm a difference.
    if (!this.#isHeldFile(found)) this.#held = fstatSync(this.#descriptor, { bigint: true });
    return this.#isHeldFile(found) ? Number(found.size) : 'replaced';
  }

  close(): void {
    closeSync(this.#descriptor);
  }

  #isHeldFile({ dev, ino }: BigIntStats): boolean {
    return dev === this.#held.dev && ino === this.#held.ino;
  }
}
