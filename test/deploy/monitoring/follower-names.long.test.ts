/** The leader reports a lagging follower only by its ID. The alert must translate that ID into an instance address. */
import { it } from 'vitest';
import { requirePeer } from '../../harness/etcd.ts';
import { runRuleTest } from './rule-test.ts';

const job = 'quorate-etcd';

it.skipIf(!requirePeer('promtool'))(
  'the alert for a lagging follower shows its address if known, and otherwise its ID',
  async () => {
    const labels = { job, instance: 'm1:2381', severity: 'warning' };
    const alert = (id: string, name: string) => ({
      exp_labels: { ...labels, To: id },
      exp_annotations: {
        summary: `Member ${name} is 3.5k log entries behind, and the lag is growing.`,
        description: `Check the follower's disk and its network connection to the leader. \`quoratectl members ls\` shows which member has the ID ${id}.`,
      },
    });
    const lag = (id: string) => ({
      series: `quorate_follower_lag_entries{job="${job}",instance="m1:2381",To="${id}"}`,
      values: '1000+100x40',
    });
    await runRuleTest({
      input_series: [
        lag('b2'),
        lag('c3'),
        { series: `etcd_server_id{job="${job}",instance="m2:2381",server_id="b2"}`, values: '1x40' },
        { series: `etcd_server_id{job="${job}",namespace="other",instance="y:2381",server_id="c3"}`, values: '1x40' },
        { series: `etcd_server_id{job="other",instance="x:2381",server_id="c3"}`, values: '1x40' },
      ],
      alert_rule_test: [
        {
          eval_time: '30m',
          alertname: 'QuorateFollowerFallsBehind',
          exp_alerts: [alert('b2', 'm2:2381'), alert('c3', 'c3')],
        },
      ],
    });
  },
);
