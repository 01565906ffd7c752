import { join } from 'node:path';
import { GuardedEngine } from '../engine/guarded-engine.ts';
import { RocksdbBinding, type RocksdbOptions } from '../engine/rocksdb/rocksdb-binding.ts';
import { diskLogFolder } from '../log/disk-log-folder.ts';
import type { StoreDisk } from '../store-disk.ts';
import { LOG_FOLDER, STATE_FOLDER } from './store-folders.ts';

export interface StorePaths {
  readonly state: string;
  readonly log: string;
}

export function storePathsIn(directory: string): StorePaths {
  return { state: join(directory, STATE_FOLDER), log: join(directory, LOG_FOLDER) };
}

/** Returns the unopened store of a data directory. A running member passes `paths` with their links resolved. */
export function diskStore(directory: string, options: RocksdbOptions = {}, paths = storePathsIn(directory)): StoreDisk {
  return {
    engine: new GuardedEngine(new RocksdbBinding(paths.state, options)),
    logFolder: diskLogFolder(paths.log, options.calls),
  };
}
