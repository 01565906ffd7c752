/**
 * Coordinates `node-cron` tasks across instances: `node-cron` keeps the timers, and each run first claims its slot
 * (scheduled time) in the cluster. `client.cron` uses the same keys, so a schedule can move between the two APIs.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { ScheduleKeys, slotIn, slotText } from '../../../common/recipes/schedule-keys.ts';
import { lastFrom, runFrom } from '../../../common/recipes/schedule-records.ts';
import { cmp, get } from '../../api/txn.ts';
import { orAborted, pause, waitAtMost, withLinkedSignal } from '../../calls/waiting.ts';
import { wrongType } from '../../core/argument-types.ts';
import { usableOptions } from '../../core/option-names.ts';
import { invalidArgument } from '../../core/quorate-error.ts';
import { runDetached } from '../supervision/callback-trace.ts';
import { reserveFrame } from '../supervision/nested-locks.ts';
import { commitWithRetries } from '../runtime/retry.ts';
import { hasLimit } from '../supervision/owned.ts';
import type { Logger } from '../../lib/logger.ts';
import { LATE_MS } from './calendar.ts';
import type { CronDeps } from './cron-deps.ts';
import { checkUnoccupied } from './ownership.ts';
import { perform } from './perform.ts';
import type { CronRun } from './run.ts';
import type { LocalOptions, Policy } from './spec.ts';
import { StartedJobs, type TaskContext } from './started-jobs.ts';
import { SKEW_MS_MAX, TrustedTime } from './trusted-time.ts';
import { type ClaimArgs, claimDelayMs } from './claim.ts';
import { stopReason } from '../supervision/stopping.ts';

/** The hooks that `node-cron` calls before and after each run. */
export interface RunCoordinator {
  readonly shouldRun: (key: string, leaseMs: number) => Promise<boolean>;
  readonly onComplete: (key: string) => void;
}

export type ClusterPolicy = Pick<Policy, 'overlap' | 'startWithin' | 'keep'> & {
  readonly timezone: string;
  readonly local: LocalOptions;
};

type ClaimConditions = Pick<ClaimArgs, 'conditions' | 'after'>;

const UNCLAIMED: ClaimConditions = { conditions: [], after: undefined };

/** Identifies the cron run that the calling code belongs to, for a call of `close` or a logged error. */
const jobContext = new AsyncLocalStorage<{ readonly of: ClusterCron; readonly slot: number }>();

const TWO_TASKS = 'two tasks claim the same slot: give each its own name and its own clusterCron';

/**
 * Task options for `schedule` of `node-cron`, which can be extended: `{ ...cluster, maxExecutions: 3 }`. The job must
 * be a function. Do not set `maxRandomDelay`: a task stopped during that delay never completes and blocks all
 * instances.
 */
