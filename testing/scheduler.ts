/**
 * Decides when virtual time passes. Requests in flight always proceed, so a test can simply await them. Timers fire only
 * while the test waits in `advance` or `advanceUntil` and no tracked I/O is pending. If none of this applies for a while
 * of real time, the test is stuck, and the scheduler fails it.
 */
import { AsyncResource } from 'node:async_hooks';
import * as timers from 'node:timers';
import type { Timer } from '../server/lib/clock.ts';
import { TestClusterError } from './errors.ts';
import { drive } from './virtual/event-loop.ts';
import { UNITS_PER_MS, VirtualTime } from './virtual/time.ts';

/** Captured at import, because a test may install fake timers. */
const { setTimeout, clearTimeout } = timers;

/** An event with at most this delay is part of a request in flight: a message, a disk write or a batching delay. */
const IN_FLIGHT_UNITS = 5 * UNITS_PER_MS;
/** How long a finished wait lets requests in flight continue. A client that always sends would otherwise block it. */
const SETTLE_UNITS_MAX = 100 * UNITS_PER_MS;
/** The real time that tracked I/O may take. */
const TRACK_MS_MAX = 30_000;
/** The real time after which a failure that did not reach the test through a promise becomes an uncaught exception. */
const REPORT_MS = 500;

const STALLED =
  'the test awaits something that only virtual time can deliver, such as a lock that another client holds, a timeout, ' +
  'an election, or a call of a paused, killed or isolated client. Use cluster.advanceUntil(promise), or call ' +
  'cluster.advance(ms) before the await. If the test awaits real I/O, wrap that in cluster.track(promise). If the ' +
  'test has ended, close the cluster';

const SLOW_IO =
  `a tracked promise is still pending after ${TRACK_MS_MAX} ms of real time. No virtual timer fires meanwhile. If the ` +
  'I/O needs timers, pass a function to track, which gives it the real ones';

/** A pending `advance` or `advanceUntil`. */
interface Wait {
  readonly deadline: number;
  readonly onDeadline: () => void;
  readonly reject: (error: unknown) => void;
}

interface Tracked {
  readonly since: number;
  /** Passes the result to the test. Set when the real I/O has finished. */
  deliver?: () => void;
}

/** Reports the due time of each new event. */
class ObservedTime extends VirtualTime {
  readonly onScheduled: (at: number) => void;

  constructor(onScheduled: (at: number) => void) {
    super();
    this.onScheduled = onScheduled;
  }

  override at(units: number, callback: () => void): Timer {
    this.onScheduled(Math.max(units, this.now));
    return super.at(units, callback);
  }

  override soon(callback: () => void): void {
    this.onScheduled(this.now);
    super.soon(callback);
  }
}

