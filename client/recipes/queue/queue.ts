import {
  GROUP_BYTES_MAX,
  groupIdOf,
  groupOfId,
  isGroup,
  QUEUE_LIMIT_MAX,
} from '../../../common/recipes/queue-groups.ts';
import {
  countAttempts,
  decodeJob,
  DELAY_MS_MAX,
  PAYLOAD_BYTES_MAX,
  type StoredJob,
} from '../../../common/recipes/queue.ts';
import type { Lease } from '../../api/lease.ts';
import type { StandardSchema } from '../../api/standard-schema.ts';
import type { Op } from '../../api/txn.ts';
import { anyValue, type Checked, checkSchema, type Codec, plainJson, TypedValues } from '../../api/typed-values.ts';
import { isRecord } from '../../core/argument-types.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { timeLeft } from '../../calls/waiting.ts';
import { checkInteger, checkMs, invalid, UINT32_MAX } from '../../core/numbers.ts';
import { describeTimeouts } from '../../calls/timeout-errors.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.ts';
import type { PlainOptions } from '../../core/plain-options.ts';
import { invalidArgument, QuorateError, unsupportedByEtcd } from '../../core/quorate-error.ts';
import { randomId } from '../../lib/random.ts';
import { bufferFrom } from '../../wire/bytes.ts';
import type { DeleteResult } from '../../wire/kv-responses.ts';
import type { AddResult } from '../../wire/txn-wire.ts';
import type { Timing } from '../cron/timing.ts';
import type { Job } from './job.ts';
import { QueueConsumer } from './queue-consumer.ts';
import { QueueJobs, type QueueStats } from './queue-jobs.ts';
import { type NewJob, QueueProducer } from './queue-producer.ts';
import { checkedTiming, type NewSchedule, type QueueSchedule, QueueSchedules } from './queue-schedules.ts';
import { QueueStore } from './queue-store.ts';
import { checkName, runWorker, WORKER_OPTIONS, type WorkerOptions, type WorkDeps } from '../workers/worker.ts';
import { checkFunction } from '../runtime/arguments.ts';
import { withRetries } from '../runtime/retry.ts';
import { POLICIES } from '../../core/callback-fate.ts';

/** Options of `client.queue`. */
export interface QueueOptions<Input, Output> {
  /** The schema of the jobs, from zod, valibot or another Standard Schema library. */
  readonly value: StandardSchema<Input, Output>;
  /** Serializes the jobs. Default: JSON. */
  readonly codec?: Codec;
  /** `add` rejects with QUEUE_FULL if the queue has this many jobs, dead letters included. Default: 100,000. */
  readonly maxDepth?: number;
  /** `add` rejects with QUEUE_FULL if the job's group has this many jobs, dead letters included. Default: 10,000. */
  readonly maxGroupDepth?: number;
}

/** Options of {@link Queue.add}. */
export interface JobOptions {
  /** The job is dropped while the queue has a job or dead letter with this ID. Default: a random ID. */
  readonly id?: string;
  /** A group runs one job at a time, in the order of `add`, and groups take turns. 1 to 256 bytes. Default: none. */
  readonly group?: string;
  /** How many milliseconds the job waits before it joins the end of the queue or of its group. Default: 0. */
  readonly delay?: number;
  /**
   * If the queue has a job with this `id`, the new job runs after it instead of being dropped. Only the newest such job
   * is kept, and it replaces a dead letter. Needs `id`, and excludes `delay` and `group`. Default: false.
   */
  readonly rerun?: boolean;
}

