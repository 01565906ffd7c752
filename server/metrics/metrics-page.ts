/** What /metrics answers, on every HTTP port: the process from its first moment on, and the member once there is one. */
import type { Clock } from '../lib/clock.js';
import type { HeapRoom } from '../lib/heap-room.js';
import type { Logger } from '../lib/logger.js';
import type { Measures } from '../stats/stats.js';
import type { Health } from '../member/health.js';
import type { KvMember } from '../member/kv-member.js';
import type { SpaceAlarm } from '../member/maintenance/space-alarm.js';
import type { PeerTransport } from '../node/ports.js';
import type { NodeObserver } from '../node/observer.js';
import type { RaftNode } from '../node/raft-node.js';
import type { MemberStore } from '../storage/member-store.js';
import { addCallMetrics } from './call-metrics.js';
import { Collections } from './gc-stats.js';
import { addCertificateMetrics, type ShownCertificates } from './certificate-metrics.js';
import { ClusterMeasures } from './cluster-stats.js';
import { GrantMeasures } from './grant-stats.js';
import { addEtcdRequests } from './etcd-requests.js';
import { measuredHealth } from './health-metrics.js';
import { addHasLeader, addMemberMetrics } from './member-metrics.js';
import { MetricSet } from './metric-set.js';
import { addOwnMetrics } from './own-metrics.js';
import { addPeerMetrics } from './peer-metrics.js';
import { addProcessMetrics } from './process-metrics.js';
import { addStoreMetrics } from './store-metrics.js';

export interface ShownMember {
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
  readonly measures: Measures;
  /** Of the engine. */
  readonly writtenBytes: () => number;
  readonly certificates: ShownCertificates;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** As HTTP has it. */
interface Answer {
  readonly status: number;
  readonly type: string;
  readonly body: string;
}

export class MetricsPage {
  readonly #ofProcess = new MetricSet();
  /** Begins anew with each try to start the member. */
  #ofMember = new MetricSet();
  readonly #collections = new Collections();
  readonly #parts: MetricsPageParts;
  readonly #grants: GrantMeasures;
  readonly #cluster: ClusterMeasures;
  #node: RaftNode | undefined;

  constructor(parts: MetricsPageParts) {
    const { measures, certificates, clock } = parts;
    this.#parts = parts;
    this.#grants = new GrantMeasures(clock);
    this.#cluster = new ClusterMeasures(clock, this.#grants, () => this.#node?.core.role === 'leader');
    addProcessMetrics(this.#ofProcess, measures.loopDelays, this.#collections);
    this.#collections.start();
    addCertificateMetrics(this.#ofProcess, certificates);
    // A member may wait for others or for its disk, however long. What is not there raises no alert.
    addHasLeader(this.#ofMember, () => false);
  }

  /** To be given to the node of the member that is shown. */
  get observer(): NodeObserver {
    return this.#cluster;
  }

  /** Where the member has its state. Undefined: not known yet. */
  readonly heap = (): HeapRoom | undefined => this.#collections.heap;

  measureHeap(): HeapRoom {
    return this.#collections.collect();
  }

  /** Before the node starts. */
  show({ node, member, space, store, transport, heartbeatMs, quotaBytes, build }: ShownMember): void {
    const { measures, writtenBytes, clock } = this.#parts;
    const [metrics, cluster, grants] = [new MetricSet(), this.#cluster, this.#grants];
    this.#ofMember = metrics;
    const { calls, loopDelays, peers, traffic } = measures;
    this.#node = node;
    const begin = (): void => grants.begin(node.machine);
    begin();
    node.onEvents(() => undefined, begin);
    addMemberMetrics(metrics, { node, calls, cluster, loopDelays, heartbeatMs });
    addCallMetrics(metrics, calls, traffic);
    addEtcdRequests(metrics, calls);
    addPeerMetrics(metrics, { node, transport, peers, clock });
    addStoreMetrics(metrics, { node, member, space, store, measures, writtenBytes, cluster, quotaBytes });
    addOwnMetrics(metrics, { node, cluster, grants, build });
  }

  /** `health`, with every answer counted. */
  measured(health: Health): Health {
    return measuredHealth(this.#ofMember, health);
  }

  async answer(): Promise<Answer> {
    try {
      const body = (await this.#ofProcess.text()) + (await this.#ofMember.text());
      return { status: 200, type: this.#ofProcess.contentType, body };
    } catch (error) {
      this.#parts.logger.error('the metrics cannot be shown', { error });
      return { status: 500, type: 'text/plain; charset=utf-8', body: 'the metrics cannot be shown: see the log\n' };
    }
  }

  stop(): void {
    this.#collections.stop();
  }
}
