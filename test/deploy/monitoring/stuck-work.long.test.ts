import { it } from 'vitest';
import { PROBLEM_CODES } from '../../../server/member/work/work-state.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { runRuleTest } from './rule-test.ts';

/** A healthy system can have these problems, as after a deploy or a bulk import, so they have no alert. */
const HINTS = ['run-interrupted', 'group-backlog', 'job-hung', 'schedule-pinned'] as const;
const ALERTING_CODES = PROBLEM_CODES.filter(
  (code): code is Exclude<typeof code, (typeof HINTS)[number]> => !HINTS.some((hint) => hint === code),
);
const ALERTS: Readonly<Record<(typeof ALERTING_CODES)[number], string>> = {
  'schedule-failing': 'QuorateScheduleFailing',
  'schedule-overdue': 'QuorateScheduleOverdue',
  'run-hung': 'QuorateRunHung',
  'dead-letters': 'QuorateDeadLetters',
  'no-consumer': 'QuorateQueueWithoutConsumer',
  'groups-blocked': 'QuorateGroupsBlocked',
  'queue-schedules-overdue': 'QuorateQueueSchedulesOverdue',
  'feed-stalled': 'QuorateFeedStalled',
  'outbox-held': 'QuorateOutboxHeld',
  'partitions-unowned': 'QuoratePartitionsUnowned',
  'partitions-failing': 'QuoratePartitionsFailing',
  'items-unowned': 'QuorateItemsUnowned',
  'items-failing': 'QuorateItemsFailing',
  'worker-suspect': 'QuorateWorkerSuspect',
  'election-failing': 'QuorateElectionFailing',
  'lock-blocked': 'QuorateLockBlocked',
  'work-stalled': 'QuorateWorkStalled',
};

it.runIf(requirePeer('promtool')).each(ALERTING_CODES)(
  'the alert for %s fires across a leader change, and not for a healthy cluster or a brief problem',
  async (problem) => {
    const series = (namespace: string, instance: string, values: string) => ({
      series: `quorate_work_stuck{problem="${problem}",job="quorate",namespace="${namespace}",instance="${instance}"}`,
      values,
    });
    const expr = 'group by (alertname, namespace) (max_over_time(ALERTS{alertstate="firing"}[12m]))';
    await runRuleTest({
      input_series: [
        series('stuck', 'm0', '1x3 stale'),
        series('stuck', 'm1', '_x4 1x3 stale'),
        series('stuck', 'm2', '_x8 1x3 stale'),
        series('healthy', 'm0', '0x12'),
        // A stall is an event, so its alert fires at once.
        ...(problem === 'work-stalled' ? [] : [series('brief', 'm0', '1x2 0x9')]),
      ],
      promql_expr_test: [
        {
          expr,
          eval_time: '11m',
          exp_samples: [{ labels: `{alertname="${ALERTS[problem]}",namespace="stuck"}`, value: 1 }],
        },
      ],
    });
  },
);

it.runIf(requirePeer('promtool'))('no alert fires for an interrupted run', async () => {
  const series = 'quorate_work_stuck{problem="run-interrupted",job="quorate",namespace="shop",instance="m0"}';
  await runRuleTest({
    input_series: [{ series, values: '1x120' }],
    promql_expr_test: [{ expr: 'ALERTS', eval_time: '2h', exp_samples: [] }],
  });
});
