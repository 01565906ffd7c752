/** The leases that a run's clients believe they hold, and the keys that they attached. It may be stale. */
import type { Random } from '../../../../server/lib/random.ts';
import { chance, pick } from './draw.ts';

export interface HeldLease {
  readonly id: string;
  readonly ttlMs: number;
  /** When the client sent the last successful grant or keepalive. */
  sentMs: number;
}

const KEYS_REMEMBERED = 30;
const LOST_REMEMBERED = 10;

export class HeldLeases {
  readonly #held = new Map<string, HeldLease>();
  #lost: string[] = [];
  #keys: string[] = [];

  get size(): number {
    return this.#held.size;
  }

  has(lease: HeldLease): boolean {
    return this.#held.get(lease.id) === lease;
  }

  add(lease: HeldLease): void {
    this.#held.set(lease.id, lease);
  }

  lose(lease: HeldLease): void {
    if (this.has(lease)) this.loseId(lease.id);
  }

  loseId(id: string): void {
    if (this.#held.delete(id)) this.#lost = [...this.#lost, id].slice(-LOST_REMEMBERED);
  }

  /** Returns the ID of a held lease or, sometimes, of one that was lost or never existed. It never returns '0'. */
  any(random: Random): string {
    const ids = chance(random, 15) ? [...this.#lost, '99'] : [...this.#held.keys()];
    return ids.length === 0 ? '99' : pick(random, ids);
  }

  attached(key: string): void {
    this.#keys = [...this.#keys, key].slice(-KEYS_REMEMBERED);
  }

  /** Returns a random key that is or was attached to a lease. */
  anyKey(random: Random): string | undefined {
    return this.#keys.length === 0 ? undefined : pick(random, this.#keys);
  }
}
