/** Reads the size and the free space of the file system that holds a directory. */
import { execFile } from 'node:child_process';
import type { StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { promisify } from 'node:util';
import type { DiskUsage } from '../member/maintenance/space.js';

/**
 * Free inodes required. An engine creates several files at a time, and may hang if it cannot create its next WAL file.
 */
const FREE_FILES_MIN = 32;
/** A `bsize` up to this value is the unit of the block counts. A larger one may be only the preferred transfer size. */
const PLAIN_BLOCK_BYTES_MAX = 4_096;
const STAT_TIMEOUT_MS = 5_000;
/** The most file systems whose block size is cached. A process has one for each member that it runs. */
const CACHED_SIZES_MAX = 1_000;

/** Only recent releases of Node.js report `frsize`, the unit of the block counts. */
type FileSystemStats = StatsFs & { readonly frsize?: number };

const cachedSizes = new Map<string, Promise<number>>();

export async function spaceAt(path: string): Promise<DiskUsage> {
  return toDiskUsage(path, await statfs(path));
}

/** Converts the `statfs` result of `path`. File systems without an inode limit report 0 for `files`. */
export async function toDiskUsage(path: string, stats: FileSystemStats): Promise<DiskUsage> {
  const { bavail, blocks, files, ffree } = stats;
  const blockBytes = await blockBytesOf(path, stats);
  const size = blocks * blockBytes;
  if (files > 0 && ffree < FREE_FILES_MIN) return { free: 0, size, freeFiles: ffree };
  return { free: bavail * blockBytes, size };
}

/**
 * Returns the unit of the block counts. `bsize` alone does not determine it: virtiofs reports 1 MiB and counts in 4 KiB,
 * while NFS and ZFS count in their large `bsize`. The two sizes differ only on Linux.
 */
async function blockBytesOf(path: string, { type, bsize, frsize }: FileSystemStats): Promise<number> {
  if (frsize !== undefined && frsize > 0) return frsize;
  if (process.platform !== 'linux' || bsize <= PLAIN_BLOCK_BYTES_MAX) return bsize;
  // The key changes if another kind of file system is mounted at the path.
  const key = `${type} ${bsize} ${path}`;
  const cached = cachedSizes.get(key);
  if (cached !== undefined) return cached;
  if (cachedSizes.size >= CACHED_SIZES_MAX) cachedSizes.clear();
  const size = readFragmentSize(path).then((bytes) => bytes ?? bsize);
  cachedSizes.set(key, size);
  return size;
}

/** Reads `frsize` with the `stat` command of coreutils or BusyBox. Returns undefined if the command is missing or fails. */
async function readFragmentSize(path: string): Promise<number | undefined> {
  try {
    const { stdout } = await promisify(execFile)('stat', ['-f', '-c', '%S', '--', path], { timeout: STAT_TIMEOUT_MS });
    const bytes = Number(stdout);
    return Number.isSafeInteger(bytes) && bytes > 0 ? bytes : undefined;
  } catch {
    return undefined;
  }
}
