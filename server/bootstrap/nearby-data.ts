/** Warns when a member starts empty one level away from a data directory, as after a change of the mount path. */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { Logger } from '../lib/logger.js';
import { holdsMember, IDENTITY_FILE } from '../storage/data-dir/data-directory.js';

const ENTRIES_MAX = 1_000;

/** Sibling directories do not count, because the members of a local cluster usually share a parent directory. */
export async function warnOfNearbyData(directory: string, logger: Logger): Promise<void> {
  const dataDir = resolve(directory);
  if (holdsMember(dataDir)) return;
  const entries = await readdir(dataDir).catch(() => []);
  const nearby = [dirname(dataDir), ...entries.slice(0, ENTRIES_MAX).map((name) => join(dataDir, name))];
  // `holdsMember` alone would count every unreadable directory, such as lost+found.
  const found = nearby.filter((path) => existsSync(join(path, IDENTITY_FILE)) && holdsMember(path));
  if (found.length === 0) return;
  const message = `this member starts without data, but a directory one level away holds a member's data. To use that data, stop \
this member and correct --data-dir or the mount path`;
  logger.warn(message, { dataDir, found });
}
