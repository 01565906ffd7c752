/** The scheduler loop of one instance: watches a schedule's keys, sleeps until a run is due, and competes for it. */
import { ScheduleKeys } from '../../../common/recipes/schedule-keys.ts';
import { cmp, type Condition } from '../../api/txn.ts';
import { pause, waitAtMost } from '../../calls/waiting.ts';
import { backoffDelayMs, backoffMs } from '../../core/backoff.ts';
import { usableOptions } from '../../core/option-names.ts';
import { isQuorateError, unsupportedByEtcd } from '../../core/quorate-error.ts';
import { callbackObservers } from '../../lib/callback-observer.ts';
import { randomId } from '../../lib/random.ts';
import { runDetached } from '../supervision/callback-trace.ts';
import { RangeMirror } from '../runtime/range-mirror.ts';
import { ALARM_PAUSE_MS, isAlarm } from '../workers/worker.ts';
import { type Attempt, readScheduleState, type CurrentSpec, type Retry } from './schedule-state.ts';
import { Calendar } from './calendar.ts';
import { Claim, claimDelayMs, type ClaimArgs } from './claim.ts';
import type { CronDeps } from './cron-deps.ts';
import { ChangeSignal } from '../../calls/change-signal.ts';
import { ownerOf, perform } from './perform.ts';
import { nextStep, type Step } from './plan.ts';
import { isSame, register, type Registration } from './registration.ts';
import { slotsInForce } from './rule-change.ts';
import type { ParseRule } from './rule-parser.ts';
import type { CronJob, CronRun } from './run.ts';
import type { LocalOptions, Spec } from './spec.ts';
import { timingSlots } from './timing.ts';
import { TrustedTime } from './trusted-time.ts';
import { UnusedOptions } from './unused-options.ts';
import { enclosingTasks, type Task } from '../supervision/running-tasks.ts';
import { stopReason } from '../supervision/stopping.ts';

export interface ScheduleArgs {
  readonly deps: CronDeps;
  readonly name: string;
  readonly spec: Spec;
  readonly parse: ParseRule;
  readonly job: CronJob;
  readonly local: LocalOptions;
  /** The record keys of the runs whose job has not returned in this client, including the jobs of closed schedules. */
  readonly executing: Map<string, object>;
  readonly onClosed: () => void;
}

/** The state of the schedule from which this instance decided to claim a run. */
interface ClaimBasis {
  readonly spec: CurrentSpec;
  readonly calendar: Calendar;
  readonly last: string;
  /** The newest scheduled time whose run an instance has claimed or recorded as missed. */
  readonly decided: number;
}

/** The longest sleep between checks for due runs, because the wall clock can jump and the machine can be suspended. */
const SLEEP_MS_MAX = 60_000;
/** How long an instance waits for the watch event of its own write before it checks for due runs again. */
const OWN_EVENT_MS = 1_000;
/** How often an instance checks whether its own earlier attempt of a run has returned. */
const OWN_ATTEMPT_MS = 1_000;
/** The backoff after a first error. */
const BACKOFF_BASE_MS = 2_000;

/** This instance's participation in a schedule, returned by `client.cron`. */
export class Schedule implements AsyncDisposable {
  readonly name: string;
  readonly #args: ScheduleArgs;
  readonly #keys: ScheduleKeys;
  readonly #time: TrustedTime;
  readonly #joinedAt: number;
  #mirror = new RangeMirror();
  readonly #changes: ChangeSignal;
  /** Wakes `#checkOptions`, which must not wait for a claim. */
  readonly #optionChanges: ChangeSignal;
  readonly #closing = new AbortController();
  /** The claims that this instance is working on, and their runs. */
  readonly #runs = new Map<Promise<void>, readonly Attempt[]>();
  readonly #task: Task = {};
  /** Settles when the schedule is closed and its runs have ended. */
  readonly #work: Promise<unknown>;
  readonly #registration = Promise.withResolvers<void>();
  #rule: { readonly spec: CurrentSpec; readonly calendar: Calendar } | undefined;
  /** Whether this instance's last run has exceeded its `progressTimeout`. The other instances then go first. */
  #hasStalled = false;
  /** The revision of this instance's first registration, which orders the instances. */
  #registeredAt: number | undefined;
  /** The ID of this instance's last claim. While the `last` key holds it, this instance claims the next run at once. */
  #claim: string;
  #claimDelay = { what: '', at: 0 };

