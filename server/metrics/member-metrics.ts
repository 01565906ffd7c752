/** Leadership, proposal and apply metrics, under etcd's names. */
import type { CallStats, MethodStats } from '../stats/call-stats.ts';
import { etcdApiVersion } from '../member/etcd-version.ts';
import { alarmNames } from '../member/health.ts';
import { isLearner } from '../raft/membership.ts';
import type { MetricSet } from './metric-set.ts';
import type { Sources } from './sources.ts';

/** The gRPC methods and session requests that count as writes. */
const WRITES = ['KV/Put', 'KV/DeleteRange', 'KV/Txn', 'Lease/LeaseGrant', 'Lease/LeaseRevoke'];
const SESSION_WRITES = ['put', 'delete_range', 'txn', 'lease_grant', 'lease_revoke', 'grant_acquire', 'grant_release'];
/** DeadlineExceeded and Unavailable: the outcome is unknown, or the cluster could not serve the request. */
const NOT_DECIDED = [4, 14];
const SLOW_READ_SECONDS = 0.5;

export function addMemberMetrics(metrics: MetricSet, sources: Sources): void {
  const { node, stats, cluster } = sources;
  const { calls } = stats;
  addLeadership(metrics, sources);
  const labelled = (name: string, help: string, label: string, value: string): void =>
    metrics.gauges(name, help, () => [[{ [label]: value }, 1]]);
  const minor = etcdApiVersion.split('.').slice(0, 2).join('.');
  labelled('etcd_server_id', 'ID of this member.', 'server_id', node.id.toString(16));
  labelled('etcd_server_version', 'etcd API version of this member.', 'server_version', etcdApiVersion);
  labelled('etcd_cluster_version', 'etcd API version of the cluster.', 'cluster_version', minor);
  metrics.gauges('etcd_debugging_server_alarms', '1 for each active alarm in the cluster.', () =>
    node.machine.alarms
      .all()
      .map(({ member, type }) => [{ server_id: member.toString(16), alarm_type: alarmNames[type] }, 1]),
  );
  metrics.gauge(
    'etcd_debugging_auth_revision',
    'Revision of the users and roles.',
    () => node.machine.auth.settings.revision,
  );

  metrics.gauge('etcd_server_proposals_committed_total', 'Raft commit index.', () => node.core.commitIndex);
  metrics.gauge('etcd_server_proposals_applied_total', 'Raft applied index.', () => node.core.appliedIndex);
  metrics.gauge('etcd_server_proposals_pending', 'Proposals awaiting commit.', () => node.queues().proposals);
  metrics.counter('etcd_server_proposals_failed_total', 'Writes that timed out or found the cluster unavailable.', () =>
    undecided(writesOf(calls)),
  );
  metrics.counter(
    'etcd_server_read_indexes_failed_total',
    'Reads that timed out or found the cluster unavailable.',
    () => undecided(readMethodStats(calls)),
  );
  metrics.counter('etcd_server_slow_read_indexes_total', 'Reads that took longer than 0.5 s.', () =>
    readMethodStats(calls).reduce((sum, { durations }) => sum + durations.above(SLOW_READ_SECONDS), 0),
  );
  metrics.counter('etcd_server_slow_apply_total', 'Applies that took 100 ms or more.', () => cluster.slowApplies);
  metrics.histograms('etcd_server_apply_duration_seconds', 'Time to apply a command, by operation.', () =>
    [...cluster.ops.values()].map(({ op, success, durations }) => {
      return [{ version: 'v3', op, success: String(success) }, durations] as const;
    }),
  );
  metrics.gauge('etcd_server_snapshot_apply_in_progress_total', '1 while this member installs a snapshot.', () =>
    Number(!node.isServing),
  );
  metrics.counter(
    'etcd_server_learner_promote_successes',
    'Learners promoted by this leader.',
    () => cluster.promotions,
  );
  metrics.counters('etcd_server_learner_promote_failures', 'Rejected learner promotions, by reason.', () => [
    [{ Reason: 'learner not ready' }, calls.refusals.get('LEARNER_NOT_READY') ?? 0],
    [{ Reason: 'not a learner' }, calls.refusals.get('MEMBER_NOT_LEARNER') ?? 0],
  ]);
}

export function readMethodStats(calls: CallStats): readonly MethodStats[] {
  return [calls.method('/etcdserverpb.KV/Range', 'unary'), calls.request('read')];
}

function writesOf(calls: CallStats): readonly MethodStats[] {
  const methods = WRITES.map((name) => calls.method(`/etcdserverpb.${name}`, 'unary'));
  return [...methods, ...SESSION_WRITES.map((kind) => calls.request(kind))];
}

function undecided(methods: readonly MethodStats[]): number {
  return methods.reduce((sum, stats) => sum + stats.endedWith(NOT_DECIDED), 0);
}

export function addHasLeader(metrics: MetricSet, read: () => boolean): void {
  metrics.gauge('etcd_server_has_leader', '1 if this member knows a leader.', () => Number(read()));
}

function addLeadership(metrics: MetricSet, { node, stats, heartbeatMs, guard }: Sources): void {
  metrics.gauge(
    'quorate_cluster_provisional',
    '1 until a majority of the named members has joined a restored cluster.',
    () => Number(guard.awaitedMembers.length > 0),
  );
  let changes = 0;
  let lastLeader = 0n;
  node.onLeadershipChange(({ leader }) => {
    if (leader === 0n || leader === lastLeader) return;
    lastLeader = leader;
    changes += 1;
  });
  let lateHeartbeats = 0;
  stats.loopDelays.onDelay((ms) => {
    if (ms > heartbeatMs && node.core.role === 'leader') lateHeartbeats += 1;
  });
  addHasLeader(metrics, () => node.leader !== 0n);
  metrics.gauge('etcd_server_is_leader', '1 if this member is the leader.', () => Number(node.core.role === 'leader'));
  metrics.gauge('etcd_server_is_learner', '1 if this member is a learner.', () =>
    Number(isLearner(node.core.conf, node.id)),
  );
  metrics.counter('etcd_server_leader_changes_seen_total', 'Leader changes seen by this member.', () => changes);
  metrics.counter(
    'etcd_server_heartbeat_send_failures_total',
    'Times that the event loop of this leader stalled for longer than a heartbeat interval.',
    () => lateHeartbeats,
  );
}