/** Options of {@link Queue.process}. */
export interface ProcessOptions extends WorkerOptions {
  /** How many jobs this consumer runs at a time, up to 1,000. Default: 1. */
  readonly concurrency?: number;
  /**
   * How many jobs all consumers run at a time, up to 1,000. The lowest value of the live consumers applies: a lower one
   * at once, and a higher one after a minute. Default: the limit of the other consumers, if they have one.
   */
  readonly globalConcurrency?: number;
  /** Lets a group continue after a dead letter, which otherwise blocks it until it is retried or deleted. Default: false. */
  readonly skipDeadLetters?: boolean;
  /** How often a job may throw before it becomes a dead letter. Default: 5, or 100 if that would block its group. */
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

/** Options of {@link Queue.stats}. */
export interface QueueStatsOptions extends CallOptions {
  /** Counts only the jobs of this group. Default: all jobs. */
  readonly group?: string;
}

/** Options of {@link Queue.schedule}. */
export interface QueueScheduleOptions extends CallOptions {
  /** The group of the schedule's jobs. Default: none. */
  readonly group?: string;
}

/** A job that has used up its attempts, or that matches the schema of no consumer. */
export interface DeadLetter {
  readonly id: string;
  /** Absent if the job has no group. */
  readonly group?: string;
  readonly attempts: number;
  /** The message of the last error, cut to 500 characters. */
  readonly error: string;
  /** The job as its codec has stored it. */
  readonly payload: Uint8Array;
}

interface QueueSettings {
  readonly name: string;
  readonly namespace: Buffer;
  readonly maxDepth: number;
  readonly maxGroupDepth: number;
}

const QUEUE_OPTIONS: NamesOf<QueueOptions<unknown, unknown>> = {
  value: true,
  codec: true,
  maxDepth: true,
  maxGroupDepth: true,
};
const JOB_OPTIONS: NamesOf<JobOptions> = { id: true, group: true, delay: true, rerun: true };
const ADD_OPTIONS = { ...JOB_OPTIONS, ...CALL_OPTIONS };
const GROUP_OPTIONS: NamesOf<QueueStatsOptions & QueueScheduleOptions> = { group: true, ...CALL_OPTIONS };
const PROCESS_OPTIONS: NamesOf<ProcessOptions> = {
  concurrency: true,
  globalConcurrency: true,
  skipDeadLetters: true,
  attempts: true,
  backoff: true,
  jobTimeout: true,
  schemaTimeout: true,
  ...WORKER_OPTIONS,
};
const DEPTH_MAX = 100_000;
const GROUP_DEPTH_MAX = 10_000;
const CONCURRENCY_MAX = 1_000;

/** A work queue. Each job runs at least once, and jobs start in the order of their arrival. A group keeps that order through failures. */
export class Queue<Input, Output = Input> {
  static {
    describeTimeouts(
      this,
      'queue',
      {
        add: 1,
        addOp: 1,
        stats: 0,
        retryDeadLetter: 1,
        deleteDeadLetter: 1,
        release: 1,
        cancel: 1,
        cancelGroup: 1,
        schedule: 3,
        unschedule: 1,
        trigger: 1,
      },
      (self) => self.#store.deps,
    );
  }

  readonly #store: QueueStore;
  readonly #values: TypedValues<Input, Output>;
  readonly #jobs: QueueJobs;
  readonly #producer: QueueProducer;
  readonly #schedules: QueueSchedules;
  readonly #limits: Readonly<Record<'maxDepth' | 'maxGroupDepth', number>>;

  /** @internal */
  constructor(deps: WorkDeps, name: string, options: QueueOptions<Input, Output>) {
    checkName('the name of a queue', name);
    checkOptions('client.queue', options, QUEUE_OPTIONS);
    checkSchema('value', options?.value);
    const { value, codec, maxDepth = DEPTH_MAX, maxGroupDepth = GROUP_DEPTH_MAX } = options;
    checkInteger('maxDepth', maxDepth, 1, UINT32_MAX);
    checkInteger('maxGroupDepth', maxGroupDepth, 1, UINT32_MAX);
    if (!deps.isExactlyOnce()) throw unsupportedByEtcd('queues');
    this.#store = new QueueStore(deps, name);
    this.#values = new TypedValues(value, codec);
    this.#jobs = new QueueJobs(this.#store);
    this.#producer = new QueueProducer(deps);
    this.#schedules = new QueueSchedules(this.#store);
    this.#limits = { maxDepth, maxGroupDepth };
  }

