/** The duties of a queue's oldest consumer: it requeues lost and delayed jobs, repairs groups, and runs the schedules. */
import { heldTokenOf } from '../../../common/recipes/queue-holds.ts';
import { decodeConsumer, decodeJob, type StoredJob } from '../../../common/recipes/queue.ts';
import { traceWork } from '../../api/tracing.ts';
import { cmp, type Condition, del, get } from '../../api/txn.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { repairGroups } from './group-repair.ts';
import { type FateRules, fateOfJob, type Setback } from './job-fate.ts';
import { isUnchanged } from './queue-jobs.ts';
import { QueueScheduler } from './queue-scheduler.ts';
import { BACK, frontPlace, type QueueStore } from './queue-store.ts';
import { DeferredSuspects, testerOf } from './suspects.ts';
import { BATCH_OPS, type FollowedRange, lost, type Worker } from '../workers/worker.ts';

/** The delayed jobs that one transaction requeues. Each takes two operations, and is sent again with its payload. */
const DUE_JOBS_MAX = BATCH_OPS / 2;
const DUE_BYTES_MAX = 512 * 1024;
/** The longest sleep until a due time, in case the members' clock is adjusted meanwhile. */
const SLEEP_MS_MAX = 60_000;
/** The longest wait for the other consumers after an outage. A shorter TTL replaces it. */
const RETURN_MS_MAX = 10_000;

export class QueueUpkeep {
  readonly #worker: Worker;
  readonly #store: QueueStore;
  readonly #rules: FateRules;
  readonly #consumers: FollowedRange;
  /** Set while other consumers may return from an outage that has ended all leases, to record their finished jobs. */
  #outage: { readonly ownKey: string; readonly waitsUntil: number } | undefined;
  #isOldest = false;
  readonly #suspects = new DeferredSuspects();
  /** The last record of each consumer that lives, or that has left since the last recovery of jobs. */
  readonly #records = new Map<string, KeyValue>();
  /** The revision of the consumer list for which the jobs of dead consumers were last requeued. */
  #recoveredAt = 0;
  /** No delayed job has a lower key, so a read skips the deleted keys before it. Undefined if there is no such job. */
  #firstDelayed: string | undefined;

  /** `consumers` must have been opened after the worker wrote its own key under `consumers/`. */
  constructor(
    worker: Worker,
    store: QueueStore,
    rules: FateRules,
    consumers: FollowedRange,
    lostInOutage: string | undefined,
  ) {
    this.#worker = worker;
    this.#store = store;
    this.#rules = rules;
    this.#consumers = consumers;
    const waitsUntil = worker.deps.clock.now() + Math.min(worker.lease.ttlMs, RETURN_MS_MAX);
    if (lostInOutage !== undefined) this.#outage = { ownKey: this.#consumerKey(lostInOutage), waitsUntil };
  }

  /** Whether a prime suspect waits for the oldest consumer. False in any other consumer. */
  get hasWaitingSuspect(): boolean {
    return this.#suspects.areWaiting(this.#worker.deps.clock.now());
  }

  run(): Promise<never> {
    return this.#worker.repeat(this.#consumers.changes, () => (this.#consumers.isKnown ? this.#step() : undefined));
  }

