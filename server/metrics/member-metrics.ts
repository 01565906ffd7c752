/** Leadership, proposal and apply metrics, under etcd's names. */
import type { CallStats } from '../stats/call-stats.js';
import type { LoopDelays } from '../stats/loop-delays.js';
import { etcdApiVersion } from '../member/etcd-version.js';
import type { RaftNode } from '../node/raft-node.js';
import { isLearner } from '../raft/membership.js';
import type { ClusterStats } from './cluster-stats.js';
import type { MetricSet } from './metric-set.js';

export interface MemberMetricsParts {
  readonly node: Pick<RaftNode, 'core' | 'id' | 'isServing' | 'leader' | 'onLeadershipChange' | 'queues'>;
  readonly calls: CallStats;
  readonly cluster: ClusterStats;
  readonly loopDelays: LoopDelays;
  readonly heartbeatMs: number;
}

/** The gRPC methods and session requests that count as writes and as reads. */
const WRITES = ['/etcdserverpb.KV/Put', '/etcdserverpb.KV/DeleteRange', '/etcdserverpb.KV/Txn'];
const LEASE_WRITES = ['/etcdserverpb.Lease/LeaseGrant', '/etcdserverpb.Lease/LeaseRevoke'];
const SESSION_WRITES = ['put', 'delete_range', 'txn', 'lease_grant', 'lease_revoke', 'grant_acquire', 'grant_release'];
const READS = ['/etcdserverpb.KV/Range'];
const SESSION_READS = ['read'];
/** DeadlineExceeded and Unavailable: the outcome is unknown, or the cluster could not serve the request. */
const NOT_DECIDED = [4, 14];
const SLOW_READ_SECONDS = 0.5;

export function addMemberMetrics(metrics: MetricSet, parts: MemberMetricsParts): void {
  const { node, calls, cluster } = parts;
  addLeadership(metrics, parts);
  const labelled = (name: string, help: string, label: string, value: string): void =>
    metrics.gauges(name, help, () => [[{ [label]: value }, 1]]);
  const minor = etcdApiVersion.split('.').slice(0, 2).join('.');
  labelled('etcd_server_id', 'ID of this member.', 'server_id', node.id.toString(16));
  labelled('etcd_server_version', 'etcd API version of this member.', 'server_version', etcdApiVersion);
  labelled('etcd_cluster_version', 'etcd API version of the cluster.', 'cluster_version', minor);

  const failed = (methods: readonly string[], requests: readonly string[]): number =>
    [...methods.map((path) => calls.method(path, 'unary')), ...requests.map((kind) => calls.request(kind))]
      .flatMap(({ ended }) => NOT_DECIDED.map((code) => ended[code] ?? 0))
      .reduce((sum, count) => sum + count, 0);
  metrics.gauge('etcd_server_proposals_committed_total', 'Raft commit index.', () => node.core.commitIndex);
  metrics.gauge('etcd_server_proposals_applied_total', 'Raft applied index.', () => node.core.appliedIndex);
  metrics.gauge('etcd_server_proposals_pending', 'Proposals awaiting commit.', () => node.queues().proposals);
  metrics.counter('etcd_server_proposals_failed_total', 'Writes that timed out or found the cluster unavailable.', () =>
    failed([...WRITES, ...LEASE_WRITES], SESSION_WRITES),
  );
  metrics.counter(
    'etcd_server_read_indexes_failed_total',
    'Reads that timed out or found the cluster unavailable.',
    () => failed(READS, SESSION_READS),
  );
  metrics.counter('etcd_server_slow_read_indexes_total', 'Reads that took longer than 0.5 s.', () =>
    [...READS.map((path) => calls.method(path, 'unary')), ...SESSION_READS.map((kind) => calls.request(kind))].reduce(
      (sum, { durations }) => sum + durations.above(SLOW_READ_SECONDS),
      0,
    ),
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

export function addHasLeader(metrics: MetricSet, read: () => boolean): void {
  metrics.gauge('etcd_server_has_leader', '1 if this member knows a leader.', () => Number(read()));
}

function addLeadership(metrics: MetricSet, { node, loopDelays, heartbeatMs }: MemberMetricsParts): void {
  let changes = 0;
  let lastLeader = 0n;
  node.onLeadershipChange(({ leader }) => {
    if (leader === 0n || leader === lastLeader) return;
    lastLeader = leader;
    changes += 1;
  });
  let lateHeartbeats = 0;
  loopDelays.onDelay((ms) => {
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
