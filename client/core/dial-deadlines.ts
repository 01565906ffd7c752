/** Decides when a deadline needs a fresh connection, because the pending ones may never respond. */

/** The time for a fresh connection's handshake, login and request, or a quarter of a long timeout. */
const LEAD_MS = 2_500;
/** The calls of a client share one dial per interval. A call with the default timeout then still has a second left. */
export const CALL_DIAL_INTERVAL_MS = 4_000;
const SLOT_MS = 100;
/** Beyond this many slots, the most distant one is dropped. */
const SLOTS_MAX = 256;

/** Returns when to dial for a wait of `timeoutMs` that ends at `deadlineAt`. The pending connections get the first half. */
export function freshDialAt(deadlineAt: number, timeoutMs: number): number {
  return deadlineAt - Math.min(timeoutMs / 2, Math.max(LEAD_MS, timeoutMs / 4));
}

/** The deadlines of the calls that wait for a connection, including `connect`. */
export class CallDeadlines {
  /** Maps the time of a dial to the latest deadline that needs it. */
  readonly #slots = new Map<number, number>();
  #allowedAt = -Infinity;

  /** Returns whether the deadline needs a dial at a new time. */
  add(deadlineAt: number, now: number): boolean {
    if (deadlineAt === Infinity) return false;
    const slot = Math.floor(freshDialAt(deadlineAt, deadlineAt - now) / SLOT_MS) * SLOT_MS;
    const known = this.#slots.get(slot);
    this.#slots.set(slot, Math.max(deadlineAt, known ?? deadlineAt));
    if (known !== undefined) return false;
    for (const [other, latest] of this.#slots) if (latest <= now) this.#slots.delete(other);
    if (this.#slots.size > SLOTS_MAX) this.#slots.delete(Math.max(...this.#slots.keys()));
    return true;
  }

  /** Returns when the calls need a newer connection than the one from `dialedAt`, or Infinity. */
  dueAt(dialedAt: number, now: number): number {
    let dueAt = Infinity;
    for (const [slot, latest] of this.#slots)
      if (slot > dialedAt && latest > Math.max(now, this.#allowedAt)) dueAt = Math.min(dueAt, slot);
    return Math.max(dueAt, this.#allowedAt);
  }

  dialed(now: number): void {
    this.#allowedAt = now + CALL_DIAL_INTERVAL_MS;
  }

  clear(): void {
    this.#slots.clear();
    this.#allowedAt = -Infinity;
  }
}
