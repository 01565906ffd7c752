import { expect, it } from 'vitest';
import { addCertificateMetrics } from '../../../server/metrics/metrics-page.ts';
import { MetricSet } from '../../../server/metrics/metric-set.ts';
import { parsePage } from '../../deploy/monitoring/scrape.ts';

it('the certificate metric reports the current expiry time for each TLS port', async () => {
  const metrics = new MetricSet();
  const client = { endsAt: 5_000 };
  addCertificateMetrics(metrics, { client, peer: undefined });
  client.endsAt = 7_000;
  const { types, series } = parsePage(await metrics.text());
  expect([...series]).toEqual([['quorate_certificate_end_time_seconds{port="client"}', 7]]);
  expect(types.get('quorate_certificate_end_time_seconds')).toBe('gauge');
});

it('an advisory about the certificates of both ports is one series', async () => {
  const metrics = new MetricSet();
  const advisory = { code: 'certificate-changes' };
  addCertificateMetrics(metrics, { client: undefined, peer: undefined, advisories: () => [advisory, advisory] });
  const lines = (await metrics.text()).split('\n').filter((line) => line.startsWith('quorate_'));
  expect(lines).toEqual(['quorate_certificate_advisory{problem="certificate-changes"} 1']);
});
