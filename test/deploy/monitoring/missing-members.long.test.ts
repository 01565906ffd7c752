/** A member without a pod is no Prometheus target, so only the leader's connections show that it is missing. */
import { it } from 'vitest';
import { requirePeer } from '../../harness/etcd.ts';
import { runRuleTest } from './rule-test.ts';

it.skipIf(!requirePeer('promtool'))(
  'the alert QuorateMemberMissing fires for a disconnected member unless Prometheus already reports it as down',
  async () => {
    const cluster = (job: string, isConnected: number, isUp: number) => [
      { series: `up{job="${job}",instance="m1"}`, values: '1x10' },
      { series: `up{job="${job}",instance="m2"}`, values: `${isUp}x10` },
      { series: `etcd_server_is_leader{job="${job}",instance="m1"}`, values: '1x10' },
      { series: `etcd_network_active_peers{job="${job}",instance="m1",Remote="b2"}`, values: `${isConnected}x10` },
    ];
    await runRuleTest({
      input_series: [
        ...cluster('quorate-missing', 0, 1),
        ...cluster('quorate-down', 0, 0),
        ...cluster('quorate-ok', 1, 1),
      ],
      promql_expr_test: [
        {
          expr: 'group by (job) (ALERTS{alertname="QuorateMemberMissing",alertstate="firing"})',
          eval_time: '8m',
          exp_samples: [{ labels: '{job="quorate-missing"}', value: 1 }],
        },
      ],
    });
  },
);
