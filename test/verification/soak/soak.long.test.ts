/** The short form of `npm run soak`. It ends after a count of work, and checks no duration or size. */
import { expect, it } from 'vitest';
import { soak } from './soak.ts';
import { failuresOf } from './verdict.ts';

it('in a soak test with restarts, an application gets no error while the MVCC history grows to twice the heap size', async () => {
  const progress = ({ counts }: { counts: Readonly<Record<string, number>> }): number =>
    (counts['orders'] ?? 0) / 4_500;
  const result = await soak({ heapMib: 96, items: 48, checkouts: 16, orderMsMin: 0, restarts: 3, progress });
  expect(failuresOf(result)).toEqual([]);
  expect(result.restarts).toHaveLength(3);
  expect(result.samples.at(-1)?.historyMultiple).toBeGreaterThan(2);
}, 1_200_000);
