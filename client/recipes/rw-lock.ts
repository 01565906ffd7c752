/** Many that read, or one that writes. Who came first goes first, so nobody waits for ever. */
import { acquireGrant, type AcquireOptions, type GrantPorts } from '../grant/acquire.js';
import type { Grant } from '../grant/grant.js';
import { OwnGrants } from './own-grants.js';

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

  /** Beside others that read. Rejects as `Mutex.acquire` does; GRANT_OWNED: this object waits to write, or does. */
  read(options: AcquireOptions = {}): Promise<Grant> {
    return this.#acquire('shared', options);
  }

  /** Alone. GRANT_OWNED: this object has the lock, or waits for it; a reader does not become a writer. */
  write(options: AcquireOptions = {}): Promise<Grant> {
    return this.#acquire('exclusive', options);
  }

  #acquire(mode: 'shared' | 'exclusive', options: AcquireOptions): Promise<Grant> {
    const value = Buffer.alloc(0);
    const wanted = { target: 'rwLock', names: [this.#name], mode, weight: 1, capacity: 0, value } as const;
    return this.#own.take(mode, () => acquireGrant(this.#ports, wanted, options));
  }
}
