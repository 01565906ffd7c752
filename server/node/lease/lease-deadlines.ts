/**
 * Lease expiry times on the leader's clock, in a min-heap. A renewal only updates the lease's deadline, so it takes
 * constant time. The heap position is corrected when the old deadline comes up.
 */
import { Heap } from '../../lib/heap.ts';

/** The heap is purged of removed leases when it exceeds STALE_FACTOR entries per live lease, plus STALE_FREE. */
const STALE_FACTOR = 2;
const STALE_FREE = 1_000;

export interface TimedLease {
  readonly id: bigint;
  /** When the lease expires, in monotonic milliseconds. It never decreases. */
  deadline: number;
  /** The expiry time that clients see. It omits renewals that await a quorum, which a new leader might not honor. */
  confirmedDeadline: number;
  /** Time of the last renewal in monotonic milliseconds, or undefined if there was none under this leader. */
  renewedAt: number | undefined;
  /** Address of the client that last renewed the lease. */
  renewedBy: string;
  /** Whether the last renewal came after more than half of the TTL. */
  wasLate: boolean;
  /** The lease's sort key in the heap. It is later than `deadline` only while the lease waits after an outage. */
  heapAt: number;
  isGone: boolean;
}

export class LeaseDeadlines {
  readonly #byId = new Map<bigint, TimedLease>();
  readonly #heap = new Heap<TimedLease>((a, b) => a.heapAt - b.heapAt);

  get size(): number {
    return this.#byId.size;
  }

  get(id: bigint): TimedLease | undefined {
    return this.#byId.get(id);
  }

  all(): IterableIterator<TimedLease> {
    return this.#byId.values();
  }

  add(id: bigint, deadline: number): TimedLease {
    const timed = {
      id,
      deadline,
      confirmedDeadline: deadline,
      renewedAt: undefined,
      renewedBy: '',
      wasLate: false,
      heapAt: deadline,
      isGone: false,
    };
    this.#byId.set(id, timed);
    this.#heap.push(timed);
    return timed;
  }

  /** Removes a lease lazily: its heap entry stays until it comes due or the heap is purged. */
  remove(id: bigint): void {
    const timed = this.#byId.get(id);
    if (timed === undefined) return;
    timed.isGone = true;
    this.#byId.delete(id);
    if (this.#heap.size > STALE_FACTOR * this.#byId.size + STALE_FREE) {
      this.#heap.retain(({ isGone }) => !isGone);
    }
  }

  /** Whether `takeDue` might find an expired lease. */
  mayBeDue(now: number): boolean {
    const { first } = this.#heap;
    return first !== undefined && first.heapAt <= now;
  }

  /**
   * Pops up to `max` expired leases, examining at most `steps` heap entries. `get` still finds the popped leases. The
   * caller must `requeue` those that it does not remove.
   */
  takeDue(now: number, max: number, steps: number): readonly TimedLease[] {
    const due: TimedLease[] = [];
    for (let step = 0; step < steps && due.length < max && this.mayBeDue(now); step += 1) {
      const timed = this.#heap.pop();
      if (timed === undefined || timed.isGone) continue;
      if (timed.deadline <= now) due.push(timed);
      else this.requeue(timed);
    }
    return due;
  }

  requeue(timed: TimedLease, at = timed.deadline): void {
    timed.heapAt = at;
    this.#heap.push(timed);
  }
}
