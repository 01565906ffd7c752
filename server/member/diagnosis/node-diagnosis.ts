/** Implements Diagnosis by collecting data from the node, the store and the member's statistics. */
import { waitAtMost } from '../../lib/clock.ts';
import { type ByteString, bytesFrom } from '../../lib/bytes.ts';
import type { Logger } from '../../lib/logger.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Stats } from '../../stats/stats.ts';
import type { LastMinute } from '../../stats/timings.ts';
import { isLearner } from '../../raft/membership.ts';
import type { NodeId } from '../../raft/types.ts';
import { parseRenewerLabel } from '../../lib/renewer-label.ts';
import type { Caller } from '../../state/model/caller.ts';
import { SESSIONS_MAX } from '../../state/session/session-limits.ts';
import type { MemberStore } from '../../storage/member-store.ts';
import type { PressureEvent } from '../maintenance/pressure-compaction.ts';
import { type Header, LINEARIZABLE, type RequestOptions } from '../member.ts';
import { type MemberDeps, Requests } from '../requests.ts';
import { CatchUp } from './catch-up.ts';
import { type ClusterEvent, ClusterEvents, type EventNames } from './cluster-events.ts';
import { EventRecorder, LEASES_WAITING } from './event-recorder.ts';
import { Contacts } from './contacts.ts';
import {
  type Diagnosis,
  type MemberReport,
  type MemberIdentity,
  type PeerView,
  type Renewal,
  RENEWALS_MAX,
  type SpaceReport,
} from './diagnosis.ts';
import { Elections } from './elections.ts';
import { LeaderlessLog } from './leaderless-log.ts';
import { leaseOwner } from './lease-owners.ts';
import type { LostHolder } from './lost-locks.ts';
import { LoadHistory, type LoadPeriod } from './load-history.ts';
import type { TransportTap } from './transport-tap.ts';
import { SlowCauses } from './slow-causes.ts';
import { SlowLog } from './slow-log.ts';
import { SlowRequests } from './slow-requests.ts';
import { nameIn } from './format.ts';
import type { HeapAccount } from '../../lib/heap-account.ts';
import { ClientActivity } from './client-activity.ts';
import { type OwnedLeases, ownedLeases, resourceUses } from './resource-owners.ts';

export interface NodeDiagnosisDeps extends MemberDeps {
  readonly store: Pick<MemberStore, 'allocatedBytes'>;
  readonly transport: TransportTap;
  readonly stats: Stats;
  readonly heap: HeapAccount;
  readonly logger: Logger;
  readonly electionMs: number;
  readonly facts: MemberIdentity;
  readonly quotaBytes: number;
  readonly spaceReport: () => SpaceReport;
  /** Returns the cached disk usage, so that a hung disk cannot block the report. */
  readonly disk: () => MemberReport['disk'];
  /** Returns how long the current disk operation has been pending, or 0 if the disk is idle. */
  readonly diskCallMs: () => number;
  /** Returns the earliest expiry of the TLS certificates, in Unix milliseconds, or 0 without TLS. */
  readonly certificateEndsMs: () => number;
  readonly watchersBehind: () => number;
  readonly lockWaiters: () => number;
  readonly hotPrefixes: () => MemberReport['folders'];
  /** Returns why a peer is not connected, if known. */
  readonly problemOf: (peer: NodeId) => string | undefined;
  /** Returns the warnings of the member's other components. */
  readonly warnings: () => readonly string[];
  readonly advisories?: () => MemberReport['advisories'];
  /** See `RestartCheck.problem`. */
  readonly restartProblem?: () => string | undefined;
  readonly failedChecks: () => Promise<MemberReport['failedChecks']>;
}

/** Disk syncs and event loop delays shorter than this are not considered as causes of slow requests. */
const LONG_MS = 20;
/** How long a diagnosis report waits for the storage engine to return its size. */
const SIZE_TIMEOUT_MS = 300;

export class NodeDiagnosis implements Diagnosis {
  readonly #deps: NodeDiagnosisDeps;
  readonly #requests: Requests;
  readonly #startedAt: number;
  readonly #events: ClusterEvents;
  readonly #contacts: Contacts;
  readonly #elections: Elections;
  readonly #recorder: EventRecorder;
  readonly #slow: SlowRequests;
  readonly #slowLog: SlowLog;
  readonly #leaderlessLog: LeaderlessLog;
  readonly #load: LoadHistory;
  readonly #clients: ClientActivity;
  #dataBytes = 0;

