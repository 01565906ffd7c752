import { decodeJob, PAYLOAD_BYTES_MAX, type StoredJob } from '#common/recipes/queue.js';
import type { Lease } from '../../api/lease.js';
import type { StandardSchema } from '../../api/standard-schema.js';
import { addition, cmp, del, get, type Op } from '../../api/txn.js';
import { anyValue, checkSchema, type Codec, plainJson, TypedValues } from '../../api/typed-values.js';
import { isRecord } from '../../core/argument-types.js';
import type { CallOptions } from '../../calls/caller.js';
import { timeLeft } from '../../calls/waiting.js';
import { checkInteger, checkMs, UINT32_MAX } from '../../core/numbers.js';
import { describeTimeouts } from '../../calls/timeout-errors.js';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.js';
import { invalidArgument, QuorateError, unsupportedByEtcd } from '../../core/quorate-error.js';
import { randomId } from '../../lib/random.js';
import { bufferFrom } from '../../wire/bytes.js';
import type { KeyValue } from '../../wire/key-value.js';
import type { AddResult } from '../../wire/txn-wire.js';
import type { Job } from './queue-attempt.js';
import { QueueConsumer } from './queue-consumer.js';
import { BACK, FRONT, QueueStore } from './queue-store.js';
import { checkName, runWorker, WORKER_OPTIONS, type WorkerOptions, type WorkDeps } from '../workers/worker.js';
import { checkFunction } from '../runtime/arguments.js';
import { withRetries } from '../runtime/retry.js';
import { POLICIES } from '../../core/callback-fate.js';

/** Options of `client.queue`. */
export interface QueueOptions<Input, Output> {
  /** The schema of the jobs, from zod, valibot or another Standard Schema library. */
  readonly value: StandardSchema<Input, Output>;
  /** Serializes the jobs. Default: JSON. */
  readonly codec?: Codec;
  /** `add` rejects with QUEUE_FULL if the queue has this many jobs, dead letters included. Default: 100,000. */
  readonly maxDepth?: number;
}

/** Options of {@link Queue.add}. */
export interface JobOptions {
  /** The job is dropped while the queue has a job or dead letter with this ID. Default: a random ID. */
  readonly id?: string;
  /** How many milliseconds the job waits before it joins the end of the queue. Default: 0. */
  readonly delay?: number;
  /**
   * If the queue has a job with this `id`, the new job runs after it instead of being dropped. Only the newest such job
   * is kept, and it replaces a dead letter. Needs `id`, and excludes `delay`. Default: false.
   */
  readonly rerun?: boolean;
}

/** Options of {@link Queue.process}. */
export interface ProcessOptions extends WorkerOptions {
  /** How many jobs this consumer runs at a time, up to 1,000. Default: 1. */
  readonly concurrency?: number;
  /** How often a job may throw before it becomes a dead letter. Default: 5. */
  readonly attempts?: number;
  /** The milliseconds before the first retry. Each further retry waits twice as long, up to an hour. Default: 1,000. */
  readonly backoff?: number;
  /**
   * The milliseconds after which an attempt fails: `job.signal` aborts, the attempt is fenced, and the consumer takes
   * the next job without waiting for the callback. Default: no limit.
   */
  readonly jobTimeout?: number;
  /**
   * How many milliseconds a job that the schemas of all consumers reject waits for a new consumer, before it becomes a
   * dead letter. A job always waits for running consumers that have not rejected it. Default: 0.
   */
  readonly schemaTimeout?: number;
}

/** The numbers of a queue's jobs and consumers, all at one revision. */
export interface QueueStats {
  readonly ready: number;
  /** Jobs that wait for their `delay`, or for a retry. */
  readonly delayed: number;
  readonly active: number;
  readonly dead: number;
  readonly consumers: number;
}

/** A job that has used up its attempts, or that matches the schema of no consumer. */
export interface DeadLetter {
  readonly id: string;
  readonly attempts: number;
  /** The message of the last error, cut to 500 characters. */
  readonly error: string;
  /** The job as its codec has stored it. */
  readonly payload: Uint8Array;
}

