/**
 * A timer wheel tracks many deadlines without one timer each. Entries are grouped in slots of SLOT_MS, so adding and
 * removing take constant time. An entry expires at its deadline or at most one slot later.
 */
export const SLOT_MS = 4;

/** An item with a deadline, linked to the other items of its slot. It is in at most one DeadlineWheel. */
export class WheelEntry {
  /** Must be set before the entry is added to a wheel, and must not change until it is removed. */
  deadlineAt = Infinity;
  previous: WheelEntry = this;
  next: WheelEntry = this;
}

export class DeadlineWheel<Entry extends WheelEntry> {
  /** Groups entries by deadline: maps `ceil(deadlineAt / SLOT_MS)` to the sentinel node of a circular list. */
  readonly #slots = new Map<number, WheelEntry>();
  #earliest = Infinity;

  /** The number of non-empty slots, which determines the memory that the wheel uses. */
  get slots(): number {
    return this.#slots.size;
  }

  add(entry: Entry): void {
    if (entry.deadlineAt === Infinity) return;
    const slot = getSlot(entry);
    let head = this.#slots.get(slot);
    if (head === undefined) {
      head = new WheelEntry();
      this.#slots.set(slot, head);
      if (slot < this.#earliest) this.#earliest = slot;
    }
    entry.previous = head.previous;
    entry.next = head;
    head.previous.next = entry;
    head.previous = entry;
  }

  /** Removes the entry. Does nothing if the entry is not in the wheel. */
  remove(entry: Entry): void {
    const { previous, next } = entry;
    previous.next = next;
    next.previous = previous;
    entry.previous = entry;
    entry.next = entry;
    // Delete the slot if only its sentinel node is left.
    if (previous === next && next !== entry) this.#slots.delete(getSlot(entry));
  }

  /** Removes and returns all expired entries, earliest deadline first. */
  takeExpired(now: number): readonly Entry[] {
    const expired: Entry[] = [];
    const last = Math.floor(now / SLOT_MS);
    if (last < this.#earliest) return expired;
    this.#earliest = Infinity;
    for (const [slot, head] of this.#slots) {
      if (slot <= last) {
        this.#slots.delete(slot);
        this.#empty(head, expired);
      } else if (slot < this.#earliest) {
        this.#earliest = slot;
      }
    }
    return expired.sort((a, b) => a.deadlineAt - b.deadlineAt);
  }

  /** When to call `takeExpired` next, or Infinity if the wheel is empty. Removals can make this too early. */
  get nextAt(): number {
    return this.#earliest * SLOT_MS;
  }

  #empty(head: WheelEntry, into: Entry[]): void {
    while (head.next !== head) {
      const entry = head.next as Entry;
      this.remove(entry);
      into.push(entry);
    }
  }
}

function getSlot({ deadlineAt }: WheelEntry): number {
  return Math.ceil(deadlineAt / SLOT_MS);
}
