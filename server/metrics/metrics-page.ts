/** Serves /metrics on every HTTP port: process metrics from the start, and member metrics once the member exists. */
import type { Advisory } from '../lib/advisory.ts';
import type { Clock } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import type { Health } from '../member/health.ts';
import type { NodeObserver } from '../node/node-deps.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { addCallMetrics } from './call-metrics.ts';
import { GcStats } from './gc-stats.ts';
import { ClusterStats } from './cluster-stats.ts';
import { GrantStats } from './grant-stats.ts';
import { addEtcdRequests } from './etcd-requests.ts';
import { measuredHealth } from './health-metrics.ts';
import { addHasLeader, addMemberMetrics } from './member-metrics.ts';
import { MetricSet } from './metric-set.ts';
import { addOwnMetrics } from './own-metrics.ts';
import { addPeerMetrics } from './peer-metrics.ts';
import { addProcessMetrics } from './process-metrics.ts';
import type { MemberSources, ProcessSources } from './sources.ts';
import { addStoreMetrics } from './store-metrics.ts';
import { addWorkMetrics } from './work-metrics.ts';

export interface MetricsPageDeps extends ProcessSources {
  readonly certificates: CertificateExpiries;
  readonly logger: Logger;
  /** Times the locks, and can be virtual in a test. Default: `clock`. */
  readonly memberClock?: Clock;
}

interface HttpResponse {
  readonly status: number;
  readonly type: string;
  readonly body: string;
}

export class MetricsPage {
  readonly #ofProcess = new MetricSet();
  /** The metrics that need a running member. Replaced on each attempt to start the member. */
  #ofMember = new MetricSet();
  readonly #gc: GcStats;
  readonly #deps: MetricsPageDeps;
  readonly grants: GrantStats;
  readonly #cluster: ClusterStats;
  #node: RaftNode | undefined;
  #hasConflict = (): boolean => false;
  #building: Promise<HttpResponse> | undefined;

  constructor(deps: MetricsPageDeps) {
    const { stats, certificates, clock } = deps;
    this.#deps = deps;
    this.#gc = new GcStats(deps.heap);
    this.grants = new GrantStats(deps.memberClock ?? clock);
    this.#cluster = new ClusterStats(clock, this.grants, () => this.#node?.core.role === 'leader');
    addProcessMetrics(this.#ofProcess, stats.loopDelays, this.#gc, deps.heap.limitBytes);
    this.#gc.start();
    addCertificateMetrics(this.#ofProcess, certificates);
    this.#ofProcess.gauge(
      'quorate_cluster_conflict',
      '1 if this member has found a second cluster or another history among its peers.',
      () => Number(this.#hasConflict()),
    );
    // Startup can wait indefinitely for peers or the disk. Export has_leader=0 now: a missing series raises no alert.
    addHasLeader(this.#ofMember, () => false);
  }

  /** The observer to pass to the member's node, so that applied commands are counted. */
  get observer(): NodeObserver {
    return this.#cluster;
  }

  /** Forces a full garbage collection, which updates the heap account. */
  measureHeap(): void {
    this.#gc.collect();
  }

  /** Exports that the member does not start, because it has found another cluster. */
  reportConflict(): void {
    this.#hasConflict = () => true;
  }

  /** Registers the metrics of a member. Call it before the node starts. */
  attach(member: MemberSources): void {
    const { node } = member;
    const { calls, traffic } = this.#deps.stats;
    const sources = { ...this.#deps, ...member, cluster: this.#cluster, grants: this.grants };
    const metrics = new MetricSet();
    this.#ofMember = metrics;
    this.#node = node;
    this.#hasConflict = () => member.guard.hasConflict;
    const begin = (): void => this.grants.begin(node.machine);
    begin();
    node.onEvents(() => undefined, begin);
    addMemberMetrics(metrics, sources);
    addCallMetrics(metrics, calls, traffic);
    addEtcdRequests(metrics, calls);
    addPeerMetrics(metrics, sources);
    addStoreMetrics(metrics, sources);
    addOwnMetrics(metrics, sources);
    addWorkMetrics(metrics, sources);
    metrics.gauge(
      'quorate_restart_files_damaged',
      '1 if a file that this member needs for a restart is missing, short or inaccessible.',
      () => Number(member.restartProblem?.() !== undefined),
    );
  }

  /** Wraps `health` so that every probe result is counted. */
  measured(health: Health): Health {
    return measuredHealth(this.#ofMember, health);
  }

  /** Concurrent scrapes share one response, because building it takes about a megabyte of heap. */
  answer(): Promise<HttpResponse> {
    return (this.#building ??= this.#build().finally(() => (this.#building = undefined)));
  }

  async #build(): Promise<HttpResponse> {
    try {
      const body = (await this.#ofProcess.text()) + (await this.#ofMember.text());
      return { status: 200, type: this.#ofProcess.contentType, body };
    } catch (error) {
      this.#deps.logger.error('failed to collect metrics', { error });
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
> & { readonly advisories?: () => readonly Pick<Advisory, 'code'>[] };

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
  metrics.gauges('quorate_certificate_advisory', '1 for each advisory about the certificates of this member.', () =>
    [...new Set(certificates.advisories?.().map(({ code }) => code))].map((problem) => [{ problem }, 1] as const),
  );
}
