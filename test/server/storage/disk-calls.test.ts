import { expect, it } from 'vitest';
import { DiskCalls } from '../../../server/storage/disk-calls.ts';

it('disk I/O monitoring reports the age of the oldest pending write until it succeeds or fails', async () => {
  let now = 5;
  const calls = new DiskCalls({ now: () => now });
  const writes = [Promise.withResolvers<void>(), Promise.withResolvers<void>()] as const;
  expect(calls.longestMs).toBe(0);
  const first = calls.write(writes[0].promise, 1, true);
  now = 70_005;
  expect(calls.longestMs).toBe(70_000);
  writes[0].resolve();
  await first;
  expect(calls.longestMs).toBe(0);
  const second = calls.write(writes[1].promise, 1, true);
  now += 3;
  expect(calls.longestMs).toBe(3);
  writes[1].reject(new Error('the disk is gone'));
  await expect(second).rejects.toThrow('the disk is gone');
  expect(calls.longestMs).toBe(0);
});

it('disk I/O monitoring reports the age of a pending read', async () => {
  let now = 5;
  const calls = new DiskCalls({ now: () => now });
  const answer = Promise.withResolvers<readonly undefined[]>();
  const read = calls.watch(answer.promise);
  now = 70_005;
  expect(calls.longestMs).toBe(70_000);
  answer.resolve([undefined]);
  await read;
  expect(calls.longestMs).toBe(0);
});

it('disk I/O monitoring reports the duration and sync flag of each successful write', async () => {
  let now = 0;
  const reported: string[] = [];
  const calls = new DiskCalls({ now: () => now }, (ms, isSynced) => reported.push(`${ms} ${isSynced}`));
  const slow = Promise.withResolvers<void>();
  const write = calls.write(slow.promise, 1, true);
  now = 30;
  slow.resolve();
  await write;
  await calls.write(Promise.resolve(), 1, false);
  await expect(calls.write(Promise.reject(new Error('full')), 1, true)).rejects.toThrow('full');
  expect(reported).toEqual(['30 true', '0 false']);
});