  /**
   * Adds a job, and returns its ID. `added` is false if the job was dropped because of a duplicate `id`.
   *
   * @throws QUEUE_FULL, INVALID_VALUE, or REQUEST_TOO_LARGE above 256 KiB. The cluster's first `group` rejects with a
   * retryable UNSUPPORTED while a member is down and the leader runs 0.11.0.
   */
  async add(
    job: Input,
    options: JobOptions & CallOptions = {},
  ): Promise<{ readonly id: string; readonly added: boolean }> {
    checkOptions('queue.add', options, ADD_OPTIONS);
    const { deps } = this.#store;
    const { signal, timeout = deps.timeoutMs } = options;
    const refusal = deps.admission.refusal({ signal, timeout }, 'write');
    if (refusal !== undefined) return refusal;
    const left = timeLeft(deps.clock, { signal, timeout });
    return this.#producer.add(this.#prepare(job, options, left()), options.group, left);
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
    checkOptions('queue.addOp', options, ADD_OPTIONS);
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
    const { concurrency = 1, attempts, backoff = 1_000, stopTimeout = POLICIES.job.stopTimeout } = options;
    checkInteger('concurrency', concurrency, 1, CONCURRENCY_MAX);
    const { globalConcurrency, skipDeadLetters = false } = options;
    if (globalConcurrency !== undefined) checkInteger('globalConcurrency', globalConcurrency, 1, QUEUE_LIMIT_MAX);
    if (attempts !== undefined) checkInteger('attempts', attempts, 1);
    checkInteger('backoff', backoff, 0);
    const { jobTimeout = Infinity, progressTimeout, schemaTimeout = 0 } = options;
    checkMs('jobTimeout', jobTimeout);
    checkInteger('schemaTimeout', schemaTimeout, 0);
    const store = this.#store;
    const decode = ({ id, payload }: StoredJob): Checked<Output> => this.#values.decodeEagerly(payload, `job ${id}`);
    const limits = { jobTimeout, progressTimeout, stopTimeout: options.stopTimeout };
    const settings = {
      concurrency,
      globalConcurrency,
      skipDeadLetters,
      attempts,
      backoff,
      stopTimeout,
      limits,
      schemaTimeout,
      decode,
      run,
    };
    const spec = { ...options, name: `the consumer of ${store.label}` };
    let firstLease: string | undefined;
    let lastLease: Lease | undefined;
    await runWorker(store.deps, spec, (worker) => {
      // A client from `createClient` can start a consumer before it detects etcd.
      if (!store.deps.isExactlyOnce()) throw unsupportedByEtcd('queues');
      firstLease ??= worker.lease.id;
      const lostInOutage = lastLease?.wasLostInOutage === true ? lastLease.id : undefined;
      lastLease = worker.lease;
      return new QueueConsumer(worker, store, { ...settings, id: firstLease }).run({ lostInOutage });
    });
  }

  /** Counts the jobs of the queue or of one `group` in each state, and the consumers. */
  async stats(options: QueueStatsOptions = {}): Promise<QueueStats> {
    checkOptions('queue.stats', options, GROUP_OPTIONS);
    const { group, signal, timeout } = options;
    const reading = { signal, timeout };
    return group === undefined ? this.#jobs.stats(reading) : this.#jobs.groupStats(checkedGroupId(group), reading);
  }

  /** Iterates over the dead letters, in the order of their IDs. */
  async *deadLetters(options: CallOptions = {}): AsyncGenerator<DeadLetter, void, undefined> {
    checkOptions('queue.deadLetters', options, CALL_OPTIONS);
    const { signal, timeout } = options;
    const prefix = this.#store.keys.dead;
    for await (const kv of this.#store.deps.kv.scan({ prefix }, { signal, timeout })) {
      const job = decodeJob(kv);
      const { groupId, error = '', payload } = job;
      const [id = ''] = kv.key.slice(prefix.length).split('/');
      yield {
        id,
        ...(groupId !== undefined && { group: groupOfId(groupId) }),
        attempts: countAttempts(job),
        error,
        payload,
      };
    }
  }

  /**
   * Puts a dead letter at the end of the queue, with all its attempts restored. If it has blocked its group, it runs
   * before the group's other jobs. It also accepts a job of a group that has failed five times and waits for its retry.
   * Returns false if there is no such job.
   */
  async retryDeadLetter(id: string, options: CallOptions = {}): Promise<boolean> {
    checkOptions('queue.retryDeadLetter', options, CALL_OPTIONS);
    const restore = ({ groupId, payload }: StoredJob): StoredJob => ({ id, groupId, failures: 0, losses: 0, payload });
    return this.#jobs.retry(id, restore, options);
  }

  /**
   * Deletes a dead letter, or a job of a group that has failed five times, which frees its ID and unblocks its group.
   * Returns false if there is no such job.
   */
  async deleteDeadLetter(id: string, options: CallOptions = {}): Promise<boolean> {
    checkOptions('queue.deleteDeadLetter', options, CALL_OPTIONS);
    return this.#jobs.delete({ id, state: 'dead', orFailing: ['delayed', 'ready', 'active'] }, options);
  }

