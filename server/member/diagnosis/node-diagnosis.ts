/** Puts together what the parts of a member know. */
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { Stats } from '../../stats/stats.js';
import type { LastMinute } from '../../stats/timings.js';
import type { RaftNode } from '../../node/raft-node.js';
import { isLearner } from '../../raft/membership.js';
import type { NodeId } from '../../raft/types.js';
import type { Caller } from '../../state/model/caller.js';
import type { MemberStore } from '../../storage/member-store.js';
import type { Header } from '../member.js';
import { Requests } from '../requests.js';
import { type ClusterEvent, ClusterEvents } from './cluster-events.js';
import { ClusterWatch } from './event-recorder.js';
import { Contacts } from './contacts.js';
import {
  type Diagnosis,
  type MemberReport,
  type MemberIdentity,
  type PeerView,
  type Renewal,
  RENEWALS_MAX,
} from './diagnosis.js';
import { Elections } from './elections.js';
import { LeaderlessLog } from './leaderless-log.js';
import type { TransportTap } from './transport-tap.js';
import { SlowCauses } from './slow-causes.js';
import { SlowLog } from './slow-log.js';
import { SlowRequests } from './slow-requests.js';
import { nameIn } from './format.js';

export interface NodeDiagnosisParts {
  readonly node: RaftNode;
  readonly store: Pick<MemberStore, 'allocatedBytes'>;
  /** The node's own. */
  readonly transport: TransportTap;
  readonly stats: Stats;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly clusterId: bigint;
  readonly electionMs: number;
  readonly facts: MemberIdentity;
  readonly quotaBytes: number;
  /** As last seen: a disk that does not answer must not keep the rest from being told. */
  readonly disk: () => MemberReport['disk'];
  /** For how long the disk has not answered; 0: it has nothing to do. */
  readonly diskCallMs: () => number;
  /** Of the port for clients, in milliseconds since 1970; 0: there is none. */
  readonly certificateEndsMs: () => number;
  readonly watchersBehind: () => number;
  readonly hotPrefixes: () => MemberReport['folders'];
  /** Why there is no connection to a member. */
  readonly problemOf: (peer: NodeId) => string | undefined;
  /** What the other parts of the member warn of. */
  readonly warnings: () => readonly string[];
}

/** Shorter writes and delays hold nobody up for long. */
const LONG_MS = 20;
/** For the engine to say how much it has stored. */
const PATIENCE_MS = 300;

export class NodeDiagnosis implements Diagnosis {
  readonly #parts: NodeDiagnosisParts;
  readonly #requests: Requests;
  readonly #startedAt: number;
  readonly #events: ClusterEvents;
  readonly #contacts: Contacts;
  readonly #elections: Elections;
  readonly #watch: ClusterWatch;
  readonly #slow: SlowRequests;
  readonly #slowLog: SlowLog;
  readonly #leaderlessLog: LeaderlessLog;
  #dataBytes = 0;

