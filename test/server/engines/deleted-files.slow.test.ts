/** Tests an open engine whose files another program deletes. */
import { cpSync, mkdtempSync, readdirSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ClassicLevelEngine } from '../../../server/storage/engine/classic-level-engine.js';
import { RocksdbEngine } from '../../../server/storage/engine/rocksdb-engine.js';
import { needsRocksdb } from '../../harness/rocksdb.js';

const LOST = { code: 'CORRUPTION', message: expect.stringContaining('deleted, moved or replaced') };
const ALL = { gte: Buffer.from('a'), lt: Buffer.from('z') };
const remove = (path: string): void => rmSync(path, { recursive: true });
const walsIn = (folder: string): string[] => readdirSync(folder).filter((name) => name.endsWith('.log'));
const losses: Record<string, (folder: string) => void> = {
  'directory was deleted': remove,
  'directory was moved': (folder) => renameSync(folder, `${folder}.moved`),
  'WAL was deleted': (folder) => walsIn(folder).forEach((name) => remove(join(folder, name))),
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
    const engine = new Engine(folder);
    await engine.open();
    onTestFinished(() => engine.close().finally(() => remove(root)));
    const write = () => engine.write([{ type: 'put', key: Buffer.from('k'), value: Buffer.from('v') }], { sync: true });
    await write();
    return { engine, folder, write, scrub: () => engine.checkFiles(async () => undefined) };
  }

  it.each(Object.entries(losses))('fails the next scrub and the next write after its %s', async (_, lose) => {
    const { folder, write, scrub } = await open();
    lose(folder);
    await expect(scrub()).rejects.toMatchObject(LOST);
    await expect(write()).rejects.toMatchObject(LOST);
  });

  it.each<[string, RegExp, (path: string) => void]>([
    ['an emptied WAL', /\.log$/, (path) => truncateSync(path)],
    ['a truncated WAL', /\.log$/, (path) => truncateSync(path, 10)],
    ['a rotated WAL', /\.log$/, (path) => (renameSync(path, `${path}.1`), writeFileSync(path, ''))],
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
    for (const name of readdirSync(folder)) if (pattern.test(name)) damage(join(folder, name));
    expect((await engine.findDamage())?.description).toContain(folder);
    await write();
    await scrub();
    expect((await engine.findDamage())?.description).toContain(folder);
  });

  it('rewrites CURRENT, and forgets an emptied WAL once a table has its writes', async () => {
    const { engine, folder, write } = await open();
    for (const name of ['CURRENT', ...walsIn(folder)]) truncateSync(join(folder, name));
    await write();
    expect(await engine.repairFiles()).toBe(join(folder, 'CURRENT'));
    expect(await engine.findDamage()).toEqual({
      description: expect.stringContaining('write-ahead log'),
      affectsReads: false,
    });
    await engine.compactRange(ALL);
    expect([await engine.findDamage(), await engine.repairFiles()]).toEqual([undefined, undefined]);
  });

  it('keeps writing while it rotates its WAL, and without the files that hold no data', async () => {
    const { engine, folder, write, scrub } = await open();
    for (const name of ['synced', 'LOG']) rmSync(join(folder, name), { force: true });
    const [first] = walsIn(folder);
    for (let round = 0; round < 20; round += 1) {
      const check = () => engine.findDamage();
      const [damage] = await Promise.all([
        check().then((one) => one ?? check()),
        engine.compactRange(ALL),
        write().then(write),
      ]);
      expect(damage).toBeUndefined();
    }
    await scrub();
    expect(walsIn(folder)).not.toContain(first);
  });
});
