/** Which keys hang on which lease in a history that somebody else has made. etcd lets a lease have more than its end may delete here. */
import type { ByteString } from '../../lib/bytes.js';
import { LargeMap } from '../../lib/large-map.js';
import { LeaseTable } from './lease-table.js';

const NONE = 0n;

export class LeasedKeys {
  readonly #table = new LeaseTable();
  readonly #leaseOf = new LargeMap<ByteString, bigint>();

  /** The key names `lease` from now on, 0n for none. False: the lease is full, and the key has none. */
  hang(key: ByteString, lease: bigint): boolean {
    const before = this.#leaseOf.get(key) ?? NONE;
    if (lease === before) return true;
    const hasRoom = lease === NONE || this.#table.checkRoom(lease, 1, key.length) === undefined;
    const after = hasRoom ? lease : NONE;
    this.#table.move(key, before, after);
    if (after === NONE) this.#leaseOf.delete(key);
    else this.#leaseOf.set(key, after);
    return hasRoom;
  }
}
