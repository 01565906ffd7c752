import { describeWaits } from '../../calls/timeout-errors.ts';
import { acquireGrant, type AcquireOptions } from './acquire.ts';
import { trackNested } from '../supervision/nested-locks.ts';
import type { Grant } from './grant.ts';
import { inCallOrder, type LockDeps, WAIT_HINT } from './self-waits.ts';
import { ReentrancyGuard } from './reentrancy-guard.ts';

/**
 * A distributed read-write lock: many readers or one writer. Waiters of equal priority are served in arrival order.
 * Read-write locks have their own names, as semaphores do.
 */
export class RwLock {
  static {
    describeWaits(this, 'rwLock', { read: 0, write: 0 }, (self) => self.#deps);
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
    return this.#acquire('shared', options);
  }

  /**
   * Waits for the exclusive lock. Rejects as {@link Mutex.acquire} does, with GRANT_OWNED if this object holds or
   * awaits either lock: a read lock cannot be upgraded.
   */
  write(options: AcquireOptions = {}): Promise<Grant> {
    return this.#acquire('exclusive', options);
  }

  #acquire(mode: 'shared' | 'exclusive', options: AcquireOptions): Promise<Grant> {
    const spec = { target: 'rwLock', names: [this.#name], mode } as const;
    if (this.#deps.waitForOwnLocks === true) {
      const acquiring = inCallOrder(this.#deps, spec, (ordered) => acquireGrant(this.#deps, ordered, options));
      return trackNested(this.#deps.clock, acquiring);
    }
    return this.#reentrancy.take(mode, () => trackNested(this.#deps.clock, acquireGrant(this.#deps, spec, options)));
  }
}
