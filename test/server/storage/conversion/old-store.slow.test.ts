/** The reader of the old engines' files accepts whatever a crash can leave, and reports all other damage as corruption. */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { everyKey } from '../../../../server/storage/codec/keys.ts';
import { OldStore } from '../../../../server/storage/conversion/old-store.ts';
import type { OldEngine } from '../../../../server/storage/data-dir/identity.ts';
import { readFailure } from '../../../../server/storage/engine/files/corruption.ts';
import { listFiles } from '../../../../server/storage/engine/files/engine-folder.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { temporaryFolder } from '../disk-kit.ts';
import { oldPairs } from './old-directory.ts';
import { BLOCK_BYTES, fragment, type Operation, overwrite, syncMark, writeOldFiles } from './old-files.ts';
import { unpackSample } from './samples.ts';

const put = (key: string, bytes = 10): Operation => [Buffer.from(key), Buffer.alloc(bytes, key)];

async function refusalOf(directory: string, engine: OldEngine = 'classic-level'): Promise<string> {
  const failure: unknown = await OldStore.open(directory, engine).catch((error: unknown) => error);
  expect(failure).toMatchObject({ code: 'CORRUPTION' });
  return (failure as Error).message;
}

function flipped(bytes: Buffer, at: number): Buffer {
  const copy = Buffer.from(bytes);
  copy.writeUInt8(bytes.readUInt8(at) ^ (1 << (at % 8)), at);
  return copy;
}

test('a failed read of a database file is reported as corruption for EIO, but not for EACCES', () => {
  const failure = (code: string): Error => Object.assign(new Error(code), { code });
  const expected = { code: 'CORRUPTION', message: '/data/1.log is damaged: the disk cannot read it (EIO)' };
  expect(readFailure('/data/1.log', failure('EIO'))).toMatchObject(expected);
  expect(readFailure('/data/1.log', failure('EACCES'))).toMatchObject({ message: 'EACCES' });
});

describe.each([
  ['classic-level', '35c4e74e', 'forced'],
  ['rocksdb', 'bbed14d6', 'one-rocksdb'],
] as const)('the files that %s has written', (engine, release, archive) => {
  let directory: string;
  let folder: string;
  beforeEach(async () => {
    directory = (await unpackSample(release, archive)).dataDir;
    folder = join(directory, engine);
  });

  const refusal = (): Promise<string> => refusalOf(directory, engine);

  async function newest(kind: 'logs' | 'tables' | 'manifests'): Promise<{ path: string; bytes: Buffer }> {
    const files = (await listFiles(folder))[kind];
    const path = files.get(Math.max(...files.keys())) ?? 'none';
    return { path, bytes: await readFile(path) };
  }

  test('a missing or corrupt sync mark is ignored', async () => {
    const pairs = await oldPairs(directory, engine);
    await overwrite(join(folder, 'synced'), '0000000000099999 00000000\n');
    expect(await oldPairs(directory, engine)).toEqual(pairs);
    await rm(join(folder, 'synced'));
    expect(await oldPairs(directory, engine)).toEqual(pairs);
  });

  test('a modified, truncated or missing WAL is reported as corruption', async () => {
    const { path, bytes } = await newest('logs');
    for (let at = 0; at < bytes.length; at += Math.ceil(bytes.length / 20)) {
      await overwrite(path, flipped(bytes, at));
      expect(await refusal(), `byte ${at}`).toContain(path);
    }
    await overwrite(path, bytes.subarray(0, bytes.length / 2));
    expect(await refusal()).toContain(path);
    await overwrite(path, '');
    expect(await refusal()).toContain(`writes are missing at the end of ${path}, which has 0 bytes`);
    await rm(path);
    expect(await refusal()).toContain('the log files (*.log) are missing');
  });

  test('a modified, truncated or missing table file is reported by name', async () => {
    const { path, bytes } = await newest('tables');
    for (let at = bytes.length - 1; at >= 0; at -= Math.ceil(bytes.length / 80)) {
      await overwrite(path, flipped(bytes, at));
      expect(await refusal(), `byte ${at}`).toContain(`${path} is damaged: it cannot be read from byte`);
    }
    await overwrite(path, bytes.subarray(0, -1));
    expect(await refusal()).toContain(`it has ${bytes.length - 1} bytes, and ${bytes.length} were written`);
    await rm(path);
    expect(await refusal()).toMatch(/the table file \d+ is missing/);
  });

  test('a modified or missing MANIFEST or CURRENT file is reported as corruption', async () => {
    for (const path of [join(folder, 'CURRENT'), (await newest('manifests')).path]) {
      const bytes = await readFile(path);
      for (let at = 0; at < bytes.length; at += 1) {
        await overwrite(path, flipped(bytes, at));
        expect(await refusal(), `byte ${at} of ${path}`).toContain(folder);
      }
      await rm(path);
      expect(await refusal()).toContain(`${path} is missing`);
      await overwrite(path, bytes);
    }
  });

  test('a MANIFEST that has lost the record of a finished flush is reported as corruption', async () => {
    const { path, bytes } = await newest('manifests');
    // The comparator's name fills the first record. The WAL that the later records have made obsolete is deleted.
    const firstRecordEnd = 7 + bytes.readUInt16LE(4);
    await overwrite(path, Buffer.concat([bytes.subarray(0, firstRecordEnd), Buffer.alloc(2 * BLOCK_BYTES)]));
    expect(await refusal()).toContain(folder);
  });
});

