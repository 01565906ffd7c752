/**
 * What a member leaves behind that was removed from its cluster, when a new one is to take its place on the same disk: kept beside the data
 * directory until the new member votes, because until then it may be needed. A data directory that is a link stays one: beside the folder that
 * it names, the files are on the same disk.
 */
import { mkdir, realpath, rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ifThere } from '../files.js';

const formerOf = (path: string): string => `${path}.removed`;

/** The root of a volume cannot be renamed. */
export async function canSetDataAside(directory: string): Promise<boolean> {
  const path = await realpath(directory);
  const [own, parent] = await Promise.all([stat(path), stat(dirname(path))]);
  return own.dev === parent.dev;
}

/** The directory is empty afterwards. Nobody may have it open. Answers where its files are. */
export async function setDataAside(directory: string): Promise<string> {
  const path = await realpath(directory);
  const former = formerOf(path);
  // Of a member that was removed still earlier.
  await rm(former, { recursive: true, force: true });
  await rename(path, former);
  // A link to nothing would look like a volume that is not there.
  await mkdir(path, { mode: 0o700 });
  return former;
}

export async function deleteFormerData(directory: string): Promise<void> {
  const path = await ifThere(realpath(directory));
  if (path !== undefined) await rm(formerOf(path), { recursive: true, force: true });
}
