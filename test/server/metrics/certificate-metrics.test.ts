import { expect, it } from 'vitest';
import { addCertificateMetrics } from '../../../server/metrics/metrics-page.js';
import { MetricSet } from '../../../server/metrics/metric-set.js';
import { parsePage } from '../../deploy/monitoring/scrape.js';

it('the certificate metric reports the current expiry time for each TLS port', async () => {
  const metrics = new MetricSet();
  const client = { endsAt: 5_000 };
  addCertificateMetrics(metrics, { client, peer: undefined });
  client.endsAt = 7_000;
  const { types, series } = parsePage(await metrics.text());
  expect([...series]).toEqual([['quorate_certificate_end_time_seconds{port="client"}', 7]]);
  expect(types.get('quorate_certificate_end_time_seconds')).toBe('gauge');
});
