/** Queues the acquire calls of one mutex object in call order, for `keepFor` with `waitForOwnLocks`. */
import { createDeferred } from '#common/deferred.js';
import { BLOCKED_MS } from '#common/work-outcomes.js';
import { KeyedQueue } from '../../calls/keyed-queue.js';
import { checkMs } from '../../core/numbers.js';
import { isQuorateError } from '../../core/quorate-error.js';
import type { AcquireOptions, GrantDeps } from './acquire.js';
import type { Grant } from './grant.js';
import { isTimeout, queueTimeout } from './timeout-reason.js';

/** The maximum number of queued calls per mutex object. */
const WAITING_MAX = 65_536;
const QUEUE_KEY = '';

export class LocalAcquireQueue {
  readonly #deps: GrantDeps;
  readonly #queue: KeyedQueue;
  #calls = 0;
  #holder: Grant | null = null;
  /** The calls that have timed out behind the current holder. */
  #timeouts: { readonly since: number; count: number } | undefined;

  constructor(deps: GrantDeps) {
    this.#deps = deps;
    this.#queue = new KeyedQueue(deps.clock, WAITING_MAX);
  }

  /** True while a call holds the lock or waits for it. */
  get isBusy(): boolean {
    return this.#calls > 0;
  }

  /** Calls `acquire` once the previous call's lock is released or lost. The timeout covers that wait and `acquire`. */
  take<Result extends Grant | null>(
    acquire: (options: AcquireOptions) => Promise<Result>,
    options: AcquireOptions,
  ): Promise<Result> {
    const { timeout = Infinity, signal } = options;
    checkMs('timeout', timeout);
    const deadlineAt = this.#deps.clock.now() + timeout;
    const { promise, resolve, reject } = createDeferred<Result>();
    const end = (): void => {
      this.#calls -= 1;
      this.#reportWaiters();
    };
    const hold = async (): Promise<void> => {
      const grant = await acquire({ ...options, timeout: Math.max(1, deadlineAt - this.#deps.clock.now()) });
      this.#holder = grant;
      this.#reportWaiters();
      resolve(grant);
      if (grant === null) return end();
      await new Promise<void>((over) =>
        grant.whenOver(() => {
          this.#holder = null;
          this.#timeouts = undefined;
          end();
          over();
        }),
      );
    };
    this.#calls += 1;
    const enqueue = (either: AbortSignal): Promise<void> =>
      this.#queue.run(QUEUE_KEY, hold, { timeout, signal: either });
    this.#deps.tasks.untilClosing(signal, enqueue).catch((error: Error) => {
      end();
      const isQueued = isQuorateError(error, 'DEADLINE_EXCEEDED') && error.timeoutReason === undefined;
      if (isTimeout(error)) this.#countTimeout();
      reject(isQueued ? queueTimeout(this.#deps.state()) : error);
    });
    this.#reportWaiters();
    return promise;
  }

  /** The cluster detects a blocked lock by its waiters, but it has never seen those of this queue. */
  #countTimeout(): void {
    if (this.#holder === null) return;
    const { clock, reports } = this.#deps;
    const { firstName: name, token } = this.#holder;
    this.#timeouts ??= { since: clock.now(), count: 0 };
    this.#timeouts.count += 1;
    const { since, count } = this.#timeouts;
    const durationMs = clock.now() - since;
    if (durationMs >= BLOCKED_MS) reports?.add({ kind: 'waits-timed-out', name, token, count, durationMs });
  }

  #reportWaiters(): void {
    this.#holder?.setLocalWaiter(this.#calls > 1);
  }
}
