/** Metrics for the results of the /health and /readyz probes. */
import type { Check, Health } from '../member/health.ts';
import type { MetricSet } from './metric-set.ts';

type Result = 'success' | 'error';

/** Wraps `health` so that the result of every probe is counted in `metrics`. */
export function measuredHealth(metrics: MetricSet, health: Health): Health {
  const results = new Map<string, Record<Result, number>>();
  // Export zeros before the first probe, because an alert on a missing series never fires.
  for (const { name } of health.checks()) results.set(name, { success: 0, error: 0 });
  let successes = 0;
  let failures = 0;
  metrics.counter('etcd_server_health_success', 'Successful /health checks.', () => successes);
  metrics.counter('etcd_server_health_failures', 'Failed /health checks.', () => failures);
  metrics.gauges('etcd_server_healthcheck', 'Result of each /readyz check: 1 if it passes.', () =>
    health.checks().map(({ name, problem }) => [healthLabels(name), Number(problem === undefined)] as const),
  );
  metrics.counters('etcd_server_healthchecks_total', '/readyz checks run, by name and result.', () =>
    [...results].flatMap(([name, counts]) =>
      Object.entries(counts).map(([status, count]) => [{ ...healthLabels(name), status }, count] as const),
    ),
  );
  return {
    checks(): readonly Check[] {
      const checks = health.checks();
      for (const { name, problem } of checks) {
        const counts = results.get(name);
        if (counts !== undefined) counts[problem === undefined ? 'success' : 'error'] += 1;
      }
      return checks;
    },
    async readProblem(...args) {
      const problem = await health.readProblem(...args);
      if (problem === undefined) successes += 1;
      else failures += 1;
      return problem;
    },
  };
}

function healthLabels(name: string): Readonly<Record<'type' | 'name', string>> {
  return { type: 'readyz', name };
}
