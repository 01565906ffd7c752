/**
 * Tasks of `node-cron` that run once in the whole cluster: its ticks, its rules, and a coordinator that asks the cluster before each run.
 * The keys are those of `client.cron`, so that one can take the place of the other.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { pause } from '../api/pause.js';
import { get } from '../api/txn.js';
import { withLinkedSignal } from '../calls/linked-signal.js';
import { orAborted } from '../calls/or-aborted.js';
import { withTimeout } from '../calls/with-timeout.js';
import { QuorateError } from '../core/quorate-error.js';
import { untilAnswered } from '../grant/retry.js';
import { createDeferred } from '../lib/deferred.js';
import type { Logger } from '../lib/logger.js';
import { LATE_MS } from './calendar.js';
import type { CronPorts } from './cron-ports.js';
import { checkUnoccupied } from './ownership.js';
import { perform } from './perform.js';
import { lastFrom } from './records.js';
import type { CronRun } from './run.js';
import { ScheduleKeys, slotIn, slotText } from './schedule-keys.js';
import type { Spec } from './spec.js';
import { StartedJobs, type TaskContext } from './started-jobs.js';
import { APART_MS_MAX, TrustedTime } from './trusted-time.js';
import { othersTurnMs } from './turn.js';

/** What `node-cron` asks before and after each run. */
export interface RunCoordinator {
  readonly shouldRun: (key: string, leaseMs: number) => Promise<boolean>;
  readonly onComplete: (key: string) => void;
}

export type ClusterPolicy = Pick<Spec, 'timezone' | 'overlap' | 'startWithin' | 'keep'>;

/** What `node-cron` has asked last on the way to the present code: a job follows from the question about its slot. */
const question = new AsyncLocalStorage<{ readonly of: ClusterCron; readonly slot: number }>();

const TWO_TASKS = 'two tasks ask for one slot: give each its own name and its own clusterCron';

/**
 * What `schedule` of `node-cron` takes as its options, or a part of them: `{ ...cluster, maxExecutions: 3 }`. The job must be a function.
 * Leave `maxRandomDelay` out: a task that is stopped during that delay says nothing, and keeps all instances waiting.
 */
export class ClusterCron implements AsyncDisposable {
  readonly name: string;
  readonly timezone: string;
  /** Without it `node-cron` asks no coordinator. */
  readonly distributed = true;
  /** The cluster decides: a task that looks at this process alone would not even ask. */
  readonly noOverlap = false;
  /** As long as the run takes. A job in a file gets another number: this one does not reach its process. */
  readonly distributedLease = Infinity;
  readonly runCoordinator: RunCoordinator = {
    shouldRun: (key, leaseMs) => {
      const slot = slotOf(key);
      question.enterWith({ of: this, slot });
      return this.#shouldRun(slot, leaseMs);
    },
    onComplete: (key) => this.#jobs.complete(slotOf(key)),
  };
  /** How `node-cron` says that a job has failed. */
  readonly logger: Logger;
  readonly #ports: CronPorts;
  readonly #policy: ClusterPolicy;
  readonly #onClosed: () => void;
  readonly #keys: ScheduleKeys;
  readonly #time: TrustedTime;
  readonly #jobs: StartedJobs;
  readonly #runs = new Set<Promise<void>>();
  readonly #closing = new AbortController();
  /** The newest one that was due. */
  #slot = -Infinity;
  /** Ends the wait for it when a newer one is due. */
  #waiting = new AbortController();
  /** Settles with the answer to the newest claim. */
  #decided: Promise<void> = Promise.resolve();
  /** Whether the newest run was here, as far as this instance knows. */
  #isFirst = false;