export class Scheduler {
  readonly time: VirtualTime = new ObservedTime((at) => this.#onScheduled(at));
  readonly #stallMs: number;
  readonly #onFailure: (error: unknown, isReported: boolean) => void;
  /** Events must not inherit the async context of the code that woke the scheduler, such as a lock's callback. */
  readonly #context = new AsyncResource('QuorateTestCluster');
  readonly #waits = new Set<Wait>();
  readonly #tracked = new Set<Tracked>();
  /** The due time of the last event that belongs to a request in flight. */
  #busyUntil = 0;
  #isSettingTimer = false;
  #isDriving = false;
  readonly #freezes = new Set<symbol>();
  #watchdog: NodeJS.Timeout | undefined;
  /** Set once the cluster has failed or closed. No event runs afterward. */
  #end: { readonly error: unknown; isReported: boolean } | undefined;

  /** Unless `isReported`, no `advance` was pending, and `onFailure` must reject whatever else the test may await. */
  constructor(stallMs: number, onFailure: (error: unknown, isReported: boolean) => void) {
    this.#stallMs = stallMs;
    this.#onFailure = onFailure;
  }

  /** True once the cluster has failed or closed. */
  get isEnded(): boolean {
    return this.#end !== undefined;
  }
  /** True while tracked I/O is pending. */
  get isTracking(): boolean {
    return this.#tracked.size > 0;
  }

  /** Calls `set`, and treats the event that it schedules as a timer, however short its delay. */
  asTimer<Result>(set: () => Result): Result {
    this.#isSettingTimer = true;
    try {
      return set();
    } finally {
      this.#isSettingTimer = false;
    }
  }

  /** Runs no event, not even of requests in flight, until the returned function is called. */
  freeze(): () => void {
    const freeze = Symbol();
    this.#freezes.add(freeze);
    this.#wake();
    return () => {
      if (this.#freezes.delete(freeze)) this.#wake();
    };
  }

  advance(ms: number): Promise<void> {
    return new Promise((resolve, reject) => void this.#wait(ms, resolve, reject));
  }

  advanceUntil<Result>(work: PromiseLike<Result>, limitMs: number): Promise<Result> {
    const late = new TestClusterError(
      'TIME_LIMIT',
      `a promise is still pending after ${limitMs} ms of virtual time. If it awaits real I/O or real timers, wrap ` +
        'them in cluster.track(promise)',
    );
    return new Promise((resolve, reject) => {
      const settled = Promise.resolve(work).then(resolve, reject);
      void settled.then(this.#wait(limitMs, () => reject(late), reject));
    });
  }

  /** `run` runs the callback that settles the returned promise, in the process that awaits it. */
  track<Result>(
    work: PromiseLike<Result>,
    run: (callback: () => void, reject: (error: Error) => void) => void,
  ): Promise<Result> {
    if (this.#end !== undefined) return Promise.resolve(work);
    const tracked: Tracked = { since: this.time.now };
    this.#tracked.add(tracked);
    this.#wake();
    return new Promise((resolve, reject) => {
      const finish = (settle: () => void): void => {
        tracked.deliver = () => run(settle, reject);
        if (this.#end === undefined) this.#wake();
        else tracked.deliver();
      };
      Promise.resolve(work).then(
        (result) => finish(() => resolve(result)),
        (error: unknown) => finish(() => reject(error)),
      );
    });
  }

  /** Stops time, and makes the test fail with `error`. Only the first failure counts. */
  fail(error: unknown): void {
    if (this.#end !== undefined) return;
    clearTimeout(this.#watchdog);
    this.#end = { error, isReported: this.#waits.size > 0 };
    for (const { reject } of this.#waits) reject(error);
    this.#onFailure(error, this.#end.isReported);
    if (this.#end.isReported) return;
    // The test may await a promise of its own, which nothing here can reject. Test runners report uncaught exceptions.
    const report = (): never => {
      throw error;
    };
    this.#watchdog = this.#context.runInAsyncScope(() => setTimeout(report, REPORT_MS));
  }

  /** Throws the error that ended the cluster, if it has failed or closed. */
  assertOpen(): void {
    if (this.#end === undefined) return;
    clearTimeout(this.#watchdog);
    this.#end.isReported = true;
    throw this.#end.error;
  }

  /** Stops time. Throws a failure that the test has not received yet. */
  close(): void {
    clearTimeout(this.#watchdog);
    this.#end ??= { error: new TestClusterError('CLOSED', 'the test cluster is closed'), isReported: true };
    if (!this.#end.isReported) this.assertOpen();
  }

  /** Lets timers fire for `ms`. Returns a function that ends the wait early. */
  #wait(ms: number, onDeadline: () => void, reject: Wait['reject']): () => void {
    this.assertOpen();
    const wait = { deadline: this.time.now + Math.ceil(ms * UNITS_PER_MS), onDeadline, reject };
    this.#waits.add(wait);
    // Time moves from event to event, so the deadline needs an event too.
    const marker = this.asTimer(() => this.time.at(wait.deadline, () => undefined));
    return () => {
      marker.cancel();
      this.#waits.delete(wait);
    };
  }

  #onScheduled(at: number): void {
    if (!this.#isSettingTimer && at - this.time.now <= IN_FLIGHT_UNITS) this.#busyUntil = Math.max(this.#busyUntil, at);
    this.#wake();
  }

  #wake(): void {
    if (this.#isDriving || this.#end !== undefined) return;
    this.#isDriving = true;
    clearTimeout(this.#watchdog);
    this.#context.runInAsyncScope(() => void drive(() => this.#step()).catch((error: unknown) => this.fail(error)));
  }

  /** Runs the next event. Returns false if there is none that may run now. */
  #step(): boolean {
    if (this.#end !== undefined) return false;
    if (this.#freezes.size > 0) {
      this.#isDriving = false;
      return false;
    }
    const { time } = this;
    const event =
      this.#finished(time.now - SETTLE_UNITS_MAX) ??
      time.take(this.#busyUntil) ??
      this.#finished(time.now) ??
      (this.#waits.size > 0 && this.#tracked.size === 0 ? time.take() : undefined);
    if (event === undefined) this.#idle();
    else event();
    return event !== undefined;
  }

  /** Removes finished I/O that was tracked by `time`, or else a wait that has ended by then, and returns its callback. */
  #finished(time: number): (() => void) | undefined {
    for (const tracked of this.#tracked) {
      if (tracked.deliver !== undefined && tracked.since <= time) {
        this.#tracked.delete(tracked);
        return tracked.deliver;
      }
    }
    if (this.#tracked.size > 0) return undefined;
    for (const wait of this.#waits) {
      if (wait.deadline <= time) {
        this.#waits.delete(wait);
        return wait.onDeadline;
      }
    }
    return undefined;
  }

  #idle(): void {
    this.#isDriving = false;
    if (this.#stallMs === Infinity) return;
    const [ms, message] = this.#tracked.size > 0 ? [TRACK_MS_MAX, SLOW_IO] : [this.#stallMs, STALLED];
    this.#watchdog = setTimeout(() => this.fail(new TestClusterError('STALLED', message)), ms);
  }
}
