/** Tests the backup worker thread of the built package, on the files of a closed storage engine. */
import { execFile } from 'node:child_process';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../server/lib/logger.ts';
import { createEngine } from '../../../server/storage/choose-engine.ts';
import type { openThreadedBackup as OpenThreadedBackup } from '../../../server/backup/open-backup.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { ENGINES, entries, hard, NO_SYNC, openStore, stateUpTo } from '../storage/member-kit.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';

const packaged = '../../../dist/server/backup/open-backup.js';
const { openThreadedBackup }: { openThreadedBackup: typeof OpenThreadedBackup } = await import(packaged);
const ENTRIES = 2_000;

/** Writes a store and opens it a second time, which flushes the engine's write-ahead log to table files. */
async function makeState(engine: (typeof ENGINES)[number], location: string): Promise<void> {
  const identityFile = new MemoryIdentityFile();
  for (const boot of [1, 2]) {
    const store = await openStore(createEngine(engine, location), { identityFile });
    await store.load();
    const state = stateUpTo(0, ENTRIES, 1);
    if (boot === 1) await store.save({ hardState: hard(1, ENTRIES), entries: entries(1, ENTRIES, 1), state }, NO_SYNC);
    await store.close();
  }
}

describe.each(ENGINES)('a backup in a worker thread with the storage engine %s', (engine) => {
  let location: string;
  beforeEach(async () => {
    location = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
    await makeState(engine, location);
  });
  afterEach(() => rm(location, { recursive: true }));

  it('fails with CORRUPT if an SST file is corrupt, and names that file', async () => {
    const open = () => openThreadedBackup({ engine, location, generation: 1, clusterId: 1n }, silentLogger);
    const whole = await open();
    expect(whole?.revision).toBe(ENTRIES + 1);
    await whole?.close();

    for (const name of (await readdir(location)).filter((file) => /\.(sst|ldb)$/.test(file))) {
      const table = await readFile(join(location, name));
      for (let at = 0; at < table.length / 2; at += 1_000) table.writeUInt8(table.readUInt8(at) ^ 1, at);
      await writeFile(join(location, name), table);
    }
    await expect(open()).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringMatching(/\.(sst|ldb) is damaged: it cannot be read from byte \d+ on/),
    });
  });

  it.skipIf(!requirePeer('strace'))(
    "succeeds even if a sandbox forbids changing the thread's priority (setpriority)",
    async () => {
      const program = `
      const { openThreadedBackup } = await import(process.argv[1]);
      const backup = await openThreadedBackup({ ...JSON.parse(process.argv[2]), clusterId: 1n }, { warn: console.error });
      console.log(backup.revision);
      await backup.close();`;
      const forbidden = ['-f', '-o', '/dev/null', '-e', 'inject=setpriority:error=EPERM'];
      const source = JSON.stringify({ engine, location, generation: 1 });
      const module = new URL(packaged, import.meta.url).href;
      const args = [...forbidden, process.execPath, '--input-type=module', '-e', program, module, source];
      const { stdout, stderr } = await promisify(execFile)('strace', args);
      expect([stdout, stderr]).toEqual([`${ENTRIES + 1}\n`, '']);
    },
  );
});

it('a backup detects that its worker thread failed, even if Node.js runs with --unhandled-rejections=warn', async () => {
  const program = `
    const { openThreadedBackup } = await import(process.argv[1]);
    const source = { engine: 'rocksdb', location: '/nowhere', generation: 1 };
    console.log(await openThreadedBackup(source, { warn: () => undefined }));`;
  const module = new URL(packaged, import.meta.url).href;
  const env = { ...process.env, NODE_OPTIONS: '--unhandled-rejections=warn' };
  const args = ['--input-type=module', '-e', program, module];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env, timeout: 20_000 });
  expect(stdout).toBe('undefined\n');
});
