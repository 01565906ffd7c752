/** Tests the order of a store's writes: background flushes, trims, failures, and the repair of a damaged log. */
import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../server/lib/random.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { EngineError } from '../../../server/storage/engine/engine.ts';
import { readLog } from '../../../server/storage/log/read-log.ts';
import { segmentName } from '../../../server/storage/log/segment-format.ts';
import { CrashDisk, type DiskStep, engineFiles } from './crash-disk.ts';
import { VirtualFolder } from './log/virtual-folder.ts';
import {
  applied,
  CLUSTER,
  entries,
  entry,
  hard,
  MEMBER,
  meta,
  openStore,
  putRevision,
  stateUpTo,
} from './member-kit.ts';

/** The disks use only microtasks, so the background tasks have ended or are blocked afterwards. */
const settle = () => new Promise(setImmediate);

/** Opens a store with 8 entries, of which 5 are applied but not flushed. */
async function start(folder?: VirtualFolder) {
  const disk = new CrashDisk();
  const identityFile = new MemoryIdentityFile();
  const faults = { isStateDamaged: false, hasRoom: true };
  const files = { ...engineFiles(() => faults.isStateDamaged), hasRoom: async () => faults.hasRoom };
  const mounted = { ...disk.mount(files), ...(folder && { logFolder: folder.mount() }) };
  const failures: Error[] = [];
  const repairs: string[] = [];
  const store = await openStore(mounted, {
    identityFile,
    onFailure: (error) => void failures.push(error),
    onLogRepaired: (description) => void repairs.push(description),
  });
  await store.load();
  await store.save({ hardState: hard(1, 5), entries: entries(1, 8, 1), state: stateUpTo(0, 5, 1) });
  await settle();
  const steps: DiskStep[] = [];
  disk.onStep = (step) => void steps.push(step);
  /** Returns what a start would load if a crash lost all unflushed state now. */
  const loadCopy = async () => {
    const copy = disk.copy(0);
    const log = folder === undefined ? copy.files : new Map(folder.files);
    return (await openStore(new CrashDisk(undefined, copy.table, log).mount(), { identityFile })).load();
  };
  /** Blocks the flushes until the returned function is called. */
  const holdFlushes = (): (() => void) => {
    const held = Promise.withResolvers<void>();
    disk.onStep = (step) => (steps.push(step), step === 'flush' ? held.promise : undefined);
    return held.resolve;
  };
  return { disk, store, files, faults, failures, repairs, steps, loadCopy, holdFlushes };
}

describe('a save', () => {
  test('writes its state only after its entries are durable, and does not flush', async () => {
    const { store, steps } = await start();
    await store.save({ entries: entries(9, 9, 1), state: stateUpTo(5, 9, 1) });
    await settle();
    expect(steps).toEqual(['append', 'appended', 'write']);
  });

  test('of many MiB of entries takes several records, and commits only with the last', async () => {
    const { disk, store, loadCopy } = await start();
    const large = [9, 10, 11].map((index) => entry(index, 2, 'x'.repeat(3 * 1024 * 1024)));
    const seen = new Set<string>();
    disk.onStep = async () => {
      const { hardState, entries: stored } = await loadCopy();
      seen.add(`term ${hardState.term}, commit ${hardState.commit}, ${stored.length} entries`);
    };
    await store.save({ hardState: hard(2, 11), entries: large, state: stateUpTo(5, 8, 1) });
    expect([...seen]).toEqual([
      'term 1, commit 5, 8 entries',
      'term 2, commit 5, 10 entries',
      'term 2, commit 11, 11 entries',
    ]);
  });

  test('of only state and the commit index needs no sync', async () => {
    const { store, steps, loadCopy } = await start();
    await store.save({ hardState: hard(1, 8), state: stateUpTo(5, 8, 1) });
    expect(steps).toEqual(['write']);
    expect(await loadCopy()).toMatchObject({ hardState: { commit: 8 }, applied: { index: 0 } });
  });

  test("writes nothing once the state's folder was replaced", async () => {
    const { store, files, steps } = await start();
    files.assertInPlace = () => {
      throw new EngineError('CORRUPTION', 'the folder was replaced');
    };
    await expect(store.save({ entries: entries(9, 9, 1) })).rejects.toThrow('the folder was replaced');
    expect(steps).toEqual([]);
  });
});

