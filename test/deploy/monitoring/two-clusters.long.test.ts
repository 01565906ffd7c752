import { it } from 'vitest';
import { requirePeer } from '../../harness/etcd.ts';
import { runRuleTest } from './rule-test.ts';

it.runIf(requirePeer('promtool')).each([
  ['quorate_cluster_provisional', 'QuorateClusterProvisional', '6m'],
  ['quorate_cluster_conflict', 'QuorateClusterConflict', '1m'],
  ['quorate_restart_files_damaged', 'QuorateMemberCannotRestart', '1m'],
])(
  'when a member sets the metric %s to 1, the alert %s fires for only that member within %s',
  async (metric, alert, time) => {
    const expr = 'count by (alertname, instance) (ALERTS{alertstate="firing"})';
    const firing = { labels: `{alertname="${alert}",instance="m1"}`, value: 1 };
    await runRuleTest({
      input_series: [0, 1].map((value) => ({ series: `${metric}{instance="m${value}"}`, values: `${value}+0x10` })),
      promql_expr_test: [{ expr, eval_time: time, exp_samples: [firing] }],
    });
  },
);
