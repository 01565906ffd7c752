/**
 * Decides when to try each schedule of a queue. It runs in one consumer, and keeps only the due times in memory. Every try
 * reads the schedule again, so a try that is too early or comes from a second consumer is harmless.
 */
import { scheduledJobStart } from '../../../common/platform/scheduled-job-start.ts';
import { parseScheduledJobId, SCHEDULED_JOB_START, scheduleOfKey } from '../../../common/recipes/queue-schedules.ts';
import { ChangeSignal } from '../../calls/change-signal.ts';
import { chunksOf } from '../../lib/chunks.ts';
import { warnEveryMinute } from '../../lib/logger.ts';
import { loadParser } from '../cron/rule-parser.ts';
import { TrustedTime } from '../cron/trusted-time.ts';
import type { Worker } from '../workers/worker.ts';
import { BATCH_SCHEDULES, DueJobs, type Outcome } from './due-jobs.ts';
import type { QueueStore } from './queue-store.ts';

/** The schedules that are tried at the same time. */
const ROUND_SCHEDULES_MAX = { due: 40 * BATCH_SCHEDULES, refused: 8 * BATCH_SCHEDULES } as const;
/** The shortest time between two searches of all due times. */
const SEARCH_MS_MIN = 100;
/** The pause between tries of refused schedules. Nothing reports that a queue, a group or the store has room again. */
const RETRY_MS = 1_000;
/** The longest sleep until a due time, in case a clock is adjusted meanwhile. */
const SLEEP_MS_MAX = 60_000;

export class QueueScheduler {
  readonly #worker: Worker;
  readonly #store: QueueStore;
  readonly #time: TrustedTime;
  readonly #changes: ChangeSignal;
  /** The schedules that wait for their due time. */
  readonly #dueTimes = new Map<string, number>();
  /** No time in `#dueTimes` needs a search before this one. */
  #searchAt = Infinity;
  /** The schedules to try now. */
  readonly #due = new Set<string>();
  /** The schedules that wait for a change of their jobs, by the start of those jobs' IDs. */
  readonly #waiting = new Map<string, string>();
  /** The refused schedules, in the order of their last tries. */
  readonly #refused = new Set<string>();
  /** On the monotonic clock. */
  #retryAt = 0;
  /** Exists from the first due time, so a queue without schedules needs neither the parser nor further watches. */
  #jobs: DueJobs | undefined;

  constructor(worker: Worker, store: QueueStore) {
    this.#worker = worker;
    this.#store = store;
    this.#time = new TrustedTime({ ...worker.deps, memberTime: worker.deps.memberWallTime });
    this.#changes = new ChangeSignal(worker.deps.clock);
  }

  run(): Promise<never> {
    void this.#worker.spawn(this.#watchSchedules());
    return this.#worker.repeat(this.#changes, () => this.#step());
  }

