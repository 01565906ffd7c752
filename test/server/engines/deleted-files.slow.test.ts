/** Tests an open engine whose files another program deletes. */
import { cpSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ClassicLevelEngine } from '../../../server/storage/engine/classic-level-engine.js';
import { RocksdbEngine } from '../../../server/storage/engine/rocksdb-engine.js';
import { needsRocksdb } from '../../harness/rocksdb.js';

const LOST = { code: 'CORRUPTION', message: expect.stringContaining('deleted, moved or replaced') };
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

  it('keeps writing while it rotates its WAL, and without the files that hold no data', async () => {
    const { engine, folder, write, scrub } = await open();
    for (const name of ['synced', 'LOG']) rmSync(join(folder, name), { force: true });
    const [first] = walsIn(folder);
    const all = { gte: Buffer.from('a'), lt: Buffer.from('z') };
    for (let round = 0; round < 20; round += 1) await Promise.all([engine.compactRange(all), write().then(write)]);
    await scrub();
    expect(walsIn(folder)).not.toContain(first);
  });
});
