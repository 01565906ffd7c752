import { isUtf8 } from 'node:buffer';
import { evictionError } from '../../core/lock-loss.ts';
import { describeTimeouts } from '../../calls/timeout-errors.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import { trackNested } from '../supervision/nested-locks.ts';
import { asUnknown, withUnknownOutcome } from '../supervision/outcome.ts';
import { isLoss } from '../runtime/under-lease.ts';
import { type AcquireOptions, acquireGrant, type GrantSpec, tryGrant } from './acquire.ts';
import type { Grant } from './grant.ts';
import { inCallOrder, keysOf, warnOfSelfDeadlock } from './self-waits.ts';
import { tryRunUnder } from './run-under.ts';
import { type LockQueryOptions, type LockSnapshot, queryLocks, type WebLockDeps } from './web-lock-query.ts';
import { type LockRequest, type LockRequestOptions, parseLockRequest, type WebLock } from './web-lock-request.ts';

/**
 * The Web Locks API (`navigator.locks`) across all clients of a cluster. It shares its names with `client.mutex` and
 * `client.multiLock`.
 *
 * @example
 * ```ts
 * await client.locks.request('order/42', async (lock) => {
 *   await client.txn().require(lock).then(put('order/42/state', 'paid')).commit();
 * });
 * ```
 */
export class WebLocks {
  static {
    describeTimeouts(this, 'locks', { request: 1, query: 0 }, (self) => self.#deps);
  }

  readonly #deps: WebLockDeps;
  readonly #namespace: string;
  /** The grants that arrived in this iteration of the event loop. */
  readonly #arrived: { readonly token: number; readonly start: () => void }[] = [];

  /** @internal Use `client.locks`. */
  constructor(deps: WebLockDeps) {
    this.#deps = deps;
    const namespace = deps.requests.namespace ?? Buffer.alloc(0);
    // UTF-8 would turn different invalid bytes into the same text.
    this.#namespace = namespace.toString(isUtf8(namespace) ? 'utf8' : 'hex');
  }

  /**
   * Waits for the exclusive lock `name`, runs `callback`, releases the lock, and settles like `callback`. It also waits
   * through an outage, and for a lock that this process holds: locks are not reentrant.
   *
   * @throws A DOMException named AbortError as soon as the lock is stolen or an operator forces its release, GRANT_LOST
   * if the lease ended (when `callback` has ended, but at most 5 s later), CLOSED, or UNSUPPORTED on etcd. `isLockLost`
   * detects a loss.
   */
  request<Result>(name: string, callback: (lock: WebLock) => Result): Promise<Awaited<Result>>;
  /**
   * Waits for the lock `name`, runs `callback`, releases the lock, and settles like `callback`.
   *
   * @throws As without options. Also `signal.reason`, DEADLINE_EXCEEDED after `timeout`, and for invalid options a
   * TypeError, a DOMException named NotSupportedError, or INVALID_ARGUMENT.
   */
  request<Result>(
    name: string,
    options: LockRequestOptions & { readonly ifAvailable?: false },
    callback: (lock: WebLock) => Result,
  ): Promise<Awaited<Result>>;
  /** With `ifAvailable`, calls `callback` with null if the lock has a conflicting holder or any waiter. */
  request<Result>(
    name: string,
    options: LockRequestOptions,
    callback: (lock: WebLock | null) => Result,
  ): Promise<Awaited<Result>>;
  request(...args: readonly unknown[]): Promise<unknown> {
    try {
      const request = parseLockRequest(args);
      // A signal must reject the call with its own reason, which only `#request` does.
      const refusal = request.options.signal === undefined ? this.#deps.admission.refusal(request.options) : undefined;
      return refusal ?? this.#request(request);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  async #request(request: LockRequest): Promise<unknown> {
    const { name, mode, ifAvailable, steal, callback } = request;
    const options = ifAvailable ? { timeout: this.#deps.timeoutMs, ...request.options } : request.options;
    const spec = { target: 'mutex', names: [this.#deps.storedName(name)], mode, steal } as const;
    const abandoned = Promise.withResolvers<never>();
    let lock: WebLock | undefined;
    const body = (grant: Grant): unknown => {
      lock = Object.assign(grant, { name, qualifiedName: this.#namespace + name, mode });
      return callback(lock);
    };
    const call = { keys: keysOf(spec.names), body, options, isSteal: steal, abandon: abandoned.reject };
    const running = tryRunUnder(this.#deps, call, (own) =>
      trackNested(this.#deps.clock, warnOfSelfDeadlock(this.#deps, spec, this.#acquire(request, spec, own))),
    );
    const { acquired, result } = await Promise.race([running, abandoned.promise]).catch((cause: unknown) => {
      if (lock === undefined) options.signal?.throwIfAborted();
      // A steal evicts the holders before it waits for their lock-delay, and before the client reads any keys.
      const mayHaveRead = options.read !== undefined && !isQuorateError(cause, 'INVALID_ARGUMENT');
      if (lock?.wasRemoved !== true) throw steal && (endsWait(cause) || mayHaveRead) ? asUnknown(cause) : cause;
      throw evictionError(name, cause);
    });
    if (acquired) return result;
    this.#deps.tasks.assertMayStart();
    try {
      return await callback(null);
    } catch (error) {
      throw withUnknownOutcome(error);
    }
  }

  /**
   * Returns the holders and waiters of all clients, including those of `client.mutex`. The result reflects this client's
   * earlier requests, aborts and releases. The default `timeout` is the client's.
   *
   * @throws PERMISSION_DENIED without read permission for all selected names, or UNSUPPORTED on etcd.
   * @example
   * const { held, pending } = await client.locks.query({ prefix: 'order/' });
   */
  query(options: LockQueryOptions = {}): Promise<LockSnapshot> {
    return queryLocks(this.#deps, options);
  }

  async #acquire({ ifAvailable, steal }: LockRequest, spec: GrantSpec, options: AcquireOptions): Promise<Grant | null> {
    const deps = this.#deps;
    const grant = await inCallOrder(deps, spec, async (ordered) => {
      // The result depends on the aborts and releases that were just begun. They reach the session within this tick.
      if (ifAvailable || steal) await new Promise<void>((resolve) => deps.clock.defer(resolve));
      return ifAvailable ? tryGrant(deps, ordered, options) : acquireGrant(deps, ordered, options);
    });
    if (grant !== null) await this.#inGrantOrder(grant);
    return grant;
  }

  /** Sorts grants that arrive together, because their promise chains differ in length, for example with a `signal`. */
  #inGrantOrder({ token }: Grant): Promise<void> {
    if (this.#arrived.length === 0) {
      this.#deps.clock.defer(() => {
        for (const { start } of this.#arrived.splice(0).toSorted((a, b) => a.token - b.token)) start();
      });
    }
    return new Promise((start) => this.#arrived.push({ token, start }));
  }
}

/** Returns whether `error` can end a request that the cluster has accepted. */
function endsWait(error: unknown): boolean {
  return isQuorateError(error, 'DEADLINE_EXCEEDED') || isQuorateError(error, 'CLOSED') || isLoss(error);
}
