/**
 * Limits the lock calls that wait for the cluster's first response, and queues further calls in call order. Releases and
 * the writes of holders therefore never wait behind many new requests, and a call that is dropped has done no work.
 */
import type { CallOptions } from '../../calls/caller.ts';
import { Deadlines } from '../../calls/deadlines.ts';
import type { DroppedCalls } from '../../calls/dropped-calls.ts';
import { WAITING_MAX } from '../../calls/pending-calls.ts';
import { canceled } from '../../calls/waiting.ts';
import { checkObject } from '../../core/argument-types.ts';
import { checkCapacity } from '../../core/capacity.ts';
import { WheelEntry } from '../../core/deadline-wheel.ts';
import { type LoadControl, type LoadKind, SESSION_WINDOW } from '../../core/load-control.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import type { Clock } from '../../lib/clock.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { Queue } from '../../lib/queue.ts';

const FACTS = { outcome: 'notApplied', retryable: true, timeoutReason: 'unreachable' } as const;
const LATE_DETAIL = 'the request was not sent, because the cluster has not responded to earlier lock requests';

/** Gives up a call's place among the admitted calls. Idempotent. */
export type Leave = () => void;

type End = 'admitted' | QuorateError;

interface AdmissionDeps {
  readonly clock: Clock;
  readonly load: LoadControl;
  readonly dropped: DroppedCalls;
}

class Waiter extends WheelEntry {
  /** Undefined once the call is admitted or rejected. */
  settle: ((end: End) => void) | undefined;
  readonly startedAt: number;
  readonly loadKind = 'lock';

  constructor(startedAt: number, deadlineAt: number) {
    super();
    this.startedAt = startedAt;
    this.deadlineAt = deadlineAt;
  }
}

export class Admission {
  readonly #deps: AdmissionDeps;
  readonly #queue = new Queue<Waiter>();
  readonly #deadlines: Deadlines<Waiter>;
  /** The calls that are queued, or admitted but not yet continued. A new call must not overtake them. */
  #ahead = 0;

  constructor(deps: AdmissionDeps) {
    this.#deps = deps;
    this.#deadlines = new Deadlines(deps.clock, (waiter) => {
      deps.load.missed(waiter, false);
      const create = (): QuorateError => new QuorateError('DEADLINE_EXCEEDED', { ...FACTS, detail: LATE_DETAIL });
      this.#end(waiter, deps.dropped.withFewStacks(create));
    });
  }

  /**
   * Returns the result of a new call that an overloaded client has no room for, or else undefined. Call it as early as
   * possible: under overload, the cost of the calls that fail decides how many others succeed.
   */
  refusal(options: CallOptions, kind: LoadKind = 'lock'): Promise<never> | undefined {
    const { clock, load, dropped } = this.#deps;
    checkObject('the options must be an object such as { timeout }', options);
    const { timeout = Infinity, signal } = options;
    if (signal?.aborted === true) return undefined;
    if (!(timeout > 0 && load.drops(clock.now(), timeout, kind))) return undefined;
    return dropped.refuse(timeout, signal, kind === 'lock' ? 'unreachable' : undefined);
  }

  /**
   * Calls `work` once there is room, synchronously if possible. `work` must call `leave` before it waits for anything but
   * a response, and when it ends. Rejects with DEADLINE_EXCEEDED, CANCELED or TOO_MANY_WAITING.
   */
  run<Result>(deadlineAt: number, signal: AbortSignal, work: (leave: Leave) => Promise<Result>): Promise<Result> {
    const { clock, load } = this.#deps;
    const waiter = new Waiter(clock.now(), deadlineAt);
    if (this.#ahead === 0 && this.#hasRoom) {
      load.pending.lock += 1;
      return work(this.#newLeave(waiter));
    }
    checkCapacity('lock calls that wait to be sent', this.#ahead, WAITING_MAX);
    const admitted = new Promise<void>((resolve, reject) => {
      if (signal.aborted) throw canceled(signal);
      const forget = onAbort(signal, () => this.#end(waiter, canceled(signal)));
      waiter.settle = (end) => {
        forget();
        if (end === 'admitted') resolve();
        else reject(end);
      };
      this.#ahead += 1;
      load.pending.lock += 1;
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

  get #hasRoom(): boolean {
    const { pending, waitingLocks } = this.#deps.load;
    return pending.lock - waitingLocks < SESSION_WINDOW;
  }

  #newLeave(waiter: Waiter): Leave {
    const { clock, load } = this.#deps;
    let hasLeft = false;
    return () => {
      if (hasLeft) return;
      hasLeft = true;
      load.pending.lock -= 1;
      if (clock.now() >= waiter.deadlineAt) load.missed(waiter, true);
      else load.succeeded(waiter);
      if (this.#queue.length > 0) this.#advance();
    };
  }

  #advance(): void {
    for (let waiter = this.#queue.peek(); waiter !== undefined; waiter = this.#queue.peek()) {
      if (waiter.settle === undefined) this.#queue.shift();
      else if (this.#hasRoom) this.#end(waiter, 'admitted');
      else break;
    }
    // Canceled calls behind a call that still waits must not pile up.
    if (this.#queue.length > 2 * WAITING_MAX) this.#queue.unshift(this.#queue.drain().filter(({ settle }) => settle));
  }

  #end(waiter: Waiter, end: End): void {
    const { load } = this.#deps;
    waiter.settle?.(end);
    waiter.settle = undefined;
    if (end !== 'admitted') {
      this.#ahead -= 1;
      load.pending.lock -= 1;
    }
    load.waitingLocks -= 1;
    this.#deadlines.remove(waiter);
    if (load.waitingLocks === 0) this.#deadlines.stop();
  }
}
