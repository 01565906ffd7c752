/**
 * Locks a store's folder with a POSIX record lock on its file `LOCK`, as the engines of 0.11.0 do, so that one mechanism
 * keeps out members of either release. Node.js offers such locks only through SQLite: an exclusive transaction on an empty
 * file takes one, and writes nothing. SQLite also excludes other connections of this process.
 */
import { truncateSync } from 'node:fs';
import { access, constants, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { systemErrorCode } from '../../files.ts';
import { asEngineError, EngineError } from '../engine.ts';
import { HeldPath } from './held-path.ts';

export const LOCK_FILE = 'LOCK';
const SQLITE_BUSY = 5;
/** On Windows, an engine of 0.11.0 locks the file by denying others to open it. */
const SQLITE_CANTOPEN = 14;
const SQLITE_NOTADB = 26;

export interface FolderLock {
  /** Whether the lock file was deleted or replaced, so that it no longer keeps other processes out. */
  isLost(): boolean;
  release(): void;
}

/** Rejects with EngineError LOCKED if the lock is held. No other code may open the file: closing it would end the lock. */
export async function lockFolder(folder: string): Promise<FolderLock> {
  const path = join(folder, LOCK_FILE);
  // SQLite's own errors do not distinguish a full disk from a lack of permissions.
  await writeFile(path, '', { flag: 'wx', mode: 0o600 }).catch((error: unknown) => {
    if (systemErrorCode(error) !== 'EEXIST') throw error;
    return access(path, constants.R_OK | constants.W_OK);
  });
  let database: DatabaseSync | undefined;
  try {
    database = new (process.getBuiltinModule('node:sqlite').DatabaseSync)(path);
    takeLock(database, path);
    return heldLock(database, new HeldPath(path));
  } catch (error: unknown) {
    database?.close();
    if (!isHeldElsewhere(error)) throw asEngineError(error);
    throw new EngineError('LOCKED', `${path} is locked`, { cause: error });
  }
}

function takeLock(database: DatabaseSync, path: string): void {
  const begin = (): void => database.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
  try {
    begin();
  } catch (error: unknown) {
    if (sqliteCode(error) !== SQLITE_NOTADB) throw error;
    // Another program has written to the file. SQLite could read it, so no member holds the lock.
    truncateSync(path);
    begin();
  }
}

/** The locks that are held. The garbage collector would close a database that nothing refers to. */
const held = new Set<DatabaseSync>();

function heldLock(database: DatabaseSync, file: HeldPath): FolderLock {
  held.add(database);
  return {
    isLost: () => file.isLost(),
    release() {
      if (!held.delete(database)) return;
      file.close();
      database.close();
    },
  };
}

function isHeldElsewhere(error: unknown): boolean {
  const code = sqliteCode(error);
  return code === SQLITE_BUSY || (code === SQLITE_CANTOPEN && process.platform === 'win32');
}

function sqliteCode(error: unknown): unknown {
  return error instanceof Error && 'errcode' in error ? error.errcode : undefined;
}