  /**
   * Takes a running job from its consumer, and returns it to the front of the queue. The attempt is fenced, its
   * `job.signal` aborts, and it does not count. In a group or under `globalConcurrency`, the job keeps its place until
   * its function has returned, for at most 30 s. Returns false if no consumer has the job.
   */
  async release(id: string, options: CallOptions = {}): Promise<boolean> {
    checkOptions('queue.release', options, CALL_OPTIONS);
    return this.#jobs.release(id, options);
  }

  /**
   * Deletes a job in any state, which frees its ID. A running attempt is fenced, and its `job.signal` aborts. Its
   * place stays taken as after `release`. Returns false if there is no such job.
   */
  async cancel(id: string, options: CallOptions = {}): Promise<boolean> {
    checkOptions('queue.cancel', options, CALL_OPTIONS);
    return this.#jobs.delete({ id }, options);
  }

  /**
   * Deletes all jobs of a group as `cancel` does, and returns their number. It is not atomic: jobs can run or be added
   * meanwhile, and after a timeout, a second call deletes the rest.
   */
  async cancelGroup(group: string, options?: CallOptions): Promise<number>;
  /** @internal Leaves the jobs that were added after `revision`. */
  async cancelGroup(group: string, options: CallOptions, revision: number | undefined): Promise<number>;
  async cancelGroup(group: string, options: CallOptions = {}, revision = Infinity): Promise<number> {
    checkOptions('queue.cancelGroup', options, CALL_OPTIONS);
    return this.#jobs.deleteGroup(checkedGroupId(group), revision, options);
  }

  /**
   * Creates or replaces a schedule, which adds a job with `value` at each due time while the queue has a consumer. It adds
   * none while its previous job waits or runs, and afterwards only one for the latest missed time. Repeating an unchanged
   * schedule writes nothing.
   *
   * @throws INVALID_ARGUMENT, INVALID_VALUE, or QUEUE_FULL at 100,000 schedules.
   * @example
   * ```ts
   * await reports.schedule('acme', { rule: '0 9 * * *', timezone: 'Asia/Tokyo' }, { to: 'ops@acme.test' });
   * ```
   */
  async schedule(
    id: string,
    timing: Timing,
    value: Input,
    options: QueueScheduleOptions = {},
  ): Promise<{ readonly next: Date }> {
    checkOptions('queue.schedule', options, GROUP_OPTIONS);
    const left = this.#store.timeLeft(options);
    return this.#schedules.put(await this.#newSchedule('queue.schedule', id, timing, value, options.group), left);
  }

  /**
   * Validates a schedule, and returns an operation that stores it in a transaction, as {@link Queue.schedule} does. The
   * commit reads the stored schedule, so the operation can be kept and repeated. It counts as up to five operations.
   *
   * @throws INVALID_ARGUMENT or INVALID_VALUE. The commit rejects with INVALID_ARGUMENT for a rule that is malformed or
   * never due, with QUEUE_FULL at 100,000 schedules, and with DUPLICATE_KEY if its branch changes the schedule twice.
   * @example
   * ```ts
   * await client.txn().then(put('tenants/acme', url), await reports.scheduleOp('acme', { every: 60_000 }, url)).commit();
   * ```
   */
  async scheduleOp(
    id: string,
    timing: Timing,
    value: Input,
    options: Pick<QueueScheduleOptions, 'group'> = {},
  ): Promise<Op<{ readonly next: Date }>> {
    checkOptions('queue.scheduleOp', options, { group: true });
    return this.#schedules.putOp(await this.#newSchedule('queue.scheduleOp', id, timing, value, options?.group));
  }

  /** Deletes a schedule, but no job that it has added. Returns false if there is no such schedule. */
  async unschedule(id: string, options: CallOptions = {}): Promise<boolean> {
    checkName('the ID of a schedule', id);
    checkOptions('queue.unschedule', options, CALL_OPTIONS);
    return this.#schedules.delete(id, options);
  }

  /** Returns an operation that deletes a schedule in a transaction. In its result, `deleted` is 0 if there was none. */
  unscheduleOp(id: string): Op<DeleteResult> {
    checkName('the ID of a schedule', id);
    return this.#schedules.deleteOp(id);
  }

