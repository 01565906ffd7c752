/**
 * Checks the keys that one request attaches to leases against the per-lease limits, before anything is written. Keys
 * that the request detaches are not subtracted, so near the limit every member may reject a request that would just
 * fit.
 */
import type { PutCommand } from '../model/command.js';
import type { Store } from './store.js';
import type { Refusal } from '../model/refusal.js';

interface Load {
  keys: number;
  bytes: number;
}

export class LeaseRoom {
  readonly #store: Store;
  /** The keys and bytes added to each lease. Allocated lazily, because most puts have no lease. */
  #loads: Map<bigint, Load> | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  add({ key, lease }: PutCommand): Refusal | undefined {
    if (lease === 0n || this.#store.live(key)?.lease === lease) return undefined;
    this.#loads ??= new Map();
    const load = this.#loads.get(lease) ?? { keys: 0, bytes: 0 };
    this.#loads.set(lease, load);
    load.keys += 1;
    load.bytes += key.length;
    return this.#store.leases.checkRoom(lease, load.keys, load.bytes);
  }
}