  async #step(): Promise<number> {
    if (this.#dueTimes.size + this.#due.size + this.#refused.size === 0) return Infinity;
    const { clock } = this.#worker.deps;
    if (!this.#store.knowsTime) await this.#worker.send(this.#store.fetchTime);
    const now = this.#time.now();
    if (now >= this.#searchAt) this.#search(now);
    const isRetry = this.#refused.size > 0 && clock.now() >= this.#retryAt;
    if (isRetry) await this.#retryRefused();
    if (this.#due.size > 0) await this.#try(takeFirst(this.#due, ROUND_SCHEDULES_MAX.due));
    else if (!isRetry) {
      const retryMs = this.#refused.size > 0 ? this.#retryAt - clock.now() : Infinity;
      return Math.max(1, Math.min(this.#searchAt - now, retryMs, SLEEP_MS_MAX));
    }
    this.#changes.notify();
    return 0;
  }

  #search(now: number): void {
    let earliest = Infinity;
    for (const [id, at] of this.#dueTimes) {
      if (at > now) earliest = Math.min(earliest, at);
      else this.#markDue(id);
    }
    this.#searchAt = Math.max(earliest, now + SEARCH_MS_MIN);
  }

  /** Continues without a pause while any try succeeds, because the other schedules probably have the same obstacle. */
  async #retryRefused(): Promise<void> {
    const ids = takeFirst(this.#refused, ROUND_SCHEDULES_MAX.refused);
    await this.#try(ids);
    const areAllRefused = ids.every((id) => this.#refused.has(id));
    this.#retryAt = areAllRefused ? this.#worker.deps.clock.now() + RETRY_MS : 0;
  }

  async #try(ids: readonly string[]): Promise<void> {
    const worker = this.#worker;
    const jobs = (this.#jobs ??= await this.#prepare());
    const tryBatch = async (batch: readonly string[]): Promise<void> => {
      // A job can end between the read and its response.
      for (const id of batch) this.#waiting.set(scheduledJobStart(id), id);
      const outcomes = await worker.send((options) => jobs.add(batch, options));
      for (const id of batch) this.#follow(id, outcomes.get(id));
    };
    await Promise.all(chunksOf(ids, BATCH_SCHEDULES).map(tryBatch));
  }

  #follow(id: string, outcome: Outcome | undefined): void {
    const { deps, name } = this.#worker;
    if (outcome?.kind !== 'waitsForJob') this.#waiting.delete(scheduledJobStart(id));
    // The watch may have delivered an edit that is newer than the try.
    if (outcome?.kind === 'next') this.#setDueTime(id, Math.min(outcome.at, this.#dueTimes.get(id) ?? Infinity));
    else if (outcome?.kind === 'conflict') this.#markDue(id);
    else if (outcome?.kind === 'refused') {
      if (this.#refused.size === 0) this.#retryAt = deps.clock.now() + RETRY_MS;
      this.#refused.add(id);
      const detail = `${JSON.stringify(id)}: ${outcome.reason}`;
      warnEveryMinute(deps.logger, deps.clock.now(), `${name} has postponed a schedule`, detail);
    }
  }

  async #prepare(): Promise<DueJobs> {
    const { ids, dead } = this.#store.keys;
    void this.#worker.spawn(this.#watchJobs(ids, 'delete'));
    void this.#worker.spawn(this.#watchJobs(dead, 'put'));
    return new DueJobs(this.#store, await loadParser(), () => this.#time.now());
  }

  async #watchSchedules(): Promise<void> {
    const { deps, signal } = this.#worker;
    const prefix = this.#store.keys.schedules;
    const onKey = (key: string, exists: boolean): void => {
      const { id, nextAt = 0 } = scheduleOfKey(key, prefix) ?? {};
      if (id === undefined) return;
      // A try forgets a schedule that no longer exists. Usually, the next event stores the schedule again.
      if (!exists) return this.#markDue(id);
      this.#due.delete(id);
      this.#refused.delete(id);
      this.#setDueTime(id, nextAt);
    };
    const watch = deps.watch({ prefix }, { initial: true, signal });
    // A watch misses a rollback of the members' disks if the revision has caught up, so a reconnect reads all schedules again.
    watch.onResumed(() => {
      watch.close();
      void this.#worker.spawn(this.#watchSchedules());
    });
    for await (const batch of watch) {
      if (batch.kind === 'resync') this.#dueTimes.clear();
      else if (batch.kind === 'initial') for (const { key } of batch.entries) onKey(key, true);
      else if (batch.kind === 'events')
        for (const event of batch.events) onKey(event.kind === 'put' ? event.kv.key : event.key, event.kind === 'put');
      this.#changes.notify();
    }
  }

  /** A job stops postponing its schedule when its ID is deleted, or when it becomes a dead letter. */
  async #watchJobs(directory: string, ending: 'put' | 'delete'): Promise<void> {
    const { deps, signal } = this.#worker;
    const wake = (start: string): void => {
      const id = this.#waiting.get(start);
      if (id === undefined) return;
      this.#waiting.delete(start);
      this.#markDue(id);
      this.#changes.notify();
    };
    for await (const batch of deps.watch({ prefix: directory + SCHEDULED_JOB_START }, { signal })) {
      if (batch.kind !== 'events') for (const start of this.#waiting.keys()) wake(start);
      else
        for (const event of batch.events) {
          if (event.kind !== ending) continue;
          const [jobId = ''] = (event.kind === 'put' ? event.kv.key : event.key).slice(directory.length).split('/');
          wake(parseScheduledJobId(jobId)?.start ?? '');
        }
    }
  }

  #markDue(id: string): void {
    this.#dueTimes.delete(id);
    this.#refused.delete(id);
    this.#due.add(id);
  }

  #setDueTime(id: string, at: number): void {
    this.#dueTimes.set(id, at);
    this.#searchAt = Math.min(this.#searchAt, at);
  }
}

/** Removes and returns the schedules of one round. */
function takeFirst(ids: Set<string>, max: number): readonly string[] {
  const taken: string[] = [];
  for (const id of ids) {
    ids.delete(id);
    if (taken.push(id) === max) break;
  }
  return taken;
}
