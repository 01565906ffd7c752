import { expect, it } from 'vitest';
import { CallStats } from '../../../server/stats/call-stats.ts';
import { Traffic } from '../../../server/stats/traffic.ts';
import { addCallMetrics } from '../../../server/metrics/call-metrics.ts';
import { MetricSet } from '../../../server/metrics/metric-set.ts';
import { parsePage } from '../../deploy/monitoring/scrape.ts';

it('quorate_session_requests_total counts done, canceled, refused and failed requests separately', async () => {
  const calls = new CallStats();
  const metrics = new MetricSet();
  addCallMetrics(metrics, calls, new Traffic());
  const origin = { address: () => '' };
  // OK, Canceled, NotFound and Unavailable.
  for (const status of [0, 1, 1, 5, 14]) calls.request('grant_await').end(status, 1, true, 0, origin);
  const { series } = parsePage(await metrics.text());
  const counts = ['done', 'canceled', 'refused', 'failed'].map((outcome) =>
    series.get(`quorate_session_requests_total{op="grant_await",outcome="${outcome}"}`),
  );
  expect(counts).toEqual([1, 2, 1, 1]);
});
