/** Tests how a release handles data of another feature level or store format. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { Engine } from '../../../server/storage/engine/engine.ts';
import type { Migration } from '../../../server/storage/formats.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import { readLog } from '../../../server/storage/log/read-log.ts';
import type { MemberStore } from '../../../server/storage/member-store.ts';
import { CrashDisk } from './crash-disk.ts';
import { applied, entries, failureOf, hard, openStore, type OpenOptions } from './member-kit.ts';

let disk: CrashDisk;
let identityFile: MemoryIdentityFile;

beforeEach(() => {
  disk = new CrashDisk();
  identityFile = new MemoryIdentityFile();
});

const open = (options: OpenOptions = {}): Promise<MemberStore> => openStore(disk.mount(), { identityFile, ...options });

/** Applies the next entry, at `level`. */
async function storeAt(level: number): Promise<void> {
  const store = await open();
  const index = (await store.load()).applied.index + 1;
  const state = { writes: [], applied: { ...applied(index, 1, 1), level } };
  await store.save({ hardState: hard(1, index), entries: entries(index, index, 1), state });
  await store.close();
}

async function stored() {
  const { format, level } = (await readLog(disk.mount().logFolder)).metadata;
  return { format, level };
}

test('the storage format stays at version 1 until the cluster version (feature level) is raised', async () => {
  await storeAt(0);
  expect(await stored()).toEqual({ format: 1, level: 0 });
  await (await open({ knownLevel: 0 })).close();
});

test('an older release rejects data written at a newer cluster version (feature level), and suggests a fix', async () => {
  await storeAt(1);
  expect(await stored()).toEqual({ format: 2, level: 1 });
  const failure = await failureOf(open({ knownLevel: 0 }));
  expect(failure).toMatchObject({ code: 'FORMAT_UNKNOWN' });
  expect(failure.message).toBe(
    'the data directory has feature level 1, this release reads up to level 0: start the release that wrote it, or a newer one',
  );
  const store = await open({ knownLevel: 1 });
  expect((await store.load()).applied.level).toBe(1);
});

test('the log has a new feature level before the engine gets the first state that needs it', async () => {
  const store = await open();
  await store.load();
  await store.save({ hardState: hard(1, 1), entries: entries(1, 1, 1) });
  const levels: number[] = [];
  disk.onStep = async (step) => {
    if (step === 'write') levels.push((await stored()).level);
  };
  await store.save({ state: { writes: [], applied: { ...applied(1, 1, 1), level: 1 } } });
  expect(levels).toEqual([1]);
});

describe('a storage format migration', () => {
  const runs: string[] = [];
  const step = (to: number, level: number, run: (engine: Engine) => Promise<void>): Migration => ({ to, level, run });
  const third = step(3, 1, async () => void runs.push('third'));
  const fourth = step(4, 2, async () => void runs.push('fourth'));
  beforeEach(() => runs.splice(0));

  test('runs once, after the cluster version (feature level) that it requires is reached', async () => {
    await storeAt(0);
    await (await open({ migrations: [third, fourth] })).close();
    expect(runs).toEqual([]);
    await storeAt(1);
    for (let start = 0; start < 2; start += 1) await (await open({ migrations: [third, fourth] })).close();
    expect(runs).toEqual(['third']);
    expect(await stored()).toEqual({ format: 3, level: 1 });
  });

  test('runs again when it was interrupted', async () => {
    await storeAt(1);
    const broken = step(3, 1, async () => {
      throw new Error('a crash');
    });
    expect((await failureOf(open({ migrations: [broken] }))).message).toBe('a crash');
    expect(await stored()).toEqual({ format: 2, level: 1 });
    await (await open({ migrations: [third] })).close();
    expect(runs).toEqual(['third']);
  });

  test('raises the format version, so that older releases refuse to open the data', async () => {
    await storeAt(1);
    await (await open({ migrations: [third] })).close();
    expect((await failureOf(open())).message).toMatch(/has format 3, this release reads up to format 2/);
  });
});
