/** Other programs and processes that change a store's files in ways that leave every name and size as it was. */
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { diskStore } from '../../../server/storage/data-dir/disk-store.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { lockFolder } from '../../../server/storage/engine/files/lock-file.ts';
import type { StoreDisk } from '../../../server/storage/store-disk.ts';
import { CrashDisk } from './crash-disk.ts';
import { applied, CLUSTER, entries, hard, MEMBER, type OpenOptions, openStore, putRevision } from './member-kit.ts';

function newDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), 'quorate-outside-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

async function start(disk: StoreDisk, options: OpenOptions) {
  const store = await openStore(disk, options);
  onTestFinished(() => store.close());
  return { store, loaded: await store.load() };
}

describe('a store on disk', () => {
  it.each([0, 1])('rewrites a log that an older copy has overwritten, with %i later appends', async (later) => {
    const [path, identityFile] = [newDirectory(), new MemoryIdentityFile()];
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
    const [own, other, identityFile] = [newDirectory(), newDirectory(), new MemoryIdentityFile()];
    await (await start(diskStore(own), { identityFile })).store.close();
    await (await start(diskStore(other), { clusterId: 9n })).store.close();
    rmSync(join(own, 'state-db'), { recursive: true });
    cpSync(join(other, 'state-db'), join(own, 'state-db'), { recursive: true });
    await expect(openStore(diskStore(own), { identityFile })).rejects.toThrow('the state belongs to cluster 9');
  });

  it('is not taken over while its log grows, even if its lock files were deleted', async () => {
    const [path, identityFile] = [newDirectory(), new MemoryIdentityFile()];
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

  it('takes a lock whose file another program has written to', async () => {
    const folder = join(newDirectory(), 'state-db');
    mkdirSync(folder);
    writeFileSync(join(folder, 'LOCK'), '12345\n');
    const lock = await lockFolder(folder);
    onTestFinished(() => lock.release());
    await expect(lockFolder(folder)).rejects.toMatchObject({ code: 'LOCKED' });
  });
});

describe('a store', () => {
  it('completes a forced cluster whose state is flushed, and whose log a crash has left unchanged', async () => {
    const [disk, identityFile] = [new CrashDisk(), new MemoryIdentityFile()];
    const store = await openStore(disk.mount(), { identityFile });
    await store.load();
    await store.save({ hardState: hard(1), entries: entries(1, 3, 1) });
    const crashed = new Promise<CrashDisk>((resolve) => {
      disk.onStep = (step) => (step === 'flushed' ? resolve(disk.crash({ onStep: () => undefined })) : undefined);
    });
    void store.startNewCluster({ clusterId: CLUSTER + 1n, writes: [putRevision(2)], applied: applied(4, 2, 2) });
    const { loaded } = await start((await crashed).mount(), { identityFile, name: 'me' });
    expect(loaded).toMatchObject({ clusterId: CLUSTER + 1n, hardState: hard(2, 4, MEMBER), entries: [] });
    expect(loaded.applied).toEqual(applied(4, 2, 2));
  });

  it('reports no failure for a reclaim that follows its close', async () => {
    const onFailure = vi.fn<(error: Error) => void>();
    const { store } = await start(new CrashDisk().mount(), { onFailure });
    await store.close();
    await expect(store.reclaim()).rejects.toMatchObject({ code: 'CLOSED' });
    expect(onFailure).not.toHaveBeenCalled();
  });
});
