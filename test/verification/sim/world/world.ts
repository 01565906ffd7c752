/**
 * The simulated cluster. Each member runs the real Raft node, state machine and store on a simulated disk, network and
 * clock. `World` starts and ends the members' processes, runs the checks after every step and keeps the first
 * violation. faults.ts decides which faults happen and when.
 */
import type { LogFields, Logger } from '../../../../server/lib/logger.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { KvMember } from '../../../../server/member/kv-member.ts';
import { diskFailure, type Fatal } from '../../../../server/node/fatal.ts';
import type { NodeOptions } from '../../../../server/node/options.ts';
import type { PeerMessage, PeerTransport } from '../../../../server/node/ports.ts';
import { FirstElection } from '../../../../server/membership/first-election.ts';
import { LearnerPromotion } from '../../../../server/membership/learner-promotion.ts';
import { RaftNode } from '../../../../server/node/raft-node.ts';
import { Tokens } from '../../../../server/member/auth/tokens.ts';
import { createMemberServices } from '../../../../server/member/member-services.ts';
import { rebuildState } from '../../../../server/node/apply/rebuild.ts';
import { replayCommitted } from '../../../../server/node/apply/replay.ts';
import type { ConfState, NodeId } from '../../../../server/raft/types.ts';
import type { MemberInfo } from '../../../../server/state/model/result.ts';
import { EngineError } from '../../../../server/storage/engine/engine.ts';
import type { MemberBootstrap } from '../../../../server/storage/open-member-store.ts';
import { newOrigin } from '../../../../server/storage/state-hash.ts';
import { openMemberStore } from '../../../../server/storage/open-member-store.ts';
import { plainSecrets } from '../../../../testing/virtual/plain-secrets.ts';
import { drawLeaseCheckpointMs } from '../plan/draw-lease-checkpoint.ts';
import { drawMemberAheadMs } from '../plan/draw-member-clocks.ts';
import { addressOfMember, ClientNetwork } from './client-network.ts';
import { DiskConditions } from './disk-conditions.ts';
import { KvEndpoint } from './kv-endpoint.ts';
import { drawSegmentSizes } from '../plan/draw-segment-sizes.ts';
import { drawSessionTtlMs } from '../plan/draw-session-ttl.ts';
import { hasSnapshotReplay } from '../plan/draw-snapshot-replay.ts';
import { ignoresCrowds } from '../plan/draw-crowd.ts';
import { isDrillSeed } from '../plan/draw-failover.ts';
import { sendsHeartbeats } from '../plan/draw-heartbeats.ts';
import { drawFirstNumber } from '../plan/draw-first-number.ts';
import { drawDeletionSliceKeys } from '../plan/draw-deletion-slices.ts';
import { drawWatchLimits } from '../plan/draw-watch-limits.ts';
import { between, chance, longTail, streamOf } from '../../../../testing/virtual/draws.ts';
import { FaultCounts } from './fault-counts.ts';
import { GrantEndpoint } from './grant-endpoint.ts';
import { GrantWaits } from '../checks/grant-waits.ts';
import { LeaseEndpoint } from './lease-endpoint.ts';
import { MemberSpace } from './member-space.ts';
import { discoverMembers } from './discover-members.ts';
import type { CrashMoment, DiscoveredMembers, Incarnation, Running, Host } from './host.ts';
import { SimProcess } from '../../../../testing/virtual/process.ts';
import { leaseHolders, type Plan } from '../plan/plan-types.ts';
import type { Violation } from '../runner/seed-result.ts';
import { type CutKind, drawCrash } from '../../../../testing/virtual/disk.ts';
import { type DiskEvents, SimDisk } from './sim-disk.ts';
import { ServedGrants } from './served-grants.ts';
import { Releases } from './releases.ts';
import { SessionEndpoint } from './session-endpoint.ts';
import { SimIdentityFile } from '../../../../testing/virtual/identity-file.ts';
import { SimNetwork } from './sim-network.ts';
import { type PeerProcess, SnapshotStreams } from '../../../../testing/virtual/snapshot-streams.ts';
import { StepChecks } from '../checks/step-checks.ts';
import type { LeaseChecksOptions } from '../checks/leases.ts';
import { Trace } from './trace.ts';
import { UNITS_PER_MS, VirtualTime } from '../../../../testing/virtual/time.ts';
import { WatchEndpoint } from './watch-endpoint.ts';
import type { Target } from './workload-deps.ts';

