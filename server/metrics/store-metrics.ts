/** The disk, and what is stored on it. */
import type { CallMeasures } from '../stats/call-stats.js';
import type { Measures } from '../stats/stats.js';
import type { KvMember } from '../member/kv-member.js';
import type { SpaceAlarm } from '../member/maintenance/space-alarm.js';
import type { RaftNode } from '../node/raft-node.js';
import type { MemberStore } from '../storage/member-store.js';
import type { WatchLoad } from '../watch/watch-hub.js';
import type { ClusterMeasures } from './cluster-stats.js';
import { Known } from './known.js';
import type { MetricSet } from './metric-set.js';
import { momentary } from './momentary.js';

export interface StoreMetricsParts {
  readonly node: Pick<RaftNode, 'machine'>;
  readonly store: Pick<MemberStore, 'allocatedBytes'>;
  readonly member: Pick<KvMember, 'openReads' | 'watchLoad'>;
  readonly space: Pick<SpaceAlarm, 'shares'>;
  readonly measures: Measures;
  readonly writtenBytes: () => number;
  readonly cluster: ClusterMeasures;
  /** 0: none. */
  readonly quotaBytes: number;
}

const DEFRAGMENT = '/etcdserverpb.Maintenance/Defragment';

export function addStoreMetrics(metrics: MetricSet, parts: StoreMetricsParts): void {
  const { node, store, measures, writtenBytes, quotaBytes } = parts;
  metrics.histogram(
    'etcd_disk_wal_fsync_duration_seconds',
    'How long the disk took to make a write durable.',
    measures.syncs.life,
  );
  metrics.histogram(
    'etcd_disk_backend_commit_duration_seconds',
    'How long any write took. The log and what is applied share them.',
    measures.writes.life,
  );
  metrics.histogram(
    'etcd_disk_backend_snapshot_duration_seconds',
    'How long the whole state was read, for another member or a backup.',
    measures.snapshots,
  );
  metrics.gauge('etcd_disk_wal_write_bytes_total', 'Bytes that were written.', writtenBytes);
  metrics.gauge('etcd_disk_defrag_inflight', 'The files are being made smaller.', () => {
    const { begun, ended } = measures.calls.method(DEFRAGMENT, 'unary');
    return Number(begun > ended.reduce((sum, count) => sum + count, 0));
  });
  const files = new Known(() => store.allocatedBytes());
  metrics.gauge('quorate_data_files_bytes', 'What the files of the data take on the disk.', () => files.value());
  // The alerts of etcd compare them with the quota. Files hold the log as well, and are compressed: that would ring for nothing, or never.
  for (const name of [
    'etcd_mvcc_db_total_size_in_bytes',
    'etcd_debugging_mvcc_db_total_size_in_bytes',
    'etcd_mvcc_db_total_size_in_use_in_bytes',
  ]) {
    metrics.gauge(name, 'Keys, values and their kept history, which the quota is for.', () => node.machine.bytes);
  }
  // With a value that stands for "none", the alerts of etcd would never be silent.
  if (quotaBytes > 0) {
    metrics.gauge('etcd_server_quota_backend_bytes', 'Room for keys and their history.', () => quotaBytes);
  }
  addSpace(metrics, parts);
  addKeys(metrics, parts);
  addWatches(metrics, parts);
  addLeases(metrics, parts);
}

function addSpace(metrics: MetricSet, { node, space }: StoreMetricsParts): void {
  metrics.gauges(
    'quorate_space_used_ratio',
    'How near its quota, disk and memory are to their ends. At 1 the cluster refuses puts.',
    () => Object.entries(space.shares).map(([kind, share]) => [{ kind }, share] as const),
  );
  metrics.gauge('quorate_members_without_space', 'As long as there is one, the cluster refuses puts.', () => {
    return node.machine.alarms.all().filter(({ type }) => type === 'noSpace').length;
  });
}

function addKeys(metrics: MetricSet, { node, member, cluster, measures }: StoreMetricsParts): void {
  const applied = (kind: string): number => cluster.ops.get(kind)?.durations.count ?? 0;
  metrics.counter('etcd_mvcc_range_total', 'Reads that this member has answered.', () => rangesOf(measures.calls));
  metrics.counter('etcd_mvcc_put_total', 'Puts outside of transactions.', () => applied('put'));
  metrics.counter('etcd_mvcc_delete_total', 'Deletions outside of transactions.', () => applied('deleteRange'));
  metrics.counter('etcd_mvcc_txn_total', 'Transactions.', () => applied('txn'));
  metrics.gauge('etcd_mvcc_db_open_read_transactions', 'Reads that hold on to a revision until they are done.', () => {
    return member.openReads;
  });
  metrics.gauge('etcd_debugging_mvcc_keys_total', 'Keys, and deleted ones whose history is kept.', () => {
    return node.machine.keyCount;
  });
  metrics.gauge('etcd_debugging_mvcc_current_revision', 'The newest revision.', () => node.machine.revision);
  metrics.gauge('etcd_debugging_mvcc_compact_revision', 'Up to where the history is compacted.', () => {
    return node.machine.compactedRevision;
  });
  metrics.counter('etcd_debugging_mvcc_events_total', 'Keys that were written or deleted.', () => cluster.events);
}

function rangesOf(calls: CallMeasures): number {
  return (calls.method('/etcdserverpb.KV/Range', 'unary').ended[0] ?? 0) + (calls.request('read').ended[0] ?? 0);
}

function addWatches(metrics: MetricSet, { member }: StoreMetricsParts): void {
  const load = momentary(() => member.watchLoad());
  const add = (names: readonly string[], help: string, read: (load: WatchLoad) => number): void => {
    for (const name of names) metrics.gauge(name, help, () => read(load()));
  };
  add(['etcd_debugging_mvcc_watch_stream_total'], 'Streams of watchers.', ({ streams }) => streams);
  add(['etcd_debugging_mvcc_watcher_total'], 'Watchers.', ({ watchers }) => watchers);
  add(['etcd_debugging_mvcc_pending_events_total'], 'Messages that wait for slow readers.', ({ outputs }) => outputs);
  add(
    ['etcd_debugging_mvcc_slow_watcher_total', 'quorate_watchers_behind'],
    'Watchers that have not been told everything yet.',
    ({ behind }) => behind,
  );
  add(['quorate_watch_lag_revisions'], 'How many revisions the last of them lacks.', ({ lag }) => lag);
  add(['quorate_watch_buffer_bytes'], 'What waits for slow readers of watches.', ({ bytes }) => bytes);
}

function addLeases(metrics: MetricSet, { cluster: { leases } }: StoreMetricsParts): void {
  metrics.counter('etcd_debugging_lease_granted_total', 'Leases that were granted.', () => leases.granted);
  metrics.counter('etcd_debugging_lease_revoked_total', 'Leases that a client ended.', () => leases.revoked);
  metrics.counter('etcd_debugging_lease_renewed_total', 'Renewals that this member counted as leader.', () => {
    return leases.renewed;
  });
  metrics.counter('etcd_debugging_server_lease_expired_total', 'Leases whose time was over.', () => leases.expired);
}
