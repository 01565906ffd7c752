import { readdirSync } from 'node:fs';
import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { stateKey } from '../../../../server/storage/codec/keys.ts';
import { frameRecord } from '../../../../server/storage/codec/record.ts';
import type { Conversion } from '../../../../server/storage/conversion/convert-store.ts';
import { readOldMetadata } from '../../../../server/storage/conversion/old-log.ts';
import { OldStore } from '../../../../server/storage/conversion/old-store.ts';
import { identityFileIn } from '../../../../server/storage/data-dir/data-directory.ts';
import { diskStore } from '../../../../server/storage/data-dir/disk-store.ts';
import { readIdentity } from '../../../../server/storage/data-dir/identity.ts';
import { EngineError, type EngineOp, type Pair } from '../../../../server/storage/engine/engine.ts';
import { lockFolder } from '../../../../server/storage/engine/files/lock-file.ts';
import { isCorruption } from '../../../../server/storage/storage-errors.ts';
import { needsLinux } from '../../../harness/requirements.ts';
import { contentOf, convert, filesOf, oldPairs } from './old-directory.ts';
import { type OldFiles, writeOldFiles } from './old-files.ts';
import { editIdentity, unpackSample } from './samples.ts';

const NO_SPACE = Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' });
const PENDING_RESTORE = { name: 'm1', peerUrls: [], restoreId: 'restore-1', others: [], isImport: false };

let directory: string;
let oldFolder: string;
beforeEach(async () => {
  directory = (await unpackSample()).dataDir;
  oldFolder = join(directory, 'classic-level');
});

const identity = () => readIdentity(identityFileIn(directory));
const isState = ([key]: Pair): boolean => key[0] === stateKey(0, Buffer.of())[0];
const isLog = ([key]: Pair): boolean => key.toString('latin1').startsWith('l');
const stateOf = (pairs: readonly Pair[]): string[] =>
  pairs.filter(isState).map(([key, value]) => `${key.toString('hex')} ${value.toString('hex')}`);

/** Returns the error of a conversion, which must leave every file as it was. */
async function failure(overrides?: Partial<Conversion>): Promise<unknown> {
  const before = await filesOf(directory);
  const error = await convert(directory, overrides).then(
    () => expect.unreachable('the conversion has succeeded'),
    (cause: unknown) => cause,
  );
  expect(await filesOf(directory)).toEqual(before);
  return error;
}

/** Replaces the sample's files with intact ones, which hold the result of `change`. */
async function rewrite(change: (pairs: readonly Pair[]) => OldFiles): Promise<void> {
  const files = change(await oldPairs(directory));
  await rm(oldFolder, { recursive: true });
  await writeOldFiles(oldFolder, files);
}

/** Returns an override that passes each write to the new engine through `change`. */
function changedWrites(change: (ops: readonly EngineOp[]) => readonly EngineOp[]): Partial<Conversion> {
  return {
    newDisk() {
      const disk = diskStore(directory);
      const write = disk.engine.write.bind(disk.engine);
      disk.engine.write = async (ops) => write(change(ops));
      return disk;
    },
  };
}

test('a conversion copies the state, the log and the identity, and deletes the old folder', async () => {
  const [pairs, before] = [await oldPairs(directory), await identity()];
  const steps = new Set<string>();
  await convert(directory, { onProgress: async (step) => void steps.add(step) });
  const content = await contentOf(directory);
  expect(content.state).toEqual(stateOf(pairs));
  expect(content.entries).toHaveLength(pairs.filter(isLog).length);
  expect(content.identity).toEqual({ ...before, oldEngine: undefined });
  expect(content.names).toEqual(['identity.json', 'raft-log', 'revision-times', 'state-db']);
  expect([...steps]).toEqual(['verifying', 'copying', 'comparing']);
  const converted = await filesOf(directory);
  await convert(directory);
  expect(await filesOf(directory)).toEqual(converted);
});

test('a conversion omits the records of an unfinished snapshot', async () => {
  const pairs = await oldPairs(directory);
  const { generation } = await readOldMetadata(await OldStore.open(directory, 'classic-level'));
  await rewrite(() => ({ tables: [pairs], writes: [[[stateKey(generation + 1, Buffer.of(1)), Buffer.of(1)]]] }));
  await convert(directory);
  expect((await contentOf(directory)).state).toEqual(stateOf(pairs));
});

