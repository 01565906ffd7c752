/** Runs the engine contract against the memory engine, classic-level and RocksDB. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe } from 'vitest';
import { ClassicLevelEngine } from '../../../../server/storage/engine/classic-level-engine.ts';
import type { Engine } from '../../../../server/storage/engine/engine.ts';
import { MemoryDisk } from '../../../../server/storage/engine/memory-disk.ts';
import { MemoryEngine } from '../../../../server/storage/engine/memory-engine.ts';
import { RocksdbEngine } from '../../../../server/storage/engine/rocksdb-engine.ts';
import { describeEngine, type EngineFixture } from './engine.contract.ts';
import { needsRocksdb } from '../../../harness/rocksdb.ts';

describeEngine('memory', async () => {
  const disk = new MemoryDisk();
  return { create: () => new MemoryEngine(disk), dispose: async () => undefined };
});
// The RocksDB binding is never imported where it would abort the process.
describe.runIf(needsRocksdb())('on hosts that support RocksDB', () => {
  describeEngine('rocksdb', () => onDisk((location) => new RocksdbEngine(location)));
});
describeEngine('classic-level', () => onDisk((location) => new ClassicLevelEngine(location)));

async function onDisk(create: (location: string) => Engine): Promise<EngineFixture> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-engine-'));
  // The engine must create both missing directories.
  const location = join(folder, 'missing', 'database');
  return { create: () => create(location), dispose: () => rm(folder, { recursive: true }) };
}