const QUEUE_OPTIONS: NamesOf<QueueOptions<unknown, unknown>> = { value: true, codec: true, maxDepth: true };
const JOB_OPTIONS: NamesOf<JobOptions> = { id: true, delay: true, rerun: true };
const PROCESS_OPTIONS: NamesOf<ProcessOptions> = {
  concurrency: true,
  attempts: true,
  backoff: true,
  jobTimeout: true,
  schemaTimeout: true,
  ...WORKER_OPTIONS,
};
const DEPTH_MAX = 100_000;
const CONCURRENCY_MAX = 1_000;
/** The longest `delay`: about ten years. */
const DELAY_MS_MAX = 315_000_000_000;

/** A work queue. Each job runs at least once, and jobs start in the order of their arrival. */
export class Queue<Input, Output = Input> {
  static {
    describeTimeouts(
      this,
      'queue',
      { add: 1, addOp: 1, stats: 0, retryDeadLetter: 1, deleteDeadLetter: 1, release: 1, cancel: 1 },
      (self) => self.#store.deps,
    );
  }

  readonly #store: QueueStore;
  readonly #values: TypedValues<Input, Output>;
  readonly #maxDepth: number;

  /** @internal */
  constructor(deps: WorkDeps, name: string, options: QueueOptions<Input, Output>) {
    checkName('the name of a queue', name);
    checkOptions('client.queue', options, QUEUE_OPTIONS);
    checkSchema('value', options?.value);
    const { value, codec, maxDepth = DEPTH_MAX } = options;
    checkInteger('maxDepth', maxDepth, 1, UINT32_MAX);
    if (!deps.isExactlyOnce()) throw unsupportedByEtcd('queues');
    this.#store = new QueueStore(deps, name);
    this.#values = new TypedValues(value, codec);
    this.#maxDepth = maxDepth;
  }

  /**
   * Adds a job, and returns its ID. `added` is false if the job was dropped because of a duplicate `id`.
   *
   * @throws QUEUE_FULL, INVALID_VALUE, or REQUEST_TOO_LARGE above 256 KiB.
   */
  async add(
    job: Input,
    options: JobOptions & CallOptions = {},
  ): Promise<{ readonly id: string; readonly added: boolean }> {
    checkOptions('queue.add', options, { ...JOB_OPTIONS, ...CALL_OPTIONS });
    const { deps } = this.#store;
    const { signal, timeout = deps.timeoutMs } = options;
    const refusal = deps.admission.refusal({ signal, timeout }, 'write');
    if (refusal !== undefined) return refusal;
    const left = timeLeft(deps.clock, { signal, timeout });
    const { id, op } = await this.#prepare(job, options, left());
    const result = await deps.txn().then(op).commit(left());
    return { id, added: result.ok && result.results[0].ok };
  }

