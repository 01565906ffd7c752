/** File system helpers of the storage layer. */
import { mkdir, open, readdir, stat } from 'node:fs/promises';
import { constants } from 'node:os';
import { dirname, join } from 'node:path';

/** Returns the total size of the files in a directory. A file that is deleted meanwhile counts as 0 bytes. */
export async function directoryBytes(folder: string): Promise<number> {
  const names = await readdir(folder);
  const sizes = await Promise.all(names.map((name) => fileBytes(join(folder, name))));
  return sizes.reduce((sum, size) => sum + size, 0);
}

async function fileBytes(path: string): Promise<number> {
  return (await ifExists(stat(path)))?.size ?? 0;
}

/** Creates a private folder and its missing parents. A new folder survives a power failure only if its parent is synced. */
export async function makeDurableFolder(path: string): Promise<void> {
  const firstCreated = await mkdir(path, { recursive: true, mode: 0o700 });
  if (firstCreated === undefined) return;
  for (let made = path; made.length >= firstCreated.length; made = dirname(made))
    await syncDirectoryEntries(dirname(made));
}

/** Fsyncs every file in a directory, and then the directory itself. */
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

export async function syncPath(path: string, flags: 'r' | 'r+'): Promise<void> {
  const file = await open(path, flags);
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Returns the device and inode of a path, which change if another file or folder takes it. Undefined if it is missing. */
export async function inodeOf(path: string): Promise<string | undefined> {
  const found = await ifExists(stat(path, { bigint: true }));
  return found && `${found.dev} ${found.ino}`;
}

/** Returns the result of `reading`, or undefined if it fails with ENOENT. */
export async function ifExists<T>(reading: Promise<T>): Promise<T | undefined> {
  try {
    return await reading;
  } catch (error: unknown) {
    if (isMissing(error)) return undefined;
    throw error;
  }
}

export function isMissing(error: unknown): boolean {
  return systemErrorCode(error) === 'ENOENT';
}

/** Whether the permissions or a read-only file system deny the access to a file. */
export function isDenied(error: unknown): error is Error {
  const code = systemErrorCode(error);
  return code === 'EACCES' || code === 'EPERM' || code === 'EROFS';
}

export function lostAccess({ message }: Error): string {
  return `the member has lost access to its files (${message})`;
}

export function isDiskFull(error: unknown): boolean {
  // libuv has no name for an exceeded disk quota, so only the number identifies that error.
  const isOverQuota = error instanceof Error && 'errno' in error && error.errno === -constants.errno.EDQUOT;
  return isOverQuota || systemErrorCode(error) === 'ENOSPC';
}

/** Returns the system error code of `error`, such as ENOENT. */
export function systemErrorCode(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined;
}
