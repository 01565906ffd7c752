/**
 * The pending calls of wrapped dependencies. The whole cluster stands still during a call, so a database receives the
 * instances' calls in the same order in every run. But a call can also wait for the cluster, as for the row lock of a
 * paused instance. So a call that takes long counts as blocked, and virtual time continues beside it. So does
 * a call whose inner call has a result, which only virtual time delivers.
 */
import * as timers from 'node:timers';
import type { Timer } from '../../client/index.ts';
import { TestClusterError } from '../errors.ts';
import { currentInstance } from '../globals/instance.ts';
import type { InstanceWarnings } from '../instance-warnings.ts';
import type { Scheduler } from '../scheduler.ts';
import type { SimProcess } from '../virtual/process.ts';
import { currentNesting, type Nesting } from './nesting.ts';

/** Captured at import, because a test may install fake timers. */
const { setTimeout, clearTimeout } = timers;

/** The virtual time of a call. Without it, instances would not interleave, and a polling loop would stop time. */
const CALL_MS = 1;
/** The real time after which a call counts as blocked: in general, and while another process holds a connection. */
const BLOCKED_MS = { usually: 1_000, besideConnection: 200 } as const;
/** The real time that blocked calls get after each other call, and after each stride of virtual time. */
const GRACE_MS = 25;
/** The stride while a process is paused. Otherwise it is GRACE_MS, so that a slow call takes its real time. */
const PAUSE_STRIDE_MS = 1_000;
const BLOCKED_MS_MAX = 30_000;
/** A callback that has not been called after this time belongs to a listener, which may never be called. */
const LISTENER_MS = 1_000;
const PENDING_CALLS_MAX = 10_000;

/** The process that made a call or holds a connection. Undefined stands for the scenario. */
export type Owner = SimProcess | undefined;

interface Connection {
  readonly owner: Owner;
  readonly close: () => unknown;
  /** True for the dependency itself, which a failed call does not close. */
  readonly isOwn?: boolean;
}

interface CallOptions {
  /** For a call with a callback: called instead of `deliver` if the callback is not called in time. */
  readonly giveUp?: (() => void) | undefined;
  readonly nesting?: Nesting;
  /** The nesting of the tracked call that has made this call. */
  readonly outer?: Nesting | undefined;
}

interface Call extends CallOptions {
  readonly owner: Owner;
  /** Set when the call has finished. */
  deliver?: () => void;
  /** Set once the call counts as blocked: the real time that it has got while no process was paused. */
  blockedMs?: number;
}

/** Lets virtual time pass while a call waits for the application, as a transaction does for its callback. */
export interface PendingIo {
  suspend(): void;
  resume(): void;
}

export class RealCalls {
  /** The connections that end with their owner, as a real process's sockets do. */
  readonly connections = new Map<object, Connection>();
  /** The connections that a failed call has closed. */
  readonly aborted = new WeakSet<object>();
  readonly #scheduler: Scheduler;
  readonly #warnings: InstanceWarnings;
  readonly #isAnyPaused: () => boolean;
  #calls: Call[] = [];
  #waiting: Promise<void> | undefined;
  #onFinished: (() => void) | undefined;
  #stride: Timer | undefined;

  constructor(scheduler: Scheduler, warnings: InstanceWarnings, isAnyPaused: () => boolean) {
    this.#scheduler = scheduler;
    this.#warnings = warnings;
    this.#isAnyPaused = isAnyPaused;
  }

