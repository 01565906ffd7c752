/** Releases of the same name have the same job name in every namespace. Alerts and panels must not merge them. */
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { requirePeer } from '../../harness/etcd.ts';
import { expressionsIn } from './alerts.ts';
import { runRuleTest } from './rule-test.ts';

const monitoring = resolve(import.meta.dirname, '../../../deploy/monitoring');

function members(metric: string, namespace: string, values: readonly number[]): object[] {
  return values.map((value, place) => ({
    series: `${metric}{job="quorate-etcd",namespace="${namespace}",instance="${namespace}-${place}"}`,
    values: `${value}+0x10`,
  }));
}

it.runIf(requirePeer('promtool')).each([
  ['etcd_server_has_leader', [0, 0, 0]],
  ['up', [1, 0, 0]],
])(
  'a healthy cluster in another namespace does not suppress the alert QuorateNoLeader (metric %s, values %j)',
  async (metric, values) => {
    const expr = 'count by (alertname, namespace) (ALERTS{alertstate="firing",alertname!="QuorateMemberDown"})';
    const firing = { labels: '{alertname="QuorateNoLeader",namespace="production"}', value: 1 };
    await runRuleTest({
      input_series: [...members(metric, 'production', values), ...members(metric, 'staging', [1, 1, 1])],
      promql_expr_test: [{ expr, eval_time: '10m', exp_samples: [firing] }],
    });
  },
);

it('every aggregation and join in the Prometheus alert rules keeps the namespace label', async () => {
  const expressions = await expressionsIn(join(monitoring, 'quorate-alerts.yaml'));
  const groupings = expressions.join().match(/\b(by|on) \(.*?\)/g);
  expect(groupings?.filter((labels) => !labels.includes('namespace'))).toEqual([]);
});

it('every query of the Grafana dashboard is limited to one Kubernetes namespace', async () => {
  const text = await readFile(join(monitoring, 'locks-and-sessions.json'), 'utf8');
  expect(text.match(/"expr": .*/g)?.filter((query) => !query.includes('$namespace'))).toEqual([]);
  expect(JSON.parse(text).templating.list).toContainEqual(expect.objectContaining({ name: 'namespace' }));
});