describe('the files after a power failure', () => {
  let directory: string;
  const pathOf = (name: string): string => join(directory, 'classic-level', name);
  const keys = async (): Promise<string[]> => (await oldPairs(directory)).map(([key]) => key.toString());

  beforeEach(async () => {
    directory = temporaryFolder();
    await writeOldFiles(pathOf(''), { tables: [[put('a')]], writes: [[put('b')], [put('c', 70_000)]] });
  });

  /** A fragment of a manifest's record that sets the previous log number to 0, `fields` times. */
  const noChange = (type: number, fields: number): Buffer => fragment(Buffer.alloc(2 * fields, Buffer.of(9, 0)), type);

  /** Returns the manifest with a further record, which starts 1,001 bytes before a block boundary. */
  async function manifestAcrossBlocks(): Promise<Buffer> {
    const written = await readFile(pathOf('MANIFEST-2'));
    const start = Buffer.concat([written, ...(written.length % 2 === 0 ? [] : [noChange(1, 1)])]);
    const padding = noChange(1, (BLOCK_BYTES - 1_001 - start.length - 7) / 2);
    return Buffer.concat([start, padding, noChange(2, 497), noChange(4, 600)]);
  }

  test.each([
    ['all of it', -1_001, 1_207],
    ['its first fragment', -1_001, 0],
    ['its last fragment', 0, 1_207],
    ['the sectors at the boundary', -512, 512],
  ])('the last MANIFEST record is ignored if zeros replace %s', async (_, from, to) => {
    await overwrite(pathOf('MANIFEST-2'), (await manifestAcrossBlocks()).fill(0, BLOCK_BYTES + from, BLOCK_BYTES + to));
    expect(await keys()).toEqual(['a', 'b', 'c']);
  });

  test('a zeroed MANIFEST record is reported as corruption if another record follows it', async () => {
    const bytes = (await manifestAcrossBlocks()).fill(0, BLOCK_BYTES - 512, BLOCK_BYTES + 512);
    for (const next of [noChange(1, 1), noChange(2, 1)]) {
      await overwrite(pathOf('MANIFEST-2'), Buffer.concat([bytes, next]));
      expect(await refusalOf(directory)).toContain(`it cannot be read from byte ${BLOCK_BYTES - 1_001} on`);
    }
  });

  test.each([
    [-1_024, 0],
    [0, 1_024],
    [-512, 512],
  ])('a write with zeros at %i to %i from a block boundary is dropped only if it was not synced', async (from, to) => {
    await overwrite(pathOf('3.log'), (await readFile(pathOf('3.log'))).fill(0, BLOCK_BYTES + from, BLOCK_BYTES + to));
    expect(await refusalOf(directory)).toContain('3.log is damaged');
    await overwrite(pathOf('synced'), syncMark(2));
    expect(await keys()).toEqual(['a', 'b']);
  });
});

test('the reader returns the newest value of each key in overlapping tables and a long WAL', async () => {
  const random = streamOf(1, 'old store');
  const draw = (count: number): Operation[] =>
    Array.from({ length: count }, () => {
      const key = Buffer.from(`key ${random.below(20_000)}`);
      return random.below(3) === 0 ? [key] : [key, Buffer.from(String(random.below(1e6)))];
    });
  const newestOf = (operations: readonly Operation[]): Operation[] =>
    [...new Map(operations.map((one) => [one[0].toString(), one])).values()].sort(([a], [b]) => a.compare(b));
  const tables = Array.from({ length: 5 }, () => newestOf(draw(3_000)));
  const writes = Array.from({ length: 350 }, () => draw(100));
  const directory = temporaryFolder();
  await writeOldFiles(join(directory, 'classic-level'), { tables, writes });
  const expected = newestOf([...tables, ...writes].flat()).filter(([, value]) => value !== undefined);
  expect((await oldPairs(directory)).map((pair) => pair.join())).toEqual(expected.map((pair) => pair.join()));
});

test('the reader yields to the event loop while it skips deleted keys', async () => {
  const directory = temporaryFolder();
  const deletes = Array.from({ length: 20_000 }, (_, place): Operation => [Buffer.from(`key ${place}`)]);
  await writeOldFiles(join(directory, 'classic-level'), { tables: [], writes: [deletes, deletes] });
  const store = await OldStore.open(directory, 'classic-level');
  let turns = 0;
  let ticker = setImmediate(function tick() {
    turns += 1;
    ticker = setImmediate(tick);
  });
  const pages = await Array.fromAsync(store.pages(everyKey)).finally(() => clearImmediate(ticker));
  expect(pages).toEqual([]);
  expect(turns).toBeGreaterThan(10);
});

test('the reader removes the zero byte that the RocksDB engine has added to values of only zeros', async () => {
  const directory = temporaryFolder();
  const stored = [Buffer.of(0), Buffer.of(0, 0), Buffer.of(0, 1)];
  const writes = stored.map((value, place): Operation[] => [[Buffer.of(1, place), value]]);
  await writeOldFiles(join(directory, 'rocksdb'), { tables: [], writes });
  expect((await oldPairs(directory, 'rocksdb')).map(([, value]) => [...value])).toEqual([[], [0], [0, 1]]);
});
