import { expect, it, vi } from 'vitest';
import { HeapAccount } from '../../../server/lib/heap-account.ts';
import { GcStats, occupiedHeapBytes } from '../../../server/metrics/gc-stats.ts';

it("after a full garbage collection, the member's memory accounting receives the measured live heap size", async () => {
  const heap = new HeapAccount();
  const measured = vi.spyOn(heap, 'measured');
  const collections = new GcStats(heap);
  collections.start();
  collections.collect();
  expect(measured).toHaveBeenLastCalledWith(collections.keptBytes);
  expect(collections.keptBytes).toBeGreaterThan(1_000_000);
  expect(collections.keptBytes).toBeLessThan(occupiedHeapBytes());
  // The observer reports the same collection again.
  await expect.poll(() => measured.mock.calls.length).toBeGreaterThan(1);
  collections.stop();
});