describe('a trim', () => {
  test('flushes the state, and then drops the entries', async () => {
    const { store, steps, loadCopy } = await start();
    await store.save({ trimTo: meta(5, 1) });
    await settle();
    expect(steps).toEqual(['flush', 'flushed', 'append', 'appended']);
    expect(await loadCopy()).toMatchObject({ logStart: meta(5, 1), entries: entries(6, 8, 1), applied: { index: 5 } });
  });

  test('of flushed state needs no flush, and shares the record of its batch', async () => {
    const { store, steps, loadCopy } = await start();
    await store.reclaim();
    steps.length = 0;
    await store.save({ entries: entries(9, 9, 1), trimTo: meta(4, 1) });
    await settle();
    expect(steps).toEqual(['append', 'appended']);
    expect((await loadCopy()).logStart).toEqual(meta(4, 1));
  });

  test("never moves the log's start back", async () => {
    const { store, loadCopy } = await start();
    for (const index of [5, 3]) {
      await store.save({ trimTo: meta(index, 1) });
      await settle();
    }
    expect((await loadCopy()).logStart).toEqual(meta(5, 1));
  });

  test('can drop all entries and their segments, and the log continues', async () => {
    const { disk, store, loadCopy } = await start();
    for (let index = 9; index <= 50; index += 1) await store.save({ entries: [entry(index, 1, 'x'.repeat(2_000))] });
    expect(disk.files.size).toBeGreaterThan(10);
    await store.save({ hardState: hard(1, 50), state: stateUpTo(5, 50, 1), trimTo: meta(50, 1) });
    await settle();
    expect(disk.files.size).toBe(3);
    await store.save({ entries: entries(51, 51, 1) });
    expect(await loadCopy()).toMatchObject({ logStart: meta(50, 1), entries: entries(51, 51, 1) });
  });

  test('with a slow flush delays neither saves nor reads, and keeps the entries meanwhile', async () => {
    const { store, loadCopy, holdFlushes } = await start();
    const release = holdFlushes();
    await store.save({ trimTo: meta(5, 1) });
    await settle();
    await store.save({ hardState: hard(1, 9), entries: entries(9, 9, 1), state: stateUpTo(5, 9, 1) });
    expect((await store.readRevisions([{ main: 10, sub: 0 }]))[0]?.kv.key).toBe('k10');
    expect(await loadCopy()).toMatchObject({ logStart: { index: 0 }, entries: entries(1, 9, 1) });
    release();
    await settle();
    expect(await loadCopy()).toMatchObject({ logStart: { index: 5 }, applied: { index: 5 } });
  });

  test('that is requested during a flush gets a flush of its own, because the first one lacks its state', async () => {
    const { store, steps, loadCopy, holdFlushes } = await start();
    const release = holdFlushes();
    await store.save({ trimTo: meta(5, 1) });
    await settle();
    await store.save({ hardState: hard(1, 7), state: stateUpTo(5, 7, 1), trimTo: meta(7, 1) });
    await store.save({ hardState: hard(1, 8), state: stateUpTo(7, 8, 1), trimTo: meta(8, 1) });
    release();
    await settle();
    expect(steps.filter((step) => step === 'flush')).toHaveLength(2);
    expect(await loadCopy()).toMatchObject({ logStart: { index: 8 }, applied: { index: 8 } });
  });

  test('is complete when `reclaim` resolves', async () => {
    const { store, loadCopy } = await start();
    await Promise.all([store.save({ trimTo: meta(5, 1) }), store.reclaim()]);
    expect((await loadCopy()).logStart).toEqual(meta(5, 1));
  });

  test('is skipped while a table is damaged, because a flush could end the member', async () => {
    const { store, faults, steps, loadCopy } = await start();
    faults.isStateDamaged = true;
    await store.save({ trimTo: meta(4, 1) });
    await settle();
    expect(steps).toEqual([]);
    faults.isStateDamaged = false;
    await store.save({ trimTo: meta(5, 1) });
    await settle();
    expect((await loadCopy()).logStart).toEqual(meta(5, 1));
  });
});

