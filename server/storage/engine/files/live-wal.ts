/**
 * Detects that the WAL of an open engine is no longer in its directory. The engine cannot notice that: writes and fsyncs
 * to a deleted file succeed, and the data is gone at the next start. It also creates and deletes files by their path, and
 * so destroys the data in a directory that has replaced its own.
 */
import { join } from 'node:path';
import { isMissing, systemErrorCode } from '../../files.js';
import { corruptionError } from './corruption.js';
import type { EngineFolder } from './engine-folder.js';
import { HeldPath } from './held-path.js';
import type { SyncMark } from './sync-mark.js';

/** A listing of the directory can miss the WAL while the engine rotates it, so one listing proves nothing. */
const LISTINGS_MAX = 3;

export class LiveWal {
  /** The number of the last WAL that another program has truncated or replaced. */
  damagedNumber: number | undefined;
  readonly #folder: EngineFolder;
  readonly #mark: SyncMark;
  #directory: HeldPath | undefined;
  /** The newest WAL that a check has found, and its size at the last check. */
  #wal: { readonly number: number; readonly file: HeldPath; size: number } | undefined;

  constructor(folder: EngineFolder, mark: SyncMark) {
    this.#folder = folder;
    this.#mark = mark;
  }

  /** Whether the engine's path now leads to another directory, or to the files of another engine. */
  get isDirectoryReplaced(): boolean {
    return this.#directory?.find() === 'replaced' || this.#mark.isReplaced();
  }

  /** Remembers the directory and the WAL of an engine that has just been opened. */
  open(): void {
    this.#directory = new HeldPath(this.#folder.path);
    this.check();
  }

  /**
   * Throws CORRUPTION if the WAL is gone. Usually it costs one `stat`, which is synchronous because the thread pool would
   * take longer. Other errors, such as a lack of file descriptors, do not prove a loss and are ignored.
   */
  check(): void {
    for (let listings = 0; listings < LISTINGS_MAX; listings += 1) {
      try {
        if (this.#isInPlace()) return;
        if (!this.isDirectoryReplaced && this.#followNewest()) return;
      } catch (error: unknown) {
        if (!isMissing(error) && systemErrorCode(error) !== 'ENOTDIR') return;
      }
    }
    throw corruptionError(`the files in ${this.#folder.path} were deleted, moved or replaced while in use`);
  }

  close(): void {
    this.#wal?.file.close();
    this.#directory?.close();
    this.#wal = undefined;
    this.#directory = undefined;
  }

  #isInPlace(): boolean {
    const wal = this.#wal;
    if (wal === undefined) return false;
    const size = wal.file.find();
    if (size === 'missing' || size === 'replaced') return false;
    if (size < wal.size) this.damagedNumber = wal.number;
    wal.size = size;
    return true;
  }

  /** The engine itself deletes a WAL only after it has created one with a higher number. */
  #followNewest(): boolean {
    const previous = this.#wal?.number;
    const { logs } = this.#folder.namesSync();
    const number = [...logs.keys()].reduce((a, b) => Math.max(a, b), previous ?? 0);
    const name = logs.get(number);
    if (name === undefined) return false;
    const file = new HeldPath(join(this.#folder.path, name));
    // Another file has the name of the WAL, as after a rotation by logrotate.
    if (number === previous) this.damagedNumber = number;
    this.#wal?.file.close();
    this.#wal = { number, file, size: 0 };
    return true;
  }
}
