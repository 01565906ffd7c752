import { invalidArgument } from '../../core/quorate-error.js';
import { describeWaits } from '../../calls/timeout-errors.js';
import { acquireGrant, type AcquireOptions, type GrantDeps, type GrantSpec, tryGrant } from './acquire.js';
import { trackNested } from '../runtime/nested-locks.js';
import type { Grant } from './grant.js';
import { assertNotHeld, inCallOrder, keysOf, type LockDeps, WAIT_HINT, warnOfSelfDeadlock } from './own-locks.js';
import { ReentrancyGuard } from './reentrancy-guard.js';
import { type LockCallback, type RunOptions, runUnder, type TryRunResult, tryRunUnder } from './run-under.js';

/** How a read-write lock is held: `read` is shared with other readers, and `write` is exclusive. */
export type RwMode = 'read' | 'write';

/** A distributed read-write lock: many readers or one writer. Waiters of equal priority are served in arrival order. */
export class RwLock {
  static {
    describeWaits(this, 'rwLock', { read: 0, write: 0, run: 2, tryRun: 2 }, (self) => self.#deps);
  }

  readonly #deps: LockDeps;
  readonly #name: Buffer;
  readonly #reentrancy = new ReentrancyGuard(
    `this RwLock object already holds the lock or waits for it: release it first, or use another object of the same name. ${WAIT_HINT}`,
  );

  /** @internal */
  constructor(deps: LockDeps, name: Buffer) {
    this.#deps = deps;
    this.#name = name;
  }

  /**
   * Waits for a shared lock. Rejects as {@link Mutex.acquire} does, with GRANT_OWNED if this object holds or awaits the
   * write lock.
   */
  read(options: AcquireOptions = {}): Promise<Grant> {
    return this.#acquireWith(acquireGrant, 'read', options);
  }

  /**
   * Waits for the exclusive lock. Rejects as {@link Mutex.acquire} does, with GRANT_OWNED if this object holds or
   * awaits either lock: a read lock cannot be upgraded.
   */
  write(options: AcquireOptions = {}): Promise<Grant> {
    return this.#acquireWith(acquireGrant, 'write', options);
  }

  /**
   * Acquires the lock in `mode`, runs `body`, and releases the lock when `body` has settled. Rejects as
   * {@link Mutex.run} does.
   *
   * @deprecated Use `read` or `write`. `client.locks.request` with `mode: 'shared'` also takes a callback, but is another
   * lock: it does not exclude a `rwLock` of the same name, so hold both while you migrate.
   */
  run<Result>(mode: RwMode, body: LockCallback<Result>, options: RunOptions = {}): Promise<Result> {
    return runUnder(this.#deps, { keys: this.#keys, body, options }, (own) =>
      this.#acquireWith(acquireGrant, mode, own),
    );
  }

  /**
   * Like {@link RwLock.run}, but skips `body` instead of waiting if the lock has a conflicting holder or waiters.
   * @deprecated Use `client.locks.request` with `ifAvailable`, and migrate as {@link RwLock.run} describes.
   */
  tryRun<Result>(mode: RwMode, body: LockCallback<Result>, options: RunOptions = {}): Promise<TryRunResult<Result>> {
    return tryRunUnder(this.#deps, { keys: this.#keys, body, options }, (own) =>
      this.#acquireWith(tryGrant, mode, own),
    );
  }

  #acquireWith<Result extends Grant | null>(
    acquire: (deps: GrantDeps, spec: GrantSpec, options: AcquireOptions) => Promise<Result>,
    mode: RwMode,
    options: AcquireOptions,
  ): Promise<Result> {
    if (mode !== 'read' && mode !== 'write')
      return Promise.reject(invalidArgument(`mode must be 'read' or 'write', not ${String(mode)}`));
    const spec = { target: 'rwLock', names: [this.#name], mode: mode === 'read' ? 'shared' : 'exclusive' } as const;
    if (this.#deps.waitForOwnLocks === true) {
      const acquiring = inCallOrder(this.#deps, spec, (ordered) => acquire(this.#deps, ordered, options));
      return trackNested(this.#deps.clock, warnOfSelfDeadlock(this.#deps, spec, acquiring));
    }
    return this.#reentrancy.take(spec.mode, () => {
      // Even a nested read would deadlock if a writer queued in between.
      assertNotHeld(this.#deps, spec);
      return trackNested(this.#deps.clock, acquire(this.#deps, spec, options));
    });
  }

  get #keys(): readonly string[] {
    return keysOf([this.#name]);
  }
}
