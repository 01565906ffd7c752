/**
 * Detects that the WAL of an open engine is no longer in its directory. The engine cannot notice that: writes and fsyncs
 * to a deleted file succeed, and the data is gone at the next start.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { isMissing } from '../../files.js';
import { corruptionError } from './corruption.js';
import type { EngineFolder } from './engine-folder.js';
import type { SyncMark } from './sync-mark.js';

/** A listing of the directory can miss the WAL while the engine rotates it, so one listing proves nothing. */
const LISTINGS_MAX = 3;

export class LiveWal {
  readonly #folder: EngineFolder;
  readonly #mark: SyncMark;
  #known: { readonly number: number; readonly path: string; readonly inode: number } | undefined;

  constructor(folder: EngineFolder, mark: SyncMark) {
    this.#folder = folder;
    this.#mark = mark;
  }

  /**
   * Rejects with CORRUPTION if the WAL is gone. Usually it costs one `stat`, which is synchronous because the thread
   * pool would take longer. Other errors, such as a lack of file descriptors, do not prove a loss and are ignored.
   */
  async check(): Promise<void> {
    for (let listings = 0; listings < LISTINGS_MAX; listings += 1) {
      try {
        if (this.#isInPlace() || (await this.#findSuccessor())) return;
      } catch (error: unknown) {
        if (!isMissing(error)) return;
      }
    }
    throw corruptionError(`the files in ${this.#folder.path} were deleted, moved or replaced while in use`);
  }

  #isInPlace(): boolean {
    if (this.#known === undefined) return false;
    const found = statSync(this.#known.path, { throwIfNoEntry: false });
    // Some file systems renumber their inodes, so an open file must confirm a replacement.
    return found !== undefined && (found.ino === this.#known.inode || !this.#mark.isReplaced());
  }

  /** The engine itself deletes a WAL only after it has created one with a higher number. */
  async #findSuccessor(): Promise<boolean> {
    const previous = this.#known?.number ?? -1;
    const { logs } = await this.#folder.names();
    const number = [...logs.keys()].reduce((a, b) => Math.max(a, b), previous);
    const name = logs.get(number);
    if (name === undefined || number <= previous) return false;
    const path = join(this.#folder.path, name);
    this.#known = { number, path, inode: statSync(path).ino };
    return true;
  }
}
