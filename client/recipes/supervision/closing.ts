/** The effects of `client.close` that depend on what a running callback awaits. See contributing/recipe-contract.md. */
import { AsyncResource } from 'node:async_hooks';
import type { Caller } from '../../calls/caller.ts';
import { waitAtMost } from '../../calls/waiting.ts';
import { usableOptions } from '../../core/option-names.ts';
import { tracePerHandler } from './async-stack.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { hasExpired, isRecordable, type RunningTasks, type Task } from './running-tasks.ts';
import { stopReason } from './stopping.ts';

/** A callback may start to await a promise at any time, and no event reports that. */
const CHECK_MS = { closing: 20, closed: 1_000 } as const;

/** Awaited by a loop of the application that `close` has ended. `isLeft` reports that the application has ended it too. */
export type EndLoop = (isLeft: () => boolean) => Promise<void>;

/** A call of `close` in the async context of running callbacks. */
interface CloseCall {
  readonly callers: readonly Task[];
  /** The callers that an async stack trace has shown to await the call. */
  awaiting: readonly Task[];
  /** Resolves when `awaiting` is final. */
  readonly decided: PromiseWithResolvers<void>;
}

interface ClosingDeps {
  readonly tasks: RunningTasks;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly caller: Pick<Caller, 'writes'>;
}

export class Closing {
  readonly #deps: ClosingDeps;
  readonly #closed = Promise.withResolvers<void>();
  /** Resolves before `#closed`, and wakes the pending loops. */
  readonly #disconnected = Promise.withResolvers<void>();
  #pendingLoops = 0;
  #hasAbandoned = false;
  #state: 'open' | 'closing' | 'closed' = 'open';

  constructor(deps: ClosingDeps) {
    this.#deps = deps;
  }

  get hasBegun(): boolean {
    return this.#state !== 'open';
  }

