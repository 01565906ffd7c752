/**
 * Opens a backup file. A backup ends with a SHA-256 of its content, which is verified before any entry is read. Entries
 * are read with blocking I/O, because a restoring process has nothing else to do.
 */
import { createHash } from 'node:crypto';
import { readSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { describeArchive, HASH_BYTES, HEAD_BYTES, isBareDatabase } from '../../../common/backup-format.ts';
import { messageOf } from '../../lib/quorate-error.ts';
import { BackupError } from '../storage-errors.ts';
import { openMeta } from './bolt-page.ts';
import { BoltReader, type ReadAt } from './bolt-reader.ts';

/** The database size is a multiple of this, so a remainder of 32 bytes shows that a checksum is appended. */
const SECTOR_BYTES = 512;
const SLICE_BYTES = 1024 * 1024;
const BLOCK_BYTES = 64 * 1024;

export interface BackupFile {
  readonly backup: BoltReader;
  close(): Promise<void>;
}

/**
 * Opens a backup. `isChecked: false` skips verifying the trailing SHA-256, which a copy of etcd's `snap/db` file lacks.
 * Rejects with BackupError.
 */
export async function openBackupFile(
  file: FileHandle,
  { isChecked }: { readonly isChecked: boolean },
): Promise<BackupFile> {
  try {
    const head = await filled(file, 0, Buffer.alloc(HEAD_BYTES));
    refuseOtherFormat(head, isChecked && head.length > 0);
    if (isChecked) await checkHash(file, head);
    return { backup: new BoltReader(inBlocks(file.fd)), close: () => file.close() };
  } catch (error: unknown) {
    await file.close();
    throw error instanceof BackupError ? error : unreadable(error);
  }
}

/** Throws BackupError if the file's first bytes show an archive or, with `needsMeta`, anything but a bbolt database. */
export function refuseOtherFormat(head: Buffer, needsMeta: boolean): void {
  if (openMeta(head) !== undefined) return;
  const format = describeArchive(head);
  if (format !== undefined) throw new BackupError('UNREADABLE', `it is ${format}: unpack the backup first`);
  if (needsMeta)
    throw new BackupError('DAMAGED', 'it is not a backup of etcd or Quorate, or its first page is damaged');
}

export function unreadable(error: unknown): BackupError {
  return new BackupError('UNREADABLE', `it cannot be read: ${messageOf(error)}`, { cause: error });
}

async function checkHash(file: FileHandle, head: Buffer): Promise<void> {
  const { size } = await file.stat();
  if (size % SECTOR_BYTES !== HASH_BYTES) {
    const meta = openMeta(head);
    const isDatabase = meta !== undefined && isBareDatabase(size, meta);
    const cause = isDatabase
      ? "it is a database like etcd's member/snap/db, which --skip-hash-check restores"
      : 'it is truncated';
    throw new BackupError('NO_CHECKSUM', `it has no checksum at its end, at ${size} bytes: ${cause}`);
  }
  const hash = createHash('sha256');
  const end = size - HASH_BYTES;
  // Two buffers alternate: one is read while the other is hashed. Allocating per slice would cost as much as hashing.
  const memory = [Buffer.allocUnsafe(SLICE_BYTES), Buffer.allocUnsafe(SLICE_BYTES)] as const;
  const sliceAt = (position: number): Promise<Buffer> => {
    const [even, odd] = memory;
    const slice = (position / SLICE_BYTES) % 2 === 0 ? even : odd;
    return filled(file, position, slice.subarray(0, Math.max(0, end - position)));
  };
  let next = sliceAt(0);
  for (let position = 0; position < end; position += SLICE_BYTES) {
    const slice = await next;
    next = sliceAt(position + SLICE_BYTES);
    hash.update(slice);
  }
  await next;
  const found = hash.digest('hex');
  const wanted = (await filled(file, end, Buffer.alloc(HASH_BYTES))).toString('hex');
  if (found === wanted) return;
  throw new BackupError('BAD_CHECKSUM', `it is damaged: its SHA-256 is ${found}, but its stored checksum is ${wanted}`);
}

/** Reads from `position` until `buffer` is full or the file ends, and returns the part that was filled. */
async function filled(file: FileHandle, position: number, buffer: Buffer): Promise<Buffer> {
  let bytes = 0;
  while (bytes < buffer.length) {
    const { bytesRead } = await file.read(buffer, bytes, buffer.length - bytes, position + bytes);
    if (bytesRead === 0) break;
    bytes += bytesRead;
  }
  return buffer.subarray(0, bytes);
}

/** Returns a reader that reads ahead into one reused buffer, since most pages are read sequentially. */
function inBlocks(file: number): ReadAt {
  let from = 0;
  let memory = Buffer.alloc(0);
  let block: Buffer = memory;
  return (position, bytes) => {
    if (position < from || position + bytes > from + block.length) {
      from = position;
      const wanted = Math.max(bytes, BLOCK_BYTES);
      if (memory.length < wanted) memory = Buffer.allocUnsafeSlow(wanted);
      block = readAt(file, position, memory.subarray(0, wanted));
    }
    return block.subarray(position - from, position - from + bytes);
  };
}

/** Reads synchronously until `buffer` is full or the file ends, and returns the part that was filled. */
function readAt(file: number, position: number, buffer: Buffer): Buffer {
  let filled = 0;
  while (filled < buffer.length) {
    const read = readSync(file, buffer, filled, buffer.length - filled, position + filled);
    if (read === 0) break;
    filled += read;
  }
  return buffer.subarray(0, filled);
}
