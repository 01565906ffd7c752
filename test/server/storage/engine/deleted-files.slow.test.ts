/** Tests an open engine whose files another program deletes. */
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { ClassicLevelEngine } from '../../../../server/storage/engine/classic-level-engine.ts';
import type { EngineOp } from '../../../../server/storage/engine/engine.ts';
import { RocksdbEngine } from '../../../../server/storage/engine/rocksdb-engine.ts';
import { needsRocksdb } from '../../../harness/rocksdb.ts';

const LOST = { code: 'CORRUPTION', message: expect.stringContaining('deleted, moved or replaced') };
const ALL = { gte: Buffer.from('a'), lt: Buffer.from('z') };
const remove = (path: string): void => rmSync(path, { recursive: true });
const walsIn = (folder: string): string[] => readdirSync(folder).filter((name) => name.endsWith('.log'));
function each(folder: string, pattern: RegExp, damage: (path: string) => void): void {
  for (const name of readdirSync(folder)) if (pattern.test(name)) damage(join(folder, name));
}
const put = (key: string, bytes = 1): EngineOp[] => [
  { type: 'put', key: Buffer.from(key), value: Buffer.alloc(bytes, 1) },
];
const rotations: [how: string, cause: string, damage: (path: string) => void][] = [
  ['emptied', 'emptied', (path) => truncateSync(path)],
  ['truncated', 'truncated', (path) => truncateSync(path, 10)],
  ['renamed', 'renamed or deleted', (path) => renameSync(path, `${path}.1`)],
  ['deleted', 'renamed or deleted', remove],
  ['replaced', 'replaced', (path) => (renameSync(path, `${path}.1`), writeFileSync(path, ''))],
];
const losses: Record<string, (folder: string) => void> = {
  'directory was deleted': remove,
  'directory was moved': (folder) => renameSync(folder, `${folder}.moved`),
  'WAL and LOCK were deleted': (folder) => each(folder, /\.log$|^LOCK$/, remove),
  'WAL and manifest were deleted': (folder) => each(folder, /\.log$|^MANIFEST/, remove),
  'directory was replaced by a copy': (folder) => {
    cpSync(folder, `${folder}.copy`, { recursive: true });
    remove(folder);
    renameSync(`${folder}.copy`, folder);
  },
  'directory was replaced by one with a newer WAL': (folder) => {
    renameSync(folder, `${folder}.hidden`);
    cpSync(`${folder}.hidden`, folder, { recursive: true, filter: (path) => !/(\.log|synced)$/.test(path) });
    writeFileSync(join(folder, '999999.log'), '');
  },
  'files were replaced by those with a newer WAL': (folder) => {
    for (const name of readdirSync(folder)) remove(join(folder, name));
    for (const name of ['999999.log', 'synced']) writeFileSync(join(folder, name), '');
  },
};

