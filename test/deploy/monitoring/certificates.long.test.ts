/** Tests the certificate expiry alert with promtool, including after the expired certificate makes scrapes fail. */
import { it } from 'vitest';
import { requirePeer } from '../../harness/etcd.ts';
import { runRuleTest } from './rule-test.ts';

const DAY_SECONDS = 86_400;

it.skipIf(!requirePeer('promtool'))(
  'the Prometheus alert for an expiring certificate keeps firing after the certificate has expired',
  async () => {
    const labels = { job: 'quorate-etcd', instance: 'm1', port: 'client' };
    const alertAt = (eval_time: string, text: string) => ({
      eval_time,
      alertname: 'QuorateCertificateEnds',
      exp_alerts: [
        {
          exp_labels: { ...labels, severity: 'critical' },
          exp_annotations: {
            summary: `The certificate of m1 for its client port ${text}`,
            description:
              'Renew the certificate, or its CA if that expires first. The member reloads the files automatically.',
          },
        },
      ],
    });
    const series = `quorate_certificate_end_time_seconds{job="${labels.job}",instance="m1",port="client"}`;
    const test = {
      // The certificate expires after two hours, and the scrapes stop at that time.
      input_series: [{ series, values: `${DAY_SECONDS / 12}x120 stale` }],
      alert_rule_test: [
        alertAt('1h', 'expires in 1h 0m 0s. New connections will then fail.'),
        alertAt('3h', 'has expired. New connections fail.'),
      ],
    };
    await runRuleTest(test);
  },
);

it.skipIf(!requirePeer('promtool'))('an alert announces the change of a generated certificate', async () => {
  const series = 'quorate_certificate_advisory{instance="m1",problem="certificate-changes"}';
  const alert = {
    exp_labels: { instance: 'm1', problem: 'certificate-changes', severity: 'warning' },
    exp_annotations: {
      summary: 'Member m1 will present a new generated certificate.',
      description: 'If clients trust a copy of its cert.pem, replace the copy. `quoratectl doctor` shows the date.',
    },
  };
  await runRuleTest({
    input_series: [{ series, values: '1x10' }],
    alert_rule_test: [{ eval_time: '5m', alertname: 'QuorateCertificateChanges', exp_alerts: [alert] }],
  });
});
