/** Tests the backup worker thread of the built package, which reads the state from RocksDB's thread. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { describe, expect, it, vi } from 'vitest';
import { assert } from '../../../common/assert.ts';
import type { openThreadedBackup as OpenThreadedBackup } from '../../../server/backup/open-backup.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { stateRange } from '../../../server/storage/codec/keys.ts';
import { BACKUP_PASSES } from '../../../server/storage/etcd-snapshot/backup.ts';
import type { BackupReader } from '../../../server/storage/member-store.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { fileIn, openOnDisk, temporaryFolder } from '../storage/disk-kit.ts';
import { CLUSTER, entries, hard, stateUpTo } from '../storage/member-kit.ts';

const packaged = '../../../dist/server/backup/open-backup.js';
const { openThreadedBackup }: { openThreadedBackup: typeof OpenThreadedBackup } = await import(packaged);
const ENTRIES = 2_000;

/** Opens a store whose state is in table files. */
async function openFlushed() {
  const directory = temporaryFolder();
  const { store, engine } = await openOnDisk(directory);
  await store.save({ hardState: hard(1, ENTRIES), entries: entries(1, ENTRIES, 1), state: stateUpTo(0, ENTRIES, 1) });
  await engine.flush();
  const onCorruption = vi.fn<(corruption: Error) => void>();
  const openBackup = async (): Promise<BackupReader> => {
    const port = engine.share(stateRange(1), BACKUP_PASSES);
    const backup = port && (await openThreadedBackup({ port, clusterId: CLUSTER }, silentLogger, onCorruption));
    assert(backup !== undefined, 'the backup runs in a worker thread');
    return backup;
  };
  return { directory, store, openBackup, onCorruption };
}

async function bytesOf(backup: BackupReader): Promise<string> {
  const pieces = await Array.fromAsync(backup.pieces, (piece) => Buffer.from(piece));
  await backup.close();
  return Buffer.concat(pieces).toString('base64');
}

describe('a backup in a worker thread', () => {
  it('equals a backup on the main thread, and lacks later writes', async () => {
    const { store, openBackup } = await openFlushed();
    const expected = await bytesOf(await store.openBackup());
    const opening = openBackup();
    await store.save({ entries: entries(ENTRIES + 1, ENTRIES + 1, 1), state: stateUpTo(ENTRIES, ENTRIES + 1, 1) });
    const backup = await opening;
    expect([backup.revision, await bytesOf(backup)]).toEqual([ENTRIES + 1, expected]);
  });

  it('fails with CORRUPT if a table file is corrupt, and names that file', async () => {
    const { directory, openBackup, onCorruption } = await openFlushed();
    const path = fileIn(directory, /\.sst$/);
    const table = readFileSync(path);
    for (let at = 0; at < table.length / 2; at += 1_000) table.writeUInt8(table.readUInt8(at) ^ 1, at);
    writeFileSync(path, table, { flag: 'r+' });
    await expect(openBackup()).rejects.toMatchObject({ code: 'CORRUPT', message: expect.stringContaining(path) });
    expect(onCorruption).toHaveBeenCalledOnce();
  });

  it.skipIf(!requirePeer('strace'))(
    "succeeds even if a sandbox forbids changing the thread's priority (setpriority)",
    async () => {
      const { directory, store } = await openFlushed();
      await store.close();
      const storage = (name: string): string => import.meta.resolve(`../../../server/storage/${name}.ts`);
      const program = `
        import { stateRange } from '${storage('codec/keys')}';
        import { diskStore } from '${storage('data-dir/disk-store')}';
        import { openThreadedBackup } from '${import.meta.resolve(packaged)}';
        const { engine } = diskStore(process.argv[1], { priority: 3 });
        await engine.open();
        const port = engine.share(stateRange(1), ${BACKUP_PASSES});
        const backup = await openThreadedBackup({ port, clusterId: 1n }, { warn: console.error });
        console.log(backup.revision);
        await backup.close();
        await engine.close();`;
      const forbidden = ['-f', '-o', '/dev/null', '-e', 'inject=setpriority:error=EPERM'];
      const args = [...forbidden, process.execPath, '--input-type=module', '-e', program, directory];
      const { stdout, stderr } = await promisify(execFile)('strace', args);
      expect([stdout, stderr]).toEqual([`${ENTRIES + 1}\n`, '']);
    },
  );
});

it('a backup detects that its worker thread failed, even if Node.js runs with --unhandled-rejections=warn', async () => {
  const program = `
    const { openThreadedBackup } = await import(process.argv[1]);
    const { port1, port2 } = new MessageChannel();
    port1.close();
    const source = { port: port2, clusterId: 1n };
    console.log(await openThreadedBackup(source, { warn: () => undefined }));`;
  const module = new URL(packaged, import.meta.url).href;
  const env = { ...process.env, NODE_OPTIONS: '--unhandled-rejections=warn' };
  const args = ['--input-type=module', '-e', program, module];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env, timeout: 20_000 });
  expect(stdout).toBe('undefined\n');
});
