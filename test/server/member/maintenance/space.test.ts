import { expect, it } from 'vitest';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { Space } from '../../../../server/member/maintenance/space.ts';
import { NO_SIZE } from '../../../../server/state/mvcc/store-size.ts';

const MIB = 1024 * 1024;

/** Simulates `bytes` of data on a 10,000 MiB disk. The engine frees deleted data only on `reclaim`. */
function spaceWith(bytes: number, quotaBytes = 0) {
  const disk = { free: 10_000 * MIB - bytes, size: 10_000 * MIB };
  const machine = { bytes, hasCompactionWork: false, members: () => [], stuckHistory: NO_SIZE };
  const node = { machine, status: () => ({ logBytes: 0 }), trimTail: () => undefined, written: async () => undefined };
  const store = {
    async reclaim() {
      disk.free = disk.size - machine.bytes;
    },
  };
  const space = new Space({ node: node as never, quotaBytes, disk: async () => ({ ...disk }), store });
  const runChecks = async (): Promise<void> => {
    for (let time = 0; time < 10; time += 1) await space.check();
  };
  return { space, machine, runChecks };
}

it('the free-space check fails on a full disk, and passes again once many small deletes have freed enough space', async () => {
  const { space, machine, runChecks } = spaceWith(9_000 * MIB);
  await runChecks();
  expect(space.hasEnough).toBe(false);
  while (!space.hasEnough && machine.bytes > 0) {
    machine.bytes -= 200 * MIB;
    await runChecks();
  }
  expect(machine.bytes).toBe(7_800 * MIB);
});

it('the free-space check fails above the storage quota, and passes again once usage is well below the quota', async () => {
  const { space, machine, runChecks } = spaceWith(8_500 * MIB, 8_500 * MIB);
  await runChecks();
  expect(space.hasEnough).toBe(false);
  machine.bytes = 7_600 * MIB;
  await runChecks();
  expect(space.hasEnough).toBe(true);
});

it('the free-space check measures the heap again when a stale measurement has long reported it as full', async () => {
  const machine = { bytes: 0, heapBytes: 200 * MIB, deletableKeys: 0, stuckHistory: NO_SIZE };
  const heap = new HeapAccount(1_000 * MIB);
  heap.track(() => machine);
  heap.measured(900 * MIB);
  let measured = 0;
  const measureHeap = (): void => {
    measured += 1;
    heap.measured(250 * MIB);
  };
  const store = { reclaim: async () => undefined };
  const space = new Space({ node: { machine } as never, quotaBytes: 0, heap, measureHeap, store });
  for (let checks = 0; checks < 100; checks += 1) await space.check();
  expect([measured, space.hasEnough]).toEqual([0, false]);
  for (let checks = 0; checks < 400; checks += 1) await space.check();
  expect([measured, space.hasEnough]).toEqual([1, true]);
});

it.each([
  { limit: 64, use: 'coordination', owned: 8, kept: 48, forced: 1, isFull: false },
  { limit: 64, use: 'session', owned: 8, kept: 48, forced: 1, isFull: false },
  { limit: 64, use: 'watchers', owned: 8, kept: 48, forced: 1, isFull: false },
  { limit: 64, use: 'coordination', owned: 8, kept: 53, forced: 1, isFull: true },
  { limit: 64, use: 'coordination', owned: 1, kept: 48, forced: 0, isFull: true },
  { limit: 1_024, use: 'coordination', owned: 128, kept: 768, forced: 0, isFull: true },
])('a full heap is confirmed before the alarm only if it is small and owners fill it: %o', async (row) => {
  const heapBytesOf = (use: string): number => (use === row.use ? row.owned * MIB : 0);
  const machine = { heapBytes: (row.limit / 4) * MIB, heapBytesOf, deletableKeys: 0, stuckHistory: NO_SIZE };
  const heap = new HeapAccount(row.limit * MIB);
  heap.track(() => machine);
  if (row.use === 'watchers') heap.tryRetain(row.owned * MIB);
  heap.measured(0.85 * row.limit * MIB);
  let forced = 0;
  const measureHeap = (): void => {
    forced += 1;
    heap.measured(row.kept * MIB);
  };
  const store = { reclaim: async () => undefined };
  const space = new Space({ node: { machine } as never, quotaBytes: 0, heap, measureHeap, store });
  for (let checks = 0; checks < 10; checks += 1) {
    await space.check();
    expect([forced, space.share('memory') >= 1]).toEqual([row.forced, row.isFull]);
  }
});
