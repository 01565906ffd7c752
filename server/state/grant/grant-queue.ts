/**
 * The holders and waiters of one lock name.
 *
 * Invariants: the holders are either one exclusive entry, or shared entries whose weights fit the capacity. Waiters are
 * granted strictly in queue order.
 */
import { assert } from '../../../common/assert.ts';
import { countLeading } from '../../lib/binary-search.ts';
import { compareWaiters, type GrantEntry, type AcquireRequest, hasToken, isHeld } from '../model/grant-entry.ts';

export class GrantQueue {
  readonly #granted: GrantEntry[] = [];
  readonly #waiting: GrantEntry[] = [];
  /** For each owner ID, the number of its holders and waiters of this lock, and how many of them are exclusive. */
  readonly #owners = new Map<string, { entries: number; exclusive: number }>();
  #shared = 0;
  #capacity = 0;
  /** The sum of the holders' weights. */
  #taken = 0;

  get size(): number {
    return this.#granted.length + this.#waiting.length;
  }
  /** The holders in fencing token order, including lost holders that still block the lock during their lock-delay. */
  get granted(): readonly GrantEntry[] {
    return this.#granted;
  }
  get firstHolder(): GrantEntry | undefined {
    return this.#granted[0];
  }
  /** The waiters, in the order in which they will be granted. */
  get waiting(): readonly GrantEntry[] {
    return this.#waiting;
  }
  /** The cluster time at which the oldest holder, even one in its lock-delay, got the lock, if there is a holder. */
  get heldSinceMs(): number | undefined {
    return this.firstHolder?.grantedMs;
  }
  get first(): GrantEntry | undefined {
    return this.#waiting[0];
  }

  /** Returns the current holder that owns the fencing token, if any. */
  held(token: number): GrantEntry | undefined {
    const entry = this.#granted[this.#holderIndex(token)];
    return entry !== undefined && isHeld(entry) && hasToken(entry, token) ? entry : undefined;
  }

  /** The semaphore capacity that the shared holders and waiters declare, or undefined while there are none. */
  get capacity(): number | undefined {
    return this.#shared === 0 ? undefined : this.#capacity;
  }

  /** Whether the request could wait for a holder or waiter with the same owner ID, and so deadlock with itself. */
  wouldSelfDeadlock({ owner, mode }: AcquireRequest): boolean {
    const own = this.#owners.get(owner);
    return own !== undefined && (mode === 'exclusive' || own.exclusive > 0);
  }

  /** Whether `entry` can get the lock now: no waiter is ahead of it and it is compatible with the holders. */
  hasRoom(entry: GrantEntry): boolean {
    return this.#indexOf(entry) === 0 && this.#fits(entry);
  }

  /**
   * Returns the lowest unused permit numbers of a semaphore, one per requested permit. Empty for an exclusive request,
   * and for a shared lock without a permit limit.
   */
  freeSlots({ mode, weight, capacity }: GrantEntry): readonly number[] {
    if (mode === 'exclusive' || capacity === 0) return [];
    const taken = new Set(this.#granted.flatMap(({ slots }) => slots));
    const free: number[] = [];
    for (let slot = 0; free.length < weight; slot += 1) if (!taken.has(slot)) free.push(slot);
    return free;
  }

  add(entry: GrantEntry): void {
    this.#count(entry, 1);
    if (entry.token > 0) this.#granted.splice(this.#holderIndex(entry.token) + 1, 0, entry);
    else this.#waiting.splice(this.#indexOf(entry), 0, entry);
  }

  remove(entry: GrantEntry): void {
    this.#count(entry, -1);
    const list = entry.token > 0 ? this.#granted : this.#waiting;
    const index = entry.token > 0 ? this.#holderIndex(entry.token) : this.#indexOf(entry);
    assert(list[index]?.place === entry.place, 'removed grant entry is not in its queue', { place: entry.place });
    // V8 removes the first element without moving the others.
    if (index === 0) list.shift();
    else list.splice(index, 1);
  }

  #fits({ mode, weight, capacity }: GrantEntry): boolean {
    if (mode === 'exclusive') return this.#granted.length === 0;
    if (this.firstHolder?.mode === 'exclusive') return false;
    return capacity === 0 || this.#taken + weight <= capacity;
  }

  /** Returns the index of the last holder whose first token is at most `token`, or -1 (binary search). */
  #holderIndex(token: number): number {
    return countLeading(this.#granted.length, (at) => (this.#granted[at] as GrantEntry).token <= token) - 1;
  }

  /** Returns the index that the entry has, or would have, among the waiters (binary search). */
  #indexOf(entry: GrantEntry): number {
    return countLeading(this.#waiting.length, (at) => compareWaiters(this.#waiting[at] as GrantEntry, entry) < 0);
  }

  #count({ owner, mode, capacity, barsUntilMs, token, weight }: GrantEntry, by: 1 | -1): void {
    if (token > 0) this.#taken += by * weight;
    if (mode === 'shared') {
      this.#shared += by;
      this.#capacity = capacity;
    }
    if (owner === '' || barsUntilMs > 0) return;
    const own = this.#owners.get(owner) ?? { entries: 0, exclusive: 0 };
    own.entries += by;
    if (mode === 'exclusive') own.exclusive += by;
    if (own.entries === 0) this.#owners.delete(owner);
    else this.#owners.set(owner, own);
  }
}
