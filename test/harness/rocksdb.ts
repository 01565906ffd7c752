import { rocksdbRefusal, thisHost } from '../../server/storage/choose-engine.ts';
import { needs } from './requirements.ts';

/** The condition of tests that need the optional package `rocksdb`. */
export const needsRocksdb = (): boolean =>
  needs('RocksDB (scripts/rocksdb.sh)', rocksdbRefusal(thisHost()) === undefined);
