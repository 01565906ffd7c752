/**
 * Runs the jobs of a queue. A consumer has one slot for each job that it can run at a time. The server puts jobs into
 * free slots, and the consumer watches only its own slots, so a job wakes one consumer.
 */
import { traceWork } from '../../api/tracing.js';
import { del, get, type Op } from '../../api/txn.js';
import type { CallOptions } from '../../calls/caller.js';
import { isQuorateError, messageOf } from '../../core/quorate-error.js';
import type { KeyValue } from '../../wire/key-value.js';
import { Assignment } from '../partitions/assignment.js';
import { FRONT, type QueueStore } from './queue-store.js';
import { decodeJob, encodeConsumer, type StoredJob } from './records.js';
import { QueueUpkeep } from './queue-upkeep.js';
import { ALARM_PAUSE_MS, BATCH_OPS, type FollowedRange, waitForAll, type Worker } from '../runtime/worker.js';
import { isAbortError } from '../runtime/stopping.js';

/**
 * One attempt to run a job. Its `signal` aborts when another consumer may get the job. A callback that returns after
 * `stopSignal` has completed the job, so call `job.stopSignal.throwIfAborted()` to hand it back unfinished.
 */
export interface Job<Value> extends Assignment {
  /** The ID that `add` was given, or a random one. */
  readonly id: string;
  readonly value: Value;
  /** The number of this attempt, from 1. */
  readonly attempt: number;
  /**
   * Returns an operation that acknowledges the job in a transaction, together with its effects. That transaction
   * rejects with FENCED if the attempt has ended.
   */
  ackOp(): Op<unknown>;
}

export interface ConsumerSettings<Value> {
  readonly concurrency: number;
  readonly attempts: number;
  readonly backoff: number;
  readonly stopTimeout: number;
  readonly decode: (job: StoredJob) => Promise<Value>;
  readonly run: (job: Job<Value>) => unknown;
}

interface Attempt {
  readonly slot: number;
  readonly job: StoredJob;
  readonly assignment: Assignment;
}

const BACKOFF_MS_MAX = 3_600_000;
/** The digits of a slot's number in its keys, as the server writes them. */
const SLOT_DIGITS = 4;

export class QueueConsumer<Value> {
  readonly #worker: Worker;
  readonly #store: QueueStore;
  readonly #settings: ConsumerSettings<Value>;
  readonly #activePrefix: string;
  /** The token of the last attempt that each slot has started. */
  readonly #tokens = new Map<number, number>();
  /** The attempts in progress, by slot. */
  readonly #running = new Map<number, { readonly assignment: Assignment; readonly ended: Promise<unknown> }>();

  constructor(worker: Worker, store: QueueStore, settings: ConsumerSettings<Value>) {
    this.#worker = worker;
    this.#store = store;
    this.#settings = settings;
    this.#activePrefix = `${store.keys.active}${worker.lease.id}/`;
  }

