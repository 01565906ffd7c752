/**
 * Runs the jobs of a queue. A consumer has one slot for each job that it can run at a time, and further slots while it
 * claims ahead. It starts the jobs in the order of their arrival, whichever slot they are in.
 */
import { encodeConsumer, FIRST_AHEAD_SLOT, type StoredJob } from '../../../common/recipes/queue.ts';
import { put } from '../../api/txn.ts';
import { ChangeSignal } from '../../calls/change-signal.ts';
import { pause, waitAtMost } from '../../calls/waiting.ts';
import { backoffDelayMs } from '../../core/backoff.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { Timer } from '../../lib/clock.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { RangeMirror } from '../runtime/range-mirror.ts';
import { hasLimit } from '../supervision/owned.ts';
import { ALARM_PAUSE_MS, type FollowedRange, type Worker } from '../workers/worker.ts';
import { BACKLOG_GAP_MS_MAX, ClaimAhead, TIMER_DELAY_MS_MAX, WAIT_MS_MAX } from './claim-ahead.ts';
import { HungJobs } from './hung-jobs.ts';
import type { JobAssignment } from './job.ts';
import { QueueAcks } from './queue-acks.ts';
import { Attempt, type AttemptDeps, type ConsumerSettings, type SlotEnd } from './queue-attempt.ts';
import { QueueHolds } from './queue-holds.ts';
import { QueueLimit } from './queue-limit.ts';
import { QueueRotation } from './queue-rotation.ts';
import { isStoreFull } from './queue-routing.ts';
import { QueueSlots } from './queue-slots.ts';
import { frontPlace, type QueueStore } from './queue-store.ts';
import { QueueUpkeep } from './queue-upkeep.ts';
import type { Arrival } from './slot-state.ts';
import { DRAIN_MS_MAX, isPrimeSuspect, isSuspect, separationMs, testerOf, worstSuspects } from './suspects.ts';

/** An attempt that has started, and whose end is not stored yet. */
interface Started<Value> {
  readonly arrival: Arrival;
  readonly attempt: Attempt<Value>;
  readonly ended: Promise<unknown>;
}

/** The state that a consumer passes from one lease to the next. */
export interface ConsumerStart {
  /** The consumer's previous lease, if an outage has ended it. */
  readonly lostInOutage: string | undefined;
}

/** How long a slot stays closed after it has deferred a job. */
const SLOT_PAUSE = { baseMs: 2, maxMs: 1_000 } as const;
const STOPPED = 'the consumer has stopped';

export class QueueConsumer<Value> {
  readonly #worker: Worker;
  readonly #store: QueueStore;
  readonly #settings: ConsumerSettings<Value>;
  readonly #attemptDeps: AttemptDeps<Value>;
  readonly #rotation: QueueRotation;
  readonly #slots: QueueSlots;
  readonly #ahead: ClaimAhead;
  readonly #changes: ChangeSignal;
  readonly #started = new Set<Started<Value>>();
  /** The number of running jobs that have lost a consumer. A crash must not add losses to jobs that wait behind them. */
  #runningWithLoss = 0;
  /** The number of prime suspects that the consumer runs as their tester. */
  #testedSuspects = 0;
  /** The records of the queue's consumers. */
  #consumers: Pick<FollowedRange, 'keys'> = { keys: new Map() };
  /** The group of each slot's latest job. */
  readonly #lastGroups = new Map<number, string | undefined>();
  #backlogSeenAt = 0;
  #waitTimer: Timer | undefined;
  /** Until this time, the store counts as full: the consumer claims nothing ahead, and keeps the jobs that wait. */
  #fullUntil = -Infinity;
  /** True while the consumer withdraws its slots, and neither starts nor takes jobs. */
  #isPaused = false;
  #deferralsInARow = 0;
  #takenJobs = 0;
  /** The token of the last job that has started. The jobs that are handed back until the next start share it as their place. */
  #returnToken: number | undefined;

