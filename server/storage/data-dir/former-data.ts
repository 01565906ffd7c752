/**
 * Moves a removed member's data aside when a new member replaces it on the same disk. The data is kept next to the data
 * directory until the new member is a voter, because it may be needed until then. If the data directory is a symlink,
 * the link stays and its target is renamed, so the files remain on the same disk.
 */
import { mkdir, realpath, rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ifExists } from '../files.ts';

const formerOf = (path: string): string => `${path}.removed`;

/** Returns false if the directory is a mount point, which cannot be renamed. */
export async function canSetDataAside(directory: string): Promise<boolean> {
  const path = await realpath(directory);
  const [own, parent] = await Promise.all([stat(path), stat(dirname(path))]);
  return own.dev === parent.dev;
}

/** Moves the data aside, leaves an empty directory, and returns the data's new path. The store must be closed. */
export async function setDataAside(directory: string): Promise<string> {
  const path = await realpath(directory);
  const former = formerOf(path);
  // Delete the data that was moved aside when this member was last removed from a cluster.
  await rm(former, { recursive: true, force: true });
  await rename(path, former);
  // Recreate the directory: if `directory` is a symlink, it would dangle and look like an unmounted volume.
  await mkdir(path, { mode: 0o700 });
  return former;
}

export async function deleteFormerData(directory: string): Promise<void> {
  const path = await ifExists(realpath(directory));
  if (path !== undefined) await rm(formerOf(path), { recursive: true, force: true });
}