  /** Must be created before the node starts. */
  constructor(deps: NodeDiagnosisDeps) {
    const { node, transport, stats, clock, electionMs, diskCallMs, logger } = deps;
    this.#deps = deps;
    this.#requests = new Requests(deps);
    this.#startedAt = clock.now();
    this.#events = new ClusterEvents(clock);
    this.#contacts = new Contacts({ ...deps, peerStats: stats.peers });
    const shared = { node, contacts: this.#contacts, events: this.#events, clock, electionMs };
    const nameOf = (id: NodeId): string => nameIn(node.machine.members(), id);
    const elections = new Elections({ ...shared, nameOf, diskCallMs });
    const catchUp = new CatchUp(node);
    const recorder = new EventRecorder({
      ...shared,
      nameOf,
      catchUp,
      logger,
      warnings: () => this.#recordedWarnings(),
    });
    const causes = new SlowCauses(clock);
    this.#elections = elections;
    this.#recorder = recorder;
    this.#clients = new ClientActivity(deps);
    stats.calls.clients = this.#clients;
    this.#load = new LoadHistory(deps);
    this.#slowLog = new SlowLog(deps);
    this.#leaderlessLog = new LeaderlessLog({ ...deps, leaderlessReason: () => elections.leaderlessReason() });
    this.#slow = new SlowRequests({
      calls: stats.calls,
      causes,
      log: this.#slowLog,
      clock,
      diskCallMs,
      lateMs: () => stats.loopDelays.lateMs,
      hasOthers: () => node.core.conf.voters.length > 1,
    });
    stats.syncs.onLong(LONG_MS, (ms) => causes.lasted('disk', ms));
    stats.loopDelays.timings.onLong(LONG_MS, (ms) => causes.lasted('process', ms));
    node.onLeadershipChange(({ leader, term }) => {
      causes.leaderChanged(leader !== 0n);
      elections.leadershipChanged(leader, term);
    });
    transport.listener = {
      sent: (to, message) => elections.sent(to, message),
      received: (from, message) => {
        catchUp.received(message);
        elections.received(from, message);
      },
      exited: (peer) => elections.exited(peer),
      snapshotSent: (to, index) => recorder.snapshotSent(to, index),
      snapshotFailed: (to, error) => recorder.snapshotFailed(to, error),
    };
    causes.leaderChanged(node.leader !== 0n);
  }

  start(): void {
    const { name, version } = this.#deps.facts;
    this.#events.add('member-started', `${name === '' ? 'this member' : name} has started with version ${version}`);
    this.#recorder.start();
    this.#load.start();
    this.#leaderlessLog.start();
  }

  stop(): void {
    this.#recorder.stop();
    this.#load.stop();
    this.#leaderlessLog.stop();
    this.#slowLog.stop();
  }

  historyCompacted({ resource, share, revision }: PressureEvent): void {
    const reason = `the ${resource} of this member was ${Math.floor(share * 100)} % full`;
    this.#events.add('history-compacted', `the history before revision ${revision} was compacted, because ${reason}`);
  }

  callbackStalled(holder: LostHolder): void {
    this.#recorder.callbackStalled(holder);
  }

  /** `set` is the full name of a work set, and `text` names `count` of its items with their errors. */
  itemsFailing({
    set,
    count,
    text,
  }: {
    readonly set: ByteString;
    readonly count: number;
    readonly text: string;
  }): void {
    const what = count === 1 ? '1 item of a work set has' : `${count} items of a work set have`;
    const item = `${count === 1 ? 'item' : 'items'} ${text}`;
    this.#events.add('items-failing', `${what} begun to fail`, { lock: set, subject: 'work-set', item });
    this.#deps.logger.warn('items failing', { set: bytesFrom(set).toString(), items: text });
  }

  async report(caller: Caller): Promise<MemberReport> {
    const { node, clock, stats, facts, quotaBytes } = this.#deps;
    const [dataBytes, failedChecks] = await Promise.all([this.#stored(), this.#deps.failedChecks()]);
    const { machine } = node;
    const { role, vote, leader, lastIndex, lastTerm, commitIndex, appliedIndex, conf } = node.status();
    const isRoot = this.isRoot(caller);
    return {
      ...facts,
      ...this.#deps.spaceReport(),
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
      syncs: stats.syncs.lastMinute(),
      loopDelays: stats.loopDelays.timings.lastMinute(),
      handshakeWaits: stats.handshakeWaits.lastMinute(),
      loginWaits: stats.loginWaits.lastMinute(),
      slowRequests: this.#slow.slowest().map((request) => (isRoot ? request : { ...request, caller: '' })),
      dataBytes,
      disk: this.#deps.disk(),
      quotaBytes,
      usedBytes: machine.bytes,
      certificateEndsMs: this.#deps.certificateEndsMs(),
      sessions: machine.sessions.openCount,
      sessionsUsedRatio: machine.sessions.size / SESSIONS_MAX,
      watchersBehind: this.#deps.watchersBehind(),
      warnings: this.warnings(),
      advisories: this.#deps.advisories?.() ?? [],
      failedChecks,
      restartProblem: this.#deps.restartProblem?.(),
      diskWaitMs: this.#deps.diskCallMs(),
      compactRevision: machine.compactedRevision,
      requests: stats.calls.totals(),
      folders: isRoot ? this.#deps.hotPrefixes() : [],
      clients: isRoot ? this.#clients.busiest() : [],
      resources: resourceUses(machine, this.#deps.heap).map((use) => (isRoot ? use : { ...use, owner: '' })),
    };
  }

  events(after: number, max: number, caller: Caller): readonly ClusterEvent[] {
    return this.#events.after(after, max).map((event) => this.redact(event, caller));
  }

  redact<Event extends EventNames>(event: Event, caller: Caller): Event {
    if (this.isRoot(caller)) return event;
    const read = { kind: 'readGrants', key: event.lock, rangeEnd: '' } as const;
    const mayRead = event.lock !== '' && this.#deps.node.machine.authorize(caller, read) === undefined;
    return { ...event, names: '', user: '', ...(!mayRead && { lock: '', client: '', item: undefined }) };
  }

  loadHistory(): readonly LoadPeriod[] {
    return this.#load.periods();
  }

  renewals(leases: readonly bigint[]): { isLeader: boolean; renewals: readonly Renewal[] } {
    if (leases.length > RENEWALS_MAX) {
      throw new QuorateError('INVALID_LEASE', `${leases.length} leases, at most ${RENEWALS_MAX}`);
    }
    const { node, clock } = this.#deps;
    const now = clock.now();
    const renewals = leases.flatMap((lease): readonly Renewal[] => {
      const { renewedAt, renewedBy = '' } = node.timedLease(lease) ?? {};
      return renewedAt === undefined ? [] : [{ lease, ageMs: now - renewedAt, ...parseRenewerLabel(renewedBy) }];
    });
    return { isLeader: node.core.role === 'leader', renewals };
  }

  leaseOwners(leases: readonly bigint[]): ReturnType<Diagnosis['leaseOwners']> {
    const { machine } = this.#deps.node;
    return leases
      .flatMap((id) => machine.leases.get(id) ?? [])
      .map((lease) => ({ lease: lease.id, ...leaseOwner(machine, lease) }));
  }

  ownedLeases(owner: string, idsOnly: boolean, options: RequestOptions): Promise<OwnedLeases> {
    return this.#requests.read({ kind: 'administer' }, LINEARIZABLE, options, () =>
      ownedLeases(this.#deps.node.machine, owner, idsOnly),
    );
  }

  warnings(): readonly string[] {
    const leaderless = this.#elections.leaderlessReason();
    return [...(leaderless === undefined ? [] : [leaderless]), ...this.#recordedWarnings()];
  }

  /** Returns the warnings that EventRecorder turns into events. Elections records the lack of a leader. */
  #recordedWarnings(): readonly string[] {
    return [...(this.#deps.node.waitingLeases > 0 ? [LEASES_WAITING] : []), ...this.#deps.warnings()];
  }

  header(): Header {
    return this.#requests.header();
  }

  isRoot(caller: Caller): boolean {
    return this.#deps.node.machine.authorize(caller, { kind: 'administer' }) === undefined;
  }

  #peers(): readonly PeerView[] {
    const { node, stats } = this.#deps;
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
          roundTrips: stats.peers.all().get(id)?.roundTrips.lastMinute() ?? NONE,
          matchIndex: progress?.match ?? 0,
          isLearner: isLearner(conf, id),
          takesSnapshot: progress?.mode === 'snapshot',
        };
      });
  }

  /** Returns the size of the store on disk, or the last known size if the engine is slow or fails. */
  async #stored(): Promise<number> {
    const { store, clock } = this.#deps;
    const measured = store.allocatedBytes().then((bytes) => (this.#dataBytes = bytes));
    await waitAtMost(clock, SIZE_TIMEOUT_MS, measured);
    return this.#dataBytes;
  }
}

const NONE: LastMinute = { count: 0, p50Ms: 0, p99Ms: 0, maxMs: 0 };
