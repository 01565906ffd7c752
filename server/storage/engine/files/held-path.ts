import { type BigIntStats, closeSync, fstatSync, fsync, openSync, readSync, statSync } from 'node:fs';
import { promisify } from 'node:util';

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

  /** The size of the open file, even if it was deleted. */
  get size(): number {
    return fstatSync(this.#descriptor).size;
  }

  /** Returns the file's status if the path still leads to the open file. Usually it costs one `stat`. */
  find(): BigIntStats | 'missing' | 'replaced' {
    const found = statSync(this.path, { bigint: true, throwIfNoEntry: false });
    if (found === undefined) return 'missing';
    // Some file systems renumber their inodes, so the open file must confirm a difference.
    if (!this.#isHeldFile(found)) this.#held = fstatSync(this.#descriptor, { bigint: true });
    return this.#isHeldFile(found) ? found : 'replaced';
  }

  /** Returns the first `bytes` bytes, or all of a shorter file. */
  readStart(bytes: number): Buffer {
    const start = Buffer.alloc(bytes);
    return start.subarray(0, readSync(this.#descriptor, start, 0, bytes, 0));
  }

  sync(): Promise<void> {
    return promisify(fsync)(this.#descriptor);
  }

  close(): void {
    closeSync(this.#descriptor);
  }

  #isHeldFile({ dev, ino }: BigIntStats): boolean {
    return dev === this.#held.dev && ino === this.#held.ino;
  }
}