  /** To be made before the node starts. */
  constructor(parts: NodeDiagnosisParts) {
    const { node, transport, stats: measures, clock, clusterId, electionMs, diskCallMs, warnings } = parts;
    this.#parts = parts;
    this.#requests = new Requests(node, clock, clusterId);
    this.#startedAt = clock.now();
    this.#events = new ClusterEvents(clock);
    this.#contacts = new Contacts({ ...parts, measures: measures.peers });
    const shared = { node, contacts: this.#contacts, events: this.#events, clock, electionMs };
    const nameOf = (id: NodeId): string => nameIn(node.machine.members(), id);
    const elections = new Elections({ ...shared, nameOf, diskCallMs });
    const watch = new ClusterWatch({ ...shared, nameOf, warnings });
    const causes = new SlowCauses(clock);
    this.#elections = elections;
    this.#watch = watch;
    this.#slowLog = new SlowLog(parts);
    this.#leaderlessLog = new LeaderlessLog({ ...parts, whyNone: () => elections.whyNone() });
    this.#slow = new SlowRequests({
      calls: measures.calls,
      causes,
      log: this.#slowLog,
      clock,
      diskCallMs,
      lateMs: () => measures.loopDelays.lateMs,
      hasOthers: () => node.core.conf.voters.length > 1,
    });
    measures.syncs.onLong(LONG_MS, (ms) => causes.lasted('disk', ms));
    measures.loopDelays.timings.onLong(LONG_MS, (ms) => causes.lasted('process', ms));
    node.onLeadershipChange(({ leader, term }) => {
      causes.leaderChanged(leader !== 0n);
      elections.leadershipChanged(leader, term);
    });
    transport.listener = {
      said: (to, message) => elections.said(to, message),
      heard: (from, message) => elections.heard(from, message),
      snapshotSent: (to, index) => watch.snapshotSent(to, index),
      snapshotFailed: (to, error) => watch.snapshotFailed(to, error),
    };
    causes.leaderChanged(node.leader !== 0n);
  }

  start(): void {
    const { name, version } = this.#parts.facts;
    this.#events.add('member-started', `${name === '' ? 'this member' : name} has started, with release ${version}`);
    this.#watch.start();
    this.#leaderlessLog.start();
  }

  stop(): void {
    this.#watch.stop();
    this.#leaderlessLog.stop();
    this.#slowLog.stop();
  }

  async report(caller: Caller): Promise<MemberReport> {
    const { node, clock, stats: measures, facts, quotaBytes } = this.#parts;
    const dataBytes = await this.#stored();
    const { machine } = node;
    const { role, vote, leader, lastIndex, lastTerm, commitIndex, appliedIndex, conf } = node.status();
    const isRoot = this.#isRoot(caller);
    return {
      ...facts,
      header: this.header(),
      upMs: clock.now() - this.#startedAt,
      wallTimeMs: clock.wallTime(),
      role: isLearner(conf, node.id) ? 'learner' : role,
      leader,
      vote,
      leaderSilenceMs: this.#elections.leaderSilenceMs,
      lastIndex,
      lastTerm,
      commitIndex,
      appliedIndex,
      peers: this.#peers(),
      syncs: measures.syncs.lastMinute(),
      loopDelays: measures.loopDelays.timings.lastMinute(),
      slowRequests: this.#slow.slowest().map((request) => (isRoot ? request : { ...request, caller: '' })),
      dataBytes,
      disk: this.#parts.disk(),
      quotaBytes,
      usedBytes: machine.bytes,
      certificateEndsMs: this.#parts.certificateEndsMs(),
      sessions: machine.sessions.openCount,
      watchersBehind: this.#parts.watchersBehind(),
      warnings: this.warnings(),
      compactRevision: machine.compactedRevision,
      requests: measures.calls.totals(),
      folders: isRoot ? this.#parts.hotPrefixes() : [],
    };
  }

  events(after: number, max: number, caller: Caller): readonly ClusterEvent[] {
    const events = this.#events.after(after, max);
    return this.#isRoot(caller) ? events : events.map((event) => ({ ...event, names: '' }));
  }

  renewals(leases: readonly bigint[]): { isLeader: boolean; renewals: readonly Renewal[] } {
    if (leases.length > RENEWALS_MAX) {
      throw new QuorateError('INVALID_LEASE', `${leases.length} leases, at most ${RENEWALS_MAX}`);
    }
    const { node, clock } = this.#parts;
    const now = clock.now();
    const renewals = leases.flatMap((lease): readonly Renewal[] => {
      const { renewedAt, renewedBy = '' } = node.timedLease(lease) ?? {};
      return renewedAt === undefined ? [] : [{ lease, ageMs: now - renewedAt, caller: renewedBy }];
    });
    return { isLeader: node.core.role === 'leader', renewals };
  }

  warnings(): readonly string[] {
    const leaderless = this.#elections.whyNone();
    return [...(leaderless === undefined ? [] : [leaderless]), ...this.#parts.warnings()];
  }

  header(): Header {
    return this.#requests.header(this.#parts.node.machine.revision);
  }

  /** By this member's own state: there may be no other. */
  #isRoot(caller: Caller): boolean {
    return this.#parts.node.machine.authorize(caller, { kind: 'administer' }) === undefined;
  }

  #peers(): readonly PeerView[] {
    const { node, stats: measures } = this.#parts;
    const { conf, leader, peers } = node.status();
    return node.machine
      .members()
      .filter(({ id }) => id !== node.id)
      .map(({ id, name }) => {
        const { isConnected, silenceMs = 0, problem = '' } = this.#contacts.of(id, id === leader);
        const progress = peers.find((peer) => peer.id === id);
        return {
          id,
          name,
          isConnected,
          silenceMs,
          problem,
          roundTrips: measures.peers.all().get(id)?.roundTrips.lastMinute() ?? NONE,
          matchIndex: progress?.match ?? 0,
          isLearner: isLearner(conf, id),
          takesSnapshot: progress?.mode === 'snapshot',
        };
      });
  }

  /** What it was when the engine last said so, if it takes too long now. */
  #stored(): Promise<number> {
    const { store, clock } = this.#parts;
    return new Promise((resolve) => {
      const late = clock.setTimer(() => resolve(this.#dataBytes), PATIENCE_MS);
      const done = (): void => {
        late.cancel();
        resolve(this.#dataBytes);
      };
      store.allocatedBytes().then((bytes) => {
        this.#dataBytes = bytes;
        done();
      }, done);
    });
  }
}

const NONE: LastMinute = { count: 0, p50Ms: 0, p99Ms: 0, maxMs: 0 };