  constructor(worker: Worker, store: QueueStore, settings: ConsumerSettings<Value>) {
    this.#worker = worker;
    this.#store = store;
    this.#settings = settings;
    this.#rotation = new QueueRotation(worker, store.keys);
    this.#slots = new QueueSlots(worker, store, this.#rotation);
    this.#ahead = new ClaimAhead(settings.concurrency, settings.globalConcurrency);
    this.#changes = new ChangeSignal(worker.deps.clock);
    const acks = new QueueAcks(worker, (ms) => this.#ahead.onRoundTrip(ms));
    const holds = new QueueHolds(worker, store);
    this.#attemptDeps = {
      worker,
      store,
      settings,
      acks,
      holds,
      takesJobs: (slot) => this.#takesJobs && this.#uses(slot),
    };
  }

  async run({ lostInOutage }: ConsumerStart): Promise<void> {
    const worker = this.#worker;
    await this.#announce(false, worker.signal);
    const limit = new QueueLimit(worker, this.#store);
    const consumers = Object.assign(new RangeMirror(), { changes: new ChangeSignal(worker.deps.clock) });
    worker.keepCurrent({ prefix: this.#store.keys.consumers }, consumers, () => {
      consumers.changes.notify();
      limit.onConsumersChanged();
      this.#attemptDeps.holds.wake();
    });
    this.#consumers = consumers;
    const upkeep = new QueueUpkeep(worker, this.#store, this.#settings, consumers, lostInOutage);
    void worker.spawn(upkeep.run());
    void worker.spawn(this.#attemptDeps.holds.run(consumers));
    // The other consumers may rely on the upkeep of this one while it waits here.
    await limit.lowerTo(this.#settings.globalConcurrency ?? Infinity);
    void worker.spawn(limit.run(consumers));
    const jobs = {
      running: () => this.#runningJobs(),
      isAwaited: () => this.#slots.arrivals.size > 0 || upkeep.hasWaitingSuspect,
    };
    if (!hasLimit(this.#settings.limits)) void worker.spawn(new HungJobs(worker, this.#store, jobs).run());
    void worker.spawn(this.#rotation.run(consumers));
    void worker.spawn(this.#slots.watch(() => this.#onSlotsChanged()));
    await worker.spawn(worker.repeat(this.#changes, () => this.#step()));
    this.#waitTimer?.cancel();
    if (isQuorateError(worker.signal.reason, 'CLOSED')) await this.#stop();
    else this.#leave();
  }

  get #takesJobs(): boolean {
    return !this.#isPaused && !this.#worker.signal.aborted;
  }

  #uses(slot: number): boolean {
    return (
      slot < this.#settings.concurrency || (slot >= FIRST_AHEAD_SLOT && slot < FIRST_AHEAD_SLOT + this.#ahead.slots)
    );
  }

  #isRunning(slot: number): boolean {
    return this.#slots.stateOf(slot) === 'running';
  }

  *#runningJobs(): Generator<JobAssignment> {
    for (const { arrival, attempt } of this.#started) if (this.#slots.runs(arrival)) yield attempt.assignment;
  }

  /** Stores the consumer's record. */
  async #announce(stopping: boolean, signal: AbortSignal): Promise<void> {
    const { lease, deps } = this.#worker;
    const { id, concurrency, globalConcurrency = Infinity } = this.#settings;
    const record = encodeConsumer({ id, name: deps.instance, concurrency, globalConcurrency, stopping });
    await this.#worker.commit(deps.txn().then(put(this.#store.keys.consumers + lease.id, record, { lease })), signal);
  }

  #onSlotsChanged(): void {
    for (const { arrival, attempt } of this.#started) if (this.#slots.hasLeft(arrival)) attempt.onJobGone();
    this.#attemptDeps.holds.onSlotsChanged(this.#slots.revision);
    this.#changes.notify();
  }

  /** Starts the jobs that have arrived, and opens the slots that the consumer lacks. */
  #step(): void {
    if (this.#isPaused || !this.#slots.isKnown) return;
    const { arrivals } = this.#slots;
    for (const arrival of arrivals.values()) {
      const { slot, job } = arrival;
      if (job.losses === 0) continue;
      const isClaimedAhead = this.#ahead.slots > 0 || !this.#uses(slot);
      if (isClaimedAhead && this.#worker.deps.clock.now() >= this.#fullUntil)
        return this.#pauseFor(() => this.#endWait());
      if (this.#mustSeparate(arrival)) return this.#pauseFor(() => this.#separate());
    }
    // Functions that block the event loop would run one after the other, and the timer would never fire between them.
    if (this.#ahead.slots > 0 && this.#worker.deps.clock.now() > this.#handBackAt() + TIMER_DELAY_MS_MAX)
      return this.#pauseFor(() => this.#endWait());
    for (const arrival of arrivals.values()) {
      if (this.#slots.runningCount >= this.#settings.concurrency) break;
      if (!this.#isRunning(arrival.slot)) void this.#start(arrival);
    }
    this.#openMissing();
    if (this.#waitTimer === undefined) this.#startWaitTimer();
  }

  /** Returns when the consumer must hand back its jobs that have not started, and withdraw its additional slots. */
  #handBackAt(): number {
    const claimsAhead = this.#ahead.slots > 0;
    const aheadEndsAt = claimsAhead ? this.#backlogSeenAt + BACKLOG_GAP_MS_MAX : Infinity;
    // A job whose function has committed `ackOp` keeps the next job of its own slot, which costs no further writes.
    for (const { slot, arrivedAt } of this.#slots.arrivals.values())
      if (claimsAhead || !this.#isRunning(slot))
        return Math.max(Math.min(arrivedAt + WAIT_MS_MAX, aheadEndsAt), this.#fullUntil);
    return aheadEndsAt;
  }

  /** A timer ends the wait. After a short pause of the process, short jobs therefore run instead of being handed back. */
  #startWaitTimer(): void {
    const { clock } = this.#worker.deps;
    const waitMs = this.#handBackAt() - clock.now();
    if (waitMs === Infinity) return;
    const check = (): void => {
      this.#waitTimer = undefined;
      if (!this.#takesJobs) return;
      if (this.#handBackAt() <= clock.now()) this.#pauseFor(() => this.#endWait());
      else this.#startWaitTimer();
    };
    // A job that arrives meanwhile has an earlier deadline than the end of the backlog.
    this.#waitTimer = clock.setTimer(check, Math.max(0, Math.min(waitMs, WAIT_MS_MAX)), { unref: true });
  }

  /** A job that still runs in a slot that the consumer no longer uses keeps one of the other slots closed. */
  #openMissing(): void {
    const { concurrency } = this.#settings;
    const wanted = concurrency + this.#ahead.slots;
    const lacking = wanted - this.#slots.usedCount;
    if (lacking <= 0 || !this.#takesJobs) return;
    const used = Array.from({ length: wanted }, (_, at) =>
      at < concurrency ? at : FIRST_AHEAD_SLOT + at - concurrency,
    );
    const missing = used.filter((slot) => this.#slots.stateOf(slot) === 'closed').slice(0, lacking);
    if (missing.length > 0) this.#slots.openAll(missing);
  }

  #take(purpose: 'start' | 'handBack', arrival: Arrival): Attempt<Value> {
    this.#slots.take(purpose, arrival);
    const token = arrival.kv.modRevision;
    const rank = (this.#takenJobs += 1);
    return new Attempt(this.#attemptDeps, arrival, () => frontPlace((this.#returnToken ??= token), rank));
  }

  /** Returns the ID of the consumer for which `job` must wait, if it is a prime suspect that may not run here now. */
  #awaitedTester(job: StoredJob): string | undefined {
    if (!isPrimeSuspect(job) || job.error !== undefined) return undefined;
    const { id } = this.#settings;
    const testerId = testerOf(job, this.#consumers.keys)?.id ?? id;
    return testerId === id && this.#testedSuspects === 0 ? undefined : testerId;
  }

  #start(arrival: Arrival): Promise<unknown> {
    const worker = this.#worker;
    const testerId = this.#awaitedTester(arrival.job);
    const attempt = this.#take('start', arrival);
    this.#returnToken = arrival.kv.modRevision;
    const onReturned = this.#countAsRunning(arrival, testerId === undefined && isPrimeSuspect(arrival.job));
    // The task includes the acknowledgement, so that `client.close` inside another job waits for it too.
    const running = worker.call(
      () => (testerId === undefined ? attempt.run(onReturned) : attempt.passToTester(testerId)),
      attempt.task,
    );
    const onEnded = (): void => {
      onReturned();
      this.#started.delete(started);
      attempt.assignment.forgetKey();
      this.#onEnded(arrival, attempt.slotEnd);
    };
    const ended = worker.spawn(running).then(onEnded);
    const started = { arrival, attempt, ended };
    this.#started.add(started);
    return ended;
  }

  /** Returns an idempotent function that gives the job's share of `concurrency` to the next job. */
  #countAsRunning(arrival: Arrival, isTested: boolean): () => void {
    const { slot, kv, job } = arrival;
    const { clock, renewsInWorker } = this.#worker.deps;
    const startedAt = clock.now();
    // A key that is written again shows that an acknowledgement has found a further job.
    const isFromBacklog = kv.version > 1;
    if (isFromBacklog) this.#backlogSeenAt = startedAt;
    // The next job of the same group stays in the slot only if no other job is ready, so further slots would stay empty.
    const showsReadyJobs = isFromBacklog && (job.groupId === undefined || job.groupId !== this.#lastGroups.get(slot));
    // With leaseRenewer 'worker', the client expects functions that block the event loop, and so prevent a hand-back.
    const mayClaimAhead = showsReadyJobs && renewsInWorker !== true && startedAt >= this.#fullUntil;
    this.#lastGroups.set(slot, job.groupId);
    this.#runningWithLoss += Number(job.losses > 0);
    this.#testedSuspects += Number(isTested);
    return () => {
      if (!this.#slots.runs(arrival)) return;
      this.#slots.record('return', arrival);
      this.#ahead.onJob(
        clock.now() - startedAt,
        job.payload.length,
        mayClaimAhead && this.#runningWithLoss === 0 && !this.#isPaused,
      );
      this.#runningWithLoss -= Number(job.losses > 0);
      this.#testedSuspects -= Number(isTested);
      this.#changes.notify();
    };
  }

  #onEnded(arrival: Arrival, slotEnd: SlotEnd): void {
    const { slot } = arrival;
    this.#deferralsInARow = slotEnd === 'deferred' ? this.#deferralsInARow + 1 : 0;
    if (slotEnd !== 'open') return void this.#worker.spawn(this.#reopen(arrival));
    this.#slots.record('endOpen', arrival);
    if (!this.#uses(slot) && this.#slots.stateOf(slot) === 'free') void this.#worker.spawn(this.#close(slot));
  }

  /** A consumer that only defers jobs slows down, which leaves the backlog to the consumers that can run it. */
  async #reopen(arrival: Arrival): Promise<void> {
    const { deps, signal } = this.#worker;
    if (this.#deferralsInARow > 0) await pause(deps.clock, backoffDelayMs(SLOT_PAUSE, this.#deferralsInARow), signal);
    this.#slots.record('endClosed', arrival);
    this.#changes.notify();
  }

  /** An acknowledgement that arrives after the withdrawal of its slot opens that slot again, in place of an ordinary one. */
  async #close(slot: number): Promise<void> {
    await this.#slots.withdraw([slot]);
    this.#changes.notify();
  }

  /** Stops claiming ahead, and takes no job until `work` has ended. */
  #pauseFor(work: () => Promise<unknown>): void {
    this.#isPaused = true;
    this.#ahead.reset();
    void this.#worker.spawn(work()).then(() => {
      this.#isPaused = false;
      this.#changes.notify();
    });
  }

  /** Hands back the jobs that wait. On a full store they stay, because their copies would use up its reserve. */
  async #endWait(): Promise<void> {
    const [arrivals, isFull] = await Promise.all([
      this.#withdraw(this.#slots.listOpen()),
      this.#slots.arrivals.size > 0 && isStoreFull(this.#worker, this.#store),
    ]);
    if (isFull) this.#fullUntil = this.#worker.deps.clock.now() + ALARM_PAUSE_MS;
    else await this.#handBack(arrivals);
  }

  /** Withdraws `slots`, and hands back the jobs that have not started, except for those that `keep` selects. */
  async #handBackAll(
    slots: readonly number[] = this.#slots.listOpen(),
    keep: (arrivals: readonly Arrival[]) => readonly Arrival[] = () => [],
  ): Promise<readonly Arrival[]> {
    const arrivals = await this.#withdraw(slots);
    const kept = keep(arrivals.filter((arrival) => this.#slots.isNew(arrival)));
    await this.#handBack(arrivals.filter((arrival) => !kept.includes(arrival)));
    return kept;
  }

  #withdraw(slots: readonly number[]): Promise<readonly Arrival[]> {
    // The acknowledgements that are not sent yet can take further jobs.
    this.#attemptDeps.acks.flush();
    return this.#slots.withdraw(slots);
  }

  /** A stop can withdraw the same slots concurrently, and hand their jobs back first. */
  #handBack(arrivals: readonly Arrival[]): Promise<unknown> {
    const handBack = async (arrival: Arrival): Promise<void> => {
      await this.#take('handBack', arrival).handBack();
      this.#slots.record('endClosed', arrival);
    };
    return Promise.all(arrivals.filter((arrival) => this.#slots.isNew(arrival)).map(handBack));
  }

  #mustSeparate({ slot, job }: Arrival): boolean {
    const mayStart = this.#uses(slot) && !this.#isRunning(slot) && this.#awaitedTester(job) === undefined;
    return mayStart && isSuspect(job, this.#settings.concurrency);
  }

  /** Runs a few suspects with all other slots closed, so that a crash counts only against them. */
  async #separate(): Promise<void> {
    const { deps, signal } = this.#worker;
    const keepSuspects = (arrivals: readonly Arrival[]): readonly Arrival[] =>
      worstSuspects(
        arrivals.filter((arrival) => this.#mustSeparate(arrival)),
        this.#settings.concurrency,
      );
    await this.#handBackAll(undefined, keepSuspects);
    await waitAtMost(deps.clock, DRAIN_MS_MAX, Promise.all(Array.from(this.#started, ({ ended }) => ended)), signal);
    // Acknowledgements that were in flight may have taken more jobs.
    const suspects = await this.#handBackAll(undefined, keepSuspects);
    signal.throwIfAborted();
    const ended = Promise.all(suspects.map((arrival) => this.#start(arrival)));
    if (suspects[0] !== undefined) await waitAtMost(deps.clock, separationMs(suspects[0].job), ended, signal);
  }

  /** Hands back the jobs that have not started. The slot of a started job follows its end, which can take a further job. */
  async #stop(): Promise<void> {
    const worker = this.#worker;
    for (const { attempt } of this.#started) attempt.assignment.requestStop(worker.signal.reason);
    // The next oldest consumer takes over the upkeep.
    void worker.spawn(this.#announce(true, worker.lease.signal));
    const unstarted = this.#handBackAll(this.#slots.listOpen().filter((slot) => !this.#isRunning(slot)));
    const afterEnds = Array.from(this.#started, async ({ arrival, ended }) => {
      await Promise.all([ended, unstarted]);
      await this.#handBackAll([arrival.slot]);
    });
    const abandon = (): void => {
      for (const { attempt } of this.#started) attempt.abandon(STOPPED);
    };
    // The timeout of `client.close` ends the lease, and the client accepts requests only until the abort listeners have run.
    const forget = onAbort(worker.lease.signal, abandon);
    const drained = Promise.allSettled([unstarted, ...afterEnds]).then(() => this.#attemptDeps.holds.endReturned());
    await worker.drain(this.#settings.stopTimeout, [drained]);
    forget();
    abandon();
  }

  /** Ends the attempts without a stop. After an outage, the jobs return before the lease is revoked, which would count a loss. */
  #leave(): void {
    const { lease } = this.#worker;
    const recording = [...this.#started].filter(({ attempt }) => !attempt.isCalling).map(({ ended }) => ended);
    for (const { attempt } of this.#started) attempt.assignment.end(STOPPED);
    if (!lease.wasLostInOutage || !lease.wasCutOff) return;
    const allowRevocation = lease.postponeRevocation();
    // After an error, the upkeep requeues the jobs.
    Promise.all(recording)
      .then(() => this.#slots.vacate())
      .then(allowRevocation, allowRevocation);
  }
}
