/** Tests a store whose files another program or member changes, although all file names and sizes remain valid. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { diskStore } from '../../../server/storage/data-dir/disk-store.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import type { StoreDisk } from '../../../server/storage/store-disk.ts';
import { temporaryFolder } from './disk-kit.ts';
import { entries, hard, type OpenOptions, openStore } from './member-kit.ts';

async function start(disk: StoreDisk, options: OpenOptions) {
  const store = await openStore(disk, options);
  onTestFinished(() => store.close());
  return { store, loaded: await store.load() };
}

describe('a store on disk', () => {
  it.each([0, 1])('rewrites a log that an older copy has overwritten, with %i later appends', async (later) => {
    const [path, identityFile] = [temporaryFolder(), new MemoryIdentityFile()];
    const { store } = await start(diskStore(path), { identityFile });
    await store.save({ hardState: hard(1), entries: entries(1, 1, 1) });
    const segment = join(path, 'raft-log', '0000000000000001.seg');
    cpSync(segment, join(path, 'copy'));
    await store.save({ entries: entries(2, 20, 1) });
    writeFileSync(segment, readFileSync(join(path, 'copy')));
    if (later > 0) await store.save({ entries: entries(21, 21, 1) });
    expect(await store.findDamage()).toContain(segment);
    await store.close();
    expect((await start(diskStore(path), { identityFile })).loaded.entries).toEqual(entries(1, 20 + later, 1));
  });

  it('refuses the state of another cluster', async () => {
    const [own, other, identityFile] = [temporaryFolder(), temporaryFolder(), new MemoryIdentityFile()];
    await (await start(diskStore(own), { identityFile })).store.close();
    await (await start(diskStore(other), { clusterId: 9n })).store.close();
    rmSync(join(own, 'state-db'), { recursive: true });
    cpSync(join(other, 'state-db'), join(own, 'state-db'), { recursive: true });
    await expect(openStore(diskStore(own), { identityFile })).rejects.toThrow('the state belongs to cluster 9');
  });

  it('is not taken over while its log grows, even if its lock files were deleted', async () => {
    const [path, identityFile] = [temporaryFolder(), new MemoryIdentityFile()];
    const { store } = await start(diskStore(path), { identityFile });
    for (const name of readdirSync(path, { recursive: true, encoding: 'utf8' }))
      if (name.endsWith('LOCK')) rmSync(join(path, name));
    const second = diskStore(path);
    const enableWrites = second.engine.enableWrites.bind(second.engine);
    second.engine.enableWrites = () => store.save({ hardState: hard(1), entries: entries(1, 5, 1) }).then(enableWrites);
    await expect(openStore(second, { identityFile })).rejects.toMatchObject({ code: 'LOCKED' });
    await expect(store.save({ entries: entries(6, 6, 1) })).rejects.toMatchObject({ code: 'CORRUPTION' });
    await store.close();
    expect((await start(diskStore(path), { identityFile })).loaded.entries).toEqual(entries(1, 5, 1));
  });
});
