/** Opens the input of `quorate restore`. bbolt needs random access, so a pipe or a gzip file is first copied to a temporary file. */
import { randomUUID } from 'node:crypto';
import { createReadStream, existsSync, fstatSync, statSync } from 'node:fs';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { HEAD_BYTES, isGzip } from '../../common/backup-format.ts';
import { decompressed, openSource } from '../../common/platform/backup-stream.ts';
import { refuseOtherFormat, unreadable } from '../storage/etcd-snapshot/backup-file.ts';
import { BackupError } from '../storage/storage-errors.ts';

/** Size limit of the temporary copy. An uncompressed regular file is read in place and has no limit. */
const COPY_BYTES_MAX = 64 * 1024 ** 3;

/** Opens a backup file, pipe or `-` (stdin) for random access. Rejects with BackupError. */
export async function openBackupInput(path: string, dataDir: string): Promise<FileHandle> {
  try {
    if (isStdin(path)) return await copyOf(process.stdin, dataDir);
    const stats = statSync(path);
    if (stats.isFIFO()) return await copyOf(openSource(path), dataDir);
    if (stats.isFile()) {
      const file = await open(path);
      const { buffer } = await file.read(Buffer.alloc(1), 0, 1, 0);
      if (!isGzip(buffer)) return file;
      await file.close();
    }
    return await copyOf(createReadStream(path), dataDir);
  } catch (error: unknown) {
    throw error instanceof BackupError ? error : unreadable(error);
  }
}

/** Stores a backup that arrives in chunks in a temporary file. Rejects with BackupError. */
export async function openBackupStream(chunks: AsyncIterable<Buffer>, dataDir: string): Promise<FileHandle> {
  return copyOf(chunks, dataDir).catch((error: unknown) => {
    throw error instanceof BackupError ? error : unreadable(error);
  });
}

function isStdin(path: string): boolean {
  return path === '-' || (path === '/dev/stdin' && !fstatSync(0).isFile());
}

/**
 * Copies the input to a temporary file on the data directory's volume. The file is unlinked at once, so that even a
 * killed process leaves nothing behind.
 */
async function copyOf(source: AsyncIterable<Buffer>, dataDir: string): Promise<FileHandle> {
  let folder = resolve(dataDir);
  while (!existsSync(folder) && folder !== dirname(folder)) folder = dirname(folder);
  const path = join(folder, `.quorate-restore-${randomUUID()}`);
  const file = await open(path, 'wx+', 0o600);
  try {
    await rm(path);
    let head = Buffer.alloc(0);
    let bytes = 0;
    for await (const chunk of decompressed(source)) {
      if (bytes < HEAD_BYTES) {
        head = Buffer.concat([head, chunk.subarray(0, HEAD_BYTES - bytes)]);
        if (head.length === HEAD_BYTES) refuseOtherFormat(head, true);
      }
      bytes += chunk.length;
      if (bytes > COPY_BYTES_MAX) {
        throw new BackupError(
          'UNREADABLE',
          `it has more than ${COPY_BYTES_MAX} bytes: restore it from an uncompressed file`,
        );
      }
      await file.writeFile(chunk);
    }
    return file;
  } catch (error: unknown) {
    await file.close();
    throw error;
  }
}
