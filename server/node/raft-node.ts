/**
 * The node: connects the pure Raft core to the disk, the network and the state machine. It feeds messages, ticks and
 * proposals to the core, and executes each Ready in the order that raft/ready.ts specifies. One iteration of its loop
 * handles all input since the previous iteration.
 */
import type { ClientPresence } from '../lib/client-presence.ts';
import { USUAL_BUDGET } from '../lib/memory-budget.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import type { ConfChange } from '../raft/membership.ts';
import { type CoreView, type ProposeResult, Raft, type RaftStatus } from '../raft/raft.ts';
import type { Ready } from '../raft/ready.ts';
import type { LogIndex, Message, NodeId, SnapshotMeta } from '../raft/types.ts';
import type { Command } from '../state/model/command.ts';
import type { Event } from '../state/model/result.ts';
import type { StateMachine } from '../state/state-machine.ts';
import type { AppliedPoint } from '../storage/member-store.ts';
import { Applier } from './apply/applier.ts';
import { encodeCommand, type Origin, type ProposalId } from './codec/command-codec.ts';
import { canShareEntry } from './codec/entry-batch.ts';
import { ClusterLevel } from './propose/cluster-level.ts';
import { CommitNotifier } from './commit-notifier.ts';
import { Conditions } from './conditions.ts';
import { diskFailure, type Fatal, loopFailure } from './fatal.ts';
import { NodeHealth } from './health/node-health.ts';
import { idleTicksOf } from './idle-ticks.ts';
import { handOver } from './leader-transfer.ts';
import { Housekeeping } from './persist/housekeeping.ts';
import type { LeaseWaiter } from './lease/lease-requests.ts';
import type { TimedLease } from './lease/lease-deadlines.ts';
import { ClientReports } from './lease/client-reports.ts';
import { Leases } from './lease/leases.ts';
import { LIMITS } from './limits.ts';
import type { NodeDeps } from './node-deps.ts';
import { type Features, FEATURES, raftConfig, requestTimeoutMs, tickMs } from './options.ts';
import { ProposalRouter } from './propose/router.ts';
import type { IncomingSnapshot, LeaseRequest, PeerMessage, PeerReceiver } from './ports.ts';
import { type ProposalWaiter, Proposals } from './propose/proposals.ts';
import { WriteAdmission } from './propose/write-admission.ts';
import { QuorumClock } from './quorum-clock.ts';
import { type Freshness, Reads } from './read/reads.ts';
import { SaveQueue, type SavedBatch } from './persist/save-queue.ts';
import { HashCheck } from './apply/hash-check.ts';
import { StateListeners } from './apply/state-listeners.ts';
import { ClusterTime } from './propose/cluster-time.ts';
import { Snapshots } from './persist/snapshots.ts';
import { Scheduler, type Ticked, Ticker } from './loop-timing.ts';
import type { ReadWaiter } from './read/revision-waits.ts';
import { type Leadership, StatusNotifier } from './status-notifier.ts';

export class RaftNode implements PeerReceiver {
  /** Omits `loaded`, whose entries would stay in memory after the log has been trimmed. */
  readonly #deps: Omit<NodeDeps, 'loaded'>;
  readonly #boot: number;
  readonly #raft: Raft;
  readonly #features: Features;
  readonly #saveQueue: SaveQueue;
  readonly #applier: Applier;
  readonly #proposals = new Proposals();
  readonly #reads: Reads;
  readonly #leases: Leases;
  readonly #clientReports: ClientReports;
  readonly #clusterTime: ClusterTime;
  readonly quorumClock: QuorumClock;
  readonly #level: ClusterLevel;
  readonly #router: ProposalRouter;
  readonly admission: WriteAdmission | undefined;
  readonly #snapshots: Snapshots;
  readonly #fatal = Promise.withResolvers<Fatal>();
  readonly #listeners: { readonly applied: (events: readonly Event[]) => void; readonly reloaded: () => void }[] = [];
  readonly stateListeners = new StateListeners();
  readonly #scheduler: Scheduler;
  readonly #commitNotifier: CommitNotifier;
  readonly #statusNotifier: StatusNotifier;
  readonly health: NodeHealth;
  readonly #conditions: Conditions;
  readonly #housekeeping: Housekeeping;
  readonly #hashCheck: HashCheck;
  #isReloading = false;
  /** Set once `stop` is called. From then on the node accepts no new requests. */
  #stopping: Promise<void> | undefined;
  #isStopped = false;
  readonly #ticker: Ticker;

