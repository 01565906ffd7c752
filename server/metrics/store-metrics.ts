/** Metrics for the disk, keys, watchers and leases. */
import type { WatchLoad } from '../watch/watch-hub.ts';
import { cachedBriefly, CachedValue } from './cached-value.ts';
import { readMethodStats } from './member-metrics.ts';
import { byLabel, type MetricSet } from './metric-set.ts';
import type { Sources } from './sources.ts';

const DEFRAGMENT = '/etcdserverpb.Maintenance/Defragment';
/** One page. etcd's database is never empty, so tools take a size of 0 for a member that has not opened it. */
const DB_BYTES_MIN = 4_096;

export function addStoreMetrics(metrics: MetricSet, sources: Sources): void {
  const { node, store, stats, writtenBytes, quotaBytes } = sources;
  metrics.histogram('etcd_disk_wal_fsync_duration_seconds', 'Latency of disk writes with fsync.', stats.syncs.lifetime);
  for (const name of ['etcd_disk_backend_commit_duration_seconds', 'etcd_disk_wal_write_duration_seconds']) {
    metrics.histogram(name, 'Latency of all writes to the log and to RocksDB.', stats.writes.lifetime);
  }
  metrics.histogram(
    'etcd_disk_backend_snapshot_duration_seconds',
    'Time to read a snapshot for a peer or a backup.',
    stats.snapshots,
  );
  metrics.gauge('etcd_disk_wal_write_bytes_total', 'Bytes written to the log and the storage engine.', writtenBytes);
  metrics.gauge('etcd_disk_defrag_inflight', '1 while a Defragment call is running.', () => {
    const { started, totals } = stats.calls.method(DEFRAGMENT, 'unary');
    return Number(started > totals.ended);
  });
  const files = new CachedValue(() => store.allocatedBytes());
  metrics.gauge('quorate_data_files_bytes', 'Disk space used by the data files.', () => files.value());
  // etcd's database size metrics report the logical size here, because etcd's alerts compare them with the quota. The
  // file size includes the Raft log and is compressed, so alerts on it would fire falsely or never.
  for (const name of [
    'etcd_mvcc_db_total_size_in_bytes',
    'etcd_debugging_mvcc_db_total_size_in_bytes',
    'etcd_mvcc_db_total_size_in_use_in_bytes',
  ]) {
    metrics.gauge(name, 'Size of keys, values and history, which the quota limits.', () =>
      Math.max(DB_BYTES_MIN, node.machine.bytes),
    );
  }
  // Export the quota metric only if a quota is set: a value of 0 would make etcd's alerts fire permanently.
  if (quotaBytes > 0) {
    metrics.gauge('etcd_server_quota_backend_bytes', 'Quota for keys, values and history.', () => quotaBytes);
  }
  addSpace(metrics, sources);
  addKeys(metrics, sources);
  addWatches(metrics, sources);
  addLeases(metrics, sources);
}

function addSpace(metrics: MetricSet, { node, space, times }: Sources): void {
  metrics.gauges(
    'quorate_space_used_ratio',
    'Used fraction of the quota, the disk and the heap. At 1 the cluster rejects puts.',
    () => space.uses().map(({ resource, usedRatio }) => [{ kind: resource }, usedRatio]),
  );
  metrics.gauges(
    'quorate_space_reclaimable_ratio',
    'The part of quorate_space_used_ratio that is history which the member compacts under pressure.',
    () => space.uses().map(({ resource, reclaimableRatio }) => [{ kind: resource }, reclaimableRatio]),
  );
  metrics.counters(
    'quorate_pressure_compactions_total',
    'Compactions that this member proposed to avoid a NOSPACE alarm.',
    () => byLabel('kind', space.compaction?.counts ?? {}),
  );
  metrics.gauge(
    'quorate_history_seconds',
    'Age of the oldest revision that can be read.',
    () => times.historyMs / 1_000,
  );
  metrics.gauge('quorate_members_without_space', 'Members with a NOSPACE alarm, which blocks all puts.', () => {
    return node.machine.alarms.all().filter(({ type }) => type === 'noSpace').length;
  });
}

function addKeys(metrics: MetricSet, { node, member, cluster, stats }: Sources): void {
  const applied = (kind: string): number => cluster.ops.get(kind)?.durations.count ?? 0;
  metrics.counter('etcd_mvcc_range_total', 'Reads served by this member.', () =>
    readMethodStats(stats.calls).reduce((sum, reads) => sum + reads.endedWith([0]), 0),
  );
  metrics.counter('etcd_mvcc_put_total', 'Puts applied, excluding those in transactions.', () => applied('put'));
  metrics.counter('etcd_mvcc_delete_total', 'Deletes applied, excluding those in transactions.', () =>
    applied('deleteRange'),
  );
  metrics.counter('etcd_mvcc_txn_total', 'Transactions applied.', () => applied('txn'));
  metrics.gauge('etcd_mvcc_db_open_read_transactions', 'Open reads that pin a revision.', () => member.openReads);
  metrics.gauge('etcd_debugging_mvcc_keys_total', 'Keys that exist now.', () => node.machine.liveKeyCount);
  metrics.gauge('etcd_debugging_mvcc_current_revision', 'Current revision.', () => node.machine.revision);
  metrics.gauge(
    'etcd_debugging_mvcc_compact_revision',
    'Revision of the last compaction.',
    () => node.machine.compactedRevision,
  );
  metrics.counter('etcd_debugging_mvcc_events_total', 'Put and delete events.', () => cluster.events);
}

function addWatches(metrics: MetricSet, { member }: Sources): void {
  const load = cachedBriefly(() => member.watchLoad());
  const add = (names: readonly string[], help: string, read: (load: WatchLoad) => number): void => {
    for (const name of names) metrics.gauge(name, help, () => read(load()));
  };
  add(['etcd_debugging_mvcc_watch_stream_total'], 'Open watch streams.', ({ streams }) => streams);
  add(['etcd_debugging_mvcc_watcher_total'], 'Active watchers.', ({ watchers }) => watchers);
  add(['etcd_debugging_mvcc_pending_events_total'], 'Responses queued for slow watchers.', ({ outputs }) => outputs);
  add(
    ['etcd_debugging_mvcc_slow_watcher_total', 'quorate_watchers_behind'],
    'Watchers that are behind the current revision.',
    ({ behind }) => behind,
  );
  add(['quorate_watch_lag_revisions'], 'Revisions by which the slowest watcher is behind.', ({ lag }) => lag);
  add(['quorate_watch_buffer_bytes'], 'Bytes queued for slow watchers.', ({ bytes }) => bytes);
}

function addLeases(metrics: MetricSet, { cluster: { leases } }: Sources): void {
  metrics.counter('etcd_debugging_lease_granted_total', 'Leases granted.', () => leases.granted);
  metrics.counter('etcd_debugging_lease_revoked_total', 'Leases revoked by clients.', () => leases.revoked);
  metrics.counter('etcd_debugging_lease_renewed_total', 'Leases renewed by this leader.', () => leases.renewed);
  metrics.counter('etcd_debugging_server_lease_expired_total', 'Leases expired.', () => leases.expired);
}
