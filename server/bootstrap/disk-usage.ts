/** Reads the size and the free space of the file system that holds a directory. */
import type { StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import type { DiskUsage } from '../member/maintenance/space.ts';

/**
 * Free inodes required. The log and the engine create several files at a time, and the member exits if they cannot.
 */
const FREE_FILES_MIN = 32;

export async function spaceAt(path: string): Promise<DiskUsage> {
  return toDiskUsage(await statfs(path));
}

/** Converts a result of `statfs`. File systems without an inode limit report 0 for `files`. */
export function toDiskUsage({ bavail, blocks, bsize, frsize, files, ffree }: StatsFs): DiskUsage {
  // `bsize` may be only the preferred transfer size: virtiofs reports 1 MiB, and counts blocks of 4 KiB.
  const blockBytes = frsize > 0 ? frsize : bsize;
  const size = blocks * blockBytes;
  if (files > 0 && ffree < FREE_FILES_MIN) return { free: 0, size, freeFiles: ffree };
  return { free: bavail * blockBytes, size };
}
