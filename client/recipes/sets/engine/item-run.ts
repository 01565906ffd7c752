/** One ownership of an item. It calls the application's function, and again after each error. */
import { shortClientName } from '../../../../common/client-name.ts';
import { hasLastingWait, type ItemFailure, TRIED_MAX } from '../../../../common/recipes/sets.ts';
import { OUTCOME_TEXT_LENGTH_MAX, SERIES_GAP_MS } from '../../../../common/work-outcomes.ts';
import { waitAtMost } from '../../../calls/waiting.ts';
import type { LeaseId } from '../../../core/ids.ts';
import { messageOf } from '../../../core/quorate-error.ts';
import { type CallbackRun, runObserved } from '../../../lib/callback-observer.ts';
import type { Timer } from '../../../lib/clock.ts';
import { logLateError } from '../../supervision/late-errors.ts';
import { RESTART_DELAY_MS_MAX, RESTART_DELAY_MS_MIN, jitteredDelayMs } from '../../supervision/restart-backoff.ts';
import type { CallbackReport } from '../../reports/work-reports.ts';
import type { Worker } from '../../workers/worker.ts';
import { Assignment } from '../../workers/assignment.ts';
import type { Blame } from './blame.ts';
import { FailurePace } from './failure-pace.ts';
import type { HungCallbacks } from './hung-callbacks.ts';
import type { ItemNames, ItemSource, SetSpec } from './item-source.ts';
import { faultMsOf, recoveryMsOf } from './recovery.ts';
import type { StoredFailure } from './set-board.ts';
import { ownerKey } from './set-keys.ts';
import { storeLastFailure } from './set-writer.ts';
import { POLICIES } from '../../../core/callback-fate.ts';
import type { Startable } from '../../supervision/owned.ts';
import { type End, stopWatching, superviseWhenFree, type Thrown } from '../../supervision/supervise.ts';

export interface RunHost {
  readonly worker: Worker;
  readonly spec: SetSpec;
  readonly source: ItemSource;
  readonly blame: Blame;
  readonly hung: HungCallbacks;
  isWorker(lease: LeaseId): boolean;
  isStored(id: string, failure: ItemFailure): boolean;
  /** Called when `failure` has changed, or the assignment has ended. */
  onChange(id: string): void;
}

export class ItemRun {
  readonly id: string;
  /** The argument of the current run, or of the next one after an error. */
  assignment: Assignment;
  /** Resolves when the function has returned or stalled, or when it has ended after a stop. */
  readonly running: Promise<void>;
  /** Set from a failed run, also of an earlier owner, until the item has recovered. */
  failure: ItemFailure | undefined;
  /** The failure that the worker stores. It lags behind `failure` while that repeats. */
  published: ItemFailure | undefined;
  /** The failed runs in a row under this ownership. */
  failuresHere = 0;
  /** True between a failed run and the next one. */
  isWaiting = false;
  readonly #host: RunHost;
  readonly #names: ItemNames;
  #startedAt = 0;
  /** Whether the item was failing when its latest run started. */
  #isRetry = false;
  /** Whether the first of the current failures has ended a retry that had seemed to recover. */
  #isRelapse = false;
  /** Identifies the value of the latest run. */
  #version: string | undefined;
  #pace = new FailurePace();
  /** The end of the latest wait, on the monotonic clock. */
  #waitsUntil = 0;
  #excuses = 0;
  #recovery: Timer | undefined;

  constructor(host: RunHost, id: string, token: number, inherited: StoredFailure | undefined) {
    this.id = id;
    this.failure = inherited;
    this.published = inherited;
    this.#host = host;
    this.#names = host.spec.namesOf(id);
    this.assignment = this.#assign(token);
    this.running = this.#run(inherited).then(() => this.#storeWaitOnStop());
  }

  /** Ends the ownership in this process. The worker then releases the item. */
  end(reason: string): void {
    this.assignment.end(reason);
    this.#recovery?.cancel();
    this.#host.onChange(this.id);
  }

