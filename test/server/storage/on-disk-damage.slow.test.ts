/** Tests an open store whose files another program deletes, empties, moves or replaces. */
import fs, { cpSync, mkdirSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { dirname, join } from 'node:path';
import { describe, expect, it, type MockInstance, onTestFinished, vi } from 'vitest';
import { everyKey } from '../../../server/storage/codec/keys.ts';
import { expensiveIf } from '../../harness/tags.ts';
import {
  contentsOf,
  fileIn,
  filesIn,
  flipBit,
  killedCopyOf,
  lastIndexIn,
  openOnDisk,
  SEGMENT_SIZES,
  segmentsIn,
  temporaryFolder,
} from './disk-kit.ts';

const LOST = { code: 'CORRUPTION', message: expect.stringContaining('deleted, moved or replaced') };
const TABLE = /\.sst$/;
/** These entries fill more than one segment. */
const ENTRIES = 14;

type Damage = (path: string) => void;
const remove: Damage = (path) => rmSync(path, { recursive: true });
const empty: Damage = (path) => truncateSync(path);
const move: Damage = (path) => renameSync(path, `${path}.1`);
const replaceByCopy: Damage = (path) => {
  move(path);
  cpSync(`${path}.1`, path, { recursive: true });
};
const rotations = Object.entries<Damage>({
  emptied: empty,
  truncated: (path) => truncateSync(path, 10),
  renamed: move,
  deleted: remove,
  'replaced by an empty file': (path) => (move(path), writeFileSync(path, '')),
});

/** Each case opens RocksDB several times, so the gate runs only every `step`-th of similar cases. */
const sampled = <T>(step: number, cases: readonly T[]) =>
  cases.map((one, at) => [one, expensiveIf(at % step > 0)] as const);

/** Opens a store with a table, a full segment, and state that is not flushed. */
async function open() {
  const directory = join(temporaryFolder(), 'data');
  const opened = await openOnDisk(directory);
  await opened.write(ENTRIES);
  const logBytes = async () => (await opened.store.allocatedBytes()) - (await opened.engine.allocatedBytes());
  // The store creates the spare segment in the background.
  await expect.poll(() => logBytes(), { interval: 5 }).toBe(3 * SEGMENT_SIZES.segmentBytes);
  return {
    ...opened,
    directory,
    each: (pattern: RegExp, damage: Damage) => filesIn(directory, pattern).forEach((path) => damage(path)),
    scrub: () => opened.store.checkFiles(async () => undefined),
    lastIndexAfterKill: async () => lastIndexIn(await killedCopyOf(directory)),
  };
}

describe('an open store whose folder is lost', () => {
  const losses = Object.entries({ deleted: remove, moved: move, 'replaced by a copy': replaceByCopy });
  const cases = ['.', 'state-db', 'raft-log'].flatMap((folder) => losses.map(([how, lose]) => ({ folder, how, lose })));

  for (const [{ folder, how, lose }, options] of sampled(4, cases))
    it(`fails the next check and the next write after ${folder} was ${how}`, options, async () => {
      const { store, directory, write } = await open();
      lose(join(directory, folder));
      await expect(store.findDamage()).rejects.toMatchObject(LOST);
      await expect(write()).rejects.toMatchObject(LOST);
    });

  it.each(['.', 'raft-log'])('changes no file of another store that has taken the path %s', async (folder) => {
    const { store, directory, write, trim } = await open();
    const other = await open();
    await other.write(2 * ENTRIES);
    await other.store.close();
    const path = join(directory, folder);
    move(path);
    renameSync(join(other.directory, folder), path);
    const before = contentsOf(path);
    await expect(trim().then(() => write())).rejects.toMatchObject(LOST);
    await store.close();
    expect(contentsOf(path)).toEqual(before);
  });

  it.each(['close', 'write'])(
    'leaves a copy of itself that has taken the path intact, if a %s comes next',
    async (call) => {
      const { store, directory, write } = await open();
      const copy = await killedCopyOf(directory);
      await write();
      move(directory);
      renameSync(copy, directory);
      const before = Object.values(contentsOf(directory));
      if (call === 'write') await expect(write()).rejects.toMatchObject(LOST);
      await store.close();
      expect(Object.values(contentsOf(directory))).toEqual(before);
      expect(await lastIndexIn(directory)).toBe(ENTRIES);
    },
  );

  it("creates no segment in an empty folder that has taken the log's path", async () => {
    const { store, directory } = await open();
    const folder = join(directory, 'raft-log');
    move(folder);
    mkdirSync(folder);
    // This entry needs a segment of its own.
    const entries = [{ kind: 'normal', index: ENTRIES + 1, term: 1, data: Buffer.alloc(10_000) }] as const;
    await expect(store.save({ entries })).rejects.toMatchObject(LOST);
    expect(filesIn(folder)).toEqual([]);
  });

  it('fails with CORRUPTION, and creates no file, while all of its files are being deleted', async () => {
    const { directory, each, write } = await open();
    each(/\.seg$/, remove);
    const written = write();
    await Promise.resolve();
    for (const folder of ['state-db', 'raft-log']) remove(join(directory, folder));
    await expect(written).rejects.toMatchObject(LOST);
    expect(fs.readdirSync(directory)).toEqual(['identity.json']);
  });

  it('fails the next write after a second store has opened its files, and leaves that store intact', {
    tags: 'expensive',
  }, async () => {
    const { store, engineFiles, directory, each, write } = await open();
    expect(engineFiles.hasLostLock).toBe(false);
    each(/state-db.LOCK$/, remove);
    await write();
    expect([engineFiles.hasLostLock, await store.findDamage()]).toEqual([true, undefined]);
    const second = await openOnDisk(directory);
    await second.write();
    await second.store.close();
    const before = contentsOf(directory);
    await expect(write()).rejects.toMatchObject(LOST);
    await store.close();
    expect(contentsOf(directory)).toEqual(before);
    expect(await lastIndexIn(directory)).toBe(ENTRIES + 2);
  });
});

describe('an open store whose state files are damaged', () => {
  const damages: [string, RegExp, Damage][] = [
    ['a deleted table', TABLE, remove],
    ['a truncated table', TABLE, (path) => truncateSync(path, 10)],
    ['a deleted manifest', /MANIFEST/, remove],
    ['an emptied manifest', /MANIFEST/, empty],
    ['a manifest that was replaced by a copy', /MANIFEST/, replaceByCopy],
    ['a deleted CURRENT', /CURRENT$/, remove],
    ['an emptied OPTIONS', /OPTIONS/, empty],
  ];

  for (const [[what, pattern, damage], options] of sampled(2, damages))
    it(`finds ${what} before and after a write, keeps running, and trims no entry`, options, async () => {
      const { store, directory, each, write, trim, scrub, failures } = await open();
      expect(await store.findDamage()).toBeUndefined();
      const [oldest] = segmentsIn(directory);
      each(pattern, damage);
      expect(await store.findDamage()).toContain(directory);
      await write();
      await trim();
      await scrub();
      expect(await store.findDamage()).toContain(directory);
      await store.close();
      expect([segmentsIn(directory)[0], failures]).toEqual([oldest, []]);
    });

  it('rewrites CURRENT and OPTIONS, and then the log', async () => {
    const { store, engineFiles, each, write, lastIndexAfterKill } = await open();
    each(/CURRENT$|OPTIONS|\.seg$/, empty);
    await write();
    expect(await engineFiles.repair()).toHaveLength(2);
    await store.repairLog();
    expect([await store.findDamage(), await lastIndexAfterKill()]).toEqual([undefined, ENTRIES + 1]);
  });

  it('finds a flipped bit in a table when it scrubs', async () => {
    const { directory, scrub } = await open();
    await scrub();
    flipBit(fileIn(directory, TABLE), 20);
    await expect(scrub()).rejects.toMatchObject({ code: 'CORRUPTION', message: expect.stringContaining('.sst') });
  });

  it('needs no file that logrotate would match, and finds no damage during flushes, compactions and trims', async () => {
    const { store, engine, each, write, trim, scrub, repairs, failures, lastIndexAfterKill } = await open();
    for (const [, rotate] of [...rotations, ...rotations]) {
      each(/\.log$|\/LOG$/, rotate);
      const check = () => store.findDamage();
      const [damage] = await Promise.all([
        check().then((one) => one ?? check()),
        engine.compactRange(everyKey),
        write(ENTRIES).then(trim),
        scrub(),
      ]);
      expect(damage).toBeUndefined();
    }
    await store.reclaim();
    expect([repairs, failures, await lastIndexAfterKill()]).toEqual([[], [], 11 * ENTRIES]);
  });
});

describe('an open store whose log is damaged', () => {
  for (const [[how, damage], options] of sampled(3, rotations))
    it(`rewrites segments that were ${how} before it acknowledges the next write`, options, async () => {
      const { store, each, write, repairs, lastIndexAfterKill } = await open();
      each(/\.seg$/, damage);
      await write();
      expect(repairs).toEqual([expect.stringContaining('.seg')]);
      expect([await lastIndexAfterKill(), await store.findDamage()]).toEqual([ENTRIES + 1, undefined]);
      each(/\.seg$/, damage);
      await write();
      expect([repairs.length, await lastIndexAfterKill()]).toEqual([2, ENTRIES + 2]);
    });

  const damages: [string, RegExp, Damage][] = [
    ['a deleted full segment', /01\.seg$/, remove],
    ['an active segment that was replaced by a copy', /02\.seg$/, replaceByCopy],
    ['an emptied spare segment', /03\.seg$/, empty],
    ['a deleted sync mark', /synced$/, remove],
    ['a flipped bit in a full segment', /01\.seg$/, (path) => flipBit(path, 1_000)],
  ];

  for (const [[what, pattern, damage], options] of sampled(2, damages))
    it(`finds and repairs ${what} without a write`, options, async () => {
      const { store, each, scrub, repairs, lastIndexAfterKill } = await open();
      each(pattern, damage);
      await scrub();
      expect(await store.findDamage()).toMatch(/raft-log/);
      await store.repairLog();
      expect([repairs.length, await store.findDamage(), await lastIndexAfterKill()]).toEqual([1, undefined, ENTRIES]);
    });

  it('keeps writing if a spare segment is deleted before it is opened', async () => {
    const { directory, write, lastIndexAfterKill } = await open();
    const { rename } = fs.promises;
    const renaming = spyOnFiles('rename').mockImplementationOnce((from, to) => rename(from, to).then(() => rmSync(to)));
    await write(2 * ENTRIES);
    expect(renaming.mock.calls[0]?.[1]).toBe(join(directory, 'raft-log', '0000000000000004.seg'));
    expect(await lastIndexAfterKill()).toBe(3 * ENTRIES);
  });

  it('repairs the log when it is closed before the next check', async () => {
    const { store, directory, each, repairs } = await open();
    each(/\.seg$/, remove);
    await store.close();
    expect([repairs.length, await lastIndexIn(directory)]).toEqual([1, ENTRIES]);
  });

  it('repairs a deleted active segment if the next write goes to a new segment', async () => {
    const { store, each, lastIndexAfterKill } = await open();
    each(/02\.seg$/, remove);
    await store.save({ entries: [{ kind: 'normal', index: ENTRIES + 1, term: 1, data: Buffer.alloc(3_000) }] });
    expect(await lastIndexAfterKill()).toBe(ENTRIES + 1);
  });

  it.each([/MANIFEST/, TABLE])('keeps writing, and flushes nothing, if %s is deleted too', async (pattern) => {
    const { store, directory, each, write, repairs } = await open();
    each(pattern, remove);
    each(/\.seg$/, empty);
    const names = filesIn(directory);
    await write();
    await store.repairLog();
    expect([filesIn(directory), repairs]).toEqual([names, []]);
    expect(await store.findDamage()).toBeDefined();
  });

  it('keeps writing on a disk that is almost full, and postpones the repair until 40 MiB are free', async () => {
    const { store, directory, each, write, repairs, lastIndexAfterKill } = await open();
    const space = fs.statfsSync(dirname(directory));
    const statfs = spyOnFiles('statfs');
    const setFree = (bytes: number) => statfs.mockResolvedValue(Object.assign(space, { bsize: 1, bavail: bytes }));
    setFree(40 * 1024 * 1024 - 1);
    each(/\.seg$/, empty);
    await write();
    await store.repairLog();
    expect([repairs, await store.findDamage()]).toEqual([[], expect.stringContaining('.seg')]);
    setFree(40 * 1024 * 1024);
    await store.repairLog();
    expect([repairs.length, await store.findDamage(), await lastIndexAfterKill()]).toEqual([1, undefined, ENTRIES + 1]);
  });
});

/** Test files share their modules, which `vi.mock` would not reach once they are loaded. */
function spyOnFiles<Name extends 'rename' | 'statfs'>(name: Name): MockInstance<(typeof fs.promises)[Name]> {
  const spy = vi.spyOn(fs.promises, name as 'rename');
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  return spy as never;
}
