/**
 * Metrics that etcd lacks: locks, fencing and client sessions. Lock, key, lease and user names are never labels,
 * because their number is unbounded and they may be confidential. Only the leader reports cluster-wide values.
 */
import type { RaftNode } from '../node/raft-node.js';
import type { ClusterStats } from './cluster-stats.js';
import type { GrantLoad, GrantStats } from './grant-stats.js';
import type { MetricSet } from './metric-set.js';
import { cachedBriefly } from './cached-value.js';

export interface OwnMetricsParts {
  readonly node: Pick<RaftNode, 'core' | 'machine'>;
  readonly cluster: ClusterStats;
  readonly grants: GrantStats;
  readonly build: Readonly<Record<'version' | 'node' | 'store', string>>;
}

export function addOwnMetrics(metrics: MetricSet, parts: OwnMetricsParts): void {
  const { node, cluster, build } = parts;
  metrics.gauges('quorate_build_info', 'Quorate version, Node.js version and storage engine.', () => [[build, 1]]);
  addGrants(metrics, parts);
  metrics.counters(
    'quorate_fence_refusals_total',
    'Operations rejected because their grant had ended or their fencing token was stale.',
    () => Object.entries(cluster.fenceRefusals).map(([by, count]) => [{ by }, count] as const),
  );
  const leaderOnly = (read: () => number) => (): number | undefined =>
    node.core.role === 'leader' ? read() : undefined;
  metrics.gauge(
    'quorate_leases',
    'Active leases. Only the leader reports this.',
    leaderOnly(() => node.machine.leases.size),
  );
  metrics.counters('quorate_leases_ended_total', 'Leases that ended, by cause.', () =>
    Object.entries(cluster.leaseEnds).map(([cause, count]) => [{ cause }, count] as const),
  );
  metrics.histogram(
    'quorate_lease_margin_ratio',
    'Fraction of the TTL that remained when a lease was renewed.',
    cluster.leaseMargins,
  );
  metrics.gauge(
    'quorate_sessions',
    'Open sessions. Closed sessions are left out, but count against the limit until they expire.',
    leaderOnly(() => node.machine.sessions.openCount),
  );
  metrics.gauge(
    'quorate_session_kept_reply_bytes',
    'Size of the responses kept for retries until clients acknowledge them.',
    leaderOnly(() => node.machine.sessions.bytes),
  );
  metrics.histogram(
    'quorate_session_window_ratio',
    'Fraction of the window of unacknowledged responses that a session had in use at each write.',
    cluster.sessionWindows,
  );
  metrics.counter(
    'quorate_session_repeats_total',
    'Retried writes that had already been applied.',
    () => cluster.repeats,
  );
}

function addGrants(metrics: MetricSet, { node, grants }: OwnMetricsParts): void {
  const loads = cachedBriefly(() => Object.entries(grants.load()));
  const add = (name: string, help: string, read: (load: GrantLoad) => number): void =>
    metrics.gauges(name, help, () =>
      node.core.role === 'leader' ? loads().map(([kind, load]) => [{ kind }, read(load)] as const) : [],
    );
  add('quorate_grants_held', 'Locks, semaphore permits and election leaderships held.', ({ held }) => held);
  add('quorate_grants_waiting', 'Acquire requests waiting for a grant.', ({ waiting }) => waiting);
  add('quorate_grant_oldest_hold_seconds', 'Age of the oldest held grant.', ({ oldestHoldMs: ms }) => ms / 1000);
  add('quorate_grant_oldest_wait_seconds', 'Age of the oldest waiting request.', ({ oldestWaitMs: ms }) => ms / 1000);
  const times = (name: string, help: string, byKind: GrantStats['waits']): void =>
    metrics.histograms(name, help, () => Object.entries(byKind).map(([kind, values]) => [{ kind }, values] as const));
  times('quorate_grant_wait_seconds', 'Time that successful acquire requests waited.', grants.waits);
  times('quorate_grant_hold_seconds', 'Time for which grants were held.', grants.holds);
  metrics.counters('quorate_grants_ended_total', 'Grants that ended and waits that were abandoned, by cause.', () =>
    Object.entries(grants.ended).map(([cause, count]) => [{ cause }, count] as const),
  );
}