test.runIf(needsLinux())(
  'a conversion of 600 tables opens only a few of them at a time',
  { tags: 'expensive' },
  async () => {
    const { generation } = await readOldMetadata(await OldStore.open(directory, 'classic-level'));
    const original = await oldPairs(directory);
    const lastSubkey = original.findLast(isState)?.[0].subarray(stateKey(0, Buffer.of()).length) ?? Buffer.of();
    const added = Array.from({ length: 600 }, (_, place): Pair => {
      const subkey = Buffer.concat([lastSubkey, Buffer.of(place >> 8, place & 0xff)]);
      return [stateKey(generation, subkey), frameRecord(subkey, Buffer.of(1))];
    });
    await rewrite(() => ({ tables: [original, ...added.map((pair) => [pair])], writes: [] }));
    const descriptors = (): number => readdirSync('/proc/self/fd').length;
    const before = descriptors();
    let most = before;
    const sampler = setInterval(() => (most = Math.max(most, descriptors())), 1);
    await convert(directory).finally(() => clearInterval(sampler));
    expect(most - before).toBeLessThan(50);
    expect((await contentOf(directory)).state).toEqual(stateOf([...original, ...added]));
  },
);

describe('a conversion changes nothing', () => {
  test('for the name of another member', async () => {
    const owner = { identity: { clusterId: 0n, memberId: 0n }, name: 'm2' };
    expect(await failure({ owner })).toMatchObject({ code: 'WRONG_CLUSTER', message: expect.stringMatching(/--name/) });
  });

  test('for a newer feature level', async () => {
    const owner = { identity: { clusterId: 0n, memberId: 0n }, name: 'm1', knownLevel: 9 };
    expect(await failure({ owner })).toMatchObject({ code: 'FORMAT_UNKNOWN' });
  });

  test('for the identity file of another member', async () => {
    await editIdentity(directory, { memberId: '1' });
    expect(await failure()).toMatchObject({ code: 'WRONG_MEMBER' });
  });

  test('while the old folder is locked', async () => {
    const lock = await lockFolder(oldFolder);
    onTestFinished(() => lock.release());
    expect(await failure()).toMatchObject({ code: 'LOCKED' });
  });

  test('if the old folder is lost', async () => {
    await rm(oldFolder, { recursive: true });
    expect(await failure()).toMatchObject({ code: 'ENGINE_EMPTIED' });
  });

  test.each(['verifying', 'copying', 'comparing'])('if it is aborted while %s', async (aborted) => {
    const stopped = new Error('stopped');
    expect(
      await failure({ onProgress: async (step) => (step === aborted ? Promise.reject(stopped) : undefined) }),
    ).toBe(stopped);
  });
});

describe('a conversion reports corruption, and changes nothing,', () => {
  test('for a truncated WAL', async () => {
    const wal = join(oldFolder, '000003.log');
    await writeFile(wal, (await readFile(wal)).subarray(0, 10_000));
    expect(await failure()).toSatisfy(isCorruption);
  });

  test.each([
    ['the state record', isState],
    ['log entry', isLog],
  ])('if %s has a wrong checksum in intact files', async (what, isOfKind) => {
    await rewrite((pairs) => ({
      tables: [pairs],
      writes: [[[(pairs.findLast(isOfKind) as Pair)[0], Buffer.alloc(9, 1)]]],
    }));
    const error = await failure();
    expect(error).toSatisfy(isCorruption);
    expect(String(error)).toContain(what);
  });

  test.each([0, 5, -1])('if the log entry at position %i is missing', async (place) => {
    await rewrite((pairs) => ({ tables: [pairs], writes: [[[(pairs.filter(isLog).at(place) as Pair)[0]]]] }));
    expect(await failure()).toSatisfy(isCorruption);
  });
});

