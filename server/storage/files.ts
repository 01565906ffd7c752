/** The file calls that storage makes itself, beside those of the engines. */
import { open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';

/** The sizes of the files in a folder, together. A file that goes away meanwhile counts as gone. */
export async function directoryBytes(folder: string): Promise<number> {
  const names = await readdir(folder);
  const sizes = await Promise.all(names.map((name) => fileBytes(join(folder, name))));
  return sizes.reduce((sum, size) => sum + size, 0);
}

async function fileBytes(path: string): Promise<number> {
  return (await ifThere(stat(path)))?.size ?? 0;
}

/** Syncs every file of a folder, and the folder itself. */
export async function syncFolder(folder: string): Promise<void> {
  // Windows syncs a file only through a handle with write access.
  const flags = process.platform === 'win32' ? 'r+' : 'r';
  for (const name of await readdir(folder)) await syncPath(join(folder, name), flags);
  await syncDirectoryEntries(folder);
}

/** Makes the creation, renaming and removal of files in a folder durable. Node.js cannot sync a directory on Windows. */
export async function syncDirectoryEntries(folder: string): Promise<void> {
  if (process.platform !== 'win32') await syncPath(folder, 'r');
}

async function syncPath(path: string, flags: 'r' | 'r+'): Promise<void> {
  const file = await open(path, flags);
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

/** What `reading` answers; undefined when the file or folder is missing. */
export async function ifThere<T>(reading: Promise<T>): Promise<T | undefined> {
  try {
    return await reading;
  } catch (error: unknown) {
    if (isMissing(error)) return undefined;
    throw error;
  }
}

export function isMissing(error: unknown): boolean {
  return codeOf(error) === 'ENOENT';
}

export function isDiskFull(error: unknown): boolean {
  const code = codeOf(error);
  return code === 'ENOSPC' || code === 'EDQUOT';
}

/** As the system names it: ENOENT. */
export function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined;
}
