/** Serves /metrics on every HTTP port: process metrics from the start, and member metrics once the member exists. */
import type { Clock } from '../lib/clock.js';
import type { HeapUsage } from '../lib/heap-usage.js';
import type { Logger } from '../lib/logger.js';
import type { Stats } from '../stats/stats.js';
import type { Health } from '../member/health.js';
import type { KvMember } from '../member/kv-member.js';
import type { SpaceAlarm } from '../member/maintenance/space-alarm.js';
import type { PeerTransport } from '../node/ports.js';
import type { NodeObserver } from '../node/node-parts.js';
import type { RaftNode } from '../node/raft-node.js';
import type { MemberStore } from '../storage/member-store.js';
import { addCallMetrics } from './call-metrics.js';
import { GcStats } from './gc-stats.js';
import { ClusterStats } from './cluster-stats.js';
import { GrantStats } from './grant-stats.js';
import { addEtcdRequests } from './etcd-requests.js';
import { measuredHealth } from './health-metrics.js';
import { addHasLeader, addMemberMetrics } from './member-metrics.js';
import { MetricSet } from './metric-set.js';
import { addOwnMetrics } from './own-metrics.js';
import { addPeerMetrics } from './peer-metrics.js';
import { addProcessMetrics } from './process-metrics.js';
import { addStoreMetrics } from './store-metrics.js';

export interface MetricsSources {
  readonly node: RaftNode;
  readonly member: KvMember;
  readonly space: SpaceAlarm;
  readonly store: MemberStore;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly heartbeatMs: number;
  readonly quotaBytes: number;
  readonly build: Readonly<Record<'version' | 'node' | 'store', string>>;
}

export interface MetricsPageParts {
  readonly stats: Stats;
  /** Returns the total bytes written to the storage engine. */
  readonly writtenBytes: () => number;
  readonly certificates: CertificateExpiries;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface HttpResponse {
  readonly status: number;
  readonly type: string;
  readonly body: string;
}

export class MetricsPage {
  readonly #ofProcess = new MetricSet();
  /**
   * The metrics that need a running member, unlike the process metrics. Replaced on each attempt to start the member.
   */
  #ofMember = new MetricSet();
  readonly #gc = new GcStats();
  readonly #parts: MetricsPageParts;
  readonly #grants: GrantStats;
  readonly #cluster: ClusterStats;
  #node: RaftNode | undefined;

  constructor(parts: MetricsPageParts) {
    const { stats, certificates, clock } = parts;
    this.#parts = parts;
    this.#grants = new GrantStats(clock);
    this.#cluster = new ClusterStats(clock, this.#grants, () => this.#node?.core.role === 'leader');
    addProcessMetrics(this.#ofProcess, stats.loopDelays, this.#gc);
    this.#gc.start();
    addCertificateMetrics(this.#ofProcess, certificates);
    // Startup can wait indefinitely for peers or the disk. Export has_leader=0 now: a missing series raises no alert.
    addHasLeader(this.#ofMember, () => false);
  }

  /** The observer to pass to the member's node, so that applied commands are counted. */
  get observer(): NodeObserver {
    return this.#cluster;
  }

  /** Returns the V8 heap usage, or undefined if it has not been measured yet. */
  readonly heap = (): HeapUsage | undefined => this.#gc.heap;

  measureHeap(): HeapUsage {
    return this.#gc.collect();
  }

  /** Registers the metrics of a member. Call it before the node starts. */
  attach({ node, member, space, store, transport, heartbeatMs, quotaBytes, build }: MetricsSources): void {
    const { stats, writtenBytes, clock } = this.#parts;
    const [metrics, cluster, grants] = [new MetricSet(), this.#cluster, this.#grants];
    this.#ofMember = metrics;
    const { calls, loopDelays, peers, traffic } = stats;
    this.#node = node;
    const begin = (): void => grants.begin(node.machine);
    begin();
    node.onEvents(() => undefined, begin);
    addMemberMetrics(metrics, { node, calls, cluster, loopDelays, heartbeatMs });
    addCallMetrics(metrics, calls, traffic);
    addEtcdRequests(metrics, calls);
    addPeerMetrics(metrics, { node, transport, peers, clock });
    addStoreMetrics(metrics, { node, member, space, store, stats, writtenBytes, cluster, quotaBytes });
    addOwnMetrics(metrics, { node, cluster, grants, build });
  }

  /** Wraps `health` so that every probe result is counted. */
  measured(health: Health): Health {
    return measuredHealth(this.#ofMember, health);
  }

  async answer(): Promise<HttpResponse> {
    try {
      const body = (await this.#ofProcess.text()) + (await this.#ofMember.text());
      return { status: 200, type: this.#ofProcess.contentType, body };
    } catch (error) {
      this.#parts.logger.error('failed to collect metrics', { error });
      return { status: 500, type: 'text/plain; charset=utf-8', body: 'failed to collect metrics: see the log\n' };
    }
  }

  stop(): void {
    this.#gc.stop();
  }
}

const ports = ['client', 'peer'] as const;

/** The certificate expiry of each port, in Unix milliseconds. Undefined if the port has no certificate. */
export type CertificateExpiries = Readonly<
  Record<(typeof ports)[number], { readonly endsAt: number | undefined } | undefined>
>;

/** Exports certificate expiry even during startup, when peers may be rejecting this member's certificate. */
export function addCertificateMetrics(metrics: MetricSet, certificates: CertificateExpiries): void {
  metrics.gauges(
    'quorate_certificate_end_time_seconds',
    'Earliest expiry in the certificate chain of a port, in Unix time.',
    () =>
      ports.flatMap((port) => {
        const endsAt = certificates[port]?.endsAt;
        return endsAt === undefined ? [] : [[{ port }, endsAt / 1_000] as const];
      }),
  );
}
