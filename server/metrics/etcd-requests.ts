/** Exports request latency under etcd's request type names, for both gRPC calls and requests on the session stream. */
import { type MethodStats, type CallStats, ETCD_SECONDS } from '../stats/call-stats.ts';
import { Histogram } from '../stats/histogram.ts';
import { readMethodStats } from './member-metrics.ts';
import type { MetricSet } from './metric-set.ts';

const TYPES: ReadonlyMap<string, string> = new Map([
  ['/etcdserverpb.KV/Range', 'Range'],
  ['read', 'Range'],
  ['/etcdserverpb.KV/Put', 'Put'],
  ['put', 'Put'],
  ['/etcdserverpb.KV/DeleteRange', 'DeleteRange'],
  ['delete_range', 'DeleteRange'],
  ['/etcdserverpb.KV/Txn', 'Txn'],
  ['txn', 'Txn'],
  ['/etcdserverpb.KV/Compact', 'Compaction'],
  ['compact', 'Compaction'],
  ['/etcdserverpb.Lease/LeaseGrant', 'LeaseGrant'],
  ['lease_grant', 'LeaseGrant'],
  ['/etcdserverpb.Lease/LeaseRevoke', 'LeaseRevoke'],
  ['lease_revoke', 'LeaseRevoke'],
  ['/etcdserverpb.Maintenance/Alarm', 'Alarm'],
]);
const AUTH = '/etcdserverpb.Auth/';
const HASH_METHODS = { etcd_mvcc_hash_duration_seconds: 'Hash', etcd_mvcc_hash_rev_duration_seconds: 'HashKV' };

export function addEtcdRequests(metrics: MetricSet, calls: CallStats): void {
  metrics.histograms('etcd_server_request_duration_seconds', 'Request latency, by request type.', () =>
    [...byType(calls)].flatMap(([type, measures]) =>
      [true, false]
        .map((isAnswered) => [{ type, success: String(isAnswered) }, durationsOf(measures, isAnswered)] as const)
        .filter(([, { count }]) => count > 0),
    ),
  );
  metrics.histograms('etcd_server_range_duration_seconds', 'Latency of reads.', () =>
    [true, false].map((isAnswered) => [
      { success: String(isAnswered) },
      durationsOf(readMethodStats(calls), isAnswered),
    ]),
  );
  for (const [name, method] of Object.entries(HASH_METHODS)) {
    metrics.histograms(name, `Latency of successful ${method} calls.`, () => [
      [{}, durationsOf([calls.method(`/etcdserverpb.Maintenance/${method}`, 'unary')], true)],
    ]);
  }
}

/** Returns the combined latency of the successful or the failed calls, in etcd's buckets. */
function durationsOf(methods: readonly MethodStats[], isAnswered: boolean): Histogram {
  const durations = methods.map((stats) => stats.durationsOf(isAnswered));
  return Histogram.merge(durations, ETCD_SECONDS);
}

function byType(calls: CallStats): ReadonlyMap<string, readonly MethodStats[]> {
  const types = new Map<string, MethodStats[]>();
  for (const stats of [...calls.methods, ...calls.requests]) {
    const type = etcdRequestType(stats.name);
    if (type !== undefined) types.getOrInsert(type, []).push(stats);
  }
  return types;
}

/** Returns etcd's name for a request type, or undefined if etcd does not measure it. */
function etcdRequestType(name: string): string | undefined {
  if (!name.startsWith(AUTH)) return TYPES.get(name);
  const method = name.slice(AUTH.length);
  return method.startsWith('Auth') ? method : `Auth${method}`;
}