  /** Iterates over the schedules, in the order of their keys. */
  async *schedules(options: CallOptions = {}): AsyncGenerator<QueueSchedule<Output>, void, undefined> {
    checkOptions('queue.schedules', options, CALL_OPTIONS);
    yield* this.#schedules.list((payload, id) => this.#values.decode(payload, `schedule ${id}`), options);
  }

  /**
   * Adds a job of a schedule now, and leaves its due times unchanged. Returns the job's ID. `added` is false, and there is
   * no ID, while the schedule's previous job waits or runs.
   *
   * @throws KEY_NOT_FOUND if there is no such schedule, or QUEUE_FULL.
   */
  async trigger(
    id: string,
    options: CallOptions = {},
  ): Promise<{ readonly id: string | undefined; readonly added: boolean }> {
    checkName('the ID of a schedule', id);
    checkOptions('queue.trigger', options, CALL_OPTIONS);
    const jobId = await this.#schedules.trigger(id, this.#store.timeLeft(options));
    return { id: jobId, added: jobId !== undefined };
  }

  /** @internal What an outbox stores about the queue. */
  get settings(): QueueSettings {
    const { name, deps } = this.#store;
    return { name, namespace: deps.requests.namespace ?? Buffer.alloc(0), ...this.#limits };
  }

  /** @internal Validates a job for an outbox, and returns its payload. */
  async encodeJob(job: Input, options: JobOptions & PlainOptions): Promise<Buffer> {
    return (await this.#encode(job, checkJobOptions(options))).payload;
  }

  /** @internal Validates a schedule for an outbox, and returns its payload. */
  async encodeSchedule(id: string, timing: Timing, value: Input, group: string | undefined): Promise<Buffer> {
    const schedule = await this.#newSchedule('outbox.schedule', id, timing, value, group);
    await this.#schedules.checkNew(schedule.timing);
    return schedule.payload;
  }

  async #newSchedule(method: string, id: string, timing: Timing, value: Input, group?: string): Promise<NewSchedule> {
    checkName('the ID of a schedule', id);
    const groupId = group === undefined ? undefined : checkedGroupId(group);
    const checked = { id, timing: await checkedTiming(method, timing), groupId, ...this.#limits };
    return { ...checked, payload: (await this.#encode(value, groupId)).payload };
  }

  /** `bytes` includes the group. */
  async #encode(job: Input, groupId = ''): Promise<{ readonly payload: Buffer; readonly bytes: number }> {
    const payload = bufferFrom(await this.#values.encode(job));
    const bytes = payload.length + groupId.length;
    if (bytes <= PAYLOAD_BYTES_MAX) return { payload, bytes };
    const detail = `the job has ${bytes} bytes, and the limit is ${PAYLOAD_BYTES_MAX}`;
    throw new QuorateError('REQUEST_TOO_LARGE', { detail });
  }

  async #prepare(job: Input, options: JobOptions, reading: CallOptions): Promise<NewJob> {
    const store = this.#store;
    const { id = randomId(store.deps.random, 3), delay = 0, rerun = false } = options;
    const groupId = checkJobOptions(options);
    const { payload, bytes } = await this.#encode(job, groupId);
    if (delay > 0 && !store.hasFreshTime)
      await withRetries(store.deps, { ...reading, timeout: reading.timeout ?? store.deps.timeoutMs }, store.fetchTime);
    const stored = { id, groupId, failures: 0, losses: 0, payload };
    const rules = { ...this.#limits, isUnique: options.id !== undefined, rerun };
    return { id, bytes, op: store.add(stored, store.placeAfter(delay), rules) };
  }
}

/** Returns the ID of the job's group. */
function checkJobOptions(options: JobOptions): string | undefined {
  const { delay = 0, rerun = false } = options;
  if (options.id !== undefined) checkName('the ID of a job', options.id);
  const groupId = options.group === undefined ? undefined : checkedGroupId(options.group);
  checkInteger('delay', delay, 0, DELAY_MS_MAX);
  if (rerun && groupId !== undefined)
    throw invalidArgument(
      `rerun would break the order of the group ${JSON.stringify(options.group)}: remove both id and rerun`,
    );
  if (rerun && (options.id === undefined || delay > 0))
    throw invalidArgument('rerun needs an id, and cannot be combined with a delay');
  return groupId;
}

function checkedGroupId(group: unknown): string {
  if (isGroup(group)) return groupIdOf(group);
  throw invalid(`the group of a job must be a text of 1 to ${GROUP_BYTES_MAX} bytes`, group);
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
