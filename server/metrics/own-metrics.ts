/**
 * Metrics that etcd lacks: locks, fencing and client sessions. Lock, key, lease and user names are never labels,
 * because their number is unbounded and they may be confidential. Only the leader reports cluster-wide values.
 */
import { cachedBriefly } from './cached-value.ts';
import type { GrantLoad } from './grant-stats.ts';
import { byLabel, type MetricSet } from './metric-set.ts';
import type { Sources } from './sources.ts';

export function addOwnMetrics(metrics: MetricSet, sources: Sources): void {
  const { node, cluster, build, stats } = sources;
  metrics.gauges('quorate_build_info', 'Quorate version, Node.js version and storage engine.', () => [[build, 1]]);
  addGrants(metrics, sources);
  metrics.counters(
    'quorate_fence_refusals_total',
    'Operations rejected because their grant had ended or their fencing token was stale.',
    () => byLabel('by', cluster.fenceRefusals),
  );
  const leaderOnly = (read: () => number) => (): number | undefined =>
    node.core.role === 'leader' ? read() : undefined;
  metrics.gauge(
    'quorate_leases',
    'Active leases. Only the leader reports this.',
    leaderOnly(() => node.machine.leases.size),
  );
  metrics.gauge(
    'quorate_leases_waiting',
    'Leases with an outage grace that are past their TTL and wait for their clients. Only the leader reports this.',
    leaderOnly(() => node.waitingLeases),
  );
  metrics.counters('quorate_leases_ended_total', 'Leases that ended, by cause.', () =>
    byLabel('cause', cluster.leaseEnds),
  );
  metrics.counter(
    'quorate_leases_disconnected_total',
    'Leases with releaseOnDisconnect that this leader expired because their client disconnected.',
    () => cluster.disconnectedLeases,
  );
  metrics.histogram(
    'quorate_lease_margin_ratio',
    'Fraction of the TTL that remained when a lease was renewed.',
    cluster.leaseMargins,
  );
  metrics.gauge(
    'quorate_sessions',
    'Open sessions. Closed sessions are left out, although they count against the limit below feature level 6.',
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
  metrics.histograms(
    'quorate_connect_wait_seconds',
    'Time that new clients were queued for a TLS handshake or a password check.',
    () => byLabel('kind', { handshake: stats.handshakeWaits.lifetime, login: stats.loginWaits.lifetime }),
  );
}

function addGrants(metrics: MetricSet, { node, grants }: Sources): void {
  const loads = cachedBriefly(() => Object.entries(grants.load()));
  const add = (name: string, help: string, read: (load: GrantLoad) => number): void =>
    metrics.gauges(name, help, () =>
      node.core.role === 'leader' ? loads().map(([kind, load]) => [{ kind }, read(load)] as const) : [],
    );
  add('quorate_grants_held', 'Locks, semaphore permits and election leaderships held.', ({ held }) => held);
  add('quorate_grants_waiting', 'Acquire requests waiting for a grant.', ({ waiting }) => waiting);
  add(
    'quorate_grant_oldest_hold_seconds',
    'Age of the oldest held grant that has no duration.',
    ({ oldestHoldMs: ms }) => ms / 1000,
  );
  add('quorate_grant_oldest_wait_seconds', 'Age of the oldest waiting request.', ({ oldestWaitMs: ms }) => ms / 1000);
  metrics.histograms('quorate_grant_wait_seconds', 'Time that successful acquire requests waited.', () =>
    byLabel('kind', grants.waits),
  );
  metrics.histograms('quorate_grant_hold_seconds', 'Time for which grants were held.', () =>
    byLabel('kind', grants.holds),
  );
  metrics.counters('quorate_grants_ended_total', 'Grants that ended and waits that were abandoned, by cause.', () =>
    byLabel('cause', grants.ended),
  );
}