  constructor({ loaded, ...deps }: NodeDeps) {
    const { options, store, transport, observer, heap, clock, logger } = deps;
    this.#deps = deps;
    this.#boot = loaded.boot;
    const { hardState, logStart: start, entries, applied } = loaded;
    const core = { hardState, start, entries, appliedIndex: applied.index };
    const raft = new Raft(raftConfig(options, loaded.memberId, loaded.boot), core, deps.random);
    this.#raft = raft;
    const saved = (batch: SavedBatch): void => this.#guard(() => this.#saved(batch));
    const failed = (error: unknown): void => this.#stopFor(diskFailure(error));
    const saveQueue = new SaveQueue(store, loaded, { saved, failed }, heap?.budget ?? USUAL_BUDGET, tickMs(options));
    this.#saveQueue = saveQueue;
    this.#scheduler = new Scheduler(clock, saveQueue, () => this.#guard(() => this.#iterate()));
    const encode = (command: Command, origin?: Origin): Buffer =>
      encodeCommand(this.#proposalId(this.#proposals.takeSeq()), command, origin);
    const shared = { raft, transport, clock, options };
    this.#clientReports = new ClientReports({ ...shared, isNeeded: () => this.machine.leases.withOutageGrace > 0 });
    const state = () => ({ machine: this.machine, applied: this.#applier.point });
    const { outages } = this.#clientReports;
    const read = (waiter: ReadWaiter): void => this.read(waiter);
    this.#leases = new Leases({ ...shared, outages, observer, boot: loaded.boot, state, encode, read });
    const machine = (): StateMachine => this.machine;
    this.#features = options.features ?? FEATURES;
    this.#clusterTime = new ClusterTime({ raft, state, encode });
    this.quorumClock = new QuorumClock({ raft, boot: loaded.boot, transport, clock, logger, options });
    this.#applier = new Applier(deps.machine, applied, {
      loaded: { memberId: loaded.memberId, boot: loaded.boot },
      options,
      observer,
      raft,
      saveQueue,
      proposals: this.#proposals,
      leases: this.#leases,
      knownLevel: this.#features.known,
      publish: (events) => this.#listeners.forEach(({ applied }) => applied(events)),
      changes: this.stateListeners,
    });
    // Retry reads only after a full election timeout. A follower's read takes two round trips, so with a shorter
    // timeout, a distant leader's response would always arrive too late.
    this.#reads = new Reads(raft, options.electionMs);
    this.#level = new ClusterLevel({ raft, transport, features: this.#features, state, encode, logger });
    this.admission = heap && new WriteAdmission({ raft, transport, heap, state });
    this.#router = new ProposalRouter({
      admission: this.admission,
      raft,
      proposals: this.#proposals,
      transport,
      boot: loaded.boot,
      resendMs: options.electionMs / 2,
      level: this.#level,
      machine,
      learnersMax: options.learnersMax,
    });
    const schedule = (): void => this.#scheduler.schedule();
    this.#commitNotifier = new CommitNotifier({ raft, clock, schedule });
    this.#statusNotifier = new StatusNotifier(raft, logger, options.checkInvariants);
    this.health = new NodeHealth({ raft, saveQueue, clock, logger, options }, () => this.isServing);
    this.#conditions = new Conditions(clock);
    this.#snapshots = new Snapshots(store, transport, logger, failed, (ms) => this.#until(() => false, ms));
    this.#housekeeping = new Housekeeping({ raft, saveQueue, snapshots: this.#snapshots, options });
    const stop = (fatal: Fatal): void => this.#stopFor(fatal);
    this.#hashCheck = new HashCheck({ raft, transport, store, clock, logger, options, state: machine, stop });
    const due: Ticked['due'] = (ticks, now, lateMs) => this.#guard(() => this.#tick(ticks, now, lateMs));
    this.#ticker = new Ticker(clock, tickMs(options), { due, idleTicks: (now) => this.#idleTicks(now) });
  }

  /** Resolves when the node stops itself because of a fatal error. Never rejects. */
  get fatal(): Promise<Fatal> {
    return this.#fatal.promise;
  }
  get id(): NodeId {
    return this.#raft.id;
  }
  get leader(): NodeId {
    return this.#raft.leader;
  }
  get machine(): StateMachine {
    return this.#applier.machine;
  }
  /** The log position that `machine` reflects. */
  get appliedPoint(): AppliedPoint {
    return this.#applier.point;
  }
  /** False after the node has stopped, and while it rebuilds its state from an installed snapshot. */
  get isServing(): boolean {
    return !this.#isReloading && !this.#isStopped;
  }
  get requestTimeoutMs(): number {
    return requestTimeoutMs(this.#deps.options);
  }
  status(): RaftStatus {
    return this.#raft.status();
  }
  /** A read-only view of the Raft core. Cheaper than `status()`, for frequent callers. */
  get core(): CoreView {
    return this.#raft;
  }
  /** The transports register their clients here, so that the leader can distinguish an outage from a dead client. */
  get clients(): ClientPresence {
    return this.#clientReports.presence;
  }
  /** The number of leases that are past their TTL and wait for their clients. 0 unless this member leads. */
  get waitingLeases(): number {
    return this.#leases.waiting;
  }
  get isDeletingMany(): boolean {
    return this.#applier.isDeletingMany;
  }
  /** Returns the lengths of the node's queues. All of them drain to zero when the load ends. */
  queues(): Readonly<Record<'proposals' | 'reads' | 'leases' | 'writes', number>> {
    const proposals = this.#proposals.size;
    const reads = this.#reads.size;
    const leases = this.#leases.size;
    return { proposals, reads, leases, writes: this.#saveQueue.pendingWrites };
  }
  /** Subscribes to watch events. `reloaded` is called when a snapshot replaces the state and so skips events. */
  onEvents(applied: (events: readonly Event[]) => void, reloaded: () => void = () => undefined): void {
    this.#listeners.push({ applied, reloaded });
  }
  /** Calls `listener` when the leader, the term or the member list changes. Returns a function that unsubscribes. */
  onLeadershipChange(listener: (leadership: Leadership) => void): () => void {
    return this.#statusNotifier.onLeadershipChange(listener);
  }
  campaign(): void {
    this.#callCore(() => this.#raft.campaign(), undefined);
  }

  async start(): Promise<void> {
    await this.#deps.transport.start(this);
    // A single voter can elect itself without waiting for the election timeout.
    if (this.#raft.conf.voters.length === 1) this.#raft.campaign();
    this.#ticker.start();
    this.#scheduler.schedule();
  }

  /**
   * Proposes `command` and calls `waiter` exactly once with the outcome. `origin.stamp` marks a session write. Throws
   * TOO_MANY_REQUESTS or STOPPED if the proposal is not accepted.
   */
  propose(command: Command, deadline: number, waiter: ProposalWaiter, origin: Origin = {}): { abandon: () => void } {
    this.#beginRequest();
    const id = this.#proposalId(this.#proposals.nextSeq());
    const traits = { isBatchable: canShareEntry(command), level: this.#features.levelOf(command) };
    const proposal = this.#proposals.add(encodeCommand(id, command, origin), deadline, waiter, traits);
    this.#scheduler.schedule(origin.stamp !== undefined);
    return { abandon: () => this.#proposals.abandon(proposal) };
  }

  /**
   * Calls `waiter` when a linearizable read may be served. With `revision`, it skips ReadIndex and waits only until
   * this member has applied that revision; pass only a revision that is not applied yet. Throws TOO_MANY_REQUESTS or
   * STOPPED if the read is not accepted.
   */
  read(waiter: ReadWaiter, revision?: number): void {
    this.#beginRequest();
    this.#reads.add(waiter, revision);
    this.#scheduler.schedule();
  }

  /** Bounds on the staleness of this member's state. Valid only while `isServing`. */
  get freshness(): Freshness {
    return this.#reads;
  }

  /** Sends a lease renewal or TTL query to the leader. Throws TOO_MANY_REQUESTS or STOPPED if it is not accepted. */
  requestLease(request: Omit<LeaseRequest, 'number'>, deadline: number, waiter: LeaseWaiter): void {
    this.#beginRequest();
    this.#leases.request(request, deadline, waiter);
    this.#scheduler.schedule();
  }

  /** Returns a lease's deadline and last renewal, or undefined unless this member leads and the lease exists. */
  timedLease(id: bigint): Readonly<TimedLease> | undefined {
    return this.#leases.timed(id);
  }

  /** Resolves when the store has everything applied so far, including the entry being applied, or the node stops. */
  async written(): Promise<void> {
    const index = this.#applier.lastIndex;
    if (this.#saveQueue.writtenPoint.index >= index) return;
    this.#demandWrite();
    await this.#until(() => this.#saveQueue.writtenPoint.index >= index);
  }

  /** Trims the log without keeping entries for inactive members, which will then need a snapshot. Resolves like `written`. */
  async trimTail(): Promise<void> {
    this.#callCore(() => this.#housekeeping.trimTail(), undefined);
    await this.#queuedWrites();
  }

  /** Resolves when compacted history up to `revision` is deleted from disk. Rejects if the node stops first. */
  async compacted(revision: number): Promise<void> {
    await this.#until(() => this.#applier.removedRevision >= revision);
    await this.#queuedWrites();
    if (this.#isStopped) throw new QuorateError('OUTCOME_UNKNOWN', 'compacted, but not removed from the disk');
  }

  /** Resolves when the store has every write that is queued now, or the node stops. */
  #queuedWrites(): Promise<void> {
    const batch = this.#saveQueue.lastBatch;
    this.#demandWrite();
    return this.#until(() => this.#saveQueue.writtenBatch >= batch);
  }

  #demandWrite(): void {
    this.#saveQueue.demand();
    this.#scheduler.schedule();
  }

  /** For tests: appends a Raft configuration change that bypasses the membership checks and the member list. */
  proposeConfChange(change: ConfChange): ProposeResult {
    const refused: ProposeResult = { ok: false, reason: 'notLeader' };
    return this.#stopping
      ? refused
      : this.#callCore(() => this.#raft.proposeConfChange(change, new Uint8Array(0)), refused);
  }

  /** Starts a leadership transfer. Returns false if this member is not the leader or `to` cannot take over. */
  transferLeadership(to: NodeId): boolean {
    return this.#callCore(() => this.#raft.transferLeadership(to), false);
  }

  /** If this member leads, transfers leadership to the best voter. Resolves when done, or after an election timeout. */
  async handOver(): Promise<void> {
    if (this.#isStopped) return;
    await handOver(this.#raft, this.#deps, {
      transfer: (to) => this.transferLeadership(to),
      wasSlow: (peer) => this.health.slowMembers.wasSlow(peer),
      until: (holds, timeoutMs) => this.#until(holds, timeoutMs),
    });
  }

  /** Closes the store. A graceful stop first transfers leadership and gives requests an election timeout. Idempotent. */
  stop({ isGraceful = true }: { readonly isGraceful?: boolean } = {}): Promise<void> {
    this.#stopping ??= this.#stop(isGraceful);
    return this.#stopping;
  }

  async #stop(isGraceful: boolean): Promise<void> {
    if (isGraceful && !this.#isStopped) {
      await this.handOver();
      await this.#until(() => this.#proposals.size === 0 && this.#reads.size === 0, this.#deps.options.electionMs);
    }
    const hasFailed = this.#isStopped;
    this.#halt();
    await (hasFailed ? this.#saveQueue.drained() : this.#saveQueue.finish(this.#deps.clock.now()));
    await this.#deps.transport.stop();
    await this.#deps.store.close();
  }

  /** Wakes the node for a request. Throws STOPPED if it accepts no more requests. */
  #beginRequest(): void {
    this.#ticker.wake();
    if (this.#stopping !== undefined || this.#isStopped) throw new QuorateError('STOPPED');
  }

  #proposalId(seq: number): ProposalId {
    return { member: this.#raft.id, boot: this.#boot, seq };
  }

  receive(from: NodeId, message: PeerMessage): void {
    if (this.#isStopped || this.quorumClock.receive(from, message)) return;
    this.#ticker.beforeMessage(message);
    this.#guard(() => {
      // A state hash check does not involve the Raft core, so it needs no loop iteration.
      if (message.kind === 'stateCheck') return this.#hashCheck.receive(from, message);
      if (message.kind === 'heapReport') return this.admission?.receive(from, message, this.#deps.clock.now());
      if (message.kind === 'clientReport') return this.#clientReports.receive(from, message);
      // Drop an `installSnapshot` that arrives as an ordinary message instead of through a snapshot transfer. It comes
      // without data, but the Raft core would assume that the snapshot is already on disk.
      if (message.kind === 'raft' && message.message.type === 'installSnapshot') return undefined;
      if (message.kind === 'raft') this.#raft.step(message.message);
      else if (message.kind === 'forward') this.#router.take(from, message);
      else if (message.kind === 'forwardResult') this.#router.takeResult(message);
      else this.#leases.receive(from, message);
      if (message.kind === 'raft') this.health.received(message.message);
      this.#scheduler.schedule(true);
    });
  }

  async receiveSnapshot(incoming: IncomingSnapshot): Promise<LogIndex> {
    // A new snapshot would overwrite the staged one that is being installed.
    if (this.#isReloading) throw new QuorateError('TOO_MANY_REQUESTS', 'another snapshot is being installed');
    const { meta, writer, isLatest } = await this.#snapshots.receive(incoming);
    if (!isLatest()) throw new QuorateError('TOO_MANY_REQUESTS', 'a newer snapshot replaced this one');
    const { from, term } = incoming;
    this.#ticker.wake();
    this.#guard(() => {
      this.#raft.step({ type: 'installSnapshot', from, to: this.#raft.id, term, meta });
      this.#iterate();
    });
    if (!this.#isReloading && !this.#isStopped) {
      await writer.abort();
      // Reject a deposed leader's snapshot with an error. If it got a log index in reply, it would at once send another
      // snapshot.
      if (term < this.#raft.term) throw new QuorateError('LEADER_CHANGED', `term ${this.#raft.term}`);
      return this.#raft.commitIndex;
    }
    await this.#until(() => !this.#isReloading);
    if (this.#isStopped) throw new QuorateError('STOPPED');
    return meta.index;
  }

  unreachable(peer: NodeId): void {
    this.#callCore(() => this.#raft.reportUnreachable(peer), undefined);
  }

  exited(peer: NodeId): void {
    this.health.exited(peer);
    this.#callCore(() => this.#raft.reportExited(peer), undefined);
  }

  #iterate(): void {
    const { clock, options } = this.#deps;
    const startedAt = clock.now();
    let hasAppended = false;
    if (this.#raft.role === 'leader') this.#level.reach(this.#features.floor);
    this.#router.placeWaiting(startedAt);
    this.#leases.step(startedAt);
    this.#reads.startRound(startedAt);
    for (;;) {
      const ready = this.#raft.ready({ canApply: this.#canApply, deferCommitUpdates: this.#commitNotifier.mayWait });
      if (ready === undefined) break;
      this.#execute(ready);
      hasAppended ||= this.#raft.role === 'leader' && ready.entries.length > 0 && ready.messages.length > 0;
      // Start a ReadIndex round for reads that arrived during the last one, or they would wait for the next tick.
      if (ready.reads.length > 0) this.#reads.startRound(startedAt);
      if (!this.#raft.hasReady) break;
      if (clock.now() - startedAt >= (options.iterationBudgetMs ?? LIMITS.iterationBudgetMs)) {
        this.#scheduler.schedule();
        break;
      }
    }
    if (this.#canApply && this.#applier.compactSlice()) this.#scheduler.schedule();
    if (this.#leases.wantsIteration) this.#scheduler.schedule();
    this.#leases.flush();
    this.#commitNotifier.update();
    // Defer the leader's disk write until its appends are sent, because replication takes longer than that write.
    if (hasAppended) clock.defer(() => this.#guard(() => this.#saveQueue.flush(clock.now())));
    else this.#saveQueue.flush(clock.now());
    this.health.update();
    this.#statusNotifier.update(this.machine.members());
  }

  get #canApply(): boolean {
    return !this.#isReloading && !this.#saveQueue.isFull;
  }

  /** Executes a Ready in the order that raft/ready.ts specifies: send, save, apply, serve reads. */
  #execute(ready: Ready): void {
    for (const message of ready.messages) this.#send(message);
    if (ready.snapshot !== undefined) this.#isReloading = true;
    this.#save(ready);
    // A follower starts its disk write before it applies entries, because the leader is waiting for that write.
    if (this.#raft.role !== 'leader') this.#saveQueue.flush(this.#deps.clock.now());
    if (ready.committed.length > 0) this.#applier.apply(ready.committed);
    for (const token of ready.droppedReads) this.#reads.dropped(token);
    for (const read of ready.reads) this.#reads.confirmed(read);
    this.#releaseReads();
  }

  /** Serves the reads that are ready, unless a snapshot is replacing the in-memory state. */
  #releaseReads(): void {
    if (!this.#isReloading) this.#reads.release(this.#raft.appliedIndex, this.machine.revision);
  }

  /** Queues a Ready's disk writes. Its `afterSave` messages are sent once no fsync is pending. */
  #save(ready: Ready): void {
    const { afterSave } = ready;
    const mustWait = ready.mustSync || this.#saveQueue.isSyncing;
    if (!mustWait) for (const message of afterSave) this.#send(message);
    const isEmpty = ready.hardState === undefined && !ready.mustSync && (afterSave.length === 0 || !mustWait);
    if (!isEmpty) this.#saveQueue.addReady(mustWait ? ready : { ...ready, afterSave: [] });
  }

  #saved(batch: SavedBatch): void {
    this.health.slowMembers.saved(batch.mustSync);
    if (batch.saveId > 0) this.#raft.saved(batch.saveId);
    for (const message of batch.afterSave) {
      // Drop messages from an earlier term: they may acknowledge entries that were overwritten before being saved.
      if (message.term >= this.#raft.term) this.#send(message);
    }
    if (batch.snapshot !== undefined) this.#reload(batch.snapshot);
    this.#housekeeping.maybeTrim();
    this.#conditions.settle();
    this.#iterate();
  }

  #send(message: Message): void {
    const { to } = message;
    if (message.type !== 'installSnapshot')
      this.#deps.transport.send(to, { kind: 'raft', message: this.health.outgoing(message) });
    else if (!this.#snapshots.isSending(to)) {
      const sent = this.#snapshots.send(to, message.term, message.meta.index);
      void sent.then((index) => this.#callCore(() => this.#raft.reportSnapshot(to, index), undefined));
      void sent.then((index) => index !== undefined && this.#hashCheck.snapshotInstalled(to));
    }
  }

  /** Rebuilds the in-memory state from the snapshot just installed on disk. Nothing is applied or read until then. */
  #reload(point: SnapshotMeta): void {
    this.#proposals.snapshotInstalled(point.index);
    // The heap may be too small for both states.
    this.machine.discardData();
    this.stateListeners.discarded();
    void this.#deps.rebuild().then(
      (machine) =>
        this.#guard(() => {
          this.#applier.replace(machine, point);
          this.#isReloading = false;
          for (const { reloaded } of this.#listeners) reloaded();
          this.stateListeners.allChanged();
          this.#deps.logger.info('snapshot installed', { index: point.index, revision: machine.revision });
          this.#conditions.settle();
          this.#releaseReads();
          this.#scheduler.schedule();
        }),
      (error: unknown) => this.#stopFor(diskFailure(error)),
    );
  }

  #tick(ticks: number, now: number, lateMs: number): void {
    for (let tick = ticks; tick > 0; tick -= 1) this.#raft.tick();
    this.health.tick(ticks, now, lateMs);
    this.#proposals.expire(now);
    this.#router.tick(now);
    this.admission?.tick(now);
    this.#reads.tick(now);
    this.#leases.tick(now);
    this.#clientReports.schedule();
    this.#clusterTime.tick(now);
    this.quorumClock.tick(now);
    this.#hashCheck.tick(now);
    this.#conditions.settle();
    if (this.#hasWork(now)) this.#scheduler.schedule();
  }

  /** Whether an iteration of this node's Raft loop would have anything to do. Most ticks need no iteration. */
  #hasWork(now: number): boolean {
    const { hasReady, leader } = this.#raft;
    const isAwaited = this.#proposals.hasWaiting || this.#reads.canStartRound;
    const isCompacting = this.#canApply && this.#applier.hasCompactionWork;
    if (hasReady || this.#statusNotifier.hasLeaderChanged || (isAwaited && leader !== 0n) || isCompacting) return true;
    return this.#leases.hasWork(now) || this.#saveQueue.isDue(now);
  }

  #idleTicks(now: number): number {
    if (!this.#saveQueue.isIdle || this.#isReloading || this.machine.hasCompactionWork) return 0;
    const { options } = this.#deps;
    const deadlines = { raft: this.#raft, leases: this.#leases, clusterTime: this.#clusterTime, options };
    return idleTicksOf(deadlines, [this.#proposals, this.#reads, this.#leases, this.#conditions], now);
  }

  /** Resolves when `holds` returns true, when the node stops, or after `timeoutMs`. */
  #until(holds: () => boolean, timeoutMs?: number): Promise<void> {
    this.#ticker.wake();
    return this.#conditions.until(() => this.#isStopped || holds(), timeoutMs);
  }

  #callCore<T>(call: () => T, otherwise: T): T {
    let result = otherwise;
    this.#ticker.wake();
    this.#guard(() => {
      result = call();
      this.#scheduler.schedule();
    });
    return result;
  }

  /** Runs `work` unless the node has stopped. An exception stops the node and leaves its durable state as it is. */
  #guard(work: () => void): void {
    if (this.#isStopped) return;
    try {
      work();
    } catch (error) {
      this.#stopFor(loopFailure(error));
    }
  }

  #stopFor(fatal: Fatal): void {
    if (this.#isStopped) return;
    this.#raft.stepDown();
    this.#halt();
    this.#fatal.resolve(fatal);
  }

  #halt(): void {
    this.#isStopped = true;
    this.#ticker.stop();
    this.#commitNotifier.stop();
    this.#clientReports.stop();
    this.#proposals.failAll();
    this.#reads.failAll(new QuorateError('STOPPED'));
    this.#leases.failAll(new QuorateError('STOPPED'));
    this.#conditions.settle();
    this.health.stop();
  }
}