  /** Forgets the failures, because the item works, has a new value, or is gone. */
  recover(): void {
    if (this.failure === undefined) return;
    this.failure = undefined;
    this.published = undefined;
    this.#pace = new FailurePace();
    this.#host.blame.recovered(this.id);
    this.#host.onChange(this.id);
  }

  /** Makes the worker store the latest failure. Its next owner waits only for the rest of the backoff. */
  publish(): void {
    const backoffMs = Math.max(0, Math.ceil(this.#waitsUntil - this.#host.worker.deps.clock.now()));
    this.published = this.failure && { ...this.failure, backoffMs };
    this.#host.onChange(this.id);
  }

  get #mayStart(): boolean {
    return !this.assignment.signal.aborted && !this.#host.worker.signal.aborted;
  }

  /** Whether the latest run was stopped, and a new owner or a new value makes its error irrelevant. */
  get #isSuperseded(): boolean {
    const { isEnded, signal } = this.assignment;
    return isEnded || (signal.aborted && this.#version !== this.#host.source.versionOf?.(this.id));
  }

  /** The time on which all workers agree. Only etcd sends none. */
  get #clusterTime(): number {
    const { memberTime, clock } = this.#host.worker.deps;
    return memberTime() ?? clock.wallTime();
  }

  /** Describes the work in the log, and identifies it across leases. */
  get #name(): string {
    return `${this.#names.text} of ${this.#host.spec.label}`;
  }

  #assign(token: number): Assignment {
    const { worker, spec } = this.#host;
    const onGone = (): void => this.end(`the ${spec.noun} was released`);
    return new Assignment(ownerKey(spec.prefix, this.id), token, worker, onGone);
  }

  async #run(inherited: StoredFailure | undefined): Promise<void> {
    const { worker, source } = this.#host;
    const { logger } = worker.deps;
    if (inherited?.wait !== undefined && inherited.wait.version !== source.versionOf?.(this.id)) this.recover();
    else if (inherited !== undefined && inherited.backoffMs > 0) await this.#wait(this.#remainingMs(inherited));
    while (this.#mayStart) {
      this.#version = source.versionOf?.(this.id);
      const prepared = source.prepare(this.id, this.assignment);
      const body = typeof prepared === 'function' ? prepared : await prepared.catch((error) => this.#reject(error));
      if (body === undefined) return;
      if (this.failure?.kind === 'invalid') this.recover();
      const end = await this.#runOnce(body);
      if (end.fate === 'unstarted' || end.fate === 'stalled' || end.fate === 'overrun') return;
      if (end.fate === 'done') return this.#returned();
      if (end.fate === 'interrupted' || this.#isSuperseded)
        return logLateError(logger, `the ended ${this.#name}`, end.error);
      await this.#wait(this.#threw(end));
    }
  }

  /** Returns how much of the delay after an earlier owner's failure is left. */
  #remainingMs({ wait, seenAt, backoffMs }: StoredFailure): number {
    const { clock } = this.#host.worker.deps;
    if (wait === undefined) return seenAt + Math.min(backoffMs, RESTART_DELAY_MS_MAX) - clock.now();
    return wait.until === undefined ? Infinity : Math.min(backoffMs, wait.until - this.#clusterTime);
  }

  /** The next owner must learn of a requested wait before this worker releases the item. */
  async #storeWaitOnStop(): Promise<void> {
    const { worker, spec } = this.#host;
    const { published } = this;
    if (published?.wait === undefined || !worker.signal.aborted || this.assignment.isEnded) return;
    if (this.#host.isStored(this.id, published)) return;
    await storeLastFailure(worker, spec.prefix, this, published).catch((error: unknown) =>
      worker.warn(`the wait of ${this.#names.text} is not stored: ${messageOf(error)}`, error),
    );
  }

  /** Records that the value is invalid. No run follows on this worker until the value changes. */
  #reject(error: unknown): undefined {
    const { worker } = this.#host;
    if (!this.#mayStart) return;
    worker.warn(`${this.#names.text} does not start: ${messageOf(error)}`);
    this.isWaiting = true;
    this.#fail('invalid', error, 0);
  }

  #runOnce(body: () => unknown): Promise<End<void>> {
    const { worker, spec, hung } = this.#host;
    const { deps, lease } = worker;
    const { assignment } = this;
    let removeHung: (() => void) | undefined;
    const owned: Startable = {
      deps,
      lease,
      handle: assignment,
      name: this.#name,
      describe: () => this.#name,
      identify: () => this.#stallReport(),
      traced: () => ({ target: 'partition', ...this.#names.traced, handle: assignment }),
      observe: (listener) => assignment.observe(listener),
      mayStart: () => this.#mayStart,
      canStall: () => !assignment.isEnded,
      excuses: this.#excuses,
      causeOf: () => (assignment.signal.aborted ? 'afterStop' : undefined),
      forfeit: (detail) => this.end(detail),
      onStall: ({ detail }) => {
        worker.warn(`${this.#names.text} is released: ${detail}`);
        removeHung = hung.add(this.id, this.#name);
        this.#fail('stall', detail, deps.clock.now() - this.#startedAt);
        this.end(detail);
      },
      abortSignals: () => this.#reassign(),
      onLateError: (error) => logLateError(deps.logger, `the ended ${this.#name}`, error),
    };
    const limits = { stopTimeout: worker.stopTimeout, progressTimeout: spec.progressTimeout };
    const stop = (): void => assignment.windDown('the worker is stopping');
    return superviseWhenFree(owned, POLICIES[spec.noun], limits, () => {
      this.#startedAt = deps.clock.now();
      assignment.assertHeld();
      return worker.call(() => this.#call(body).finally(() => removeHung?.()), { stop });
    });
  }

  async #call(body: () => unknown): Promise<void> {
    const { worker, spec } = this.#host;
    const { clock, logger } = worker.deps;
    const { assignment, failure } = this;
    const describe = (): CallbackRun => ({ owner: spec.label, item: this.#names.text });
    this.#isRetry = failure !== undefined;
    if (failure !== undefined)
      this.#recovery = clock.setTimer(() => this.recover(), recoveryMsOf(failure), { unref: true });
    try {
      await runObserved(logger, describe, body);
      if (!assignment.signal.aborted) stopWatching(logger, assignment, `the function of ${this.#name}`);
    } finally {
      this.#recovery?.cancel();
    }
  }

  /** The loops, connections and listeners of a failed run must not pile up beside the next runs. */
  #reassign(): void {
    if (!this.#mayStart) return;
    const failed = this.assignment;
    this.assignment = this.#assign(failed.token);
    failed.windDown('the callback has failed');
    failed.end('the callback has failed');
  }

  #returned(): void {
    if (!this.#mayStart) return;
    if (this.failuresHere > 0 || this.failure !== undefined) this.#report('returned', {});
    this.recover();
  }

  /** Records an error, unless an outage has caused it or it is excused, and returns the delay before the next run. */
  #threw({ fate, error, causes, retryAfterMs }: Thrown): number {
    const { clock, random } = this.#host.worker.deps;
    const durationMs = clock.now() - this.#startedAt;
    const isExcused = fate === 'excused';
    this.#excuses = durationMs < SERIES_GAP_MS ? this.#excuses + Number(isExcused) : 0;
    if (isExcused || (causes.includes('outage') && retryAfterMs === undefined)) {
      this.#warn(error);
      return jitteredDelayMs(1, durationMs, random);
    }
    const { backoffMs, isDue } = this.#fail('error', error, durationMs, retryAfterMs);
    const delayMs = retryAfterMs === Infinity ? Infinity : backoffMs;
    if (isDue) this.#warn(error, retryAfterMs);
    // A member judges a partition by its reports, and an item by its stored failure.
    if (isDue || this.#host.spec.noun === 'partition')
      this.#report('failed', { count: this.failuresHere, durationMs, delayMs, error });
    return delayMs;
  }

  #warn(error: unknown, retryAfterMs?: number): void {
    let next = 'starts again';
    if (retryAfterMs === Infinity) next = 'waits for a new value';
    else if (retryAfterMs !== undefined) next += ` after ${retryAfterMs} ms`;
    this.#host.worker.warn(`${this.#names.text} failed and ${next}: ${messageOf(error)}`, error);
  }

  /** Records a failed run. `isDue` is false if it only repeats an earlier one. */
  #fail(
    kind: ItemFailure['kind'],
    error: unknown,
    durationMs: number,
    retryAfterMs?: number,
  ): { readonly backoffMs: number; readonly isDue: boolean } {
    const { worker, spec, blame } = this.#host;
    const { lease, deps } = worker;
    const { failures = 0, tried = [], longestMs = 0 } = this.failure ?? {};
    const others = tried.filter((id) => id !== lease.id && this.#host.isWorker(id as LeaseId));
    const ms = faultMsOf(durationMs, this.#isRetry, kind === 'stall' ? spec.progressTimeout : 0);
    if (failures === 0) this.#isRelapse = this.#isRetry && durationMs < SERIES_GAP_MS;
    this.failuresHere = durationMs < SERIES_GAP_MS ? this.failuresHere + 1 : 1;
    const failure: ItemFailure = {
      kind,
      failures: failures + 1,
      error: messageOf(error).slice(0, OUTCOME_TEXT_LENGTH_MAX),
      client: shortClientName(deps.instance),
      tried: [...others, lease.id].slice(-TRIED_MAX),
      backoffMs: kind === 'invalid' ? 0 : jitteredDelayMs(failures + 1, durationMs, deps.random),
      // The first failed run may have worked for most of its duration, unless it was a relapse.
      longestMs: failures > 1 || this.#isRelapse ? Math.max(longestMs, ms) : ms,
      ...(retryAfterMs !== undefined && this.#requestedWait(retryAfterMs)),
    };
    const isDue = this.#pace.isDue(failure);
    this.failure = failure;
    if (isDue || hasLastingWait(failure) || hasLastingWait(this.published ?? failure)) this.published = failure;
    if (failure.wait === undefined) blame.failed(this.id, { failures: failures + 1, ms }, deps.clock.now());
    this.#host.onChange(this.id);
    return { backoffMs: failure.backoffMs, isDue };
  }

  /** A worker that does not know `wait` obeys `backoffMs`. */
  #requestedWait(ms: number): Pick<ItemFailure, 'backoffMs' | 'wait'> {
    const version = this.#version;
    if (ms === Infinity) return { backoffMs: RESTART_DELAY_MS_MAX, wait: { version } };
    const backoffMs = Math.max(ms, RESTART_DELAY_MS_MIN);
    return { backoffMs, wait: { until: Math.ceil(this.#clusterTime + backoffMs), version } };
  }

  /** The next owner waits for the backoff. If no worker may run the item, it waits for a replacement worker instead. */
  #stallReport(): CallbackReport {
    const { policy, rebalanceDelay } = this.#host.spec;
    return this.#outcome('stalled', { delayMs: policy.runsBesideStalled ? RESTART_DELAY_MS_MAX : rebalanceDelay });
  }

  #report(end: 'failed' | 'returned', fields: Partial<CallbackReport>): void {
    this.#host.worker.deps.reports?.add(this.#outcome(end, fields));
  }

  #outcome(end: 'failed' | 'returned' | 'stalled', fields: Partial<CallbackReport>): CallbackReport {
    const { noun, prefix } = this.#host.spec;
    const { token } = this.assignment;
    return { kind: `${noun}-${end}`, name: prefix.slice(0, -1), token, ...this.#names.reported, ...fields };
  }

  async #wait(ms: number): Promise<void> {
    const { worker, blame } = this.#host;
    const waiting = waitAtMost(worker.deps.clock, ms, new Promise(() => undefined), this.assignment.signal);
    this.#waitsUntil = worker.deps.clock.now() + ms;
    this.isWaiting = true;
    await (this.failure?.wait === undefined ? waiting : blame.excuse(this.id, waiting));
    this.isWaiting = false;
  }
}
