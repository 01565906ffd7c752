import { expect, it, vi } from 'vitest';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { Space } from '../../../../server/member/maintenance/space.ts';
import { NO_SIZE } from '../../../../server/state/mvcc/store-size.ts';

const MIB = 1024 * 1024;

/** Simulates `bytes` of data on a 10,000 MiB disk. The engine frees deleted data only on `reclaim`. */
function spaceWith(bytes: number, quotaBytes = 0) {
  const disk = { free: 10_000 * MIB - bytes, size: 10_000 * MIB };
  const machine = { bytes, hasCompactionWork: false, members: () => [], stuckHistory: NO_SIZE };
  const node = { machine, status: () => ({ logBytes: 0 }), trimTail: async () => undefined };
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

it.each([
  { freeMib: 14.5, logHeadroomBytes: 4 * MIB, isFull: false },
  { freeMib: 13.5, logHeadroomBytes: 4 * MIB, isFull: true },
  { freeMib: 13.5, logHeadroomBytes: 0, isFull: false },
])('a disk is full unless it has room for a flush and the next segments of the log: %o', async (row) => {
  const machine = { bytes: 8 * MIB, hasCompactionWork: false, stuckHistory: NO_SIZE };
  const node = { id: 1n, leader: 2n, machine, status: () => ({ logBytes: 2 * MIB }), trimTail: async () => undefined };
  const disk = async () => ({ free: row.freeMib * MIB, size: 64 * MIB });
  const store = { reclaim: async () => undefined };
  const space = new Space({ node: node as never, quotaBytes: 0, disk, store, logHeadroomBytes: row.logHeadroomBytes });
  for (let checks = 0; checks < 2; checks += 1) await space.check();
  expect(space.isDiskFull).toBe(row.isFull);
  expect(space.describe()).toMatchObject({ neededBytes: 10 * MIB + row.logHeadroomBytes });
});

it('the store reclaims space only after it has received the trim of the log', async () => {
  const trim = Promise.withResolvers<void>();
  const machine = { bytes: 8 * MIB, hasCompactionWork: false, stuckHistory: NO_SIZE };
  const node = { id: 1n, leader: 2n, machine, status: () => ({ logBytes: 0 }), trimTail: () => trim.promise };
  const store = { reclaim: vi.fn<() => Promise<void>>(async () => undefined) };
  const disk = async () => ({ free: MIB, size: 64 * MIB });
  await new Space({ node: node as never, quotaBytes: 0, disk, store }).check();
  await new Promise(setImmediate);
  expect(store.reclaim).not.toHaveBeenCalled();
  trim.resolve();
  await new Promise(setImmediate);
  expect(store.reclaim).toHaveBeenCalledOnce();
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
