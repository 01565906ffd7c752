import { expect, it } from 'vitest';
import { Space } from '../../../../server/member/maintenance/space.js';

const MIB = 1024 * 1024;

/** Simulates `bytes` of data on a 10,000 MiB disk. The engine frees deleted data only on `reclaim`. */
function spaceWith(bytes: number, quotaBytes = 0) {
  const disk = { free: 10_000 * MIB - bytes, size: 10_000 * MIB };
  const machine = { bytes, hasCompactionWork: false };
  const node = { machine, status: () => ({ logBytes: 0 }), trimTail: () => undefined, written: async () => undefined };
  const store = {
    async reclaim() {
      disk.free = disk.size - machine.bytes;
    },
  };
  const space = new Space({ node: node as never, quotaBytes, disk: async () => ({ ...disk }), store });
  const look = async (): Promise<void> => {
    for (let time = 0; time < 10; time += 1) await space.check();
  };
  return { space, machine, look };
}

it('has the engine free space until there is enough, however little is deleted at a time', async () => {
  const { space, machine, look } = spaceWith(9_000 * MIB);
  await look();
  expect(space.hasEnough).toBe(false);
  while (!space.hasEnough && machine.bytes > 0) {
    machine.bytes -= 200 * MIB;
    await look();
  }
  expect(machine.bytes).toBe(7_800 * MIB);
});

it('is enough below the quota on a disk that was never full', async () => {
  const { space, machine, look } = spaceWith(8_500 * MIB, 8_500 * MIB);
  await look();
  expect(space.hasEnough).toBe(false);
  machine.bytes = 7_600 * MIB;
  await look();
  expect(space.hasEnough).toBe(true);
});

it('comes to the end of the memory before the process does, also between two measurements', async () => {
  const machine = {
    bytes: 100 * MIB,
    liveBytes: 100 * MIB,
    keyCount: 100,
    oldVersions: 0,
    hasCompactionWork: false,
  };
  let heap = { usedBytes: 500 * MIB, limitBytes: 1_000 * MIB };
  const store = { reclaim: async () => undefined };
  const node = { machine, isServing: true };
  const space = new Space({ node: node as never, quotaBytes: 0, heap: () => heap, store });
  await space.check();
  expect(space.heapShare).toBeCloseTo(0.625);
  machine.liveBytes += 300 * MIB;
  await space.check();
  expect([space.heapShare, space.hasEnough]).toEqual([1, false]);
  // Most of the measured heap turns out to be garbage.
  heap = { ...heap, usedBytes: 700 * MIB };
  await space.check();
  expect([space.heapShare, space.hasEnough]).toEqual([0.875, true]);
});

it('does not take the memory of two states for that of one, while a snapshot takes the place of the present state', async () => {
  const node = {
    machine: { bytes: 400 * MIB, liveBytes: 400 * MIB, keyCount: 100, oldVersions: 0 },
    isServing: true,
  };
  let heap = { usedBytes: 500 * MIB, limitBytes: 1_000 * MIB };
  const store = { reclaim: async () => undefined };
  const space = new Space({ node: node as never, quotaBytes: 0, heap: () => heap, store });
  await space.check();
  node.isServing = false;
  heap = { ...heap, usedBytes: 700 * MIB };
  await space.check();
  expect(space.heapShare).toBeCloseTo(0.625);
  heap = { ...heap, usedBytes: 900 * MIB };
  Object.assign(node, {
    machine: { bytes: 420 * MIB, liveBytes: 420 * MIB, keyCount: 100, oldVersions: 0 },
    isServing: true,
  });
  await space.check();
  expect(space.heapShare).toBeCloseTo(0.65);
  heap = { ...heap, usedBytes: 880 * MIB };
  await space.check();
  expect(space.heapShare).toBeCloseTo(1.1);
});

it('leaves memory for a request that deletes many small keys, and knows at once that a compaction frees some', async () => {
  const machine = { bytes: 20 * MIB, liveBytes: 20 * MIB, keyCount: 400_000, oldVersions: 0 };
  const heap = { usedBytes: 100 * MIB, limitBytes: 200 * MIB };
  const store = { reclaim: async () => undefined };
  const space = new Space({ node: { machine, isServing: true } as never, quotaBytes: 0, heap: () => heap, store });
  await space.check();
  expect(space.heapShare).toBeGreaterThan(1);
  Object.assign(machine, { liveBytes: 10 * MIB, keyCount: 200_000, oldVersions: 0 });
  expect(space.hasEnough).toBe(true);
});

it('counts old versions toward the heap between two measurements, and frees them with a compaction', async () => {
  const machine = { bytes: 500 * MIB, liveBytes: 100, keyCount: 1, oldVersions: 10_000_000 };
  const heap = { usedBytes: 400 * MIB, limitBytes: 1_000 * MIB };
  const store = { reclaim: async () => undefined };
  const space = new Space({ node: { machine, isServing: true } as never, quotaBytes: 0, heap: () => heap, store });
  await space.check();
  expect(space.heapShare).toBeCloseTo(0.5);
  machine.oldVersions = 24_000_000;
  expect(space.heapShare).toBeGreaterThan(1);
  machine.oldVersions = 10_000_000;
  expect(space.hasEnough).toBe(true);
});

it('has the memory measured once more where it only seemed full', async () => {
  const machine = { bytes: 200 * MIB, liveBytes: 20 * MIB, keyCount: 100, oldVersions: 0 };
  let heap = { usedBytes: 900 * MIB, limitBytes: 1_000 * MIB };
  let measured = 0;
  const measureHeap = (): void => {
    measured += 1;
    heap = { ...heap, usedBytes: 100 * MIB };
  };
  const store = { reclaim: async () => undefined };
  const node = { machine, isServing: true } as never;
  const space = new Space({ node, quotaBytes: 0, heap: () => heap, measureHeap, store });
  for (let looks = 0; looks < 100; looks += 1) await space.check();
  expect([measured, space.hasEnough]).toEqual([0, false]);
  for (let looks = 0; looks < 400; looks += 1) await space.check();
  expect([measured, space.hasEnough]).toEqual([1, true]);
});

it('refuses nothing because of what the program around a member has in memory', async () => {
  const machine = { bytes: 1 * MIB, liveBytes: 1 * MIB, keyCount: 1_000, oldVersions: 0 };
  const heap = { usedBytes: 950 * MIB, limitBytes: 1_000 * MIB };
  const store = { reclaim: async () => undefined };
  const space = new Space({ node: { machine, isServing: true } as never, quotaBytes: 0, heap: () => heap, store });
  await space.check();
  expect([space.heapShare, space.hasEnough]).toEqual([0, true]);
});
