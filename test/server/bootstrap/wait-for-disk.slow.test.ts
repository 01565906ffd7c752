/** Tests that a member waits at startup while its disk is full, and continues once there is space. */
import { constants } from 'node:os';
import { expect, test } from 'vitest';
import { DiskSpace } from '../../../server/bootstrap/wait-for-disk.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { EngineError } from '../../../server/storage/engine/engine.ts';

const MIB = 1024 * 1024;

function spaceOf(frees: readonly number[], size = 10_000 * MIB) {
  const logged: unknown[] = [];
  const stop = new AbortController();
  const samples = frees.map((free) => ({ free, size }));
  const readSpace = async () => samples.shift() ?? { free: size, size };
  const logger = { ...silentLogger, error: (text: string, fields?: object) => logged.push(text, fields) };
  return { space: new DiskSpace('/data', { logger, signal: stop.signal }, 1, readSpace), logged, stop, samples };
}

test('a member retries opening the storage engine while the disk is full', async () => {
  const full = [
    new EngineError('NO_SPACE', 'rocksdb: No space left on device'),
    Object.assign(new Error('write'), { code: 'ENOSPC' }),
    Object.assign(new Error('write'), { code: 'Unknown system error -122', errno: -constants.errno.EDQUOT }),
  ];
  const { space, logged } = spaceOf([]);
  const opened = await space.opening(async () => {
    const failure = full.shift();
    if (failure !== undefined) throw failure;
    return 'open';
  });
  expect(opened).toBe('open');
  const reason = 'rocksdb: No space left on device';
  expect(logged).toEqual(['the disk is full: waiting for space', { dataDir: '/data', reason }]);
});

test('after a disk-full error, a member retries opening the storage engine only once free space has grown', async () => {
  const { space, samples } = spaceOf([5 * MIB, 5 * MIB, 4 * MIB, 5 * MIB, 6 * MIB, 0]);
  const samplesLeft: number[] = [];
  await space.opening(async () => {
    samplesLeft.push(samples.length);
    if (samplesLeft.length === 1) throw new EngineError('NO_SPACE', 'rocksdb: No space left on device');
  });
  expect(samplesLeft).toEqual([6, 1]);
});

test('a member does not retry opening the storage engine after an error other than a full disk', async () => {
  const { space } = spaceOf([]);
  const failure = new EngineError('CORRUPTION', 'damaged');
  await expect(space.opening(() => Promise.reject(failure))).rejects.toBe(failure);
});

test('a member delays its startup until 16 MiB, or 1% of a small disk, is free', async () => {
  const large = spaceOf([0, 15 * MIB, 16 * MIB, 0]);
  await large.space.enough();
  expect(large.samples.length).toBe(1);
  expect(large.logged[1]).toEqual({ dataDir: '/data', freeBytes: 0, neededBytes: 16 * MIB });
  const small = spaceOf([0.5 * MIB, MIB, 0], 100 * MIB);
  await small.space.enough();
  expect(small.samples.length).toBe(1);
});

test('the wait for free disk space ends when its AbortSignal is aborted', async () => {
  const { space, stop } = spaceOf(Array.from({ length: 1_000_000 }, () => 0));
  const waiting = space.enough();
  stop.abort();
  await expect(waiting).rejects.toMatchObject({ reason: 'stopped' });
});

test('a member pauses an incoming snapshot while its free disk space is low', async () => {
  const { space, logged, samples } = spaceOf([500 * MIB, 30 * MIB, 29 * MIB, 31 * MIB, 39 * MIB, 40 * MIB, 0]);
  await space.enoughForState(0);
  await space.enoughForState(30 * MIB);
  await space.enoughForState(30 * MIB);
  expect(logged[1]).toEqual({ dataDir: '/data', freeBytes: 29 * MIB, neededBytes: 30 * MIB });
  await space.enoughForState(5_000 * MIB);
  expect(samples.length).toBe(1);
});

test('a member rejects a snapshot that does not fit on disk, and delays the next one until more space is free', async () => {
  const full = Array.from({ length: 10 }, () => 20 * MIB);
  const { space, samples } = spaceOf([60 * MIB, ...full, 60 * MIB, 75 * MIB, 76 * MIB, 0]);
  await space.enoughForState(0);
  await expect(space.enoughForState(40 * MIB)).rejects.toMatchObject({ name: 'SnapshotError', code: 'NO_SPACE' });
  await space.enoughForState(0);
  expect(samples.length).toBe(1);
});