describe('a failure', () => {
  const CODES = ['IO', 'NO_SPACE'] as const;
  const failuresAt = (...steps: readonly DiskStep[]) => steps.flatMap((step) => CODES.map((code) => ({ step, code })));

  test.each(failuresAt('append', 'write'))(
    'with $code at the $step of a save rejects all later saves, but no reads',
    async ({ step, code }) => {
      const { disk, store, steps, loadCopy } = await start();
      disk.failNext(step, new EngineError(code, 'the disk failed'));
      await expect(store.save({ entries: entries(9, 9, 1), state: stateUpTo(5, 6, 1) })).rejects.toMatchObject({
        code,
      });
      steps.length = 0;
      await expect(store.save({ hardState: hard(2, 5) })).rejects.toMatchObject({ code });
      await expect(store.save({ state: stateUpTo(6, 7, 1) })).rejects.toMatchObject({ code });
      await expect(store.markDiverged(5)).rejects.toMatchObject({ code });
      const read = await store.readRevisions([6, 7].map((main) => ({ main, sub: 0 })));
      expect(read.map((found) => found?.kv.key)).toEqual(['k6', undefined]);
      await store.close();
      expect(steps).toEqual([]);
      expect((await loadCopy()).entries).toEqual(entries(1, step === 'append' ? 8 : 9, 1));
    },
  );

  test.each(failuresAt('flush', 'append'))(
    'with $code at the $step of a background trim calls onFailure, and rejects all later saves',
    async ({ step, code }) => {
      const { disk, store, failures, loadCopy } = await start();
      disk.failNext(step, new EngineError(code, 'the disk failed'));
      await store.save({ trimTo: meta(5, 1) });
      await settle();
      expect(failures).toMatchObject([{ code }]);
      await expect(store.save({ entries: entries(9, 9, 1) })).rejects.toMatchObject({ code });
      expect(await loadCopy()).toMatchObject({ logStart: { index: 0 }, entries: entries(1, 8, 1) });
    },
  );

  test('of the flush of `reclaim` calls onFailure, because the caller ignores it', async () => {
    const { disk, store, failures } = await start();
    disk.failNext('flush', new EngineError('NO_SPACE', 'the disk is full'));
    await expect(store.reclaim()).rejects.toMatchObject({ code: 'NO_SPACE' });
    expect(failures).toMatchObject([{ code: 'NO_SPACE' }]);
    await expect(store.save({ entries: entries(9, 9, 1) })).rejects.toMatchObject({ code: 'NO_SPACE' });
  });

  test('of a `reclaim` after `close` does not call onFailure', async () => {
    const { store, failures } = await start();
    await store.close();
    await expect(store.reclaim()).rejects.toMatchObject({ code: 'CLOSED' });
    expect(failures).toEqual([]);
  });

  test('of the last flush does not keep `close` from releasing the store', async () => {
    const { disk, store } = await start();
    disk.failNext('flush', new EngineError('IO', 'the disk failed'));
    await store.close();
    await expect(disk.newEngine().open()).resolves.toBeUndefined();
  });
});

test('a start completes a forced cluster if a crash came between the flush of its state and the write of its log', async () => {
  const [disk, identityFile] = [new CrashDisk(), new MemoryIdentityFile()];
  const store = await openStore(disk.mount(), { identityFile });
  await store.load();
  await store.save({ hardState: hard(1), entries: entries(1, 3, 1) });
  const crashed = new Promise<CrashDisk>((resolve) => {
    disk.onStep = (step) => (step === 'flushed' ? resolve(disk.crash({ onStep: () => undefined })) : undefined);
  });
  void store.startNewCluster({ clusterId: CLUSTER + 1n, writes: [putRevision(2)], applied: applied(4, 2, 2) });
  const loaded = await (await openStore((await crashed).mount(), { identityFile, name: 'me' })).load();
  expect(loaded).toMatchObject({ clusterId: CLUSTER + 1n, hardState: hard(2, 4, MEMBER), entries: [] });
  expect(loaded.applied).toEqual(applied(4, 2, 2));
});

describe('a log whose active segment was deleted', () => {
  async function startDamaged() {
    const folder = new VirtualFolder(seededRandom(1));
    const started = await start(folder);
    folder.tamper(segmentName(1), undefined);
    return { ...started, folder };
  }

  test('is rewritten before the next save resolves, with the entries that replaced older ones', async () => {
    const { store, repairs, folder, loadCopy } = await startDamaged();
    await store.save({ hardState: hard(2, 6, 7n), entries: entries(7, 7, 2), state: stateUpTo(5, 6, 1) });
    folder.cutPower();
    expect(repairs).toEqual([expect.stringContaining(segmentName(1))]);
    const log = { hardState: hard(2, 6, 7n), logStart: meta(6, 1), entries: entries(7, 7, 2) };
    expect(await loadCopy()).toMatchObject({ ...log, applied: { index: 6 } });
  });

  test('is rewritten when the store closes', async () => {
    const { store, loadCopy } = await startDamaged();
    await store.close();
    expect(await loadCopy()).toMatchObject({ entries: entries(6, 8, 1), applied: { index: 5 } });
  });

  test.each([{ isStateDamaged: true }, { hasRoom: false }])(
    'is rewritten only when that is safe, and takes saves meanwhile: %o',
    async (fault) => {
      const { store, faults, repairs, folder, loadCopy } = await startDamaged();
      Object.assign(faults, fault);
      for (const index of [9, 10]) await store.save({ entries: entries(index, index, 1) });
      await expect(readLog(folder.mount())).rejects.toMatchObject({ name: 'StorageCorruptionError' });
      Object.assign(faults, { isStateDamaged: false, hasRoom: true });
      expect([repairs, await store.findDamage()]).toEqual([[], expect.stringContaining(segmentName(1))]);
      await store.repairLog();
      expect(await store.findDamage()).toBeUndefined();
      expect((await loadCopy()).entries).toEqual(entries(6, 10, 1));
    },
  );
});
