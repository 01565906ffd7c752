/** Queues the acquire calls of a mutex object with `keepFor` in call order. A waiter in the cluster would end the caching. */
import { BLOCKED_MS } from '../../../common/work-outcomes.ts';
import { withTimeout } from '../../calls/waiting.ts';
import { leaseTermsOf } from '../../core/lease-terms.ts';
import { checkMs } from '../../core/numbers.ts';
import { isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import type { AcquireOptions, GrantDeps } from './acquire.ts';
import type { Grant } from './grant.ts';
import { isTimeout, queueTimeout } from './timeout-reason.ts';

/** The maximum number of queued calls per mutex object. */
const WAITING_MAX = 65_536;

export class LocalAcquireQueue {
  readonly #deps: GrantDeps;
  /** The functions that start the waiting calls. */
  readonly #waiting = new Set<() => void>();
  #isBusy = false;
  #holder: Grant | null = null;
  /** The calls that have timed out behind the current holder. */
  #timeouts: { readonly since: number; count: number } | undefined;

  constructor(deps: GrantDeps) {
    this.#deps = deps;
  }

  /** True while a call holds the lock or waits for it. */
  get isBusy(): boolean {
    return this.#isBusy;
  }

  /** Calls `acquire` once the previous call's lock is released or lost. The timeout covers that wait and `acquire`. */
  async take<Result extends Grant | null>(
    acquire: (options: AcquireOptions) => Promise<Result>,
    options: AcquireOptions,
  ): Promise<Result> {
    const own = this.#isBusy ? await this.#waitForTurn(options) : options;
    this.#isBusy = true;
    try {
      const grant = await acquire(own);
      this.#holder = grant;
      this.#reportWaiters();
      if (grant === null) this.#passTurn();
      else grant.whenOver(() => this.#passTurn());
      return grant;
    } catch (error) {
      this.#passTurn();
      throw error;
    }
  }

  /** Returns `options` with the remaining `timeout`. */
  async #waitForTurn(options: AcquireOptions): Promise<AcquireOptions> {
    const { clock, tasks } = this.#deps;
    const { timeout = Infinity } = options;
    checkMs('timeout', timeout);
    // Invalid lease options must fail now, and not after the wait.
    leaseTermsOf(options);
    if (this.#waiting.size >= WAITING_MAX)
      throw new QuorateError('TOO_MANY_WAITING', { detail: `at most ${WAITING_MAX} calls can be queued` });
    const deadlineAt = clock.now() + timeout;
    const { promise, resolve: start } = Promise.withResolvers<void>();
    this.#waiting.add(start);
    this.#reportWaiters();
    try {
      await tasks.untilClosing(options.signal, (signal) => withTimeout(clock, { timeout, signal }, promise));
    } catch (error) {
      // The call can get its turn just as it gives up.
      if (this.#waiting.delete(start)) this.#reportWaiters();
      else this.#passTurn();
      if (isTimeout(error)) this.#countTimeout();
      throw isQuorateError(error, 'DEADLINE_EXCEEDED') ? queueTimeout(this.#deps.state()) : error;
    }
    return { ...options, timeout: Math.max(1, deadlineAt - clock.now()) };
  }

  #passTurn(): void {
    this.#holder = null;
    this.#timeouts = undefined;
    const [start] = this.#waiting;
    this.#isBusy = start !== undefined;
    if (start === undefined) return;
    this.#waiting.delete(start);
    start();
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
    this.#holder?.setLocalWaiter(this.#waiting.size > 0);
  }
}
