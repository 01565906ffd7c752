/** Tests the start of a store on a real disk: after a kill, with lost files, with a corrupt table, and with a torn manifest. */
import { randomBytes } from 'node:crypto';
import { cpSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { startFailure } from '../../../server/wiring/exit-mapping.ts';
import {
  contentsOf,
  fileIn,
  filesIn,
  flipBit,
  killedCopyOf,
  lastIndexIn,
  openOnDisk,
  temporaryFolder,
} from './disk-kit.ts';
import { applied, dumpState, entry, failureOf, hard, meta, putRevision } from './member-kit.ts';

const ENTRIES = 30;

async function running() {
  const directory = join(temporaryFolder(), 'data');
  const opened = await openOnDisk(directory);
  await opened.write(ENTRIES);
  return { ...opened, directory };
}

const killedMember = async (): Promise<string> => killedCopyOf((await running()).directory);

/** Expects that a start on the directory gives exit code 4, and changes no file. Returns the error. */
async function expectRefused(directory: string): Promise<Error> {
  const before = contentsOf(directory);
  const failure = await failureOf(openOnDisk(directory));
  expect(startFailure(failure)).toMatchObject({ reason: 'badDataDir' });
  expect(contentsOf(directory)).toEqual(before);
  return failure;
}

describe('a store on a real disk', () => {
  it('keeps all entries and the hard state when the process is killed', async () => {
    const { loaded } = await openOnDisk(await killedMember());
    expect([loaded.entries.length, loaded.hardState]).toEqual([ENTRIES, hard(1, ENTRIES - 1)]);
  });

  it('reclaims the disk space of deleted revisions and keeps live data', async () => {
    const { store } = await openOnDisk(temporaryFolder());
    const mains = Array.from({ length: 100 }, (_, i) => i + 2);
    const value = (): string => randomBytes(100_000).toString('latin1');
    for (const main of mains) {
      const state = { writes: [putRevision(main, 0, 'k', value())], applied: applied(main - 1, 1) };
      await store.save({ hardState: hard(1, main - 1), entries: [entry(main - 1, 1, '')], state });
    }
    await store.reclaim();
    const gone = mains.slice(0, -1).map((main) => ({ kind: 'deleteRevision', revision: { main, sub: 0 } }) as const);
    await store.save({ maintenance: [{ kind: 'compacted', revision: 101 }, ...gone], trimTo: meta(100, 1) });
    expect(await store.allocatedBytes()).toBeGreaterThan(10_000_000);
    await store.reclaim();
    expect(await store.allocatedBytes()).toBeLessThan(1_000_000);
    expect((await store.readRevisions([{ main: 101, sub: 0 }]))[0]?.kv.value.length).toBe(100_000);
  });

  it('uses directories with mode 700', async () => {
    const { directory } = await running();
    const folders = new Set(filesIn(directory).map((path) => dirname(path)));
    expect([...folders].map((path) => (statSync(path).mode & 0o777).toString(8))).toEqual(Array(4).fill('700'));
  });

  it.each([
    ['all segments', /\.seg$/, 'has no segment'],
    ['the oldest segment', /01\.seg$/, '01.seg is missing'],
    ['all segments but the oldest', /0[2-9]\.seg$/, 'records were synced'],
    ['the tables', /\.sst$/, 'its database is empty'],
    ['all files of the state', /state-db.[0-9a-f]{16}/, 'its database is empty'],
    ['the manifest', /MANIFEST/, 'is missing'],
    ['CURRENT', /CURRENT$/, 'CURRENT is missing'],
    ['identity.json', /identity/, 'identity.json'],
  ])('refuses to start without %s', async (_, pattern, message) => {
    const directory = await killedMember();
    for (const path of filesIn(directory, pattern)) rmSync(path);
    expect((await expectRefused(directory)).message).toContain(message);
  });

  it('refuses to start with a state that is older than the start of the log', async () => {
    const { store, directory, trim } = await running();
    const old = await killedCopyOf(directory);
    await trim();
    await store.close();
    rmSync(join(old, 'raft-log'), { recursive: true });
    cpSync(join(directory, 'raft-log'), join(old, 'raft-log'), { recursive: true });
    expect((await expectRefused(old)).message).toContain('but the log begins after');
  });

  it('refuses to start if a copy was merged into its directory', async () => {
    const directory = await killedMember();
    const copy = await killedCopyOf(directory);
    await lastIndexIn(directory);
    cpSync(copy, directory, { recursive: true });
    expect((await expectRefused(directory)).message).toContain('two copies of the state');
  });
});

describe('a store with a corrupt block in a table', () => {
  /** RocksDB starts a compaction when it opens with this many tables that were never compacted. */
  const NEW_TABLES = 4;
  const LARGE_ENTRIES = 10;
  /** This offset is in the middle of the first table, whose blocks the checks at startup do not read. */
  const CORRUPT_AT = 100_000;
  const oldestTable = (directory: string): string => filesIn(directory, /\.sst$/)[0] ?? '';
  const tablesIn = (directory: string) =>
    Object.entries(contentsOf(directory)).flatMap(([path, hash]) =>
      path.endsWith('.sst') ? [[basename(path), hash]] : [],
    );

  it('loses no table or entry in refused starts, even if each of them starts a compaction', {
    tags: 'expensive',
  }, async () => {
    const directory = join(temporaryFolder(), 'data');
    const { store, engine } = await openOnDisk(directory);
    const save = (index: number): Promise<void> => {
      const writes = [putRevision(index + 1, 0, 'k', randomBytes(20_000).toString('latin1'))];
      return store.save({
        hardState: hard(1, index),
        entries: [entry(index, 1, '')],
        state: { writes, applied: applied(index, 1) },
      });
    };
    for (let index = 1; index <= LARGE_ENTRIES; index += 1) await save(index);
    await store.reclaim();
    flipBit(oldestTable(directory), CORRUPT_AT);
    for (let table = 1; table <= NEW_TABLES; table += 1) {
      await save(LARGE_ENTRIES + table);
      await store.readRevisions([]);
      // The last flush starts a compaction, whose failure it may report.
      await engine.flush().catch(() => undefined);
    }
    await store.close();
    const tables = tablesIn(directory);
    expect(tables).toHaveLength(1 + NEW_TABLES);

    for (let start = 0; start < 2; start += 1) {
      const opened = await openOnDisk(directory);
      const failure = await failureOf(opened.store.openState().then((records) => dumpState(records, 1_000)));
      // RocksDB logs the failure of the compaction.
      await expect
        .poll(() => readFileSync(fileIn(directory, /LOG$/), 'utf8'), { timeout: 30_000 })
        .toContain('Compaction error');
      await opened.store.close();
      expect(startFailure(failure)).toMatchObject({ reason: 'badDataDir' });
      expect(failure.message).toContain(oldestTable(directory));
      expect(tablesIn(directory)).toEqual(tables);
    }

    flipBit(oldestTable(directory), CORRUPT_AT);
    expect(await lastIndexIn(directory)).toBe(LARGE_ENTRIES + NEW_TABLES);
  });
});

describe.each<[string, (manifest: string, editAt: number) => void]>([
  ['is cut', (manifest, editAt) => truncateSync(manifest, editAt + 20)],
  ['is missing', (manifest, editAt) => truncateSync(manifest, editAt)],
  ['is zeroed', (manifest, editAt) => writeFileSync(manifest, readFileSync(manifest).fill(0, editAt))],
])("a store whose manifest's last edit %s", (_, damage) => {
  async function damagedAfterFlush({ isTrimmed }: { readonly isTrimmed: boolean }): Promise<string> {
    const { store, engine, directory, trim } = await running();
    const editAt = statSync(fileIn(directory, /MANIFEST/)).size;
    if (isTrimmed) await trim().then(() => store.close());
    else await engine.flush();
    const copy = await killedCopyOf(directory);
    damage(fileIn(copy, /MANIFEST/), editAt);
    return copy;
  }

  it('opens with all entries if the log still has them', async () => {
    expect(await lastIndexIn(await damagedAfterFlush({ isTrimmed: false }))).toBe(ENTRIES);
  });

  it('is refused, and keeps its tables, if the log was trimmed', async () => {
    const failure = await expectRefused(await damagedAfterFlush({ isTrimmed: true }));
    expect(failure.message).toContain('but the log begins after');
  });
});