  /** @internal Use `clusterCron`. */
  constructor(ports: CronPorts, name: string, policy: ClusterPolicy, onClosed: () => void) {
    this.name = name;
    this.timezone = policy.timezone;
    this.#ports = ports;
    this.#policy = policy;
    this.#onClosed = onClosed;
    this.#keys = new ScheduleKeys(name);
    this.#time = new TrustedTime(ports);
    const { logger } = ports;
    // Loggers may leave out what comes after the message.
    const tellError = (...said: readonly unknown[]): void =>
      logger.error([`schedule ${JSON.stringify(name)}`, ...said].join(': '), ...said.slice(1));
    this.#jobs = new StartedJobs(tellError);
    this.logger = {
      debug: (message, ...more) => logger.debug(message, ...more),
      info: (message, ...more) => logger.info(message, ...more),
      warn: (message, ...more) => logger.warn(message, ...more),
      error: (message: unknown, ...more) => {
        // What a job has thrown comes alone, and is logged with its slot.
        if (more.length > 0 || !this.#jobs.hasThrown(message)) tellError(message, ...more);
      },
    };
  }

  /** The run that a job was started for. `context`: what `node-cron` gives to the job. */
  runOf(context: TaskContext): CronRun {
    const run = this.#jobs.runOf(context);
    if (run !== undefined) return run;
    const detail = `${slotText(context.date.getTime())} is no run that the cluster has given to this instance`;
    throw new QuorateError('INVALID_ARGUMENT', { detail });
  }

  /**
   * Asks for no more slots; other instances go on. Resolves once the jobs that run here have ended, or after `timeout` ms; at once inside
   * of one, which would wait for itself. Safe to call again; never rejects.
   */
  async close({ timeout = Infinity }: { readonly timeout?: number } = {}): Promise<void> {
    this.#closing.abort();
    this.#onClosed();
    const asked = question.getStore();
    if (asked?.of === this && this.#jobs.isRunning(asked.slot)) return;
    await withTimeout(this.#ports.clock, { timeout }, Promise.allSettled(this.#runs)).catch(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #shouldRun(slot: number, leaseMs: number): Promise<boolean> {
    if (leaseMs !== this.distributedLease) {
      // The process of the file gives up after a while, and does not say so: the next run would wait for it for ever.
      this.logger.error('does not run: the job must be a function, not a file, and distributedLease is not to be set');
      return false;
    }
    const { signal: closing } = this.#closing;
    const waiting = new AbortController();
    try {
      if (!(await this.#isDue(slot, closing)) || slot < this.#slot) return false;
      if (slot === this.#slot) throw new QuorateError('INVALID_ARGUMENT', { detail: TWO_TASKS });
      this.#slot = slot;
      this.#waiting.abort();
      this.#waiting = waiting;
      return (
        (await withLinkedSignal([closing, waiting.signal], (signal) => this.#isOurTurn(slot, signal))) &&
        (await this.#take(slot))
      );
    } catch (error) {
      if (closing.aborted || waiting.signal.aborted) return false;
      throw error;
    }
  }

  /** Waits until it is, where this clock is ahead. False: it is so far ahead that somebody should look at it. */
  async #isDue(slot: number, signal: AbortSignal): Promise<boolean> {
    for (let left = slot - this.#time.now(); left > 0; left = slot - this.#time.now()) {
      if (left > APART_MS_MAX) return false;
      await pause(this.#ports.clock, left, signal);
    }
    return !signal.aborted;
  }

  /** Whoever ran last goes first. The others let it, and look before they ask for the slot. */
  async #isOurTurn(slot: number, signal: AbortSignal): Promise<boolean> {
    const { txn, clock, random } = this.#ports;
    // A claim that is given up may have been granted all the same, and nobody would run its slot.
    await orAborted(this.#decided, signal);
    if (this.#isFirst) return true;
    await pause(clock, othersTurnMs(random), signal);
    const read = txn().then(get(this.#keys.spec), get(this.#keys.last));
    const { results } = await untilAnswered(this.#ports, { signal }, (options) => read.commit(options));
    const [spec, entry] = results;
    checkUnoccupied(spec, entry, undefined);
    const last = lastFrom(entry?.text() ?? '');
    return last === undefined || last.slot < slot;
  }

  /** Resolves as soon as the job may begin, or is not to. */
  #take(slot: number): Promise<boolean> {
    const { startWithin } = this.#policy;
    const decided = createDeferred<void>();
    this.#decided = decided.promise;
    return new Promise((resolve, reject) => {
      const run = perform({
        ports: this.#ports,
        keys: this.#keys,
        name: this.name,
        policy: this.#policy,
        attempts: [{ slot, attempt: 1 }],
        slot,
        conditions: [],
        after: undefined,
        next: undefined,
        now: () => this.#time.now(),
        isInTime: () => {
          const lateMs = this.#time.now() - slot;
          return lateMs <= startWithin && (lateMs <= LATE_MS || slot === this.#slot);
        },
        signal: this.#closing.signal,
        onDecided: (claim) => {
          this.#isFirst = claim !== undefined;
          decided.resolve();
        },
        job: (started) => {
          resolve(true);
          return this.#jobs.start(started);
        },
      })
        .then(() => resolve(false), reject)
        .finally(() => {
          decided.resolve();
          this.#runs.delete(run);
        });
      this.#runs.add(run);
    });
  }
}

/** The name before it may have colons, and so has the slot. */
function slotOf(key: string): number {
  const slot = slotIn(key.slice(-slotText(0).length));
  if (slot === undefined) throw new QuorateError('INVALID_ARGUMENT', { detail: `${key} names no slot` });
  return slot;
}
