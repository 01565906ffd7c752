import { timeLeft } from '../../calls/waiting.ts';
import { checkMs } from '../../core/numbers.ts';
import { describeTimeouts, describeWaits } from '../../calls/timeout-errors.ts';
import { checkOptions, type NamesOf } from '../../core/option-names.ts';
import { invalidArgument, isQuorateError } from '../../core/quorate-error.ts';
import { randomId } from '../../lib/random.ts';
import { trackNested } from '../supervision/nested-locks.ts';
import {
  ACQUIRE_OPTIONS,
  acquireGrant,
  type AcquireHooks,
  type AcquireOptions,
  type GrantDeps,
  tryGrant,
  type GrantSpec,
} from './acquire.ts';
import { ExpiringAcquire } from './expiring/acquire-expiring.ts';
import { attachGrant } from './expiring/attach.ts';
import {
  checkNoLeaseOptions,
  checkOwner,
  durationOf,
  type ExpiryOptions,
  isExpiring,
} from './expiring/expiry-options.ts';
import type { Grant } from './grant.ts';
import type { GrantKind } from './grant-trace.ts';
import { keysToRead } from './grant-values.ts';
import { CachedLock } from './cached-lock.ts';
import { assertNotHeld, inCallOrder, keysOf, type LockDeps, WAIT_HINT, warnOfSelfDeadlock } from './self-waits.ts';
import type { ExtendLockOptions } from './expiring/expiring-locks.ts';
import { ReentrancyGuard } from './reentrancy-guard.ts';
import { LocalAcquireQueue } from './local-acquire-queue.ts';
import {
  type LockCallback,
  optionsRefusal,
  RUN_OPTIONS,
  type RunOptions,
  runUnder,
  type TryRunResult,
  tryRunUnder,
} from './run-under.ts';

/** Options of `client.mutex`. */
export interface MutexOptions {
  /**
   * Caches the lock for this many milliseconds after a release, so that this object can acquire it again without a
   * request. The cache is dropped as soon as another client waits for the lock, but `tryAcquire` elsewhere finds the
   * lock held. Default: 0, no caching.
   */
  readonly keepFor?: number;
}

const MUTEX_OPTIONS: NamesOf<MutexOptions> = { keepFor: true };
const EXPIRY_OPTIONS: NamesOf<ExpiryOptions> = { duration: true, owner: true };
const LOCK_OPTIONS = { ...ACQUIRE_OPTIONS, ...EXPIRY_OPTIONS };
const LOCK_RUN_OPTIONS = { ...RUN_OPTIONS, ...EXPIRY_OPTIONS };
const OWNER_WORDS = 4;

/**
 * Marks the options with which `run` and `tryRun` call the public acquire methods. Such a lock ends with its callback, so
 * only a call from inside that callback can deadlock with it.
 */
const HAS_CALLBACK = Symbol('has callback');

function forCallback(options: AcquireOptions): AcquireOptions & { readonly [HAS_CALLBACK]: true } {
  return { ...options, [HAS_CALLBACK]: true };
}

/**
 * A distributed exclusive lock on one name, or on several names at once. It is not reentrant. To run a callback under
 * one lock, prefer `client.locks.request`.
 *
 * @example
 * ```ts
 * await using lock = await client.mutex('report').acquire();
 * await client.txn().require(lock).then(put('report/state', 'done')).commit();
 * ```
 */
