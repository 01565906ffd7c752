import { expect, it, vi } from 'vitest';
import { HeapAccount } from '../../../server/lib/heap-account.js';
import { GcStats, occupiedHeapBytes } from '../../../server/metrics/gc-stats.js';

it('GcStats reports the live heap size to HeapAccount after a full garbage collection', async () => {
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