  async run(): Promise<void> {
    const worker = this.#worker;
    const { concurrency, stopTimeout } = this.#settings;
    await worker.send((options) => this.#announce(false, options));
    void worker.spawn(new QueueUpkeep(worker, this.#store).run());
    const slots = Array.from({ length: concurrency }, (_, slot) => slot);
    const active = worker.follow({ prefix: this.#activePrefix });
    void worker.spawn(this.#open(slots));
    await worker.spawn(worker.repeat(active.changes, () => this.#startNew(active)));
    if (isQuorateError(worker.signal.reason, 'CLOSED')) {
      for (const { assignment } of this.#running.values()) assignment.requestStop(worker.signal.reason);
      // The next oldest consumer takes over the upkeep.
      void worker.spawn(worker.send((options) => this.#announce(true, options), worker.lease.signal));
      await waitForAll(
        worker,
        stopTimeout,
        slots.map((slot) => this.#close(slot)),
      );
    }
    for (const { assignment } of this.#running.values()) assignment.end('the consumer has stopped');
  }

  #announce(stopping: boolean, options: CallOptions): Promise<unknown> {
    const { lease, deps } = this.#worker;
    const record = encodeConsumer({ name: deps.instance, concurrency: this.#settings.concurrency, stopping });
    return deps.kv.put(`${this.#store.keys.consumers}${lease.id}`, record, { ...options, lease });
  }

  async #open(slots: readonly number[]): Promise<void> {
    const { lease, deps } = this.#worker;
    for (let first = 0; first < slots.length; first += BATCH_OPS) {
      const claimOf = (slot: number): Op<unknown> => this.#store.claim({ consumer: lease.id, slot, takesNext: true });
      await this.#worker.commit(deps.txn().then(...slots.slice(first, first + BATCH_OPS).map(claimOf)));
    }
  }

  #startNew(active: FollowedRange): void {
    for (const kv of active.keys.values()) {
      const slot = Number(kv.key.slice(-SLOT_DIGITS));
      if (this.#running.has(slot) || kv.modRevision <= (this.#tokens.get(slot) ?? 0)) continue;
      const attempt = this.#begin(slot, kv);
      // The task includes the acknowledgement, so that `client.close` inside another job waits for it too.
      const running = this.#worker.call(
        () => this.#attempt(attempt),
        (reason) => attempt.assignment.requestStop(reason),
      );
      const ended = this.#worker.spawn(running).then(() => {
        this.#running.delete(slot);
        active.changes.notify();
      });
      this.#running.set(slot, { assignment: attempt.assignment, ended });
    }
  }

  #begin(slot: number, kv: KeyValue): Attempt {
    this.#tokens.set(slot, kv.modRevision);
    return { slot, job: decodeJob(kv), assignment: new Assignment(kv.key, kv.modRevision, this.#worker.lease) };
  }

  async #attempt(attempt: Attempt): Promise<void> {
    const { job, assignment } = attempt;
    const { decode, run } = this.#settings;
    if (job.error !== undefined) return this.#fail(attempt, job.error, 'invalid');
    let value: Value;
    try {
      value = await decode(job);
    } catch (error) {
      return this.#fail(attempt, messageOf(error), 'invalid');
    }
    // The process may have been paused for so long that the job has gone to another consumer.
    assignment.assertHeld();
    let isAcknowledged = false;
    const ackOp = (): Op<unknown> => this.#endOp(attempt, true, () => (isAcknowledged = true));
    const given = Object.assign(assignment, { id: job.id, value, attempt: job.failures + job.losses + 1, ackOp });
    try {
      await run(given);
    } catch (error) {
      // A `stopSignal` has the client's reason if the client closes, and otherwise the worker's.
      const { signal, deps } = this.#worker;
      const isStopped = isAbortError(error, signal) || isAbortError(error, deps.tasks.stopSignal);
      if (!isAcknowledged && isStopped) return this.#handBack(attempt);
      if (!isAcknowledged) return this.#fail(attempt, messageOf(error), lacksSpace(error) ? 'noSpace' : 'error');
      this.#worker.warn(`job ${JSON.stringify(job.id)} failed after its acknowledgement: ${messageOf(error)}`);
    }
    if (isAcknowledged) assignment.end('the job is acknowledged');
    else await this.#end(attempt, this.#endOp(attempt, true));
  }

  /** A lack of space makes no dead letter, because a NOSPACE alarm would otherwise turn a whole backlog into dead letters. */
  async #fail(attempt: Attempt, message: string, cause: 'invalid' | 'error' | 'noSpace'): Promise<void> {
    const store = this.#store;
    const backoff = Math.max(this.#settings.backoff, cause === 'noSpace' ? ALARM_PAUSE_MS : 0);
    const failures = attempt.job.failures + 1;
    const isDead = cause === 'invalid' || (cause === 'error' && failures >= this.#settings.attempts);
    const place = store.placeAfter(backoff && Math.min(backoff * 2 ** (failures - 1), BACKOFF_MS_MAX));
    const move = store.move({ ...attempt.job, failures, error: isDead ? message : undefined }, place);
    if (!(await this.#end(attempt, this.#endOp(attempt, false), move))) return;
    traceWork('queue.jobs', store.name, 1, isDead ? 'dead' : 'retried');
    const advice = cause === 'noSpace' ? '. On a full store, write in one transaction with job.ackOp()' : '';
    this.#worker.warn(
      `job ${JSON.stringify(attempt.job.id)} failed${isDead ? ' and is a dead letter' : ''}: ${message}${advice}`,
    );
  }

  /** Returns the operation that ends the attempt. Unless the consumer is stopping, it also takes the next job. */
  #endOp({ slot, job, assignment }: Attempt, isDone: boolean, onApplied?: () => void): Op<unknown> {
    const { lease, signal } = this.#worker;
    const ending = { token: assignment.token, id: job.id, isDone };
    return this.#store.claim({ consumer: lease.id, slot, takesNext: !signal.aborted, ending }, onApplied);
  }

  /** Commits the end of an attempt. Returns false if it had ended before. */
  async #end({ slot, assignment }: Attempt, ...ops: readonly Op<unknown>[]): Promise<boolean> {
    const worker = this.#worker;
    // A function that returns because of its signal has not completed the job.
    if (assignment.isEnded) return false;
    try {
      await worker.commit(worker.deps.txn().then(...ops), worker.lease.signal);
      return true;
    } catch (error) {
      if (!isQuorateError(error, 'FENCED')) throw error;
      // An earlier request with an unknown outcome has ended the attempt, or an operator has deleted the job.
      await this.#open([slot]);
      return false;
    } finally {
      assignment.end('the attempt has ended');
    }
  }

  /** Waits for the slot's job, withdraws the slot, and returns a job that has arrived in it meanwhile. */
  async #close(slot: number): Promise<void> {
    const worker = this.#worker;
    const { lease, deps } = worker;
    await this.#running.get(slot)?.ended;
    const number = String(slot).padStart(SLOT_DIGITS, '0');
    const withdraw = del(`${this.#store.keys.idle}${number}/${lease.id}`);
    const closed = await worker.commit(deps.txn().then(withdraw, get(this.#activePrefix + number)), lease.signal);
    const arrived = closed.ok ? closed.results[1] : null;
    if (arrived !== null) await this.#handBack(this.#begin(slot, arrived));
  }

  /** Returns a job to the front of the queue without counting the attempt. */
  async #handBack(attempt: Attempt): Promise<void> {
    await this.#end(attempt, this.#endOp(attempt, false), this.#store.move(attempt.job, FRONT));
  }
}

function lacksSpace(error: unknown): boolean {
  return isQuorateError(error, 'NO_SPACE') || (error instanceof Error && isQuorateError(error.cause, 'NO_SPACE'));
}
