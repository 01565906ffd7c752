import { expect, it, onTestFinished } from 'vitest';
import { systemClock as clock } from '../../../server/lib/clock.ts';
import { HeapAccount } from '../../../server/lib/heap-account.ts';
import { silentLogger as logger } from '../../../server/lib/logger.ts';
import { MetricsPage } from '../../../server/metrics/metrics-page.ts';
import { Stats } from '../../../server/stats/stats.ts';

it('concurrent metrics scrapes share one response, and a later scrape gets a new one', async () => {
  const certificates = { client: undefined, peer: undefined };
  const page = new MetricsPage({
    heap: new HeapAccount(),
    stats: new Stats(clock),
    writtenBytes: () => 0,
    certificates,
    clock,
    logger,
  });
  onTestFinished(() => page.stop());
  const [first, second] = await Promise.all([page.answer(), page.answer()]);
  expect(first.status).toBe(200);
  expect(second).toBe(first);
  expect(await page.answer()).not.toBe(first);
});