  /** Runs `close` on the first call. Resolves when that has ended, or earlier for a callback that keeps the client open. */
  begin(close: () => Promise<void>): Promise<void> {
    const { promise, resolve, reject } = this.#closed;
    const isFirst = !this.hasBegun;
    if (isFirst) {
      // Set the state first, because a listener of a `stopSignal` may call `close` again.
      this.#state = 'closing';
      close()
        // oxlint-disable-next-line typescript/no-misused-promises -- `finally` waits for the returned promise
        .finally(() => this.#finish())
        .then(resolve, reject);
    }
    return this.#deps.tasks.callers().length > 0 ? this.#callInCallback(isFirst) : promise;
  }

  /** Stops all tasks, and waits for them. */
  async drain(timeoutMs: number): Promise<void> {
    const { tasks, clock, logger } = this.#deps;
    await waitAtMost(clock, timeoutMs, tasks.stopAll());
    this.#hasAbandoned = tasks.callbackCount > 0;
    if (this.#hasAbandoned) logger.warn(timeoutWarning(timeoutMs, tasks.callbackCount));
  }

  /**
   * Throws CLOSED if work that would be recorded as done is known to await the loop. Any other loop in such work may run in
   * the background, where an error would be an unhandled rejection. Such a loop ends without an error if the callback ends
   * without it, and throws when a timeout has taken the work from the callback.
   */
  readonly endLoop: EndLoop = async (isLeft) => {
    const { tasks } = this.#deps;
    const isInWork = (): boolean => this.hasBegun && !isLeft() && tasks.enclosing().some(isRecorded);
    if (!isInWork()) return;
    const work = tasks.enclosing().filter(isRecorded);
    this.#pendingLoops += 1;
    try {
      await this.#nextTick();
      while (isInWork()) {
        const isAbandoned = this.#state === 'closed' && !tasks.enclosing().some(isRecordable);
        if (isAbandoned || tasks.awaiting().some(isRecorded)) throw stopReason('the client is closing');
        await this.#nextCheck();
      }
      if (!isLeft() && work.some(hasExpired)) throw stopReason('the client is closing');
    } finally {
      this.#pendingLoops -= 1;
    }
  };

  /** Lets the pending loops end before `close` resolves. */
  async #finish(): Promise<void> {
    this.#state = 'closed';
    this.#deps.tasks.close();
    this.#disconnected.resolve();
    // An `observe` loop ends with the connection, so it may not be counted yet.
    if (this.#hasAbandoned) await this.#nextTick();
    if (this.#pendingLoops > 0) await this.#nextTick();
  }

  #callInCallback(isFirst: boolean): Promise<void> {
    const { tasks } = this.#deps;
    const callers = tasks.callers();
    const call: CloseCall = { callers, awaiting: [], decided: Promise.withResolvers() };
    const result = this.#waitInCallback(call, isFirst);
    const wait = AsyncResource.bind(async () => {
      await this.#untilAwaited(call);
      await result;
    });
    return tracePerHandler(result, () => {
      const current = tasks.callers();
      // A callback that awaits the stored promise of another callback makes a call of its own.
      const isOtherCallback = current.length > 0 && callers.some((task) => isRecorded(task) && !current.includes(task));
      return isOtherCallback ? this.#callInCallback(false) : wait();
    });
  }

  async #waitInCallback(call: CloseCall, isFirst: boolean): Promise<void> {
    const { tasks, caller } = this.#deps;
    await this.#untilAwaited(call);
    if (staysOpenFor(call.awaiting, isFirst)) {
      // The process may exit next.
      const flushed = tasks.waitForOthers(tasks.callers()).then(() => caller.writes.settled());
      await Promise.race([this.#closed.promise, flushed]);
      if (tasks.callers().length > 0) return;
    } else for (const task of call.awaiting) tasks.remove(task);
    await this.#closed.promise;
  }

  /** Sets `call.awaiting` from the trace. Resolves when that is set, or when the callers or the client have ended. */
  async #untilAwaited(call: CloseCall): Promise<void> {
    const { tasks } = this.#deps;
    const isCaller = (task: Task): boolean => tasks.has(task) && call.callers.includes(task);
    await this.#nextTick();
    while (this.#state !== 'closed' && call.callers.some(isCaller)) {
      if (call.awaiting.length === 0) call.awaiting = tasks.awaiting().filter(isCaller);
      if (call.awaiting.length > 0) break;
      await Promise.race([this.#nextCheck(), call.decided.promise]);
    }
    // Wakes this method for the other handlers of the call.
    call.decided.resolve();
  }

  #nextCheck(): Promise<unknown> {
    const { clock } = this.#deps;
    if (this.#state !== 'closed') return waitAtMost(clock, CHECK_MS.closing, this.#disconnected.promise);
    return new Promise<void>((resolve) => clock.setTimer(resolve, CHECK_MS.closed, { unref: true }));
  }

  #nextTick(): Promise<void> {
    return new Promise((resolve) => this.#deps.clock.defer(resolve));
  }
}

function isRecorded(task: Task): boolean {
  return task.isRecorded === true;
}

/** Whether `close` resolves before the client has closed, if `tasks` await it. */
function staysOpenFor(tasks: readonly Task[], isFirstCall: boolean): boolean {
  return tasks.some((task) => !isFirstCall || task.keepsClientOpen === true || isRecorded(task));
}

function timeoutWarning(timeoutMs: number, count: number): string {
  return (
    `client.close has reached its timeout of ${timeoutMs} ms with ${count} unfinished ` +
    `${count === 1 ? 'callback' : 'callbacks'}, whose work may run again. Raise it with client.close({ timeout }), ` +
    'which also limits every stopTimeout. If a callback itself awaits close, write void client.close() there instead'
  );
}

/** Returns the `timeout` in the options of `close`, if it has a usable one. `close` never fails, so mistakes are warnings. */
export function closeTimeoutOf(logger: Logger, options: { readonly timeout?: unknown }): number | undefined {
  const { timeout } = usableOptions(logger, 'client.close', options, { timeout: true });
  return typeof timeout === 'number' ? Math.max(0, timeout) : undefined;
}
