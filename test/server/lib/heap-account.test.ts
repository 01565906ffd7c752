import { describe, expect, it } from 'vitest';
import { HeapAccount, HeapError } from '../../../server/lib/heap-account.ts';
import { roomFor, shareOf } from '../../../server/lib/memory-budget.ts';

const MIB = 1024 * 1024;

function accountWith(stateMib: number, deletableKeys = 0) {
  const state = { heapBytes: stateMib * MIB, deletableKeys };
  const heap = new HeapAccount(1_000 * MIB);
  heap.track(() => state);
  return { heap, state };
}

describe("HeapAccount (a member's estimate of its heap usage)", () => {
  it('adds the growth of the state machine to the last heap measurement', () => {
    const { heap, state } = accountWith(100);
    heap.measured(500 * MIB);
    expect(shareOf(heap)).toBeCloseTo(0.625);
    state.heapBytes += 300 * MIB;
    expect(shareOf(heap)).toBe(1);
  });

  it('uses the lowest recent measurement, so that uncollected garbage is not counted', () => {
    const { heap } = accountWith(400);
    for (const mib of [700, 480, 790]) heap.measured(mib * MIB);
    expect(heap.retainedBytes).toBe(480 * MIB);
    for (const mib of [600, 620]) heap.measured(mib * MIB);
    expect(heap.retainedBytes).toBe(600 * MIB);
  });

  it('does not count the temporary memory of a large delete as retained data', () => {
    const { heap, state } = accountWith(500, 500_000);
    heap.track(
      () => state,
      () => true,
    );
    heap.measured(720 * MIB);
    expect(heap.retainedBytes).toBe(516 * MIB);
  });

  it('reports a full heap from the estimated data size, even if the measured usage is much lower', () => {
    const { heap } = accountWith(800);
    heap.measured(420 * MIB);
    expect(shareOf(heap)).toBeGreaterThan(1);
  });

  it('reports a full heap earlier if there are many keys, to leave room for deleting them at once', () => {
    expect(shareOf(accountWith(700).heap)).toBeLessThan(1);
    expect(shareOf(accountWith(700, 500_000).heap)).toBeGreaterThan(1);
  });

  it('does not report a full heap if the host application, not the embedded member, fills it', () => {
    const { heap } = accountWith(1);
    heap.measured(950 * MIB);
    expect(shareOf(heap)).toBeLessThan(0.1);
  });

  it('gives locks a higher memory limit than key-value data, and client sessions the highest', () => {
    const { heap } = accountWith(800 - 16);
    expect((['data', 'coordination', 'access'] as const).map((use) => roomFor(use, heap) / MIB)).toEqual([20, 40, 50]);
  });

  it('lets requests reserve at most the free heap, and never more than half of the whole heap', () => {
    expect(accountWith(0).heap.reservableBytes).toBe(500 * MIB);
    const { heap } = accountWith(800 - 16);
    heap.hold(150 * MIB);
    expect([heap.reservableBytes, heap.freeBytes]).toEqual([180 * MIB, 30 * MIB]);
    heap.release(150 * MIB);
    expect(heap.freeBytes).toBe(180 * MIB);
  });

  it('counts memory held on behalf of clients toward the heap limit that raises the NOSPACE alarm', () => {
    const { heap } = accountWith(700 - 16);
    expect([heap.tryRetain(151 * MIB), heap.tryRetain(100 * MIB), shareOf(heap)]).toEqual([false, true, 1]);
    heap.dismiss(100 * MIB);
    expect(heap.retainedBytes).toBe(700 * MIB);
  });

  it('guarantees a minimum of memory to connections and requests even if stored data fills the heap', () => {
    const { heap } = accountWith(860 - 16, 300_000);
    expect([heap.freeBytes < 0, heap.hasRoomForRequest(5 * MIB, 'low')]).toEqual([true, true]);
    const { heap: overfull } = accountWith(910 - 16);
    expect([overfull.tryRetain(9 * MIB), overfull.tryRetain(2 * MIB)]).toEqual([true, false]);
  });

  it('refuses to load stored data only if both the estimated and the measured usage are too high', () => {
    const heap = new HeapAccount(64 * MIB);
    const accepted = roomFor('access', heap);
    expect(() => heap.assertLoadable(accepted, () => 64 * MIB)).not.toThrow();
    expect(() => heap.assertLoadable(100 * MIB, () => 20 * MIB)).not.toThrow();
    expect(() => heap.assertLoadable(45 * MIB, () => 60 * MIB)).toThrow(HeapError);
  });
});