  /** @internal */
  constructor(args: ScheduleArgs) {
    this.name = args.name;
    this.#args = args;
    this.#keys = ScheduleKeys.of(args.name);
    this.#time = new TrustedTime(args.deps);
    this.#joinedAt = args.deps.clock.wallTime();
    this.#changes = new ChangeSignal(args.deps.clock);
    this.#optionChanges = new ChangeSignal(args.deps.clock);
    this.#claim = randomId(args.deps.random, 2);
    const withdraw = callbackObservers.get(args.deps.logger)?.expects(ownerOf(args.name), this.#msUntilFirstRun());
    if (withdraw !== undefined) this.#closing.signal.addEventListener('abort', withdraw);
    const loops = runDetached(() => Promise.allSettled([this.#watch(), this.#follow(), this.#checkOptions()]));
    this.#work = args.deps.tasks.track(
      this.#task,
      loops.then(() => Promise.allSettled(this.#runs.keys())),
    );
  }

  /** The time of the next run on any instance. Undefined if there is none, or the schedule has not been loaded yet. */
  get next(): Date | undefined {
    const { last } = readScheduleState(this.#mirror.keys, this.#keys);
    if (last === undefined || this.#rule === undefined) return undefined;
    const { calendar } = this.#rule;
    const next = calendar.next(last.slot);
    return next === undefined ? undefined : new Date(calendar.dueAt(next));
  }

  /** @internal Resolves once the schedule is registered in the cluster, or closed. */
  get registered(): Promise<void> {
    return this.#registration.promise;
  }

  /**
   * Stops starting runs on this instance, aborts the `stopSignal` of its running jobs, and waits up to `timeout` ms
   * (default: Infinity) for them. Resolves immediately if called from one of those jobs. Idempotent; never rejects.
   */
  async close(options: { readonly timeout?: number } = {}): Promise<void> {
    const { timeout = Infinity } = usableOptions(this.#args.deps.logger, 'schedule.close', options, { timeout: true });
    this.#closing.abort(stopReason('the schedule is closing'));
    this.#args.onClosed();
    this.#registration.resolve();
    if (enclosingTasks().some(({ parent }) => parent === this.#task)) return;
    await waitAtMost(this.#args.deps.clock, timeout, this.#work);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #msUntilFirstRun(): number {
    const { name, spec, parse, deps } = this.#args;
    const calendar = new Calendar(name, spec, timingSlots(spec, parse));
    const next = calendar.next(deps.clock.wallTime());
    return next === undefined ? Infinity : calendar.dueAt(next) - deps.clock.wallTime();
  }

  /** Mirrors the schedule's keys until the schedule or the client closes, restarting the watch after any error. */
  async #watch(): Promise<void> {
    const { watch } = this.#args.deps;
    const { signal } = this.#closing;
    await this.#untilClosed(async () => {
      this.#mirror = new RangeMirror();
      for await (const batch of watch({ prefix: this.#keys.prefix }, { initial: true, signal })) {
        this.#mirror.apply(batch);
        this.#changes.notify();
        this.#optionChanges.notify();
      }
      // If closing this schedule did not end the watch, the client has closed, so close the schedule too.
      if (!signal.aborted) void this.close();
    });
  }

  async #follow(): Promise<void> {
    const { signal } = this.#closing;
    await this.#untilClosed(async () => {
      const seen = this.#changes.count;
      const waitMs = await this.#step(signal);
      await this.#changes.after(seen, Math.min(Math.max(waitMs, 1), SLEEP_MS_MAX), signal);
    });
  }

  async #checkOptions(): Promise<void> {
    const { deps, name } = this.#args;
    const { signal } = this.#closing;
    const unused = new UnusedOptions(deps, name, this.#keys, this.#ownRegistration());
    await this.#untilClosed(async () => {
      const seen = this.#optionChanges.count;
      const at = this.#registeredAt;
      const waitMs =
        at !== undefined && this.#mirror.isKnown ? await unused.step(this.#mirror.keys, at, signal) : Infinity;
      await this.#optionChanges.after(seen, Math.max(waitMs, 1), signal);
    });
  }

  #ownRegistration(): Registration {
    const { deps, spec, parse } = this.#args;
    return { spec, claim: this.#claim, now: () => deps.memberTime() ?? deps.clock.wallTime(), parse };
  }

  /** Repeats `work` until the schedule or client closes. Logs and retries errors, since an operator may fix them. */
  async #untilClosed(work: () => Promise<void>): Promise<void> {
    const { clock, random } = this.#args.deps;
    const { signal } = this.#closing;
    for (let failures = 0; !signal.aborted;) {
      try {
        await work();
        failures = 0;
      } catch (error) {
        if (signal.aborted || isQuorateError(error, 'CLOSED')) return;
        failures += 1;
        this.#warn('failed and will retry', error);
        const maxMs = isAlarm(error) ? ALARM_PAUSE_MS : SLEEP_MS_MAX;
        const pauseMs = backoffDelayMs({ baseMs: BACKOFF_BASE_MS, maxMs }, failures) + backoffMs(failures, random);
        await pause(clock, pauseMs, signal).catch(() => undefined);
      }
    }
  }

  /** Registers the schedule or claims its due runs. Returns the milliseconds to sleep before the next step. */
  async #step(signal: AbortSignal): Promise<number> {
    const { deps } = this.#args;
    if (!this.#mirror.isKnown) return SLEEP_MS_MAX;
    // A client from `createClient` can start a schedule before it detects etcd.
    if (!deps.isExactlyOnce()) {
      deps.logger.error(`schedule ${JSON.stringify(this.name)} is closed: ${unsupportedByEtcd('schedules').message}`);
      void this.close();
      return 0;
    }
    const { spec, last, triggered, retries, isCatchingUp } = readScheduleState(this.#mirror.keys, this.#keys);
    if (this.#registeredAt === undefined || spec === undefined || last === undefined) {
      const { isWritten, revision } = await register(deps, this.#keys, this.#ownRegistration(), signal);
      this.#registeredAt ??= revision;
      this.#optionChanges.notify();
      this.#registration.resolve();
      return isWritten || spec === undefined || last === undefined ? OWN_EVENT_MS : 0;
    }
    const calendar = this.#calendar(spec).withTriggered(triggered);
    const now = this.#time.now();
    const step = nextStep({ calendar, decided: last.slot, retries, isCatchingUp, spec, now });
    if (step.kind === 'wait') return step.until - now;
    if (step.attempts.some(({ slot }) => this.#isWorkingOn(slot))) return OWN_ATTEMPT_MS;
    const goesFirst = last.claim === this.#claim && !this.#hasStalled;
    const delayMs = goesFirst ? 0 : this.#claimDelayMs(step.attempts);
    if (delayMs > 0) return delayMs;
    await this.#take(step, { spec, calendar, last: last.text, decided: last.slot });
    return OWN_EVENT_MS;
  }

  /** A job can outlive its lock. Until it returns, only other instances may take over the runs of its claim. */
  #isWorkingOn(slot: number): boolean {
    const isClaimed = [...this.#runs.values()].flat().some((own) => own.slot === slot);
    return isClaimed || this.#args.executing.has(this.#keys.runAt(slot));
  }

  /** Returns the Calendar for the schedule's stored options, cached by revision. Warns if this instance's differ. */
  #calendar(spec: CurrentSpec): Calendar {
    if (this.#rule?.spec.revision === spec.revision) return this.#rule.calendar;
    const { spec: own, deps, name } = this.#args;
    if (!isSame(spec, own)) {
      const when =
        spec.every === undefined ? `${JSON.stringify(spec.rule)} in ${spec.timezone}` : `every ${spec.every} ms`;
      deps.logger.warn(`schedule ${JSON.stringify(name)} follows the registration of another instance: ${when}`, spec);
    }
    const calendar = new Calendar(name, spec, slotsInForce(timingSlots(spec, this.#args.parse), spec));
    this.#rule = { spec, calendar };
    return calendar;
  }

  /** Returns how much longer to wait before competing for these runs, so that the previous run's process goes first. */
  #claimDelayMs(attempts: readonly Attempt[]): number {
    const { clock, random } = this.#args.deps;
    const what = JSON.stringify(attempts);
    if (this.#claimDelay.what !== what) {
      this.#claimDelay = { what, at: clock.now() + claimDelayMs(random, this.#hasStalled) };
    }
    return this.#claimDelay.at - clock.now();
  }

  /** Resolves once this or another instance has claimed the runs in `step`. The jobs continue in the background. */
  async #take(step: Exclude<Step, { kind: 'wait' }>, { spec, calendar, last, decided }: ClaimBasis): Promise<void> {
    const { deps, name, local } = this.#args;
    const retries = step.kind === 'run' ? step.retries : [];
    const [first, ...others] = step.attempts;
    if (first === undefined) return;
    // The `last` key holds the newest scheduled time that was handled, and must never go back. A retried run can be
    // older than that time (`decided`), if later runs were skipped because they overlapped with it.
    const slot = Math.max(decided, (others.at(-1) ?? first).slot);
    const claim: ClaimArgs = {
      deps,
      keys: this.#keys,
      attempts: [first, ...others],
      slot,
      conditions: [cmp(this.#keys.spec).modRevision.equals(spec.revision), ...this.#retryConditions(retries)],
      after: retries.length > 0 ? last : undefined,
      next: calendar.next(slot),
      joinedAt: this.#joinedAt,
      local,
    };
    const { signal } = this.#closing;
    if (step.kind === 'miss') return new Claim(claim).miss(signal);
    const now = (): number => this.#time.now();
    const isInTime = (one: Attempt, waitedMs?: number): boolean =>
      calendar.isInTime(one.slot, now(), one.attempt > 1 ? slot : undefined, waitedMs);
    const job: CronJob = (run) => this.#execute(run);
    await new Promise<void>((resolve, reject) => {
      let isDecided = false;
      let isOwned = false;
      const onDecided = (id: string | undefined): void => {
        isDecided = true;
        isOwned ||= id !== undefined;
        this.#claim = id ?? this.#claim;
        if (id !== undefined) this.#hasStalled = false;
        resolve();
      };
      const onFailed = (error: unknown): void => {
        if (!isDecided) reject(error);
        else if (!signal.aborted) this.#warn('could not run', error);
      };
      const task = { parent: this.#task, isRecorded: true };
      const run = deps.tasks
        .run(task, () =>
          perform({
            ...claim,
            name,
            policy: spec,
            now,
            isInTime,
            job,
            task,
            signal,
            onDecided,
            onTimeout: (one, { option }) => {
              this.#args.executing.delete(this.#keys.runAt(one.slot));
              this.#hasStalled = option === 'progressTimeout';
            },
          }),
        )
        .catch(onFailed)
        .finally(() => {
          this.#runs.delete(run);
          if (isOwned) this.#changes.notify();
          resolve();
        });
      this.#runs.set(run, step.attempts);
    });
  }

  async #execute(run: CronRun): Promise<void> {
    const { job, executing } = this.#args;
    const key = this.#keys.runAt(run.scheduledAt.getTime());
    executing.set(key, run);
    try {
      await job(run);
    } finally {
      if (executing.get(key) === run) executing.delete(key);
    }
  }

  /** Returns the conditions for retrying runs: no instance is executing them, and their records are unchanged. */
  #retryConditions(retries: readonly Retry[]): readonly Condition[] {
    return retries.flatMap(({ slot, recordRevision }) => [
      cmp(this.#keys.liveAt(slot)).absent(),
      cmp(this.#keys.runAt(slot)).modRevision.equals(recordRevision),
    ]);
  }

  #warn(what: string, error: unknown): void {
    this.#args.deps.logger.warn(`schedule ${JSON.stringify(this.name)} ${what}: ${String(error)}`, error);
  }
}