export class ClusterCron implements AsyncDisposable {
  readonly name: string;
  readonly timezone: string;
  /** Makes `node-cron` call `runCoordinator`. */
  readonly distributed = true;
  /** Off because the cluster handles overlap. If on, `node-cron` would skip runs without calling `runCoordinator`. */
  readonly noOverlap = false;
  /**
   * A `node-cron` option: runs have no time limit. `node-cron` passes the value to `shouldRun`, which uses it to reject
   * a job given as a file path: such a job runs in a child process, and Infinity is lost in serialization.
   */
  readonly distributedLease = Infinity;
  readonly runCoordinator: RunCoordinator = {
    shouldRun: (key, leaseMs) => {
      const slot = parseSlot(key);
      jobContext.enterWith({ of: this, slot });
      if (hasLimit(this.#policy.local.limits)) reserveFrame();
      return runDetached(() => this.#shouldRun(slot, leaseMs));
    },
    onComplete: (key) => this.#jobs.complete(parseSlot(key)),
  };
  /** The logger through which `node-cron` reports failed jobs. */
  readonly logger: Logger;
  readonly #deps: CronDeps;
  readonly #policy: ClusterPolicy;
  readonly #onClosed: () => void;
  readonly #keys: ScheduleKeys;
  readonly #time: TrustedTime;
  readonly #joinedAt: number;
  readonly #jobs: StartedJobs;
  readonly #runs = new Set<Promise<void>>();
  readonly #closing = new AbortController();
  /** The newest scheduled time that has come due on this instance. */
  #slot = -Infinity;
  /** Aborted when a newer run comes due, so that this instance stops waiting to start the previous run. */
  #waiting = new AbortController();
  /** Resolves once this instance knows whether it won the latest run that it competed for. */
  #decided: Promise<void> = Promise.resolve();
  /** True if this instance won the latest run that it tried to claim. It then skips the random delay before a claim. */
  #isFirst = false;
  /** Whether this instance's last run has exceeded its `progressTimeout`. The other instances then go first. */
  #hasStalled = false;

  /** @internal Use `clusterCron`. */
  constructor(deps: CronDeps, name: string, policy: ClusterPolicy, onClosed: () => void) {
    this.name = name;
    this.timezone = policy.timezone;
    this.#deps = deps;
    this.#policy = policy;
    this.#onClosed = onClosed;
    this.#keys = ScheduleKeys.of(name);
    this.#time = new TrustedTime(deps);
    this.#joinedAt = deps.clock.wallTime();
    const { logger } = deps;
    // Put all arguments into the message, because some loggers drop the extra ones.
    const logError = (...parts: readonly unknown[]): void =>
      logger.error([`schedule ${JSON.stringify(name)}`, ...parts].join(': '), ...parts.slice(1));
    this.#jobs = new StartedJobs(logError);
    this.logger = {
      debug: (message, ...more) => logger.debug(message, ...more),
      info: (message, ...more) => logger.info(message, ...more),
      warn: (message, ...more) => logger.warn(message, ...more),
      error: (message: unknown, ...more) => {
        // `node-cron` logs a job's error as a single argument. Skip it: it is logged later with the scheduled time.
        if (more.length > 0 || !this.#jobs.hasThrown(message, this.#currentSlot())) logError(message, ...more);
      },
    };
  }

  /**
   * Returns the {@link CronRun} for the context that `node-cron` passes to a job. Throws INVALID_ARGUMENT if the
   * cluster did not assign that run to this instance.
   */
  runOf(context: TaskContext): CronRun {
    if (typeof context?.date?.getTime !== 'function')
      throw wrongType('runOf takes the context that node-cron passes to the job', context);
    const run = this.#jobs.runOf(context);
    if (run !== undefined) return run;
    const detail = `${slotText(context.date.getTime())} is not a run that the cluster assigned to this instance`;
    throw invalidArgument(detail);
  }

  /**
   * Stops starting runs on this instance, and waits up to `timeout` ms (default: Infinity) for its running jobs.
   * Resolves immediately if called from one of those jobs. Idempotent; never rejects.
   */
  async close(options: { readonly timeout?: number } = {}): Promise<void> {
    const { timeout = Infinity } = usableOptions(this.#deps.logger, 'schedule.close', options, { timeout: true });
    this.#closing.abort(stopReason('the schedule is closing'));
    this.#onClosed();
    if (this.#isInsideJob()) return;
    await waitAtMost(this.#deps.clock, timeout, Promise.allSettled(this.#runs));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #isInsideJob(): boolean {
    const slot = this.#currentSlot();
    return slot !== undefined && this.#jobs.isRunning(slot);
  }

  #currentSlot(): number | undefined {
    const context = jobContext.getStore();
    return context?.of === this ? context.slot : undefined;
  }

  async #shouldRun(slot: number, leaseMs: number): Promise<boolean> {
    if (leaseMs !== this.distributedLease) {
      // Reject a job that is given as a file. `node-cron` runs it in a child process, which can stop waiting for this
      // method without notice. A run claimed for that job would then never end, and would block later runs forever.
      this.logger.error('cannot run: the job must be a function, not a file, and distributedLease must not be set');
      return false;
    }
    const { signal: closing } = this.#closing;
    const waiting = new AbortController();
    try {
      if (!(await this.#isDue(slot, closing)) || slot < this.#slot) return false;
      if (slot === this.#slot) throw invalidArgument(TWO_TASKS);
      this.#slot = slot;
      this.#waiting.abort();
      this.#waiting = waiting;
      const claim = await withLinkedSignal([closing, waiting.signal], (signal) => this.#planClaim(slot, signal));
      return claim !== undefined && (await this.#take(slot, claim));
    } catch (error) {
      if (closing.aborted || waiting.signal.aborted) return false;
      throw error;
    }
  }

  /**
   * Waits until both the local clock and a member's clock reach the scheduled time `slot`. Returns false if it is over
   * five minutes away. If `signal` is aborted, returns false or rejects with CANCELED.
   */
  async #isDue(slot: number, signal: AbortSignal): Promise<boolean> {
    for (let left = slot - this.#time.now(); left > 0; left = slot - this.#time.now()) {
      if (left > SKEW_MS_MAX) return false;
      await pause(this.#deps.clock, left, signal);
    }
    return !signal.aborted;
  }

  /**
   * Returns the conditions for claiming the run at `slot`, or undefined if another instance has it. The instance that
   * won the previous run competes at once. Others wait a random delay, and compete if the run is unclaimed or returned.
   */
  async #planClaim(slot: number, signal: AbortSignal): Promise<ClaimConditions | undefined> {
    const { txn, clock, random } = this.#deps;
    // Let the previous claim finish. If canceled, it could still succeed, and no instance would start that run.
    await orAborted(this.#decided, signal);
    if (this.#isFirst && !this.#hasStalled) return UNCLAIMED;
    await pause(clock, claimDelayMs(random, this.#hasStalled), signal);
    const read = txn().then(get(this.#keys.spec), get(this.#keys.last), get(this.#keys.runAt(slot)));
    const { results } = await commitWithRetries(this.#deps, { signal }, read);
    const [spec, entry, record] = results;
    checkUnoccupied(spec, entry, undefined);
    const last = lastFrom(entry?.text() ?? '');
    if (last === undefined || last.slot < slot) return UNCLAIMED;
    if (last.slot > slot || !record || runFrom(record.text())?.pending !== 1) return undefined;
    return { conditions: [cmp(record.key).modRevision.equals(record.modRevision)], after: entry?.text() };
  }

  /** Claims the run at `slot`. Resolves with true once the job may start, or false if it must not run here. */
  #take(slot: number, claim: ClaimConditions): Promise<boolean> {
    const { startWithin, local } = this.#policy;
    const decided = Promise.withResolvers<void>();
    this.#decided = decided.promise;
    return new Promise((resolve, reject) => {
      const task = { external: { library: 'node-cron', isCurrent: () => this.#isInsideJob() }, isRecorded: true };
      const run = perform({
        task,
        deps: this.#deps,
        keys: this.#keys,
        name: this.name,
        policy: { ...this.#policy, retries: 0 },
        local,
        attempts: [{ slot, attempt: 1 }],
        slot,
        ...claim,
        next: undefined,
        joinedAt: this.#joinedAt,
        now: () => this.#time.now(),
        isInTime: (_attempt, waitedMs = 0) => {
          const lateMs = this.#time.now() - slot;
          return lateMs <= startWithin && (lateMs <= LATE_MS + waitedMs || slot === this.#slot);
        },
        signal: this.#closing.signal,
        onDecided: (id) => {
          this.#isFirst = id !== undefined;
          if (id !== undefined) this.#hasStalled = false;
          decided.resolve();
        },
        onTimeout: (_attempt, { option }) => {
          this.#hasStalled = option === 'progressTimeout';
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
      void this.#deps.tasks.track(task, run);
    });
  }
}

/** Parses the scheduled time that ends a `node-cron` key. It cuts by length: the time and the name contain colons. */
function parseSlot(key: string): number {
  const slot = slotIn(key.slice(-slotText(0).length));
  if (slot === undefined) throw invalidArgument(`${key} does not end with a scheduled time`);
  return slot;
}
