/**
 * Refuses a new member one level away from a data directory, as after a change of the mount path. The member would
 * serve an empty store, without authentication, at the address where clients expect their data.
 */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { FatalError } from '../host/exit-codes.ts';
import { IDENTITY_FILE } from '../storage/data-dir/data-directory.ts';
import { STORE_FOLDERS } from '../storage/data-dir/store-folders.ts';

const ENTRIES_MAX = 1_000;
/** The directories in which a restore or the removal of a member leaves data that is no longer in use. */
const LEFTOVER = /\.(before-restore|restoring|removed)$/;

/**
 * Rejects with FatalError if `directory` has no member, but its parent or a subdirectory has one. Sibling directories
 * do not count, because the members of a local cluster usually share a parent directory.
 */
export async function refuseNearbyData(directory: string): Promise<void> {
  const dataDir = resolve(directory);
  if (existsSync(join(dataDir, IDENTITY_FILE))) return;
  // Opening the data directory reports a directory that cannot be read.
  const entries = await readdir(dataDir).catch(() => []);
  const names = entries.filter((name) => !LEFTOVER.test(name)).slice(0, ENTRIES_MAX);
  const found = [dirname(dataDir), ...names.map((name) => join(dataDir, name))].filter(hasMemberFiles);
  if (found.length === 0) return;
  const message = `the data directory ${dataDir} holds no member, but a directory one level away does: ${found.join(', ')}. \
To use that data, correct --data-dir or the mount path. To start a new member, choose another --data-dir, or move that data elsewhere`;
  throw new FatalError('badDataDir', message);
}

/** The identity file alone proves nothing, because another program may use the same file name. */
function hasMemberFiles(path: string): boolean {
  return existsSync(join(path, IDENTITY_FILE)) && STORE_FOLDERS.some((folder) => existsSync(join(path, folder)));
}
