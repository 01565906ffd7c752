/**
 * Detects that another program has damaged the WAL of an open engine. The engine cannot notice that: writes and fsyncs
 * to a deleted file succeed, and the data is gone at the next start. It also creates and deletes files by their path, and
 * so destroys the data in a directory that has replaced its own, or that another process has opened.
 */
import { join } from 'node:path';
import { setImmediate } from 'node:timers';
import { isMissing, systemErrorCode } from '../../files.ts';
import { EngineError } from '../engine.ts';
import { corruptionError, lostFiles } from './corruption.ts';
import type { EngineFolder, FolderNames } from './engine-folder.ts';
import { HeldPath } from './held-path.ts';
import type { HeldStore } from './held-store.ts';
import { HEADER_BYTES, startsWithHole } from './wal-records.ts';

/** A listing of the directory can miss the WAL while the engine rotates it, so one listing proves nothing. */
const LISTINGS_MAX = 3;
/** The usual block of a file system. A smaller hole does not change the status of a file. */
const BLOCK_BYTES = 4_096;
/** The unit in which `stat` counts allocated blocks. */
const STAT_BLOCK_BYTES = 512;

export interface WalDamage {
  /** The number of the WAL file. */
  readonly number: number;
  readonly cause: 'renamed or deleted' | 'replaced' | 'emptied or truncated' | 'emptied or replaced';
}

interface FileBytes {
  readonly size: number;
  readonly allocated: number;
}

interface HeldWal {
  readonly file: HeldPath;
  /** The result of the last check. */
  bytes: FileBytes;
  /** Whether a write has begun while the file was held. */
  isWritten: boolean;
}

export class LiveWal {
  /** The last damage that another program has done. It matters until a table holds the writes of that file. */
  damage: WalDamage | undefined;
  readonly #folder: EngineFolder;
  readonly #store: HeldStore;
  /** The number of the newest WAL that is known. */
  #number = 0;
  #wal: HeldWal | undefined;

  constructor(folder: EngineFolder, store: HeldStore) {
    this.#folder = folder;
    this.#store = store;
  }

  /**
   * Sets `damage`, or throws CORRUPTION if the WAL is gone and the store is no longer the engine's own. Usually it costs
   * one `stat`, which is synchronous because the thread pool would take longer. Other errors, such as a lack of file
   * descriptors, do not prove a loss and are ignored.
   */
  check(): void {
    for (let listings = 1; listings <= LISTINGS_MAX; listings += 1) {
      try {
        if (this.#isInPlace()) return;
        if (this.#store.isReplaced) continue;
        const names = this.#folder.namesSync();
        if (this.#store.hasNewerManifest(names) && this.#store.isOpenedElsewhere())
          throw corruptionError(`another process has opened the files in ${this.#folder.path} while they were in use`);
        if (this.#followNewest(names)) return;
        if (listings < LISTINGS_MAX || this.#store.ownManifest() === undefined) continue;
        this.damage = { number: this.#number, cause: 'renamed or deleted' };
        return;
      } catch (error: unknown) {
        if (error instanceof EngineError) throw error;
        if (!isMissing(error) && systemErrorCode(error) !== 'ENOTDIR') return;
      }
    }
    throw lostFiles(this.#folder.path);
  }

  /** Like `check`. All earlier writes have ended, so it also detects a WAL that was replaced before it was first found. */
  checkBeforeWrite(): void {
    this.check();
    const wal = this.#wal;
    if (wal === undefined) return;
    if (wal.isWritten && wal.bytes.size === 0 && this.#isNewest())
      this.damage ??= { number: this.#number, cause: 'emptied or replaced' };
    wal.isWritten = true;
  }

  /** Forgets the damage, because tables hold all writes before the WAL with this number. */
  startAt(number: number): void {
    this.close();
    this.#number = number;
    this.damage = undefined;
  }

  close(): void {
    this.#wal?.file.close();
    this.#wal = undefined;
  }

  #isInPlace(): boolean {
    const wal = this.#wal;
    const found = wal?.file.find();
    if (wal === undefined || typeof found !== 'object') return false;
    const before = wal.bytes;
    const now = { size: Number(found.size), allocated: Number(found.blocks) * STAT_BLOCK_BYTES };
    wal.bytes = now;
    if (now.size < before.size) this.#recordTruncation();
    else if (mayHaveNewHole(before, now)) this.#checkStart(wal);
    // From now on, a hole covers a block. One read outside the write rules out a smaller hole from an earlier truncation.
    else if (before.size < BLOCK_BYTES && now.size >= BLOCK_BYTES) setImmediate(() => this.#checkStart(wal));
    return true;
  }

  #checkStart(wal: HeldWal): void {
    try {
      if (wal === this.#wal && startsWithHole(wal.file.readStart(HEADER_BYTES))) this.#recordTruncation();
    } catch {
      // A failed read proves no damage, and the periodic check repeats it.
    }
  }

  #recordTruncation(): void {
    this.damage = { number: this.#number, cause: 'emptied or truncated' };
  }

  /** The engine itself deletes a WAL only after it has created one with a higher number. */
  #followNewest({ logs }: FolderNames): boolean {
    const number = [...logs.keys()].reduce((a, b) => Math.max(a, b), this.#number);
    const name = logs.get(number);
    if (name === undefined) return false;
    // Another file has the name of the WAL, as after a rotation by logrotate.
    if (number === this.#number && this.#wal !== undefined) this.damage = { number, cause: 'replaced' };
    const file = new HeldPath(join(this.#folder.path, name));
    this.close();
    this.#number = number;
    this.#wal = { file, bytes: { size: 0, allocated: 0 }, isWritten: false };
    return true;
  }

  #isNewest(): boolean {
    try {
      return [...this.#folder.namesSync().logs.keys()].every((number) => number <= this.#number);
    } catch {
      return false; // A failed listing proves no damage.
    }
  }
}

/**
 * The engine continues at its old offset in an emptied file, so one write restores the size and leaves a hole. The file
 * has then lost blocks, or has become sparse. Compression has the same effect, so only a read can confirm the hole.
 */
function mayHaveNewHole(before: FileBytes, now: FileBytes): boolean {
  return now.allocated < before.allocated || (isSparse(now) && !isSparse(before));
}

function isSparse({ size, allocated }: FileBytes): boolean {
  return allocated < size;
}