type DiskParts = ConstructorParameters<typeof SimDisk>;

export interface WorldOptions {
  readonly trace?: (line: string) => void;
  /** Creates a member's disk, so that tests can inject a broken one. Default: `SimDisk`. */
  readonly diskOf?: (id: NodeId, ...parts: DiskParts) => SimDisk;
}

export const CLUSTER_ID = 77n;
/** The expensive checks run once per this many state-changing steps. */
const THOROUGH_EVERY = 500;
/** The longest time between a member's fatal disk error and the exit of its process. */
const RESTART_AFTER_FATAL_MS = 20;
const TOKEN_TTL_MS = 300_000;
/** Interval of state hash comparisons. It is short because a run lasts only about a minute. */
const STATE_CHECK_MS = 500;
/** The maximum extra delay of a snapshot chunk in runs with the `snapshotCut` fault. */
const SLOW_CHUNK_MS = 3000;
/** More events than this at one instant count as a livelock. */
const EVENTS_AT_ONCE_MAX = 100_000;

export class World {
  readonly plan: Plan;
  readonly time = new VirtualTime();
  readonly trace: Trace;
  readonly faults = new FaultCounts();
  readonly network: SimNetwork;
  readonly clients: ClientNetwork;
  readonly streams: SnapshotStreams;
  readonly checks: StepChecks;
  readonly conditions: DiskConditions;
  readonly hosts = new Map<NodeId, Host>();
  readonly releases: Releases;
  readonly space: MemberSpace;
  readonly counts = { boots: 0, snapshotsInstalled: 0, fatals: 0 };
  /** True during the fault phase. */
  isFaulty = true;
  violation: Violation | undefined;
  /** Called after a member has crashed, stopped or failed, so that a restart can be scheduled. */
  onEnded: (host: Host) => void = () => undefined;
  /** Called in the process of `member` when the end of `peer` resets their connection. */
  onReset: (member: Incarnation, peer: NodeId) => void = () => undefined;
  /** Called after a follower has sent a lease request to the leader. */
  onLeaseRequest: (incarnation: Incarnation) => void = () => undefined;
  /** Called when a member has received a frame of a session. The member processes the frame when `handle` is called. */
  onSessionFrame: (frame: Buffer, handle: () => void) => void = (_, handle) => handle();
  events = 0;
  readonly #options: WorldOptions;
  readonly #random: Random;
  readonly #bootstrap: MemberBootstrap;
  readonly #touched: Incarnation[] = [];
  #eventsAtOnce = 0;
  #lastNow = 0;
  #stepsAtThorough = 0;

  constructor(plan: Plan, options: WorldOptions = {}) {
    this.plan = plan;
    this.#options = options;
    this.#random = streamOf(plan.seed, 'world');
    this.trace = new Trace(this.time, options.trace);
    const voters = Array.from({ length: plan.voters }, (_, place) => BigInt(place + 1));
    const firstNumber = drawFirstNumber(plan.seed);
    this.#bootstrap = { conf: { voters, learners: [] }, members: voters.map(memberInfo), firstNumber };
    this.checks = new StepChecks(
      this.report,
      (id) => this.hosts.get(id)?.disk.image,
      this.#bootstrap,
      () => this.time.nowMs,
      hasLeases(plan) ? this.#leaseChecks() : undefined,
    );
    const { time, trace, faults: counts } = this;
    const incarnationOf = (id: NodeId): Incarnation | undefined => this.hosts.get(id)?.incarnation;
    const received = ({ running }: Incarnation, message: PeerMessage): void => {
      if (running === undefined) return;
      if (message.kind === 'raft') this.checks.received(running.watched, message.message);
      this.checks.leases?.received(running.node.id, message);
    };
    this.network = new SimNetwork(plan, { time, trace, counts, incarnationOf, received });
    this.clients = new ClientNetwork(plan, {
      time,
      trace,
      memberOf: (id) => this.#servedBy(id),
      ids: () => this.hosts.keys(),
      fastestRate: () => this.fastestRate,
    });
    this.conditions = new DiskConditions(plan, counts);
    this.streams = new SnapshotStreams({
      time,
      incarnationOf,
      isCut: (from, to) => this.network.isCut(from, to),
      latencyMs: (from, to) => this.network.latencyMs(from, to) + this.#chunkDelayMs(),
      chunkDue: (from, to) => this.#chunkDue(from, to),
      installed: (from, to, index) => this.#snapshotInstalled(from, to, index),
      completed: (replay) => this.#replaySnapshotLater(replay),
    });
    this.releases = new Releases(this);
    this.space = new MemberSpace(this);
    for (const id of voters) this.addHost(id);
  }

