/**
 * The sync mark is a small file in the engine's directory that holds the last fsynced sequence number. It reveals a
 * truncated WAL, which otherwise looks like a shorter valid one. The mark is written after each fsync but is not
 * fsynced itself. So it may be stale after a power failure, but it never claims data that is not on disk.
 *
 * After a failed write, the mark also records that nothing later was acknowledged. When RocksDB closes, it writes the
 * failed buffer again. If the disk has space by then, the WAL holds a partial record followed by its duplicate.
 */
import { closeSync, constants, fdatasyncSync, fstatSync, openSync, statSync, writeSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { ifExists } from '../../files.ts';

const FILE = 'synced';
/** The flag after the last fsynced sequence number once a write has failed: no later WAL record was acknowledged. */
const LAST = '!';
/**
 * The format of the `synced` file: the last fsynced WAL sequence number, a write-failure flag and a CRC. It has a fixed
 * length and fits in one sector, so a power failure leaves either the old or the new content.
 */
const TEXT = /^(\d{16})([ !])[0-9a-f]{8}\n$/;

export interface Synced {
  /** The sequence number of the last fsynced operation. */
  readonly operation: number;
  /** Whether an engine write failed after `operation` was fsynced. If so, no later WAL data was acknowledged. */
  readonly isLast: boolean;
}

export class SyncMark {
  readonly #path: string;
  #descriptor: number | undefined;
  #inode: bigint | undefined;

  constructor(folder: string) {
    this.#path = join(folder, FILE);
  }

  /**
   * Writes the last fsynced sequence number to the sync mark file. This process must have the engine open. The write is
   * synchronous: the acknowledgment of the data waits for it, and the thread pool would cost more than writing these
   * few bytes.
   */
  set(synced: Synced): void {
    const isFirst = this.#descriptor === undefined;
    this.#descriptor ??= openSync(this.#path, constants.O_WRONLY | constants.O_CREAT, 0o600);
    writeSync(this.#descriptor, formatSyncMark(synced), 0);
    // Fsync this file on its first write after the engine opens. Otherwise a power failure could bring back its old
    // content, which may state that an engine write failed and that nothing later was acknowledged.
    if (isFirst) fdatasyncSync(this.#descriptor);
  }

  /** Returns whether the path now leads to another file than the open one. A deleted file is not replaced. */
  isReplaced(): boolean {
    if (this.#descriptor === undefined) return false;
    const found = statSync(this.#path, { bigint: true, throwIfNoEntry: false });
    if (found === undefined || found.ino === this.#inode) return false;
    // Some file systems renumber their inodes, so the open file must confirm a difference.
    this.#inode = fstatSync(this.#descriptor, { bigint: true }).ino;
    return found.ino !== this.#inode;
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
  }
}

/**
 * Reads the sync mark, the file that holds the last fsynced sequence number. Returns undefined if there is none: the
 * data was stored without one, or a crash came before the file's first write. A corrupt file counts as missing,
 * because it holds no data that is not also in the WAL.
 */
export async function readSyncMark(folder: string): Promise<Synced | undefined> {
  const text = await ifExists(readFile(join(folder, FILE), 'latin1'));
  const [, digits, end] = TEXT.exec(text ?? '') ?? [];
  const synced = { operation: Number(digits), isLast: end === LAST };
  return text === formatSyncMark(synced) ? synced : undefined;
}

/** Formats the file that holds the last fsynced sequence number. */
function formatSyncMark({ operation, isLast }: Synced): string {
  const digits = String(operation).padStart(16, '0');
  const checked = isLast ? digits + LAST : digits;
  return `${digits}${isLast ? LAST : ' '}${crc32(checked).toString(16).padStart(8, '0')}\n`;
}