  /**
   * Validates a job, and returns an operation that adds it in a transaction. In the operation's result, `ok` is false
   * for a duplicate `id`, and `value` is the depth of the queue.
   *
   * @example
   * ```ts
   * await client.txn().then(put('orders/17', 'paid'), await receipts.addOp({ order: 17 })).commit();
   * ```
   */
  async addOp(job: Input, options: JobOptions & CallOptions = {}): Promise<Op<AddResult>> {
    checkOptions('queue.addOp', options, { ...JOB_OPTIONS, ...CALL_OPTIONS });
    return (await this.#prepare(job, options, { signal: options.signal, timeout: options.timeout })).op;
  }

  /**
   * Calls `run` for each job that this consumer gets. A job is acknowledged when `run` returns, and retried if it throws.
   * Resolves when `signal` or `close` has stopped the consumer.
   *
   * @example
   * ```ts
   * await receipts.process(async (job) => sendReceipt(job.value), { concurrency: 8 });
   * ```
   */
  async process(run: (job: Job<Output>) => unknown, options: ProcessOptions = {}): Promise<void> {
    checkFunction('the argument of queue.process', run);
    checkOptions('queue.process', options, PROCESS_OPTIONS);
    const { concurrency = 1, attempts = 5, backoff = 1_000, stopTimeout = POLICIES.job.stopTimeout } = options;
    checkInteger('concurrency', concurrency, 1, CONCURRENCY_MAX);
    checkInteger('attempts', attempts, 1);
    checkInteger('backoff', backoff, 0);
    const { jobTimeout = Infinity, progressTimeout, schemaTimeout = 0 } = options;
    checkMs('jobTimeout', jobTimeout);
    checkInteger('schemaTimeout', schemaTimeout, 0);
    const store = this.#store;
    const decode = ({ id, payload }: StoredJob): Promise<Output> => this.#values.decode(payload, `job ${id}`);
    const limits = { jobTimeout, progressTimeout, stopTimeout: options.stopTimeout };
    const settings = { concurrency, attempts, backoff, stopTimeout, limits, schemaTimeout, decode, run };
    const spec = { ...options, name: `the consumer of the queue ${JSON.stringify(store.name)}` };
    let firstLease: string | undefined;
    let lastLease: Lease | undefined;
    await runWorker(store.deps, spec, (worker) => {
      // A client from `createClient` can start a consumer before it detects etcd.
      if (!store.deps.isExactlyOnce()) throw unsupportedByEtcd('queues');
      firstLease ??= worker.lease.id;
      const lostInOutage = lastLease?.wasLostInOutage === true ? lastLease.id : undefined;
      lastLease = worker.lease;
      return new QueueConsumer(worker, store, { ...settings, id: firstLease }).run(lostInOutage);
    });
  }

  /** Counts the jobs in each state, and the consumers. */
  async stats(options: CallOptions = {}): Promise<QueueStats> {
    checkOptions('queue.stats', options, CALL_OPTIONS);
    const { deps, keys } = this.#store;
    const count = (prefix: string): Op<{ readonly count: number }> => get({ prefix }, { countOnly: true });
    const parts = [keys.ready, keys.delayed, keys.active, keys.dead, keys.consumers].map(count);
    const { results } = await deps
      .txn()
      .then(...parts)
      .commit(options);
    const [ready = 0, delayed = 0, active = 0, dead = 0, consumers = 0] = results.map((result) => result.count);
    return { ready, delayed, active, dead, consumers };
  }

  /** Iterates over the dead letters, in the order of their IDs. */
  async *deadLetters(options: CallOptions = {}): AsyncGenerator<DeadLetter, void, undefined> {
    checkOptions('queue.deadLetters', options, CALL_OPTIONS);
    const { signal, timeout } = options;
    const prefix = this.#store.keys.dead;
    for await (const kv of this.#store.deps.kv.scan({ prefix }, { signal, timeout })) {
      const { failures, losses, error = '', payload } = decodeJob(kv);
      const [id = ''] = kv.key.slice(prefix.length).split('/');
      yield { id, attempts: failures + losses, error, payload };
    }
  }

  /** Puts a dead letter at the end of the queue, with all its attempts restored. Returns false if there is none. */
  async retryDeadLetter(id: string, options: CallOptions = {}): Promise<boolean> {
    const store = this.#store;
    checkOptions('queue.retryDeadLetter', options, CALL_OPTIONS);
    return this.#replaceDeadLetter(id, options, ({ payload }) => [
      store.move({ id, failures: 0, losses: 0, payload }, BACK),
    ]);
  }

  /** Deletes a dead letter, which frees its ID. Returns false if there is none. */
  async deleteDeadLetter(id: string, options: CallOptions = {}): Promise<boolean> {
    checkOptions('queue.deleteDeadLetter', options, CALL_OPTIONS);
    return this.#replaceDeadLetter(id, options, () => this.#forget(id));
  }

  /**
   * Takes a running job from its consumer, and returns it to the front of the queue. The attempt is fenced, its
   * `job.signal` aborts, and it does not count. Returns false if no consumer has the job.
   */
  async release(id: string, options: CallOptions = {}): Promise<boolean> {
    const store = this.#store;
    checkOptions('queue.release', options, CALL_OPTIONS);
    return this.#replaceJob(id, store.keys.active, options, (job) => [store.move(job, FRONT)]);
  }

  /**
   * Deletes a job in any state, which frees its ID. A running attempt is fenced, and its `job.signal` aborts. Returns
   * false if there is no such job. The search reads the queue's jobs, so a long queue may need a higher `timeout`.
   */
  async cancel(id: string, options: CallOptions = {}): Promise<boolean> {
    checkOptions('queue.cancel', options, CALL_OPTIONS);
    return this.#replaceJob(id, this.#store.prefix, options, () => this.#forget(id));
  }

  #forget(id: string): readonly Op<unknown>[] {
    const { keys } = this.#store;
    return [del(`${keys.ids}${id}`), addition(keys.depth, -1, { min: 0 }, true)];
  }

  /** Searches again if the job moves between the search and the write. */
  async #replaceJob(
    id: string,
    prefix: string,
    options: CallOptions,
    opsOf: (job: StoredJob) => readonly Op<unknown>[],
  ): Promise<boolean> {
    checkName('the ID of a job', id);
    const { deps } = this.#store;
    const left = timeLeft(deps.clock, { signal: options.signal, timeout: options.timeout ?? deps.timeoutMs });
    for (;;) {
      const kv = await this.#findJob(id, prefix, left());
      if (kv === undefined) return false;
      if (await this.#replace(kv, opsOf(decodeJob(kv)), left())) return true;
    }
  }

  async #findJob(id: string, prefix: string, options: CallOptions): Promise<KeyValue | undefined> {
    const { deps, keys } = this.#store;
    const places = [keys.active, keys.dead, keys.delayed, keys.ready];
    for await (const kv of deps.kv.scan({ prefix }, options))
      if (places.some((place) => kv.key.startsWith(place)) && decodeJob(kv).id === id) return kv;
    return undefined;
  }

  async #replace(kv: KeyValue, ops: readonly Op<unknown>[], options: CallOptions): Promise<boolean> {
    const unchanged = this.#store.deps.txn().if(cmp(kv.keyBytes).modRevision.equals(kv.modRevision));
    return (await unchanged.then(del(kv.keyBytes), ...ops).commit(options)).ok;
  }

  async #replaceDeadLetter(
    id: string,
    options: CallOptions,
    opsOf: (job: StoredJob) => readonly Op<unknown>[],
  ): Promise<boolean> {
    checkName('the ID of a job', id);
    const { deps, keys } = this.#store;
    const left = timeLeft(deps.clock, { signal: options.signal, timeout: options.timeout ?? deps.timeoutMs });
    const [kv] = (await deps.kv.list({ prefix: `${keys.dead}${id}/` }, { ...left(), limit: 1 })).entries;
    return kv !== undefined && this.#replace(kv, opsOf(decodeJob(kv)), left());
  }

  async #prepare(
    job: Input,
    options: JobOptions,
    reading: CallOptions,
  ): Promise<{ readonly id: string; readonly op: Op<AddResult> }> {
    const store = this.#store;
    const { id = randomId(store.deps.random, 3), delay = 0, rerun = false } = options;
    if (options.id !== undefined) checkName('the ID of a job', id);
    checkInteger('delay', delay, 0, DELAY_MS_MAX);
    if (rerun && (options.id === undefined || delay > 0))
      throw invalidArgument('rerun needs an id, and cannot be combined with a delay');
    const payload = bufferFrom(await this.#values.encode(job));
    if (payload.length > PAYLOAD_BYTES_MAX) {
      const detail = `the job has ${payload.length} bytes, and the limit is ${PAYLOAD_BYTES_MAX}`;
      throw new QuorateError('REQUEST_TOO_LARGE', { detail });
    }
    if (delay > 0 && !store.hasFreshTime)
      await withRetries(store.deps, { ...reading, timeout: reading.timeout ?? store.deps.timeoutMs }, store.fetchTime);
    const stored = { id, failures: 0, losses: 0, payload };
    return {
      id,
      op: store.add(
        stored,
        store.placeAfter(delay),
        options.id !== undefined,
        this.#maxDepth,
        rerun ? 'rerun' : 'enqueue',
      ),
    };
  }
}

/**
 * Completes options that omit the schema, for plain JSON values. Options that may hold a misplaced or unset schema are
 * returned unchanged, so that a mistake never turns validation off.
 */
export function withDefaultSchema<Input, Output>(
  options: Partial<QueueOptions<Input, Output>>,
): QueueOptions<Input, Output> {
  checkOptions('client.queue', options, QUEUE_OPTIONS);
  const isOmitted =
    isRecord(options) &&
    !('value' in options || '~standard' in options) &&
    Object.keys(options).every((name) => name in QUEUE_OPTIONS);
  const completed = isOmitted ? { ...options, value: anyValue(), codec: options.codec ?? plainJson } : options;
  return completed as QueueOptions<Input, Output>;
}
