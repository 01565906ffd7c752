/** The log's folder on a real disk. */
import { close, constants, fdatasync, fstatSync, open, write, writeSync } from 'node:fs';
import { access, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { DiskCalls } from '../disk-calls.ts';
import { asEngineError } from '../engine/engine.ts';
import { lostFiles, readFailure } from '../engine/files/corruption.ts';
import { HeldPath } from '../engine/files/held-path.ts';
import { ifExists, inodeOf, makeDurableFolder, syncDirectoryEntries, syncPath } from '../files.ts';
import type { LogFolder, SyncedFile } from './log-folder.ts';

/**
 * On Linux, a write with O_DSYNC also flushes the drive's cache, which saves a second trip through the thread pool.
 * Other systems need fdatasync for that.
 */
const WRITE_SYNCS = process.platform === 'linux';

// Each append passes through these calls, which cost less than those of a FileHandle.
const openFile = promisify(open);
const closeFile = promisify(close);
const syncFile = promisify(fdatasync);

/** `calls` tracks the writes. */
export function diskLogFolder(path: string, calls?: DiskCalls): LogFolder {
  const watched = <T>(call: Promise<T>): Promise<T> => calls?.watch(call) ?? call;
  /** The folder in which the log has opened its files. */
  let ownFolder: string | undefined;
  const assertOwnFolder = async (): Promise<void> => {
    if (ownFolder !== undefined && (await inodeOf(path)) !== ownFolder) throw lostFiles(path);
  };
  /** Keeps a call by path out of a folder that has replaced the log's. If the folder is gone, that is the call's error. */
  const inOwnFolder = async <T>(call: () => Promise<T>): Promise<T> => {
    await assertOwnFolder();
    return call().catch(async (error: unknown) => {
      await assertOwnFolder();
      throw error;
    });
  };
  return {
    path,
    create: () => makeDurableFolder(path),
    list: async () => (await ifExists(readdir(path))) ?? [],
    read: (name) =>
      readFile(join(path, name)).catch((error: unknown) => {
        throw asEngineError(readFailure(join(path, name), error));
      }),
    write: (name, content) =>
      watched(inOwnFolder(() => writeFile(join(path, name), content, { mode: 0o600, flush: true }))),
    async rename(from, to) {
      await watched(inOwnFolder(() => rename(join(path, from), join(path, to))));
      // Windows cannot sync a directory. The log assumes that syncing the file also commits its new name there.
      if (process.platform === 'win32') await watched(syncPath(join(path, to), 'r+'));
    },
    remove: (name) => inOwnFolder(() => rm(join(path, name), { force: true })),
    sync: () => watched(inOwnFolder(() => syncDirectoryEntries(path))),
    async openSynced(name) {
      ownFolder ??= await inodeOf(path);
      return inOwnFolder(() => openSynced(join(path, name), calls));
    },
    async openCached(name) {
      const descriptor = await inOwnFolder(() => openFile(join(path, name), constants.O_WRONLY));
      return {
        write: (content) => watched(writeAll(descriptor, content, 0)),
        writeNow: (content) => void writeSync(descriptor, content, 0, content.length, 0),
        sync: () => watched(syncFile(descriptor)),
        close: () => closeFile(descriptor),
      };
    },
    async findDamage(name, bytes) {
      await assertOwnFolder();
      await access(path, constants.W_OK);
      const file = join(path, name);
      const size = (await ifExists(stat(file)))?.size;
      if (size === undefined) return `${file} is missing`;
      await ifExists(access(file, constants.R_OK | constants.W_OK));
      return size === bytes ? undefined : `${file} has ${size} bytes, and ${bytes} were written`;
    },
  };
}

async function openSynced(path: string, calls: DiskCalls | undefined): Promise<SyncedFile> {
  const descriptor = await openFile(path, WRITE_SYNCS ? constants.O_WRONLY | constants.O_DSYNC : constants.O_WRONLY);
  const file = new HeldPath(path, descriptor);
  const { size } = fstatSync(descriptor);
  return {
    write(bytes, position) {
      const written = writeAll(descriptor, bytes, position);
      const synced = WRITE_SYNCS ? written : written.then(() => syncFile(descriptor));
      return calls?.write(synced, bytes.length, true) ?? synced;
    },
    isLost: () => file.isLost(size),
    close: () => closeFile(descriptor),
  };
}

function writeAll(descriptor: number, bytes: Buffer, position: number): Promise<void> {
  return new Promise((resolve, reject) => {
    write(descriptor, bytes, 0, bytes.length, position, (error, written) => {
      if (error !== null) reject(error);
      else if (written === bytes.length) resolve();
      else resolve(writeAll(descriptor, bytes.subarray(written), position + written));
    });
  });
}
