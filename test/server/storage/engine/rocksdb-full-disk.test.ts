import { writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { RocksdbEngine } from '../../../../server/storage/engine/rocksdb-engine.ts';
import { needsRocksdb } from '../../../harness/rocksdb.ts';

type Done = (error?: Error) => void;

/** Imitates RocksDB on a full disk: the write fails, and `close` waits for free space. */
vi.mock('rocksdb', () => ({
  default: (location: string) => ({
    open(_options: object, done: Done) {
      writeFileSync(join(location, '000003.log'), '');
      done();
    },
    batch: () => ({
      put: () => undefined,
      write: (_options: object, done: Done) => done(new Error('IO error: No space left on device')),
    }),
    close: () => undefined,
  }),
}));

// Vitest can mock only an installed package.
it.runIf(needsRocksdb())('RocksdbEngine.close does not hang after a disk-full error', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-full-'));
  const engine = new RocksdbEngine(join(folder, 'rocksdb'));
  await engine.open();
  const write = engine.write([{ type: 'put', key: Buffer.from('a'), value: Buffer.from('b') }], { sync: true });
  await expect(write).rejects.toMatchObject({ code: 'NO_SPACE' });
  await engine.close();
  await rm(folder, { recursive: true });
});
