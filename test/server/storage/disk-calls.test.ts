import { expect, it } from 'vitest';
import { DiskCalls } from '../../../server/storage/disk-calls.ts';
import type { EngineBinding } from '../../../server/storage/engine/engine-binding.ts';
import { GuardedEngine } from '../../../server/storage/engine/guarded-engine.ts';

const idle: EngineBinding = {
  name: 'memory',
  open: async () => undefined,
  close: async () => undefined,
  write: async () => undefined,
  getMany: async (keys) => keys.map(() => undefined),
  iterate: () => ({ next: async () => [], close: async () => undefined }),
  compactRange: async () => undefined,
  allocatedBytes: async () => 0,
  checkFiles: async () => undefined,
};

it('disk I/O monitoring reports the age of the oldest pending write until it succeeds or fails', async () => {
  let now = 5;
  const calls = new DiskCalls({ now: () => now });
  const writes = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const ends = writes.map(({ promise }) => promise);
  const engine = new GuardedEngine({ ...idle, write: () => ends.shift() ?? Promise.resolve() }, { calls });
  await engine.open();
  expect(calls.longestMs).toBe(0);
  const write = (): Promise<void> =>
    engine.write([{ type: 'put', key: Buffer.from('k'), value: Buffer.from('v') }], { sync: true });
  const first = write();
  await Promise.resolve();
  now = 70_005;
  expect(calls.longestMs).toBe(70_000);
  writes[0]?.resolve();
  await first;
  expect(calls.longestMs).toBe(0);
  const second = write();
  await Promise.resolve();
  now += 3;
  expect(calls.longestMs).toBe(3);
  writes[1]?.reject(new Error('the disk is gone'));
  await expect(second).rejects.toThrow('the disk is gone');
  expect(calls.longestMs).toBe(0);
});

it('disk I/O monitoring reports the age of a pending read', async () => {
  let now = 5;
  const calls = new DiskCalls({ now: () => now });
  const answer = Promise.withResolvers<readonly undefined[]>();
  const engine = new GuardedEngine({ ...idle, getMany: () => answer.promise }, { calls });
  await engine.open();
  const read = engine.get(Buffer.from('k'));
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
  const write = calls.write(slow.promise, true);
  now = 30;
  slow.resolve();
  await write;
  await calls.write(Promise.resolve(), false);
  await expect(calls.write(Promise.reject(new Error('full')), true)).rejects.toThrow('full');
  expect(reported).toEqual(['30 true', '0 false']);
});