describe.each([ClassicLevelEngine, ...(needsRocksdb() ? [RocksdbEngine] : [])])('%o', (Engine) => {
  async function open() {
    const root = mkdtempSync(join(tmpdir(), 'quorate-deleted-'));
    const folder = join(root, 'database');
    const repairs: string[] = [];
    const engine = new Engine(folder, { onWalRepaired: (damage) => repairs.push(damage) });
    await engine.open();
    onTestFinished(() => engine.close().finally(() => remove(root)));
    const write = (key = 'k', bytes = 1) => engine.write(put(key, bytes), { sync: true });
    await write();
    /** Returns the keys with which the engine would start after a crash at this moment. */
    const keysAfterCrash = async (): Promise<string[]> => {
      const copy = mkdtempSync(join(root, 'copy-'));
      // A compaction may replace a table during the copy.
      await vi.waitFor(() => {
        const names = readdirSync(folder);
        each(copy, /./, remove);
        cpSync(folder, copy, { recursive: true });
        expect(readdirSync(folder)).toEqual(names);
      });
      const restarted = new Engine(copy);
      await restarted.open();
      const pairs = await restarted.iterate(ALL).next(100);
      await restarted.close();
      return pairs.map(([key]) => key.toString());
    };
    return { engine, folder, write, repairs, keysAfterCrash, scrub: () => engine.checkFiles(async () => undefined) };
  }

  it.each(Object.entries(losses))('fails the next scrub and the next write after its %s', async (_, lose) => {
    const { folder, write, scrub } = await open();
    lose(folder);
    await expect(scrub()).rejects.toMatchObject(LOST);
    await expect(write()).rejects.toMatchObject(LOST);
  });

  it.each<[string, RegExp, (path: string) => void]>([
    ['a deleted table', /\.(ldb|sst)$/, remove],
    ['a truncated table', /\.(ldb|sst)$/, (path) => truncateSync(path, 10)],
    ['a deleted manifest', /^MANIFEST/, remove],
    ['an emptied manifest', /^MANIFEST/, (path) => truncateSync(path)],
    ['a deleted CURRENT', /^CURRENT$/, remove],
  ])('finds %s before and after a write, and keeps running', async (_, pattern, damage) => {
    const { engine, folder, write, scrub } = await open();
    await engine.compactRange(ALL);
    await write();
    expect(await engine.findDamage()).toBeUndefined();
    each(folder, pattern, damage);
    expect((await engine.findDamage())?.description).toContain(folder);
    await write();
    await scrub();
    expect((await engine.findDamage())?.description).toContain(folder);
  });

  it.each(rotations)(
    'saves all writes of a WAL that was %s before it acknowledges the next',
    async (_, cause, damage) => {
      const { engine, folder, write, repairs, keysAfterCrash } = await open();
      for (const key of ['l', 'm']) {
        await write().then(() => write());
        each(folder, /\.log$/, damage);
        await write(key);
      }
      expect(await keysAfterCrash()).toEqual(['k', 'l', 'm']);
      expect(repairs).toEqual([expect.stringContaining(cause), expect.stringContaining(cause)]);
      expect(await engine.findDamage()).toBeUndefined();
    },
  );

  it.each(rotations)('finds and repairs a WAL that was %s without a write', async (_, cause, damage) => {
    const { engine, folder, write, repairs, keysAfterCrash } = await open();
    await write();
    each(folder, /\.log$/, damage);
    expect(await engine.findDamage()).toEqual({ description: expect.stringContaining(cause), affectsReads: false });
    await engine.repairWal();
    expect(await engine.findDamage()).toBeUndefined();
    expect(await keysAfterCrash()).toEqual(['k']);
    expect(repairs).toHaveLength(1);
  });

  it.each(rotations)('repairs a WAL that was %s when it is closed before the next check', async (_, cause, damage) => {
    const { engine, folder, write, repairs, keysAfterCrash } = await open();
    await write('l');
    each(folder, /\.log$/, damage);
    await engine.close();
    expect(repairs).toEqual([expect.stringContaining(cause)]);
    expect(await keysAfterCrash()).toEqual(['k', 'l']);
  });

  it.each([100, 60_000])(
    'detects an emptied WAL whose size an unchecked write of %i bytes has restored',
    async (bytes) => {
      const { engine, folder, write, keysAfterCrash } = await open();
      await write('l', 20_000);
      await write('m');
      each(folder, /\.log$/, (path) => truncateSync(path));
      await engine.write(put('n', bytes), { sync: false });
      await write('o');
      expect(await keysAfterCrash()).toEqual(['k', 'l', 'm', 'n', 'o']);
    },
  );

  it('holds back a write that is in flight when a check finds the damage', async () => {
    const { engine, folder, write, repairs } = await open();
    const written = write('l');
    await Promise.resolve();
    each(folder, /\.log$/, remove);
    const found = engine.findDamage();
    await written;
    expect(repairs).toHaveLength(1);
    await found;
  });

  it.each([/^LOCK$/, /^MANIFEST/, /\.(ldb|sst)$/])(
    'does not flush an emptied WAL if %s is deleted',
    async (pattern) => {
      const { engine, folder, write, repairs } = await open();
      await engine.compactRange(ALL);
      await write();
      each(folder, pattern, remove);
      each(folder, /\.log$/, (path) => truncateSync(path));
      const names = readdirSync(folder);
      await write();
      await engine.repairWal();
      expect([readdirSync(folder), repairs]).toEqual([names, []]);
      expect(await engine.findDamage()).toBeDefined();
    },
  );

  it('creates no file while the directory is being deleted', async () => {
    const { folder, write } = await open();
    each(folder, /\.log$/, remove);
    const written = write();
    await Promise.resolve();
    each(folder, /./, remove);
    await expect(written).rejects.toMatchObject(LOST);
    expect(readdirSync(folder)).toEqual([]);
  });

  it('fails the next write after another engine has opened its store, and leaves that store intact', async () => {
    const { engine, folder, write, keysAfterCrash } = await open();
    expect(engine.hasLostLock()).toBe(false);
    remove(join(folder, 'LOCK'));
    await write('l');
    expect([engine.hasLostLock(), await engine.findDamage()]).toEqual([true, undefined]);
    // Within one process, the engines also lock by path.
    symlinkSync(folder, `${folder}.link`);
    const second = new Engine(`${folder}.link`);
    await second.open();
    await second.close();
    const names = readdirSync(folder);
    await expect(write('m')).rejects.toMatchObject({
      code: 'CORRUPTION',
      message: expect.stringContaining('another process'),
    });
    await engine.close();
    expect(readdirSync(folder)).toEqual(names);
    expect(await keysAfterCrash()).toEqual(['k', 'l']);
  });

  it('names a deleted table before CURRENT', async () => {
    const { engine, folder } = await open();
    await engine.compactRange(ALL);
    await engine.findDamage();
    each(folder, /^CURRENT$|^MANIFEST|\.(ldb|sst)$/, remove);
    expect((await engine.findDamage())?.description).toMatch(/^the table file \d+ is missing .*CURRENT is missing$/);
  });

  it('rewrites CURRENT, and repairs the WAL without it', async () => {
    const { engine, folder, write, keysAfterCrash } = await open();
    each(folder, /^CURRENT$|\.log$/, (path) => truncateSync(path));
    await write('l');
    expect(await engine.repairFiles()).toBe(join(folder, 'CURRENT'));
    expect([await engine.findDamage(), await engine.repairFiles()]).toEqual([undefined, undefined]);
    expect(await keysAfterCrash()).toEqual(['k', 'l']);
  });

  it('keeps writing while it rotates its WAL, and without the files that hold no data', async () => {
    const { engine, folder, write, scrub, repairs } = await open();
    for (const name of ['synced', 'LOG']) rmSync(join(folder, name), { force: true });
    const [first] = walsIn(folder);
    for (let round = 0; round < 20; round += 1) {
      const check = () => engine.findDamage();
      const [damage] = await Promise.all([
        check().then((one) => one ?? check()),
        engine.compactRange(ALL),
        write().then(() => write()),
      ]);
      expect(damage).toBeUndefined();
    }
    await scrub();
    expect(walsIn(folder)).not.toContain(first);
    expect(repairs).toEqual([]);
  });
});
