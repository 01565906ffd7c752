/** Detects etcd's files in a directory, without changing it. */
import { existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { systemErrorCode } from '../files.ts';

/** Paths of etcd's database file, relative to etcd's `--data-dir` or to its `member` folder. */
const DATABASES = ['member/snap/db', 'snap/db'];
/** Folders that can hold etcd's WAL segments and Raft snapshots. The directory itself may be etcd's `--wal-dir`. */
const RAFT_FOLDERS = ['member/wal', 'member/snap', 'wal', 'snap', '.'];
const RAFT_FILE = /^[0-9a-f]{16}-[0-9a-f]{16}\.(wal|snap)$/;

interface EtcdData {
  readonly path: string;
  readonly isDatabase: boolean;
}

export function findEtcdData(dataDir: string): EtcdData | undefined {
  if (dataDir === ':memory:') return undefined;
  const database = DATABASES.map((path) => resolve(dataDir, path)).find((path) => existsSync(path));
  if (database !== undefined) return { path: database, isDatabase: true };
  const folder = RAFT_FOLDERS.find((path) => holdsRaftFiles(dataDir, path));
  return folder === undefined ? undefined : { path: resolve(dataDir, folder), isDatabase: false };
}

function holdsRaftFiles(dataDir: string, folder: string): boolean {
  try {
    return readdirSync(join(dataDir, folder)).some((name) => RAFT_FILE.test(name));
  } catch (error: unknown) {
    // etcd creates `member` with mode 0700, often as another user.
    return systemErrorCode(error) === 'EACCES' && existsSync(join(dataDir, 'member'));
  }
}