describe('a faulty copy is deleted, and reported as an I/O error and not as corruption,', () => {
  const extra = (ops: readonly EngineOp[]): EngineOp => ({
    type: 'put',
    key: Buffer.concat([(ops.at(-1) as EngineOp).key, Buffer.of(0)]),
    value: Buffer.of(1),
  });

  test.each<[string, (ops: readonly EngineOp[]) => readonly EngineOp[]]>([
    ['lacks a record', (ops) => ops.slice(0, -1)],
    ['has a further record', (ops) => [...ops, extra(ops)]],
    ['has a changed record', (ops) => ops.map((op) => ({ ...op, value: Buffer.of(1) }))],
    [
      'reports corruption',
      () => {
        throw new EngineError('CORRUPTION', 'a new table is damaged');
      },
    ],
  ])('if the new state %s', async (_, change) => {
    expect(await failure(changedWrites(change))).toMatchObject({ code: 'IO' });
  });

  test('if the new log cannot be read', async () => {
    const newDisk: Conversion['newDisk'] = () => {
      const disk = diskStore(directory);
      const read = async (name: string): Promise<Buffer> => (await disk.logFolder.read(name)).fill(1, 0, 20);
      return { ...disk, logFolder: { ...disk.logFolder, read } };
    };
    expect(await failure({ newDisk })).toMatchObject({ code: 'IO' });
  });
});

describe('on a full disk', () => {
  const spaceError = { code: 'NO_SPACE', message: expect.stringMatching(/needs about 9 MiB of free space/) };

  test('a conversion deletes its partial copy, and reports the space that it needs', async () => {
    const full = changedWrites(() => {
      throw NO_SPACE;
    });
    expect(await failure(full)).toMatchObject(spaceError);
  });

  test('a conversion deletes its complete copy if identity.json cannot be written', async () => {
    const identityFile = { ...identityFileIn(directory), write: () => Promise.reject(NO_SPACE) };
    expect(await failure({ identityFile })).toMatchObject(spaceError);
  });

  test('a conversion keeps both stores if identity.json is replaced but not synced', async () => {
    const state = stateOf(await oldPairs(directory));
    const file = identityFileIn(directory);
    const write = (text: string): Promise<void> => file.write(text).then(() => Promise.reject(NO_SPACE));
    await expect(convert(directory, { identityFile: { ...file, write } })).rejects.toBe(NO_SPACE);
    expect(await readdir(directory)).toEqual(expect.arrayContaining(['classic-level', 'raft-log', 'state-db']));
    await convert(directory);
    expect((await contentOf(directory)).state).toEqual(state);
  });
});

test('a conversion keeps the old folder locked until it has deleted the old data', async () => {
  const file = identityFileIn(directory);
  const isUnprotected: boolean[] = [];
  const read = async (): Promise<string | undefined> => {
    const text = await file.read();
    if (text?.includes('convertedFrom') === true) {
      const lock = await lockFolder(oldFolder).catch(() => undefined);
      isUnprotected.push(lock !== undefined && readdirSync(oldFolder).includes('CURRENT'));
      lock?.release();
    }
    return text;
  };
  await convert(directory, { identityFile: { ...file, read } });
  expect(new Set(isUnprotected)).toEqual(new Set([false]));
});

describe('the phase of the identity', () => {
  test.each(['founding', 'creating', 'joining'])('%s is kept, and the unused stores are deleted', async (phase) => {
    const other = (await unpackSample()).dataDir;
    await convert(other);
    for (const name of ['raft-log', 'state-db'])
      await cp(join(other, name), join(directory, name), { recursive: true });
    await editIdentity(directory, { phase, ...(phase === 'joining' && { pendingRestore: PENDING_RESTORE }) });
    const before = await identity();
    await convert(directory);
    expect(await identity()).toEqual({ ...before, oldEngine: undefined });
    expect((await readdir(directory)).sort()).toEqual(['identity.json', 'revision-times']);
  });

  test('founding needs no old folder', async () => {
    await rm(oldFolder, { recursive: true });
    await editIdentity(directory, { phase: 'founding' });
    await convert(directory);
    expect(await identity()).not.toHaveProperty('oldEngine');
  });

  test('restoring prevents the conversion', async () => {
    await editIdentity(directory, { phase: 'restoring' });
    const before = await filesOf(directory);
    await convert(directory);
    expect(await filesOf(directory)).toEqual(before);
  });

  test('ready keeps a pending restore, a removal and a log fault, together with the data', async () => {
    const marks = { pendingRestore: PENDING_RESTORE, isRemoved: true, logFault: 'otherHistory', forcedFrom: ['a1'] };
    await editIdentity(directory, marks);
    const [state, before] = [stateOf(await oldPairs(directory)), await identity()];
    await convert(directory);
    expect(await identity()).toEqual({ ...before, oldEngine: undefined });
    expect((await contentOf(directory)).state).toEqual(state);
  });
});
