/**
 * Runs the jobs of a queue. A consumer has one slot for each job that it can run at a time. The server puts jobs into
 * free slots, and the consumer watches only its own slots, so a job wakes one consumer.
 */
import { decodeJob, encodeConsumer, formatSlot, slotOf, type StoredJob } from '#common/recipes/queue.js';
import { del, get, type Op } from '../../api/txn.js';
import type { CallOptions } from '../../calls/caller.js';
import { ChangeSignal } from '../../calls/change-signal.js';
import { pause, waitAtMost } from '../../calls/waiting.js';
import { backoffDelayMs } from '../../core/backoff.js';
import { isQuorateError } from '../../core/quorate-error.js';
import type { KeyValue } from '../../wire/key-value.js';
import { RangeMirror } from '../runtime/range-mirror.js';
import { BATCH_OPS, lost, type Worker } from '../workers/worker.js';
import { Attempt, type AttemptDeps, type ConsumerSettings } from './queue-attempt.js';
import { QueueRotation } from './queue-rotation.js';
import type { QueueStore } from './queue-store.js';
import { QueueUpkeep } from './queue-upkeep.js';

/** A job that is in a slot and has not started. */
interface Arrival {
  readonly kv: KeyValue;
  readonly job: StoredJob;
}

/** Each lost consumer after the first divides the number of jobs that run together with a job by this factor. */
const GROUP_DIVISOR = 4;
/** How long a separated group waits for the consumer's running jobs, which may never end. */
const DRAIN_MS_MAX = 30_000;
/** Bounds how long a group has the consumer to itself, because a hung job also loses a consumer with every deploy. */
const SEPARATION_MS_PER_LOSS = 30_000;
/** How long a slot stays closed after it has deferred a job. */
const SLOT_PAUSE = { baseMs: 2, maxMs: 1_000 } as const;
/** The slots that one transaction withdraws. Its response can hold a job for each. */
const WITHDRAWN_SLOTS_MAX = 8;

export class QueueConsumer<Value> {
  readonly #worker: Worker;
  readonly #store: QueueStore;
  readonly #settings: ConsumerSettings<Value>;
  readonly #attemptDeps: AttemptDeps<Value>;
  readonly #rotation: QueueRotation;
  readonly #slots: readonly number[];
  readonly #activePrefix: string;
  readonly #active = new RangeMirror();
  readonly #changes: ChangeSignal;
  /** For each slot, the revision up to which its jobs have been handled. */
  readonly #tokens = new Map<number, number>();
  /** The attempts in progress, by slot. */
  readonly #running = new Map<
    number,
    { readonly key: string; readonly attempt: Attempt<Value>; readonly ended: Promise<unknown> }
  >();
  /** The latest opening of all slots. */
  #opening: Promise<unknown> | undefined;
  #isSeparating = false;
  #deferralsInARow = 0;

  constructor(worker: Worker, store: QueueStore, settings: ConsumerSettings<Value>) {
    this.#worker = worker;
    this.#store = store;
    this.#settings = settings;
    this.#attemptDeps = { worker, store, settings, takesJobs: () => this.#takesJobs() };
    this.#rotation = new QueueRotation(worker, store.keys);
    this.#slots = Array.from({ length: settings.concurrency }, (_, slot) => slot);
    this.#activePrefix = `${store.keys.active}${worker.lease.id}/`;
    this.#changes = new ChangeSignal(worker.deps.clock);
  }

