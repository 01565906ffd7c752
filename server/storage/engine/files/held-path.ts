import { closeSync, fstatSync, openSync, type Stats, statSync } from 'node:fs';
import { systemErrorCode } from '../../files.ts';

/** A file or directory that stays open, so that no other can get its inode, and its path can be compared with it. */
export class HeldPath {
  readonly path: string;
  readonly #descriptor: number;
  #held: Stats;

  constructor(path: string, descriptor = openSync(path, 'r')) {
    this.path = path;
    this.#descriptor = descriptor;
    this.#held = fstatSync(descriptor);
  }

  /** The size of the open file, even if it was deleted. */
  get size(): number {
    return fstatSync(this.#descriptor).size;
  }

  /**
   * Returns whether the path no longer leads to the open file, or the file no longer has `size` bytes. It costs one `stat`,
   * which is synchronous because the thread pool would take longer. An error such as a lack of permissions proves no loss.
   */
  isLost(size?: number): boolean {
    try {
      const found = statSync(this.path, { throwIfNoEntry: false });
      if (found === undefined) return true;
      // Some file systems renumber their inodes, so the open file must confirm a difference.
      if (!this.#isHeldFile(found)) this.#held = fstatSync(this.#descriptor);
      return !this.#isHeldFile(found) || found.size !== (size ?? found.size);
    } catch (error: unknown) {
      return systemErrorCode(error) === 'ENOTDIR';
    }
  }

  close(): void {
    closeSync(this.#descriptor);
  }

  #isHeldFile({ dev, ino }: Stats): boolean {
    return dev === this.#held.dev && ino === this.#held.ino;
  }
}
