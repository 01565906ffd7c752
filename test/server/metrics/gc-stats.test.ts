import { expect, it } from 'vitest';
import { GcStats } from '../../../server/metrics/gc-stats.js';

it('measures what a full garbage collection leaves', async () => {
  const collections = new GcStats();
  collections.start();
  collections.collect();
  await expect.poll(() => collections.heap).toBeDefined();
  const first = collections.heap;
  expect(first?.usedBytes).toBeGreaterThan(1_000_000);
  expect(first?.usedBytes).toBeLessThan(first?.limitBytes ?? 0);
  collections.collect();
  await expect.poll(() => collections.heap).not.toBe(first);
  collections.stop();
});