  readonly report = (checker: string, message: string): void => {
    if (this.violation !== undefined) return;
    this.violation = { checker, message, atMs: this.time.nowMs };
    // The message is not hashed, because it may contain a stack trace with local paths.
    this.trace.event(() => `VIOLATION of ${checker}: ${message}`, checker.length);
  };

  /** Checks the effects of the previous event, then runs the next one. Returns false after a violation. */
  step(): boolean {
    this.#checkTouched();
    if (this.violation !== undefined) return false;
    const event = this.time.take();
    if (event === undefined) {
      this.report('world', 'the event queue is empty');
      return false;
    }
    this.events += 1;
    this.#checkProgress();
    try {
      event();
    } catch (error) {
      this.report('exception', describeError(error));
    }
    return true;
  }

  // Members

  /** The fastest clock rate of any member so far, in thousandths of true time. */
  get fastestRate(): number {
    return Math.max(...[...this.hosts.values()].map(({ clockRate }) => clockRate));
  }

  addHost(id: NodeId, rateMax = Infinity): Host {
    const random = streamOf(this.plan.seed, `slot ${id}`);
    const drift = this.plan.faults.clockRate ?? 0;
    const clockRate = Math.min(rateMax, Math.round(between(random, 1000 - 100 * drift, 1000 + 100 * drift)));
    if (clockRate !== 1000) this.faults.add('clockRate');
    const behavior = this.conditions.behaviorOf(id, (moment) => this.reached(id, moment));
    const { seed } = this.plan;
    const segmentSizes = drawSegmentSizes(seed);
    const options = { time: this.time, behavior, random: streamOf(seed, `disk contents ${id}`), segmentSizes };
    const parts: DiskParts = [options, this.#diskEvents(id), this.checks.entries];
    const disk = this.#options.diskOf?.(id, ...parts) ?? new SimDisk(...parts);
    const host: Host = {
      id,
      disk,
      identityFile: new SimIdentityFile(),
      clockRate,
      discovered: undefined,
      incarnation: undefined,
      crashAt: undefined,
      level: this.releases.firstLevel(id),
      isGone: false,
    };
    this.hosts.set(id, host);
    return host;
  }

  /** The members that have completed startup, including paused ones. */
  get running(): readonly (Incarnation & { readonly running: Running })[] {
    return [...this.hosts.values()].flatMap(({ incarnation }) =>
      incarnation !== undefined && isRunning(incarnation) ? [incarnation] : [],
    );
  }

  get targets(): readonly Target[] {
    return this.running.map(({ host: { id }, running }) => {
      const { kvEndpoint, leaseEndpoint, grantEndpoint, watches, node } = running;
      return {
        id,
        kv: kvEndpoint,
        leases: leaseEndpoint,
        grants: grantEndpoint,
        watches,
        quorumClock: node.quorumClock,
      };
    });
  }

  /** The leader with the highest term, if any. */
  get leader(): (Incarnation & { readonly running: Running }) | undefined {
    return this.running
      .filter(({ running }) => running.node.core.role === 'leader')
      .sort((a, b) => b.running.node.core.term - a.running.node.core.term)[0];
  }

  start(host: Host): void {
    if (host.incarnation !== undefined || host.isGone) return;
    const touched = { ran: () => this.#touched.push(incarnation) };
    const start = -Math.floor((this.time.now * host.clockRate) / 1000);
    const wallAheadMs = drawMemberAheadMs(this.plan, host.id);
    const process = new SimProcess(this.time, touched, { rate: host.clockRate, start, wallAheadMs });
    const features = this.releases.atStart(host);
    const incarnation: Incarnation = {
      host,
      features,
      process,
      stage: 'booting',
      receiver: undefined,
      running: undefined,
    };
    host.incarnation = incarnation;
    host.crashAt = undefined;
    this.counts.boots += 1;
    this.trace.event(() => `m${host.id} starts`, Number(host.id), 1);
    process.run(() => {
      this.#boot(incarnation).catch((error: unknown) => this.#bootFailed(incarnation, error));
    });
  }

  /** Kills a member's process. With `cut`, its disk also loses power. Without it, the log's page cache survives. */
  end(incarnation: Incarnation, cut: CutKind | undefined, why: string): void {
    const { host, process } = incarnation;
    if (process.isEnded) return;
    process.end();
    incarnation.running?.watches.end();
    this.clients.processEnded(process);
    host.incarnation = undefined;
    host.crashAt = undefined;
    const lost = host.disk.crash(cut);
    this.trace.event(
      () => `m${host.id} ${why}${lost > 0 ? ` (${lost} unsynced writes lost)` : ''}`,
      Number(host.id),
      lost,
    );
    this.streams.processEnded(incarnation);
    // Each peer sees a connection reset with probability 2/3. The others see silence, as after a power loss.
    for (const other of this.running) {
      if (this.#random.below(3) === 0) continue;
      this.time.after(this.network.latencyMs(host.id, other.host.id), () =>
        other.process.run(() => {
          other.receiver?.unreachable(host.id);
          this.onReset(other, host.id);
        }),
      );
    }
  }

  crash(incarnation: Incarnation): void {
    this.faults.add('crash');
    this.end(incarnation, drawCrash(this.#random), 'crashes');
    this.onEnded(incarnation.host);
  }

  /** Shuts a member down gracefully, then ends its process. */
  stop(incarnation: Incarnation): void {
    const { running, process } = incarnation;
    if (running === undefined || incarnation.stage !== 'running') return;
    incarnation.stage = 'stopping';
    this.faults.add('gracefulStop');
    this.trace.event(() => `m${incarnation.host.id} is asked to stop`, Number(incarnation.host.id), 2);
    const stop = async (): Promise<void> => {
      running.watches.stop();
      running.sessions.stop();
      running.promotions?.stop();
      running.space?.stop();
      running.servedGrants.stop();
      await running.node.handOver();
      await running.node.stop();
    };
    process.run(() => {
      void stop().then(() => {
        if (process.isEnded) return;
        this.end(incarnation, undefined, 'has stopped');
        this.onEnded(incarnation.host);
      });
    });
  }

  /** Crashes the member if a crash is scheduled for this crash point. */
  reached(id: NodeId, moment: CrashMoment): void {
    const host = this.hosts.get(id);
    if (host?.incarnation === undefined || host.crashAt !== moment) return;
    this.crash(host.incarnation);
  }

  nodeOptions(): NodeOptions {
    const { plan } = this;
    const { heartbeatMs, electionMs, snapshotCount, snapshotCatchUpEntries } = plan;
    const { applyPageEntriesMax, appendBytesMax, inflightMessagesMax } = plan;
    const random = streamOf(plan.seed, 'options');
    // Virtual time does not advance within a loop iteration, so only a zero budget makes it yield after each Ready.
    const hasBudget = random.below(4) > 0;
    /** Keeps the default limit in drills and half of the other runs, or draws one small enough to be reached. */
    const small = <K extends string>(key: K, max: number): Partial<Record<K, number>> =>
      isDrillSeed(plan.seed) || random.below(2) === 0
        ? {}
        : ({ [key]: 1 + Math.floor(longTail(random, 0, max)) } as Partial<Record<K, number>>);
    return {
      heartbeatMs,
      electionMs,
      snapshotCount,
      snapshotCatchUpEntries,
      ...(hasLeases(plan) ? { leaseCheckpointMs: drawLeaseCheckpointMs(plan.seed) } : {}),
      stateCheckMs: STATE_CHECK_MS,
      deletionSliceKeys: drawDeletionSliceKeys(plan.seed),
      checkInvariants: true,
      raft: {
        applyPageEntriesMax,
        appendBytesMax,
        inflightMessagesMax,
        ...small('inflightBytesMax', 10_000),
        ...small('applyPageBytesMax', 10_000),
        ...small('uncommittedBytesMax', 10_000),
        // A rejected read is retried in the next iteration. With a zero budget, that would loop forever at one instant.
        ...(hasBudget ? small('pendingReadsMax', 20) : {}),
      },
      ...(hasBudget ? {} : { iterationBudgetMs: 0 }),
    };
  }

  // Time

  /** Polls `holds` every `everyMs`. Resolves with true once it holds, or with false after `maxMs`. */
  async until(holds: () => boolean, maxMs: number, everyMs = 5): Promise<boolean> {
    const end = this.time.nowMs + maxMs;
    for (;;) {
      if (holds()) return true;
      if (this.time.nowMs >= end) return false;
      await this.sleep(everyMs);
    }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.time.after(ms, resolve);
    });
  }

  thorough(): void {
    this.#stepsAtThorough = this.checks.steps;
    const watched = this.running.map(({ running }) => running.watched);
    this.checks.thorough(watched);
    for (const one of watched) this.checks.checkVisible(one);
  }

  /**
   * Returns the member list that a joining member starts with, which is kept across its restarts. Without disk loss,
   * `Operator` changes only the Raft configuration, so no member would ever list the new one.
   */
  async #discoveredBy({ host, process }: Incarnation): Promise<DiscoveredMembers> {
    const hasCommands = this.plan.faults.diskLoss !== undefined;
    host.discovered ??= hasCommands
      ? await discoverMembers(host.id, process, () => this.running)
      : { members: this.#bootstrap.members, index: 0 };
    return host.discovered;
  }

  async #boot(incarnation: Incarnation): Promise<void> {
    const { host, process } = incarnation;
    const { id, disk, identityFile } = host;
    const isFirst = this.#bootstrap.conf.voters.includes(id);
    const noConf: ConfState = { voters: [], learners: [] };
    const storeFailure = Promise.withResolvers<Error>();
    const knownLevel = incarnation.features.known;
    const store = await openMemberStore({
      ...disk.mount(process),
      onFailure: storeFailure.resolve,
      identityFile: identityFile.as(process, disk),
      identity: { clusterId: CLUSTER_ID, memberId: id },
      // A joining member starts with the discovered member list and an empty configuration, and waits to be added.
      bootstrap: isFirst
        ? this.#bootstrap
        : { conf: noConf, members: (await this.#discoveredBy(incarnation)).members, firstNumber: 1 },
      knownLevel,
    });
    const stored = await store.load();
    // As with a stored state that has no hash, this member restarts its hash and later adopts the leader's.
    if (this.releases.isOld(incarnation)) store.hashes.restart(stored.applied, { origin: newOrigin(stored), sum: 0 });
    const transport = this.#transport(incarnation);
    const rebuild = () => rebuildState(store);
    const machine = await rebuild();
    const loaded = await replayCommitted(stored, { store, machine, knownLevel });
    const heap = this.space.newHeap();
    const node = new RaftNode({
      heap,
      store,
      loaded,
      machine,
      rebuild,
      transport,
      clock: process,
      random: streamOf(this.plan.seed, `member ${id} ${loaded.boot}`),
      logger: this.#logger(id),
      options: { ...this.nodeOptions(), features: incarnation.features },
    });
    if (process.isEnded) return;
    this.releases.useWhileMissing(incarnation, node);
    const limits = drawWatchLimits(this.plan.seed);
    const kv = new KvMember(node, store, process, CLUSTER_ID, { watchLimits: limits });
    const deps = {
      id,
      kv,
      process,
      time: this.time,
      trace: this.trace,
      checks: this.checks.answers,
      beforeResponse: (): void => {
        // Update the checks first, so that they know everything that this member knows to be committed.
        this.#checkMember(incarnation);
        this.reached(id, 'beforeAnswer');
      },
    };
    // The labels seed the random streams. Renaming one changes the run of every seed.
    const random = (what: string): Random => streamOf(this.plan.seed, `${what} ${id} ${loaded.boot}`);
    const kvEndpoint = new KvEndpoint({ ...deps, random: random('door'), isLost: () => this.#isCallLost() });
    const { report } = this;
    const streamFaults = random('stream weather');
    const isLost = (): boolean => this.#isStreamBroken(streamFaults);
    const watches = new WatchEndpoint({ ...deps, random: random('watch door'), isLost, limits, report });
    const services = createMemberServices({
      node,
      kv,
      secrets: plainSecrets,
      tokens: new Tokens({ secrets: plainSecrets, ttlMs: TOKEN_TTL_MS }),
      sessionTtlMs: drawSessionTtlMs(this.plan.seed),
      logger: this.#logger(id),
      clock: process,
      random: random('lease ids'),
      clusterId: CLUSTER_ID,
      electionMs: this.plan.electionMs,
    });
    if (ignoresCrowds(this.plan.seed, id))
      Object.assign(services.grants, { joinsCrowd: () => false, keeps: () => false });
    const { leases, sessions: memberSessions, auth } = services;
    const renewing = (lease: bigint): (() => void) => this.checks.leases?.renewing(id, lease) ?? (() => undefined);
    const leaseEndpoint = new LeaseEndpoint({ kvEndpoint, leases, renewing });
    const grants = new GrantWaits({
      node,
      grants: services.grants,
      records: this.checks.grants,
      report,
    });
    const servedGrants = new ServedGrants({ kv, grants, process, electionMs: this.plan.electionMs });
    const { electionMs } = this.plan;
    const streams =
      leaseHolders(this.plan) === 0 ? undefined : { renewing, electionMs, random: random('client watches') };
    const hasHeartbeats = sendsHeartbeats(this.plan.seed, id);
    const sessions = new SessionEndpoint({
      ...deps,
      clients: node.clients,
      leases,
      grants,
      sessions: memberSessions,
      streams,
      hasHeartbeats,
      onFrame: (frame, handle) => this.onSessionFrame(frame, handle),
    });
    void Promise.race([node.fatal, storeFailure.promise.then(diskFailure)]).then((fatal) => {
      this.#fatal(incarnation, fatal);
      // The node does not know about a failure in the background, so its supervisor stops it.
      if (!process.isEnded) void node.stop({ isGraceful: false });
    });
    this.checks.starting(id, node);
    await node.start();
    const grantEndpoint = new GrantEndpoint(kvEndpoint, grants, servedGrants);
    const watched = this.checks.started(id, node);
    const hasRepairs = this.plan.faults.diskLoss !== undefined;
    const promotions = hasRepairs ? new LearnerPromotion(node, kv.admin, process) : undefined;
    promotions?.start();
    const space = this.space.start(kv, { node, store, heap, clock: process, logger: this.#logger(id) });
    if (hasRepairs) {
      const { heartbeatMs } = this.plan;
      new FirstElection({
        node,
        transport,
        clock: process,
        random: random('first election'),
        heartbeatMs,
        electionMs,
      }).start();
    }
    incarnation.running = {
      node,
      kv,
      auth,
      kvEndpoint,
      leaseEndpoint,
      grantEndpoint,
      servedGrants,
      grantWaits: grants,
      watches,
      sessions,
      watched,
      sums: { id, sums: store.hashes, checkedTo: stored.applied.index, discoveredAt: host.discovered?.index ?? 0 },
      promotions,
      space,
    };
    incarnation.stage = 'running';
    const { index } = loaded.applied;
    this.trace.event(
      () => `m${id} runs, and has replayed from ${stored.applied.index} to ${index}`,
      Number(id),
      index,
      loaded.boot,
    );
    // Publish client URLs only in runs with SDK clients, so that the runs of other seeds stay unchanged.
    const urls = this.plan.sessionClients + leaseHolders(this.plan) === 0 ? [] : [`http://${addressOfMember(id)}`];
    if (isFirst || hasRepairs) void kv.admin.publish(`m${id}`, urls);
  }

  /** Returns the member's endpoint for SDK streams, or undefined if it is down, starting or stopping. */
  #servedBy(id: NodeId): SessionEndpoint | undefined {
    const incarnation = this.hosts.get(id)?.incarnation;
    return incarnation?.stage === 'running' ? incarnation.running?.sessions : undefined;
  }

  #leaseChecks(): LeaseChecksOptions {
    const { heartbeatMs, electionMs, seed } = this.plan;
    return {
      clockRateOf: (id) => this.hosts.get(id)?.clockRate ?? 1000,
      fastestRate: () => this.fastestRate,
      resumedAtMs: (id) => this.hosts.get(id)?.incarnation?.process.resumedAtMs ?? -Infinity,
      heartbeatMs,
      electionMs,
      checkpointMs: drawLeaseCheckpointMs(seed),
    };
  }

  #bootFailed(incarnation: Incarnation, error: unknown): void {
    const { host, process } = incarnation;
    if (process.isEnded) return;
    if (this.releases.isTooOld(incarnation, error)) {
      this.end(incarnation, undefined, 'is too old for its data');
      this.onEnded(host);
      return;
    }
    if (!(error instanceof EngineError) || !host.disk.hasFailed) {
      this.report('start', `m${host.id} cannot start: ${describeError(error)}`);
      return;
    }
    this.end(incarnation, drawCrash(this.#random), `cannot start: ${error.message}`);
    this.onEnded(host);
  }

  /** Returns a logger that writes the member's log messages to the trace. */
  #logger(id: NodeId): Logger {
    const log = (message: string, fields: LogFields = {}): void => {
      this.trace.note(() => `m${id} logs: ${message} ${Object.values(fields).join(' ')}`);
      this.releases.logged(id, message, fields);
    };
    return { debug: log, info: log, warn: log, error: log };
  }

  #transport(incarnation: Incarnation): PeerTransport {
    const { host, process } = incarnation;
    return {
      start: async (receiver) => {
        incarnation.receiver = receiver;
      },
      send: (to, message) => {
        if (message.kind === 'stateCheck') {
          if (!process.isEnded) this.network.send(host.id, to, message);
          return;
        }
        this.reached(host.id, 'beforeSend');
        if (process.isEnded) return;
        if (message.kind === 'raft') this.checks.sent(message.message);
        this.network.send(host.id, to, message);
        if (message.kind === 'leaseQuestions') this.onLeaseRequest(incarnation);
        this.reached(host.id, 'afterSend');
      },
      levelOf: (to) => {
        const peer = this.hosts.get(to)?.incarnation;
        const isConnected = peer?.receiver !== undefined && !this.network.isCut(host.id, to);
        return isConnected ? peer.features.known : undefined;
      },
      sendSnapshot: (to, snapshot) => {
        this.trace.event(() => `m${host.id} sends a snapshot to m${to}`, Number(host.id), Number(to), 3);
        return this.streams.send(incarnation, to, snapshot);
      },
      stop: async () => {
        incarnation.receiver = undefined;
      },
    };
  }

  #fatal(incarnation: Incarnation, { cause, error }: Fatal): void {
    const { host, process } = incarnation;
    if (process.isEnded) return;
    if (cause === 'newerRelease' && this.releases.isTooOld(incarnation, error)) {
      this.end(incarnation, undefined, 'is too old for its cluster');
      this.onEnded(host);
      return;
    }
    if (cause === 'stateDiffers') {
      this.report('no-false-divergence', `m${host.id} stopped: ${describeError(error)}`);
      return;
    }
    if (cause === 'invariant') {
      this.report('invariant', `m${host.id} stopped: ${describeError(error)}`);
      return;
    }
    if (!host.disk.hasFailed) {
      this.report('unexplained-fatal', `m${host.id} stopped although its disk has not failed: ${describeError(error)}`);
      return;
    }
    this.counts.fatals += 1;
    this.trace.event(() => `m${host.id} stops with a fatal error: ${String(error)}`, Number(host.id), 4);
    this.time.after(between(this.#random, 0, RESTART_AFTER_FATAL_MS), () => {
      if (process.isEnded) return;
      this.end(incarnation, drawCrash(this.#random), 'has ended');
      this.onEnded(host);
    });
  }

  #diskEvents(id: NodeId): DiskEvents {
    return {
      synced: (image, records) => {
        const text = (): string => `m${id} has synced its log after ${image.logStart.index} up to ${image.lastIndex}`;
        this.trace.event(text, Number(id), records, image.lastIndex);
        this.checks.synced(id, image);
      },
      flushed: (image, batches) => {
        this.trace.event(() => `m${id} has flushed its state up to ${image.applied?.index}`, Number(id), batches);
        this.checks.flushed(id, image);
      },
      crashed: (image, before) => this.checks.crashed(id, image, before),
      mix: (number) => this.trace.mix(number),
    };
  }

  #chunkDelayMs(): number {
    const strength = this.plan.faults.snapshotCut;
    if (!this.isFaulty || strength === undefined || !chance(this.#random, strength)) return 0;
    // Half of the delays are long enough for a leader change, or for the receiver to catch up in another way.
    if (this.#random.below(2) === 0) return between(this.#random, 0, 4 * this.plan.electionMs);
    return longTail(this.#random, 0, SLOW_CHUNK_MS);
  }

  #chunkDue(from: PeerProcess, to: PeerProcess): 'arrives' | 'cut' {
    this.reached(to.host.id, 'atChunk');
    const strength = this.plan.faults.snapshotCut;
    if (!this.isFaulty || strength === undefined || !chance(this.#random, 0.15 * strength)) return 'arrives';
    this.faults.add('snapshotCut');
    this.trace.event(() => `the snapshot from m${from.host.id} to m${to.host.id} is cut`, Number(from.host.id), 5);
    return 'cut';
  }

  #snapshotInstalled(from: NodeId, to: NodeId, index: number): void {
    this.counts.snapshotsInstalled += 1;
    this.trace.event(() => `m${to} has installed a snapshot from m${from} at index ${index}`, Number(to), index);
  }

  #replaySnapshotLater(replay: () => void): void {
    if (!hasSnapshotReplay(this.plan)) return;
    this.time.after(longTail(this.#random, 0, SLOW_CHUNK_MS), () => {
      if (!this.isFaulty) return;
      this.faults.add('messageReplay');
      this.trace.event(() => 'a snapshot is replayed', 9);
      replay();
    });
  }

  /** Randomly decides whether a client request or response is lost. It follows the strength of `messageLoss`. */
  #isCallLost(): boolean {
    const strength = this.plan.faults.messageLoss;
    return this.isFaulty && strength !== undefined && chance(this.#random, 0.1 * strength);
  }

  /** Randomly decides whether a watch stream breaks. A stream retransmits, so it loses messages only by breaking. */
  #isStreamBroken(random: Random): boolean {
    const strength = this.plan.faults.messageLoss;
    return this.isFaulty && strength !== undefined && chance(random, 0.01 * strength);
  }

  #checkTouched(): void {
    if (this.#touched.length === 0) return;
    for (const incarnation of this.#touched) {
      this.#checkMember(incarnation);
      incarnation.running?.grantWaits.check();
    }
    this.#touched.length = 0;
    if (this.checks.steps - this.#stepsAtThorough >= THOROUGH_EVERY) this.thorough();
  }

  #checkMember({ running }: Incarnation): void {
    if (running === undefined) return;
    const { watched } = running;
    const { role, term } = watched;
    this.checks.step(watched);
    this.checks.sums.check(running.sums);
    if (watched.role === role && watched.term === term) return;
    const text = (): string => `m${watched.id} is ${watched.role} in term ${watched.term}`;
    this.trace.event(text, Number(watched.id), watched.role.length, watched.term);
  }

  #checkProgress(): void {
    if (this.time.now !== this.#lastNow) {
      this.#lastNow = this.time.now;
      this.#eventsAtOnce = 0;
      // Time has advanced, so every deferred callback has run.
      for (const { incarnation } of this.hosts.values()) incarnation?.running?.watches.checkWakeups();
      return;
    }
    this.#eventsAtOnce += 1;
    if (this.#eventsAtOnce > EVENTS_AT_ONCE_MAX) {
      this.report(
        'livelock',
        `${EVENTS_AT_ONCE_MAX} events at ${this.time.now / UNITS_PER_MS} ms without time advancing`,
      );
    }
  }
}

function hasLeases(plan: Plan): boolean {
  return plan.leaseClients + plan.grantClients + leaseHolders(plan) > 0;
}

function isRunning(incarnation: Incarnation): incarnation is Incarnation & { readonly running: Running } {
  return incarnation.running !== undefined;
}

function memberInfo(id: NodeId): MemberInfo {
  return { id, name: `m${id}`, peerUrls: [], clientUrls: [] };
}

export function describeError(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
