/**
 * What etcd does not know: locks, fences, sessions. No name of a lock, key, lease or user is ever a label: there is no end to
 * them, and not everybody may read them. What is the same for the whole cluster is told by its leader alone.
 */
import type { RaftNode } from '../node/raft-node.js';
import type { ClusterMeasures } from './cluster-stats.js';
import type { GrantLoad, GrantMeasures } from './grant-stats.js';
import type { MetricSet } from './metric-set.js';
import { momentary } from './momentary.js';

export interface OwnMetricsParts {
  readonly node: Pick<RaftNode, 'core' | 'machine'>;
  readonly cluster: ClusterMeasures;
  readonly grants: GrantMeasures;
  readonly build: Readonly<Record<'version' | 'node' | 'store', string>>;
}

export function addOwnMetrics(metrics: MetricSet, parts: OwnMetricsParts): void {
  const { node, cluster, build } = parts;
  metrics.gauges('quorate_build_info', 'The release, that of Node.js, and what stores the data.', () => [[build, 1]]);
  addGrants(metrics, parts);
  metrics.counters(
    'quorate_fence_refusals_total',
    'How often somebody acted whose grant was over, and was refused.',
    () => Object.entries(cluster.fenceRefusals).map(([by, count]) => [{ by }, count] as const),
  );
  const told = (read: () => number) => (): number | undefined => (node.core.role === 'leader' ? read() : undefined);
  metrics.gauge(
    'quorate_leases',
    'Leases.',
    told(() => node.machine.leases.size),
  );
  metrics.counters('quorate_leases_ended_total', 'Leases that ended, by the cause.', () =>
    Object.entries(cluster.leaseEnds).map(([cause, count]) => [{ cause }, count] as const),
  );
  metrics.histogram(
    'quorate_lease_margin_ratio',
    'What was left of the time of a lease when it was renewed.',
    cluster.leaseMargins,
  );
  metrics.gauge(
    'quorate_sessions',
    'Open sessions. Closed sessions are left out, but count against the limit until they expire.',
    told(() => node.machine.sessions.openCount),
  );
  metrics.gauge(
    'quorate_session_kept_reply_bytes',
    'Replies that are kept until clients have them.',
    told(() => node.machine.sessions.bytes),
  );
  metrics.histogram(
    'quorate_session_window_ratio',
    'How much of the replies that a session may leave open were open when it wrote.',
    cluster.sessionWindows,
  );
  metrics.counter('quorate_session_repeats_total', 'Writes that were sent again and had been applied.', () => {
    return cluster.repeats;
  });
}

function addGrants(metrics: MetricSet, { node, grants }: OwnMetricsParts): void {
  const loads = momentary(() => Object.entries(grants.load()));
  const add = (name: string, help: string, read: (load: GrantLoad) => number): void =>
    metrics.gauges(name, help, () =>
      node.core.role === 'leader' ? loads().map(([kind, load]) => [{ kind }, read(load)] as const) : [],
    );
  add('quorate_grants_held', 'Locks, offices and places of semaphores that somebody has.', ({ held }) => held);
  add('quorate_grants_waiting', 'Clients that wait for one.', ({ waiting }) => waiting);
  add('quorate_grant_oldest_hold_seconds', 'For how long somebody has had one.', ({ oldestHoldMs: ms }) => ms / 1000);
  add('quorate_grant_oldest_wait_seconds', 'For how long somebody has waited.', ({ oldestWaitMs: ms }) => ms / 1000);
  const times = (name: string, help: string, byKind: GrantMeasures['waits']): void =>
    metrics.histograms(name, help, () => Object.entries(byKind).map(([kind, values]) => [{ kind }, values] as const));
  times('quorate_grant_wait_seconds', 'How long clients waited for a grant that they got.', grants.waits);
  times('quorate_grant_hold_seconds', 'How long clients had a grant.', grants.holds);
  metrics.counters('quorate_grants_ended_total', 'Grants that ended, and waits that were given up, by the cause.', () =>
    Object.entries(grants.ended).map(([cause, count]) => [{ cause }, count] as const),
  );
}
