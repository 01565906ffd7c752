/**
 * Metrics of queues and of stuck work, which stay available while their clients are dead. They are
 * totals: names are not labels, because their number is unbounded and /metrics needs no login. Only the leader reports them.
 */
import type { WorkReport } from '../member/work/work-monitor.ts';
import { PROBLEM_CODES, type Problem } from '../member/work/work-state.ts';
import { BRIEF_CACHE_MS, CachedValue } from './cached-value.ts';
import { byLabel, type MetricSet } from './metric-set.ts';
import type { Sources } from './sources.ts';

export function addWorkMetrics(metrics: MetricSet, { node, work }: Sources): void {
  const cached = new CachedValue(() => work.report(), BRIEF_CACHE_MS);
  const add = (name: string, help: string, read: (report: WorkReport) => ReturnType<typeof byLabel<number>>): void =>
    metrics.gauges(name, help, async () => {
      const report = node.core.role === 'leader' ? await cached.value() : undefined;
      return report === undefined ? [] : read(report);
    });
  const byProblem = (name: string, help: string, read: (problems: readonly Problem[]) => number): void =>
    add(name, help, ({ stuck }) =>
      PROBLEM_CODES.map((problem) => [{ problem }, read(stuck.filter(({ code }) => code === problem))]),
    );
  add('quorate_work_jobs', 'Jobs in all queues, by state.', ({ jobs }) => byLabel('state', jobs));
  byProblem('quorate_work_stuck', 'Locks, elections and other recipes with a problem.', ({ length }) => length);
  byProblem(
    'quorate_work_stuck_items',
    'Requests, terms, runs, jobs, groups, feeds, partitions, items or workers that a problem affects.',
    (problems) => problems.reduce((sum, { count }) => sum + count, 0),
  );
  byProblem('quorate_work_stuck_seconds', 'Longest duration of a problem.', (problems) =>
    problems.reduce((most, { ageMs }) => Math.max(most, ageMs / 1000), 0),
  );
}
