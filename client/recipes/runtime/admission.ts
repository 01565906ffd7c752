/**
 * Limits the lock calls that wait for the cluster's first response, and queues further calls in call order. Releases and
 * the writes of holders therefore never wait behind many new requests, and a call that is dropped has done no work.
 */
import type { CallOptions } from '../../calls/caller.js';
import { Deadlines } from '../../calls/deadlines.js';
import type { DroppedCalls } from '../../calls/dropped-calls.js';
import { WAITING_MAX } from '../../calls/pending-calls.js';
import { canceled } from '../../calls/waiting.js';
import { checkCapacity } from '../../core/capacity.js';
import { WheelEntry } from '../../core/deadline-wheel.js';
import type { LoadControl } from '../../core/load-control.js';
import { QuorateError } from '../../core/quorate-error.js';
import type { Clock } from '../../lib/clock.js';
import { onAbort } from '../../lib/on-abort.js';
import { Queue } from '../../lib/queue.js';

/** The limit without an overload: one window of a session. */
const ADMITTED_MAX = 1_024;
const FACTS = { outcome: 'notApplied', retryable: true, timeoutReason: 'unreachable' } as const;
const LATE_DETAIL = 'the request was not sent, because the cluster has not responded to earlier lock requests';

/** Gives up a call's place among the admitted calls. Idempotent. */
export type Leave = () => void;

type End = 'admitted' | 'dropped' | QuorateError;

/** Marks the options of an acquire whose call has been admitted already. */
export const ADMITTED = Symbol('admitted');

interface AdmissionDeps {
  readonly clock: Clock;
  readonly load: LoadControl;
  readonly dropped: DroppedCalls;
}

class Waiter extends WheelEntry {
  /** Undefined once the call is admitted or rejected. */
  settle: ((end: End) => void) | undefined;

  constructor(
    readonly startedAt: number,
    deadlineAt: number,
  ) {
    super();
    this.deadlineAt = deadlineAt;
  }
}

export class Admission {
  readonly #deps: AdmissionDeps;
  readonly #queue = new Queue<Waiter>();
  readonly #deadlines: Deadlines<Waiter>;
  #admitted = 0;
  /** The calls that are queued, or admitted but not yet continued. A new call must not overtake them. */
  #ahead = 0;

  constructor(deps: AdmissionDeps) {
    this.#deps = deps;
    this.#deadlines = new Deadlines(deps.clock, (waiter) => {
      deps.load.missed(waiter);
      this.#end(waiter, new QuorateError('DEADLINE_EXCEEDED', { ...FACTS, detail: LATE_DETAIL }));
    });
  }

  /**
   * Returns the result of a new call that an overloaded client has no room for, or else undefined. Call it as early as
   * possible: under overload, the cost of the calls that fail decides how many others succeed.
   */
  refusal(options: CallOptions): Promise<never> | undefined {
    const { load } = this.#deps;
    return load.waitingLocks < load.limit / 2 ? undefined : this.#refuse(options, true);
  }

  /** Like `refusal`, for a write that is expensive to prepare and then waits in the session. */
  writeRefusal(options: CallOptions): Promise<never> | undefined {
    const { load } = this.#deps;
    return load.waitingRequests < load.limit ? undefined : this.#refuse(options, false);
  }

  #refuse(options: CallOptions, isLock: boolean): Promise<never> | undefined {
    const { clock, load, dropped } = this.#deps;
    const { timeout = Infinity, signal } = options;
    if (ADMITTED in options || signal?.aborted === true) return undefined;
    const now = clock.now();
    if (!(timeout > 0 && load.mayDrop(timeout, now))) return undefined;
    return new Promise((_, reject) => dropped.add({ deadlineAt: now + timeout, signal, isLock, reject }));
  }

  /**
   * Calls `work` once there is room, synchronously if possible. `work` must call `leave` before it waits for anything but
   * a response, and when it ends. Rejects with DEADLINE_EXCEEDED, CANCELED or TOO_MANY_WAITING. `onDrop` is called as soon
   * as the call is dropped, which is before it rejects.
   */
  run<Result>(
    deadlineAt: number,
    signal: AbortSignal,
    work: (leave: Leave) => Promise<Result>,
    onDrop?: () => void,
  ): Promise<Result> {
    const { clock, load, dropped } = this.#deps;
    const waiter = new Waiter(clock.now(), deadlineAt);
    load.called(waiter);
    if (this.#ahead === 0 && this.#room > 0) {
      this.#admitted += 1;
      return work(this.#newLeave(waiter));
    }
    checkCapacity('lock calls that wait to be sent', this.#ahead, WAITING_MAX);
    const admitted = new Promise<void>((resolve, reject) => {
      if (signal.aborted) throw canceled(signal);
      const forget = onAbort(signal, () => this.#end(waiter, canceled(signal)));
      waiter.settle = (end) => {
        forget();
        if (end === 'dropped') onDrop?.();
        if (end === 'admitted') resolve();
        else if (end === 'dropped') dropped.add({ deadlineAt, signal, isLock: true, reject });
        else reject(end);
      };
      this.#ahead += 1;
      load.waitingLocks += 1;
      this.#queue.push(waiter);
      this.#deadlines.add(waiter);
      this.#advance();
    });
    return admitted.then(() => {
      this.#ahead -= 1;
      return work(this.#newLeave(waiter));
    });
  }

  /** Each admitted call is followed by a release, which needs the other half of the limit. */
  get #room(): number {
    return Math.min(ADMITTED_MAX, this.#deps.load.limit / 2) - this.#admitted;
  }

  #newLeave(waiter: Waiter): Leave {
    const { clock, load } = this.#deps;
    let hasLeft = false;
    return () => {
      if (hasLeft) return;
      hasLeft = true;
      this.#admitted -= 1;
      if (clock.now() >= waiter.deadlineAt) load.missed(waiter);
      if (this.#queue.length > 0) this.#advance();
    };
  }

  #advance(): void {
    const { clock, load } = this.#deps;
    const now = clock.now();
    for (let waiter = this.#queue.peek(); waiter !== undefined; waiter = this.#queue.peek()) {
      if (waiter.settle === undefined) this.#queue.shift();
      else if (load.waitingLocks > this.#room && load.drops(waiter, now)) this.#end(waiter, 'dropped');
      else if (this.#room > 0) this.#end(waiter, 'admitted');
      else break;
    }
    // Canceled calls behind a call that still waits must not pile up.
    if (this.#queue.length > 2 * WAITING_MAX) this.#queue.unshift(this.#queue.drain().filter(({ settle }) => settle));
  }

  #end(waiter: Waiter, end: End): void {
    const { load } = this.#deps;
    waiter.settle?.(end);
    waiter.settle = undefined;
    if (end === 'admitted') this.#admitted += 1;
    else this.#ahead -= 1;
    load.waitingLocks -= 1;
    this.#deadlines.remove(waiter);
    if (load.waitingLocks === 0) this.#deadlines.stop();
  }
}