  async #step(): Promise<number | undefined> {
    const { keys, revision } = this.#consumers;
    const own = keys.get(this.#consumerKey(this.#worker.lease.id));
    if (own === undefined) throw lost('the key of the consumer was deleted');
    if (!this.#isOldest) {
      const isAhead = (kv: KeyValue): boolean =>
        kv.createRevision < own.createRevision && decodeConsumer(kv.text())?.stopping === false;
      if (keys.values().some(isAhead)) {
        this.#outage = undefined;
        return undefined;
      }
      this.#isOldest = true;
      void this.#worker.spawn(repairGroups(this.#worker, this.#store, this.#rules.skipDeadLetters));
      void this.#worker.spawn(new QueueScheduler(this.#worker, this.#store).run());
      void this.#worker.spawn(this.#watchDelayed());
    }
    const returnMs = (): number => (this.#outage?.waitsUntil ?? Infinity) - this.#worker.deps.clock.now();
    if (returnMs() <= 0) {
      this.#outage = undefined;
      this.#recoveredAt = 0;
    }
    if (revision > this.#recoveredAt) await this.#recover(own.createRevision);
    this.#recoveredAt = revision;
    if (this.#firstDelayed === undefined) return Math.max(0, returnMs());
    if (!this.#store.knowsTime) await this.#worker.send(this.#store.fetchTime);
    const waitMs = this.#store.dueAt(this.#firstDelayed) - this.#store.now();
    if (waitMs <= 0) await this.#requeueDue(this.#firstDelayed);
    return Math.max(0, Math.min(waitMs, returnMs(), SLEEP_MS_MAX));
  }

  async #recover(joinedAt: number): Promise<void> {
    const worker = this.#worker;
    const { kv } = worker.deps;
    const prefix = this.#store.keys.active;
    const { keys: live } = this.#consumers;
    const departed = [...this.#records.keys()].filter((key) => !live.has(key));
    for (const [key, record] of live) this.#records.set(key, record);
    const read = worker.deps.txn().then(get({ prefix }, { keysOnly: true }), get(this.#store.keys.limit));
    const { results, revision } = await worker.commit(read);
    const [{ entries } = { entries: [] }, limit] = results;
    const place = frontPlace(revision);
    const consumerOf = (key: string): string => this.#consumerKey(key.slice(prefix.length).split('/')[0] ?? '');
    const jobCounts = new Map<string, number>();
    for (const { key } of entries) jobCounts.set(consumerOf(key), (jobCounts.get(consumerOf(key)) ?? 0) + 1);
    for (const { key, modRevision } of entries.toSorted((a, b) => a.modRevision - b.modRevision)) {
      const consumer = consumerOf(key);
      if (this.#outage !== undefined && consumer !== this.#outage.ownKey && modRevision < joinedAt) continue;
      const active = this.#consumers.keys.has(consumer) ? null : await worker.send((options) => kv.get(key, options));
      if (active === null) continue;
      const job = decodeJob(active);
      const isReleased = heldTokenOf(key) !== undefined;
      const setback = this.#setbackOf(job, consumer, jobCounts.get(consumer) === 1);
      const fate = fateOfJob(job, isReleased ? { kind: 'interrupted' } : setback, this.#rules);
      // The consumer may be too new for the local list.
      const isMoved = await this.#move([{ kv: active, job: fate.job, place }], cmp(consumer).absent());
      if (isMoved) traceWork('queue.jobs', this.#store.name, 1, fate.kind === 'dead' ? 'dead' : 'recovered');
    }
    if (this.#outage === undefined) for (const key of departed) this.#records.delete(key);
    // A consumer that has left may have raised the limit, or lost a job to an operator, without filling the free slots.
    if (limit !== null) await this.#store.fillSlots(worker);
  }

  #setbackOf(job: StoredJob, consumer: string, isAlone: boolean): Setback {
    const record = this.#records.get(consumer);
    if (record === undefined) return { kind: 'lost', isAlone };
    const { stopping, globalConcurrency } = decodeConsumer(record.text()) ?? {};
    // The process was killed before its stop had ended, or its request to hand the job back has failed.
    if (stopping === true) return { kind: 'outlasted' };
    // A prime suspect was only passing through a consumer that is younger than its tester, unless that consumer runs 0.11.0.
    const hasOlderTester = (testerOf(job, this.#consumers.keys)?.joinedAt ?? Infinity) < record.createRevision;
    return hasOlderTester && globalConcurrency !== undefined ? { kind: 'interrupted' } : { kind: 'lost', isAlone };
  }

  async #watchDelayed(): Promise<void> {
    const prefix = this.#store.keys.delayed;
    const watch = this.#worker.deps.watch({ prefix }, { signal: this.#worker.signal });
    // A rollback of the members' disks can restore a job without an event.
    watch.onResumed(() => this.#foundDelayed(prefix));
    for await (const batch of watch) {
      if (batch.kind !== 'events') this.#foundDelayed(prefix);
      else for (const event of batch.events) if (event.kind === 'put') this.#foundDelayed(event.kv.key);
    }
  }

  #foundDelayed(key: string): void {
    if (this.#firstDelayed !== undefined && this.#firstDelayed <= key) return;
    this.#firstDelayed = key;
    this.#consumers.changes.notify();
  }

  async #requeueDue(start: string): Promise<void> {
    const store = this.#store;
    this.#firstDelayed = undefined;
    const range = { start, end: `${store.prefix}delayed0` };
    const { entries } = await this.#worker.send((options) =>
      store.deps.kv.list(range, { ...options, limit: DUE_JOBS_MAX }),
    );
    let bytes = 0;
    const isDue = (kv: KeyValue): boolean => store.dueAt(kv.key) <= store.now();
    const due = entries.filter((kv, at) => isDue(kv) && ((bytes += kv.value.length) <= DUE_BYTES_MAX || at === 0));
    const now = this.#worker.deps.clock.now();
    const moves = due.map((kv) => {
      const job = decodeJob(kv);
      return { kv, job, place: this.#suspects.onDue(job, now) ? frontPlace(kv.modRevision) : BACK };
    });
    if (moves.length > 0) await this.#move(moves);
    // The next read starts at a key that is either not due yet, or moved by now.
    if (entries[0] !== undefined) this.#foundDelayed(entries[0].key);
  }

  /** Moves each job from its key to its `place`, unless one of the keys has changed. */
  async #move(
    jobs: readonly { readonly kv: KeyValue; readonly job: StoredJob; readonly place: string }[],
    ...conditions: Condition[]
  ): Promise<boolean> {
    const areUnchanged = jobs.map(({ kv }) => isUnchanged(kv));
    const ops = jobs.flatMap(({ kv, job, place }) => [
      del(kv.keyBytes),
      this.#store.move(job, place, this.#rules.skipDeadLetters),
    ]);
    return (
      await this.#worker.commit(
        this.#store.deps
          .txn()
          .if(...conditions, ...areUnchanged)
          .then(...ops),
      )
    ).ok;
  }

  #consumerKey(consumer: string): string {
    return `${this.#store.keys.consumers}${consumer}`;
  }
}
