/** Tests the file system calls with which an engine watches its WAL. The calls of the native engine are not counted. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ClassicLevelEngine } from '../../../../server/storage/engine/classic-level-engine.ts';
import { RocksdbEngine } from '../../../../server/storage/engine/rocksdb-engine.ts';
import { needsRocksdb } from '../../../harness/rocksdb.ts';

const calls: string[] = [];
/** `blocksOf` replaces the allocated blocks that `stat` reports. */
const disk = { blocksOf: undefined as ((size: bigint) => bigint) | undefined };

// Test files share their modules, which `vi.mock` would not reach once they are loaded.
beforeEach(() => {
  for (const module of [fs, fs.promises] as unknown as Record<string, (...args: unknown[]) => unknown>[]) {
    for (const [name, real] of Object.entries(module)) {
      if (typeof real !== 'function' || !/^[a-z]/.test(name)) continue;
      vi.spyOn(module, name).mockImplementation((...args) => {
        calls.push(name);
        const result = real(...args);
        const found = name === 'statSync' ? (result as fs.BigIntStats | undefined) : undefined;
        if (typeof found?.size === 'bigint' && disk.blocksOf !== undefined) found.blocks = disk.blocksOf(found.size);
        return result;
      });
    }
  }
  syncBuiltinESMExports();
});
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

const MIB = 1024 * 1024;
/** The calls of a synced write in 0.9.0: the status of the WAL, and the sync mark. */
const SYNCED_WRITE = ['statSync', 'writeSync'];
/** The calls with which 0.9.0 finds the next WAL after a flush. */
const NEXT_WAL_CALLS = 8;

describe.each([ClassicLevelEngine, ...(needsRocksdb() ? [RocksdbEngine] : [])])('%o', (Engine) => {
  async function open() {
    const folder = fs.mkdtempSync(join(tmpdir(), 'quorate-calls-'));
    const repairs: string[] = [];
    const engine = new Engine(folder, { onWalRepaired: (damage) => repairs.push(damage) });
    await engine.open();
    onTestFinished(async () => {
      disk.blocksOf = undefined;
      await engine.close();
      fs.rmSync(folder, { recursive: true });
    });
    /** Returns the calls that the write has made, also in the background. */
    const write = async (bytes: number, sync = true): Promise<string[]> => {
      calls.length = 0;
      await engine.write([{ type: 'put', key: Buffer.from('k'), value: Buffer.alloc(bytes, 1) }], { sync });
      await nextTurn();
      return [...calls];
    };
    const wal = (): string => join(folder, fs.readdirSync(folder).findLast((name) => name.endsWith('.log')) ?? '');
    const flush = (): Promise<void> => engine.compactRange({ gte: Buffer.from('a'), lt: Buffer.from('z') });
    /** Doubles the WAL ten times. Returns the calls beyond those of 0.9.0. */
    const grow = async (): Promise<string[]> => {
      const extra: string[] = [];
      for (let bytes = 100; fs.statSync(wal()).size < 2 * MIB; bytes = Math.ceil(1.2 * bytes)) {
        const synced = await write(bytes);
        expect(synced.filter((name) => SYNCED_WRITE.includes(name))).toEqual(SYNCED_WRITE);
        extra.push(...synced.filter((name) => !SYNCED_WRITE.includes(name)), ...(await write(10, false)));
      }
      return extra;
    };
    await write(1);
    return { engine, repairs, write, wal, flush, grow };
  }

  it('makes the calls of 0.9.0 for each write, and reads the start of a growing WAL once', async () => {
    const { grow, repairs } = await open();
    expect([await grow(), repairs]).toEqual([['readSync'], []]);
  });

  it('saves the call for that read when it changes to the next WAL', async () => {
    const { write, flush } = await open();
    await flush();
    expect(await write(1)).toHaveLength(SYNCED_WRITE.length - 1 + NEXT_WAL_CALLS);
    await flush();
    expect(await write(1)).toHaveLength(SYNCED_WRITE.length - 1 + NEXT_WAL_CALLS - 1);
  });

  it('does not read before it passes a write to the engine', async () => {
    const { engine, write } = await open();
    await write(5_000);
    calls.length = 0;
    const written = engine.write([{ type: 'del', key: Buffer.from('k') }], { sync: true });
    await Promise.resolve();
    expect(calls).toEqual(['statSync']);
    await written;
  });

  it('finds no damage on a compressing file system, and reads only once more', async () => {
    const { engine, grow, repairs } = await open();
    disk.blocksOf = (size) => 1n + size / 512n / 10n;
    await engine.findDamage();
    expect([await grow(), repairs]).toEqual([['readSync', 'readSync'], []]);
    expect(await engine.findDamage()).toBeUndefined();
  });

  it.each([
    [100, 100],
    [100, 60_000],
    [5_000, 100],
    [5_000, 60_000],
  ])('repairs a WAL that was emptied at %i bytes, before an unchecked write of %i bytes', async (before, unchecked) => {
    const { write, wal, repairs } = await open();
    await write(before);
    await write(1);
    fs.truncateSync(wal());
    await write(unchecked, false);
    // A hole within the first block shows only once the WAL has outgrown that block.
    if (before + unchecked < 4_096) await write(4_096).then(() => write(1));
    else if (before < 4_096) await write(1);
    await write(1);
    expect(repairs).toEqual([expect.stringContaining('emptied')]);
  });

  it('repairs an emptied WAL that stays within one block at the periodic check', async () => {
    const { engine, write, wal, repairs } = await open();
    await write(1);
    fs.truncateSync(wal());
    await write(1, false);
    expect(await engine.findDamage()).toMatchObject({ affectsReads: false });
    await engine.repairWal();
    expect([repairs.length, await engine.findDamage()]).toEqual([1, undefined]);
  });

  describe('on a disk that is almost full', () => {
    async function openWithFree(bytes: number) {
      const space = await fs.promises.statfs(tmpdir());
      const setFree = (free: number): void =>
        void vi.mocked(fs.promises.statfs).mockResolvedValue(Object.assign(space, { bsize: 1, bavail: free }));
      setFree(bytes);
      const opened = await open();
      await opened.write(1);
      return { ...opened, setFree };
    }

    it('keeps writing, and postpones the flush of an emptied WAL until 128 MiB are free', async () => {
      const { engine, write, wal, repairs, setFree } = await openWithFree(128 * MIB - 1);
      const emptied = wal();
      fs.truncateSync(emptied);
      await write(1);
      await engine.repairWal();
      expect([wal(), repairs]).toEqual([emptied, []]);
      expect((await engine.findDamage())?.description).toContain('emptied');
      setFree(128 * MIB);
      await engine.repairWal();
      expect([repairs.length, await engine.findDamage()]).toEqual([1, undefined]);
    });

    it('flushes a deleted WAL, because the member would otherwise exit', async () => {
      const { write, wal, repairs } = await openWithFree(0);
      fs.rmSync(wal());
      await write(1);
      expect(repairs).toHaveLength(1);
    });
  });
});
