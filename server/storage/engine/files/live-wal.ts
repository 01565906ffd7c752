/**
 * Detects that another program has damaged the WAL of an open engine. The engine cannot notice that: writes and fsyncs
 * to a deleted file succeed, and the data is gone at the next start. It also creates and deletes files by their path, and
 * so destroys the data in a directory that has replaced its own, or that another process has opened.
 */
import type { BigIntStats } from 'node:fs';
import { join } from 'node:path';
import { isMissing, systemErrorCode } from '../../files.js';
import { EngineError } from '../engine.js';
import { corruptionError, lostFiles } from './corruption.js';
import type { EngineFolder } from './engine-folder.js';
import { HeldPath } from './held-path.js';
import type { HeldStore } from './held-store.js';
import { HEADER_BYTES, startsWithHole } from './wal-records.js';

/** A listing of the directory can miss the WAL while the engine rotates it, so one listing proves nothing. */
const LISTINGS_MAX = 3;
/** The size from which a hole at the start of a file can cover a whole block of the file system. */
const FIRST_HOLE_CHECK_BYTES = 4_096;

export interface WalDamage {
  /** The number of the WAL file. */
  readonly number: number;
  readonly cause: 'renamed or deleted' | 'replaced' | 'emptied or truncated' | 'emptied or replaced';
}

interface HeldWal {
  readonly file: HeldPath;
  /** The size and the allocated blocks at the last check. */
  size: number;
  blocks: bigint;
  /** The size at which the next check reads the start of the file. */
  holeCheckAt: number;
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
        if (this.#store.isOpenedElsewhere())
          throw corruptionError(`another process has opened the files in ${this.#folder.path} while they were in use`);
        if (this.#followNewest()) return;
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
    if (wal.isWritten && wal.size === 0 && this.#isNewest())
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
    if (wasTruncated(wal, found)) this.damage = { number: this.#number, cause: 'emptied or truncated' };
    wal.size = Number(found.size);
    wal.blocks = found.blocks;
    return true;
  }

  /** The engine itself deletes a WAL only after it has created one with a higher number. */
  #followNewest(): boolean {
    const { logs } = this.#folder.namesSync();
    const number = [...logs.keys()].reduce((a, b) => Math.max(a, b), this.#number);
    const name = logs.get(number);
    if (name === undefined) return false;
    // Another file has the name of the WAL, as after a rotation by logrotate.
    if (number === this.#number && this.#wal !== undefined) this.damage = { number, cause: 'replaced' };
    const file = new HeldPath(join(this.#folder.path, name));
    this.close();
    this.#number = number;
    this.#wal = { file, size: 0, blocks: 0n, holeCheckAt: FIRST_HOLE_CHECK_BYTES, isWritten: false };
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
 * The engine continues at its old offset in an emptied file, so one write restores the size. The file then has fewer
 * blocks than before, unless that write has doubled its size. Only these two cases cost a read.
 */
function wasTruncated(wal: HeldWal, found: BigIntStats): boolean {
  const size = Number(found.size);
  if (size < wal.size) return true;
  if (found.blocks >= wal.blocks && size < wal.holeCheckAt) return false;
  wal.holeCheckAt = 2 * size;
  return startsWithHole(wal.file.readStart(HEADER_BYTES));
}
