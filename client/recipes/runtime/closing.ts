/** The effects of `client.close` that depend on what a running callback awaits. See docs/guides/shutdown.md. */
import { createDeferred } from '#common/deferred.js';
import type { Caller } from '../../calls/caller.js';
import { waitAtMost } from '../../calls/waiting.js';
import { warnIfSeconds } from '../../core/durations.js';
import { invalid } from '../../core/numbers.js';
import { checkOptions } from '../../core/option-names.js';
import type { Clock } from '../../lib/clock.js';
import { type Logger, warnOnce } from '../../lib/logger.js';
import type { RunningTasks, Task } from './running-tasks.js';
import { stopReason } from './stopping.js';

/** A callback may start to await a promise at any time, and no event reports that. */
const CHECK_MS = { closing: 20, closed: 1_000 } as const;

/** Awaited by a loop of the application that `close` has ended. `isLeft` reports that the application has ended it too. */
export type EndLoop = (isLeft: () => boolean) => Promise<void>;

interface ClosingDeps {
  readonly tasks: RunningTasks;
  readonly clock: Clock;
  readonly caller: Pick<Caller, 'writes'>;
}

export class Closing {
  readonly #deps: ClosingDeps;
  readonly #closed = createDeferred<void>();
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
        .finally(() => (this.#state = 'closed'))
        .then(resolve, reject);
    }
    return this.#deps.tasks.callers().length === 0 ? promise : this.#waitInCallback(isFirst);
  }

  /**
   * Throws CLOSED if work that would be recorded as done awaits the loop. A loop that such work may only have started in the
   * background stays pending until that work has ended, because an error would be an unhandled rejection.
   */
  readonly endLoop: EndLoop = async (isLeft) => {
    const isRecorded = (task: Task): boolean => task.isRecorded === true;
    const isInWork = (): boolean => this.hasBegun && !isLeft() && this.#deps.tasks.enclosing().some(isRecorded);
    if ((await this.#untilAwaited(isInWork, isRecorded)).length > 0) throw stopReason('the client is closing');
  };

  async #waitInCallback(isFirst: boolean): Promise<void> {
    const { tasks, caller } = this.#deps;
    const awaiting = await this.#untilAwaited(
      () => this.#state === 'closing' && tasks.callers().length > 0,
      (task) => tasks.has(task),
    );
    if (awaiting.length > 0 && (!isFirst || awaiting.some(({ keepsClientOpen }) => keepsClientOpen))) {
      // The process may exit next.
      const flushed = tasks.waitForOthers(tasks.callers()).then(() => caller.writes.settled());
      return Promise.race([this.#closed.promise, flushed]);
    }
    for (const task of awaiting) tasks.remove(task);
    return this.#closed.promise;
  }

  /** Returns the selected tasks as soon as one awaits this call. Returns none once `isNeeded` fails. */
  async #untilAwaited(isNeeded: () => boolean, isSelected: (task: Task) => boolean): Promise<readonly Task[]> {
    const { tasks, clock } = this.#deps;
    if (isNeeded()) await new Promise<void>((resolve) => clock.defer(resolve));
    while (isNeeded()) {
      const awaiting = tasks.awaiting().filter(isSelected);
      if (awaiting.length > 0) return awaiting;
      if (this.#state === 'closing') await waitAtMost(clock, CHECK_MS.closing, this.#closed.promise);
      else await new Promise<void>((resolve) => clock.setTimer(resolve, CHECK_MS.closed, { unref: true }));
    }
    return [];
  }
}

/** Returns the `timeout` in the options of `close`, if it has a usable one. `close` never fails, so mistakes are warnings. */
export function closeTimeoutOf(logger: Logger, options: { readonly timeout?: unknown }): number | undefined {
  checkOptions({ logger }, 'client.close', options, { timeout: true });
  const { timeout } = options;
  if (timeout === undefined) return undefined;
  const ms = Number(timeout);
  if (typeof timeout !== 'number' || Number.isNaN(ms)) {
    const { detail } = invalid('the timeout of client.close must be a number of milliseconds', timeout);
    warnOnce(logger, 'timeout of close', detail);
  }
  warnIfSeconds(logger, 'client.close', 'timeout', ms);
  return Number.isNaN(ms) ? undefined : Math.max(0, ms);
}
