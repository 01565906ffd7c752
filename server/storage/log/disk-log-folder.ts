/** The log's folder on a real disk. */
import { constants, writeSync } from 'node:fs';
import { type FileHandle, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectoryEntries, syncPath } from '../files.ts';
import type { LogFolder, SyncedFile } from './log-folder.ts';

/**
 * On Linux, a write with O_DSYNC also flushes the drive's cache, which saves a second trip through the thread pool.
 * Other systems need fdatasync for that.
 */
const WRITE_SYNCS = process.platform === 'linux';

/** The folder `path` must exist. */
export function diskLogFolder(path: string): LogFolder {
  return {
    path,
    list: () => readdir(path),
    read: (name) => readFile(join(path, name)),
    write: (name, content) => writeFile(join(path, name), content, { mode: 0o600, flush: true }),
    async rename(from, to) {
      await rename(join(path, from), join(path, to));
      // Windows cannot sync a directory. The log assumes that syncing the file also commits its new name there.
      await syncPath(join(path, to), 'r+');
    },
    remove: (name) => rm(join(path, name), { force: true }),
    sync: () => syncDirectoryEntries(path),
    openSynced: (name) => openSynced(join(path, name)),
    async openCached(name) {
      const file = await open(join(path, name), constants.O_WRONLY);
      return {
        write: (content) => writeAll(file, content, 0),
        writeNow: (content) => void writeSync(file.fd, content, 0, content.length, 0),
        sync: () => file.datasync(),
        close: () => file.close(),
      };
    },
  };
}

async function openSynced(path: string): Promise<SyncedFile> {
  const file = await open(path, WRITE_SYNCS ? constants.O_WRONLY | constants.O_DSYNC : constants.O_WRONLY);
  return {
    async write(bytes, position) {
      await writeAll(file, bytes, position);
      if (!WRITE_SYNCS) await file.datasync();
    },
    close: () => file.close(),
  };
}

async function writeAll(file: FileHandle, bytes: Buffer, position: number): Promise<void> {
  for (let done = 0; done < bytes.length;)
    done += (await file.write(bytes, done, bytes.length - done, position + done)).bytesWritten;
}