  /** Calls `deliver` in virtual time after `work` has settled. Concurrent calls finish in the order of their starts. */
  add(work: Promise<unknown>, owner: Owner, deliver: () => void, options: CallOptions = {}): PendingIo {
    const call: Call = { owner, ...options };
    const { nesting, outer } = options;
    let isSuspended = false;
    const resume = (): void => {
      if (!isSuspended) return;
      isSuspended = false;
      delete call.blockedMs;
      this.#calls.push(call);
      this.#hold();
    };
    const suspend = (): void => {
      if (call.deliver !== undefined) return;
      isSuspended = true;
      this.#calls = this.#calls.filter((other) => other !== call);
      this.#onFinished?.();
    };
    const finish = (): void => {
      if (outer !== undefined) outer.undelivered += 1;
      call.deliver = () => {
        deliver();
        if (outer === undefined) return;
        outer.undelivered -= 1;
        if (outer.undelivered === 0) outer.onDelivered?.();
      };
      resume();
      this.closeOrphans();
      this.#onFinished?.();
      this.#hold();
    };
    if (nesting !== undefined) {
      // The call may have I/O of its own. Virtual time waits for that only once, because the call may poll forever.
      nesting.onDelivered = () => {
        delete nesting.onDelivered;
        if (!this.#calls.includes(call)) return;
        delete call.blockedMs;
        this.#hold();
      };
    }
    if (this.#calls.push(call) > PENDING_CALLS_MAX) {
      const message = `${this.#calls.length} calls of trackCalls are pending, at most ${PENDING_CALLS_MAX}`;
      this.#scheduler.fail(new TestClusterError('STALLED', message));
    }
    work.then(finish, finish);
    this.#hold();
    return { suspend, resume };
  }

  /** Closes `connection` if it is from a pool or a transaction, because one of its calls has failed. */
  abort(connection: unknown): void {
    if (this.connections.get(connection as object)?.isOwn === true || !this.connections.has(connection as object))
      return;
    this.aborted.add(connection as object);
    this.#close(connection as object);
  }

  /** Closes the connections of ended processes, or all connections. */
  closeOrphans(isAll = false): void {
    for (const [connection, { owner }] of this.connections)
      if (isAll || owner?.isEnded === true) this.#close(connection);
  }

  /** Closes all connections, and lets the pending calls finish, so that they do not reach into the next run. */
  async close(): Promise<void> {
    for (const call of this.#calls) {
      if (call.blockedMs !== undefined) call.giveUp?.();
      delete call.blockedMs;
    }
    this.closeOrphans(true);
    if (this.#calls.length > 0) this.#hold();
    await this.#waiting;
  }

  #close(connection: object): void {
    const { owner, close } = this.connections.get(connection) ?? {};
    this.connections.delete(connection);
    const closing = currentInstance.run(undefined, async () => close?.());
    closing.catch((error: unknown) => this.#warnings.closeFailed(error));
    this.add(closing, owner, () => undefined);
  }

  #hold(): void {
    this.#waiting ??= currentInstance.run(undefined, () => currentNesting.run(undefined, () => this.#waitForCalls()));
  }

  async #waitForCalls(): Promise<void> {
    const thaw = this.#scheduler.freeze();
    const isPending = ({ deliver }: Call): boolean => deliver === undefined;
    const awaitsInnerResult = ({ nesting }: Call): boolean => nesting !== undefined && nesting.undelivered > 0;
    const isNew = (call: Call): boolean => isPending(call) && call.blockedMs === undefined && !awaitsInnerResult(call);
    this.#stride?.cancel();
    do {
      await this.#untilNone(isNew, this.#blockedAfterMs());
      for (const call of this.#calls) call.blockedMs = (call.blockedMs ?? 0) + (this.#isAnyPaused() ? 0 : GRACE_MS);
      await this.#untilNone(isPending, GRACE_MS);
    } while (this.#calls.some(isNew));
    const finished = this.#calls.flatMap(({ deliver }) => deliver ?? []);
    const isListener = ({ giveUp, blockedMs = 0 }: Call): boolean => giveUp !== undefined && blockedMs > LISTENER_MS;
    for (const call of this.#calls) if (isPending(call) && isListener(call)) call.giveUp?.();
    this.#calls = this.#calls.filter((call) => isPending(call) && !isListener(call));
    this.#waiting = undefined;
    for (const deliver of finished) {
      if (this.#scheduler.isEnded) deliver();
      else this.#scheduler.time.after(CALL_MS, deliver);
    }
    this.#strideOn();
    thaw();
  }

  #blockedAfterMs(): number {
    const holders = [...this.connections.values()].flatMap(({ owner }) => owner ?? []);
    const caller = this.#calls.at(-1)?.owner;
    return holders.some((holder) => holder !== caller) ? BLOCKED_MS.besideConnection : BLOCKED_MS.usually;
  }

  /** Lets some virtual time pass before the blocked calls get real time again. */
  #strideOn(): void {
    const scheduler = this.#scheduler;
    const blocked = this.#calls.filter(({ owner }) => owner?.isEnded !== true);
    if (blocked.length === 0) return;
    if (blocked.some(({ blockedMs = 0 }) => blockedMs > BLOCKED_MS_MAX)) {
      const message = `a call of a dependency from trackCalls is still pending after ${BLOCKED_MS_MAX} ms of real time`;
      return scheduler.fail(new TestClusterError('STALLED', message));
    }
    const ms = this.#isAnyPaused() ? PAUSE_STRIDE_MS : GRACE_MS;
    this.#stride = scheduler.asTimer(() => scheduler.time.after(ms, () => this.#hold()));
  }

  /** Waits until no call matches, for at most `ms` of real time. */
  #untilNone(matches: (call: Call) => boolean, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#onFinished = () => {
        if (this.#calls.some(matches)) return;
        clearTimeout(timer);
        resolve();
      };
      this.#onFinished();
    });
  }
}
