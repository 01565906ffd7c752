/** Runs the engine contract against the memory engine and RocksDB. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GuardedEngine } from '../../../../server/storage/engine/guarded-engine.ts';
import { RocksdbBinding } from '../../../../server/storage/engine/rocksdb/rocksdb-binding.ts';
import { CrashDisk } from '../crash-disk.ts';
import { describeEngine } from './engine.contract.ts';

describeEngine('memory', async () => {
  const disk = new CrashDisk();
  return { create: () => disk.newEngine(), dispose: async () => undefined };
});

describeEngine('rocksdb', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-engine-'));
  // The engine must create both missing directories.
  const location = join(folder, 'missing', 'database');
  return {
    create: () => new GuardedEngine(new RocksdbBinding(location)),
    dispose: () => rm(folder, { recursive: true }),
  };
});