  /** `lostInOutage` is the consumer's previous lease, if an outage has ended it. */
  async run(lostInOutage: string | undefined): Promise<void> {
    const worker = this.#worker;
    await worker.send((options) => this.#announce(false, options));
    const consumers = worker.follow({ prefix: this.#store.keys.consumers });
    void worker.spawn(new QueueUpkeep(worker, this.#store, consumers, lostInOutage).run());
    void worker.spawn(this.#rotation.run(consumers));
    void worker.spawn(this.#watchSlots());
    await worker.spawn(worker.repeat(this.#changes, () => this.#startNew()));
    if (isQuorateError(worker.signal.reason, 'CLOSED')) {
      for (const { attempt } of this.#running.values()) attempt.assignment.requestStop(worker.signal.reason);
      // The next oldest consumer takes over the upkeep.
      void worker.spawn(worker.send((options) => this.#announce(true, options), worker.lease.signal));
      await worker.drain(
        this.#settings.stopTimeout,
        this.#slots.map((slot) => this.#close(slot)),
      );
    }
    for (const { attempt } of this.#running.values()) attempt.assignment.end('the consumer has stopped');
  }

  #takesJobs(): boolean {
    return !this.#isSeparating && !this.#worker.signal.aborted;
  }

  #announce(stopping: boolean, options: CallOptions): Promise<unknown> {
    const { lease, deps } = this.#worker;
    const { id, concurrency } = this.#settings;
    const record = encodeConsumer({ id, name: deps.instance, concurrency, stopping });
    return deps.kv.put(`${this.#store.keys.consumers}${lease.id}`, record, { ...options, lease });
  }

  async #open(slots: readonly number[]): Promise<void> {
    const { lease, deps } = this.#worker;
    for (let first = 0; first < slots.length && this.#takesJobs(); first += BATCH_OPS) {
      const claimOf = (slot: number): Op<unknown> => this.#store.claim({ consumer: lease.id, slot, takesNext: true });
      const batch = slots.slice(first, first + BATCH_OPS);
      await this.#worker.commit(deps.txn().then(...this.#rotation.deleteOps(batch), ...batch.map(claimOf)));
    }
  }

  /** An operator who removes a job leaves its slot closed, so every removal, even a missed one, must open the slot. */
  async #watchSlots(): Promise<void> {
    const worker = this.#worker;
    const active = this.#active;
    const filledAt = new Map<string, number>();
    // The slots' tokens repeat after a rollback, so the consumer starts again with new slots.
    const onRollback = (): void => worker.end(lost("the cluster has lost data about this consumer's jobs"));
    for await (const batch of worker.watch({ prefix: this.#activePrefix }, active, onRollback)) {
      const wentBack = batch.kind === 'resync' && active.isKnown && batch.revision <= active.revision;
      if (wentBack && [...this.#tokens.values()].some((token) => token >= batch.revision)) return onRollback();
      const wasKnown = active.isKnown;
      for (const event of batch.kind === 'events' ? batch.events : []) {
        if (event.kind === 'put') filledAt.set(event.kv.key, event.kv.modRevision);
        else if (this.#isNew(event.key, filledAt.get(event.key) ?? Infinity))
          void worker.spawn(this.#open([slotOf(event.key)]));
        else this.#rotation.onEmptied(slotOf(event.key), event.revision);
      }
      active.apply(batch);
      if (!active.isKnown) continue;
      if (!wasKnown) {
        filledAt.clear();
        this.#opening = worker.spawn(this.#open(this.#slots));
      }
      for (const { key, attempt } of this.#running.values()) {
        const { token } = attempt.assignment;
        if (active.revision > token && active.keys.get(key)?.modRevision !== token) attempt.onJobGone();
      }
      this.#changes.notify();
    }
  }

  #isNew(key: string, revision: number): boolean {
    return revision > (this.#tokens.get(slotOf(key)) ?? 0);
  }

  #startNew(): void {
    if (this.#isSeparating) return;
    const arrivals: Arrival[] = [];
    for (const kv of this.#active.keys.values())
      if (!this.#running.has(slotOf(kv.key)) && this.#isNew(kv.key, kv.modRevision))
        arrivals.push({ kv, job: decodeJob(kv) });
    if (arrivals.some((arrival) => this.#isSuspect(arrival))) void this.#worker.spawn(this.#separate());
    else for (const arrival of arrivals) void this.#start(arrival);
  }

  #begin({ kv, job }: Arrival): Attempt<Value> {
    this.#tokens.set(slotOf(kv.key), kv.modRevision);
    return new Attempt(this.#attemptDeps, kv, job);
  }

  #start(arrival: Arrival): Promise<unknown> {
    const worker = this.#worker;
    const { key } = arrival.kv;
    const slot = slotOf(key);
    const attempt = this.#begin(arrival);
    // The task includes the acknowledgement, so that `client.close` inside another job waits for it too.
    const running = worker.call(() => attempt.run(), {
      isRecorded: true,
      stop: (reason) => attempt.assignment.requestStop(reason),
    });
    const ended = worker.spawn(running).then(() => {
      this.#running.delete(slot);
      attempt.assignment.forgetKey();
      this.#deferralsInARow = attempt.isDeferred ? this.#deferralsInARow + 1 : 0;
      if (attempt.leavesSlotClosed) void worker.spawn(this.#reopen(slot));
      this.#changes.notify();
    });
    this.#running.set(slot, { key, attempt, ended });
    return ended;
  }

  /** A consumer that only defers jobs slows down, which leaves the backlog to the consumers that can run it. */
  async #reopen(slot: number): Promise<void> {
    const { deps, signal } = this.#worker;
    if (this.#deferralsInARow > 0) await pause(deps.clock, backoffDelayMs(SLOT_PAUSE, this.#deferralsInARow), signal);
    await this.#open([slot]);
  }

  /** Returns how many jobs may run together if `job` is among them. */
  #groupSize({ losses }: StoredJob): number {
    return Math.max(1, Math.floor(this.#settings.concurrency / GROUP_DIVISOR ** Math.max(0, losses - 1)));
  }

  /** Whether the job has lost enough consumers to be suspected of crashing them. */
  #isSuspect({ kv, job }: Arrival): boolean {
    return this.#groupSize(job) < this.#settings.concurrency && slotOf(kv.key) in this.#slots;
  }

  /** Runs a small group of suspects with all other slots closed, so that a crash counts only against that group. */
  async #separate(): Promise<void> {
    const worker = this.#worker;
    this.#isSeparating = true;
    await this.#opening;
    await this.#keepOneGroup();
    const running = Array.from(this.#running.values(), ({ ended }) => ended);
    await waitAtMost(worker.deps.clock, DRAIN_MS_MAX, Promise.all(running), worker.signal);
    // Acknowledgements that were in flight may have taken more jobs.
    const group = await this.#keepOneGroup();
    worker.signal.throwIfAborted();
    const groupEnded = Promise.all(group.map((arrival) => this.#start(arrival)));
    await waitAtMost(
      worker.deps.clock,
      SEPARATION_MS_PER_LOSS * (group[0]?.job.losses ?? 1),
      groupEnded,
      worker.signal,
    );
    this.#isSeparating = false;
    this.#opening = worker.spawn(this.#open(this.#slots));
    this.#changes.notify();
  }

  /** Withdraws all slots, and hands back the jobs that have not started, except for the group that it returns. */
  async #keepOneGroup(): Promise<readonly Arrival[]> {
    const arrivals: Arrival[] = [];
    for (let first = 0; first < this.#slots.length; first += WITHDRAWN_SLOTS_MAX)
      for (const arrival of await this.#withdraw(this.#slots.slice(first, first + WITHDRAWN_SLOTS_MAX)))
        if (this.#isNew(arrival.kv.key, arrival.kv.modRevision)) arrivals.push(arrival);
    arrivals.sort((a, b) => b.job.losses - a.job.losses || a.kv.modRevision - b.kv.modRevision);
    const suspects = arrivals.filter(
      (arrival) => this.#isSuspect(arrival) && !this.#running.has(slotOf(arrival.kv.key)),
    );
    const group = suspects.slice(0, suspects[0] && this.#groupSize(suspects[0].job));
    for (const arrival of arrivals) if (!group.includes(arrival)) await this.#begin(arrival).handBack();
    return group;
  }

  /** Stops the server from filling `slots`, and returns the jobs that are in them. */
  async #withdraw(slots: readonly number[]): Promise<readonly Arrival[]> {
    const { lease, deps } = this.#worker;
    const reads = slots.map((slot) => get(this.#activePrefix + formatSlot(slot)));
    const deletes = slots.map((slot) => del(`${this.#store.keys.idle}${formatSlot(slot)}/${lease.id}`));
    const { results, revision } = await this.#worker.commit(
      deps.txn().then(...reads, ...deletes, ...this.#rotation.deleteOps(slots)),
      lease.signal,
    );
    return slots.flatMap((slot, at) => {
      const kv = results[at] as KeyValue | null;
      if (kv !== null) return [{ kv, job: decodeJob(kv) }];
      this.#tokens.set(slot, revision);
      return [];
    });
  }

  /** Waits for the slot's job, withdraws the slot, and returns a job that has arrived in it meanwhile. */
  async #close(slot: number): Promise<void> {
    await this.#running.get(slot)?.ended;
    for (const arrival of await this.#withdraw([slot])) await this.#begin(arrival).handBack();
  }
}