export class Mutex {
  static {
    describeWaits(this, 'mutex', { acquire: 0, tryAcquire: 0, run: 1, tryRun: 1 }, (self) => self.#deps);
    describeTimeouts(this, 'mutex', { attach: 0 }, (self) => self.#deps);
  }

  readonly #deps: LockDeps;
  readonly #spec: GrantSpec;
  readonly #reentrancy = new ReentrancyGuard(
    `this Mutex object already holds the lock or waits for it through acquire(): release it first, use run(), or use another object of the same name. ${WAIT_HINT}`,
  );
  readonly #waitsForOwn: boolean;
  /** Set if concurrent calls wait inside the process. */
  readonly #queue: LocalAcquireQueue | undefined;
  readonly #cache: CachedLock | undefined;

  /** @internal */
  constructor(deps: LockDeps, names: readonly Buffer[], options: MutexOptions = {}, target: GrantKind = 'mutex') {
    checkOptions('client.mutex', options, MUTEX_OPTIONS);
    const { keepFor = 0 } = options;
    if (keepFor !== 0) checkMs('keepFor', keepFor);
    this.#deps = deps;
    this.#waitsForOwn = deps.waitForOwnLocks === true && target === 'mutex';
    this.#queue = keepFor > 0 ? new LocalAcquireQueue(deps) : undefined;
    const sorted = names.toSorted((a, b) => a.compare(b)).filter((name, place, all) => !all[place - 1]?.equals(name));
    const spec = { target, names: sorted, mode: 'exclusive' } as const;
    const cache = keepFor > 0 ? new CachedLock(deps, keepFor) : undefined;
    this.#cache = cache;
    this.#spec = cache === undefined ? spec : { ...spec, keep: (grant, options) => cache.keep(grant, options) };
  }

  /**
   * Waits for the lock, even through an outage of the cluster.
   *
   * Rejects with GRANT_OWNED inside a `run` of the same lock, or if an earlier `acquire` of this object holds or awaits
   * the lock, unless the client has `waitForOwnLocks`. Rejects with LEASE_LOST or GRANT_LOST if the given `lease`
   * ends, or with DEADLINE_EXCEEDED or CANCELED. For a lock that expires, see {@link ExpiryOptions}.
   */
  async acquire(options: AcquireOptions & ExpiryOptions = {}): Promise<Grant> {
    checkOptions('mutex.acquire', options, LOCK_OPTIONS);
    if (isExpiring(options)) return this.#acquireExpiring(acquireGrant, options);
    return this.#acquireWith(acquireGrant, options);
  }

  /** Resolves with null instead of waiting if the lock is held or has waiters. Otherwise like {@link Mutex.acquire}. */
  async tryAcquire(options: AcquireOptions & ExpiryOptions = {}): Promise<Grant | null> {
    checkOptions('mutex.tryAcquire', options, LOCK_OPTIONS);
    if (!isExpiring(options)) {
      if (this.#queue?.isBusy !== true) return this.#acquireWith(tryGrant, options);
      this.#assertNoSelfDeadlock();
      return null;
    }
    try {
      return await this.#acquireExpiring(tryGrant, options);
    } catch (error) {
      if (isQuorateError(error, 'GRANT_OWNED')) return null;
      throw error;
    }
  }

  /**
   * Acquires the lock, runs `body`, and releases the lock when `body` has settled. Concurrent calls take turns. An error
   * from `body` takes precedence over a failed release. Rejects as {@link Mutex.acquire} does, or with GRANT_LOST if the
   * lock was lost meanwhile. An error has the outcome `notApplied` only if `body` never started.
   */
  run<Result>(body: LockCallback<Result>, options: RunOptions & ExpiryOptions = {}): Promise<Result> {
    return (
      this.#refusal('mutex.run', options) ??
      runUnder(this.#deps, { keys: this.keys, body, options }, (own) => this.acquire(forCallback(own)))
    );
  }

  /**
   * Like {@link Mutex.run}, but skips `body` instead of waiting if the lock has a holder or waiters, even in this process.
   *
   * @example
   * const { acquired } = await client.mutex('cache/refresh').tryRun(() => refreshCache(), { timeout: 5_000 });
   */
  tryRun<Result>(body: LockCallback<Result>, options: RunOptions & ExpiryOptions = {}): Promise<TryRunResult<Result>> {
    return (
      this.#refusal('mutex.tryRun', options) ??
      tryRunUnder(this.#deps, { keys: this.keys, body, options }, (own) => this.tryAcquire(forCallback(own)))
    );
  }

  /**
   * Extends the expiring lock that `owner` holds, as `extendLock` does, and returns a handle of it. Returns null if that owner
   * does not hold the lock. Any process can call it, to fence writes with the lock and to release it. A client that
   * already has a valid handle gets the same object. The client's default timeout applies.
   *
   * @throws INVALID_ARGUMENT, DEADLINE_EXCEEDED, PERMISSION_DENIED, GRANT_LOST if `duration` is shorter than a round trip, or
   * UNSUPPORTED on etcd.
   * @example
   * ```ts
   * const lock = await client.mutex('order/42').attach({ owner: 'checkout-17', duration: 30_000 });
   * if (lock !== null) await client.txn().require(lock).then(put('order/42/state', 'paid'), lock.releaseOp()).commit();
   * ```
   */
  attach(options: ExtendLockOptions): Promise<Grant | null> {
    return attachGrant(this.#deps, this.#spec.names, options);
  }

  /** @internal Acquires the lock for `once`. */
  async acquireToRun(options: AcquireOptions, hooks?: AcquireHooks): Promise<Grant> {
    return this.#acquireWith(acquireGrant, options, hooks);
  }

  #refusal(method: string, options: RunOptions): Promise<never> | undefined {
    const refusal = optionsRefusal(method, options, LOCK_RUN_OPTIONS);
    // A cached lock needs no request.
    return refusal ?? (this.#cache === undefined ? this.#deps.admission.refusal(options) : undefined);
  }

  #assertNoSelfDeadlock(): void {
    if (this.#waitsForOwn) return;
    assertNotHeld(this.#deps, this.#spec);
    this.#reentrancy.assertFree('exclusive');
  }

  #acquireWith<Result extends Grant | null>(
    acquire: (deps: GrantDeps, spec: GrantSpec, options: AcquireOptions) => Promise<Result>,
    options: AcquireOptions,
    hooks?: AcquireHooks,
  ): Promise<Result | Grant> {
    const spec: GrantSpec = { ...this.#spec, ...hooks };
    // Copy the options, because they are read again later and the caller may mutate them.
    const copy = { ...options };
    if (copy.read !== undefined) copy.read = keysToRead(copy.read);
    const take = async (own: AcquireOptions): Promise<Result | Grant> => {
      if (this.#cache === undefined || own.read === undefined)
        return (await this.#cache?.take(own)) ?? acquire(this.#deps, spec, own);
      // The read of a cached lock uses some of the timeout.
      checkMs('timeout', own.timeout ?? Infinity);
      const left = timeLeft(this.#deps.clock, own, 1);
      return (
        (await this.#cache.take(own)) ?? acquire(this.#deps, spec, { ...own, timeout: left().timeout ?? Infinity })
      );
    };
    if (this.#waitsForOwn) {
      const acquiring =
        this.#queue?.take(take, copy) ?? inCallOrder(this.#deps, spec, (ordered) => acquire(this.#deps, ordered, copy));
      return this.#track(warnOfSelfDeadlock(this.#deps, spec, acquiring));
    }
    this.#assertNoSelfDeadlock();
    const takeInTurn = (): Promise<Result | Grant> => this.#queue?.take(take, copy) ?? take(copy);
    return this.#track(HAS_CALLBACK in options ? takeInTurn() : this.#reentrancy.take('exclusive', takeInTurn));
  }

  /** An expiring lock belongs to its owner ID, so neither this object nor an enclosing callback keeps track of it. */
  #acquireExpiring<Result extends Grant | null>(
    acquire: (deps: GrantDeps, spec: GrantSpec, options: AcquireOptions) => Promise<Result>,
    { duration, owner = randomId(this.#deps.random, OWNER_WORDS), ...options }: AcquireOptions & ExpiryOptions,
  ): Promise<Result> {
    const deps = this.#deps;
    if (this.#cache !== undefined) throw invalidArgument('"duration" cannot be used on a mutex with "keepFor"');
    checkNoLeaseOptions(options);
    checkOwner(owner);
    const expiry = { owner, durationMs: durationOf(duration) };
    const spec: GrantSpec = {
      ...this.#spec,
      expiry,
      attempts: (call, terms) => new ExpiringAcquire(deps, call, expiry).run(terms),
    };
    if (this.#waitsForOwn)
      return warnOfSelfDeadlock(
        deps,
        spec,
        inCallOrder(deps, spec, (ordered) => acquire(deps, ordered, options)),
      );
    assertNotHeld(deps, spec);
    return acquire(deps, spec, options);
  }

  /** A schedule or feed runs independently of the callback that has started it. */
  #track<Result extends Grant | null>(acquiring: Promise<Result>): Promise<Result> {
    const { target } = this.#spec;
    return target === 'cron' || target === 'feed' ? acquiring : trackNested(this.#deps.clock, acquiring);
  }

  /** @internal */
  get keys(): readonly string[] {
    return keysOf(this.#spec.names);
  }
}
