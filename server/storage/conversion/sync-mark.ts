/**
 * The sync mark is a small file in the engine's directory that holds the last fsynced sequence number. It reveals a
 * truncated WAL, which otherwise looks like a shorter valid one. The mark is written after each fsync but is not
 * fsynced itself. So it may be stale after a power failure, but it never claims data that is not on disk.
 *
 * After a failed write, the mark also records that nothing later was acknowledged. When RocksDB closes, it writes the
 * failed buffer again. If the disk has space by then, the WAL holds a partial record followed by its duplicate.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { ifExists } from '../files.ts';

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
