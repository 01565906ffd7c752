import { acquireGrant, type AcquireOptions, type GrantPorts } from '../grant/acquire.js';
import type { Grant } from '../grant/grant.js';
import { OwnGrants } from './own-grants.js';

/** A distributed read-write lock: many readers or one writer. Waiters of equal priority are served in arrival order. */
export class RwLock {
  readonly #ports: GrantPorts;
  readonly #name: Buffer;
  readonly #own = new OwnGrants(
    'this RwLock object already holds the lock or waits for it: release it first, or use another object of the same name',
  );

  /** @internal */
  constructor(ports: GrantPorts, name: Buffer) {
    this.#ports = ports;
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
    return this.#own.take(mode, () => acquireGrant(this.#ports, spec, options));
  }
}
