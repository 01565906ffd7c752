/** Tracks the lease of each key while a backup is restored. etcd allows more keys on one lease than Quorate does. */
import type { ByteString } from '../../lib/bytes.ts';
import { LargeMap } from '../../lib/large-map.ts';
import { LeaseTable } from './lease-table.ts';

const NONE = 0n;

export class LeasedKeys {
  readonly #table = new LeaseTable();
  readonly #leaseOf = new LargeMap<ByteString, bigint>();

  /** Attaches `key` to `lease` (0n for none). If that exceeds the lease's key limits, detaches it and returns false. */
  attach(key: ByteString, lease: bigint): boolean {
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
