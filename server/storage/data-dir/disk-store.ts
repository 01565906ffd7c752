import { join } from 'node:path';
import { GuardedEngine } from '../engine/guarded-engine.ts';
import { RocksdbBinding, type RocksdbOptions } from '../engine/rocksdb/rocksdb-binding.ts';
import { diskLogFolder } from '../log/disk-log-folder.ts';
import type { StoreDisk } from '../store-disk.ts';
import { LOG_FOLDER, STATE_FOLDER } from './store-folders.ts';

/** Returns the unopened store of a data directory. */
export function diskStore(directory: string, options: RocksdbOptions = {}): StoreDisk {
  return {
    engine: new GuardedEngine(new RocksdbBinding(join(directory, STATE_FOLDER), options)),
    logFolder: diskLogFolder(join(directory, LOG_FOLDER), options.calls),
  };
}
