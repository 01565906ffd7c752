/** Indexes the holders and waiters that have a duration, so that the lock table finds the due ones without a scan. */
import { Heap } from '../../lib/heap.ts';
import { DELAY_STARTING, type ExpiringEntry } from '../model/grant-entry.ts';

/** The heap is rebuilt when it has this many times more items than there are running durations. */
const STALE_FACTOR = 2;
const STALE_MIN = 64;

export class ExpiringLocks {
  #nameCount = 0;
  /** The holders whose duration has not started yet, by arrival number. */
  readonly #starting = new Map<number, ExpiringEntry>();
  /** The holders with a deadline, by arrival number. */
  readonly #running = new Map<number, ExpiringEntry>();
  /** Also has stale items, which `#running` no longer has. The first item is never stale. */
  readonly #deadlines = new Heap<ExpiringEntry>((a, b) => a.expiresAtMs - b.expiresAtMs || a.place - b.place);

  /** The number of holders and waiters. Each counts once per lock name. */
  get nameCount(): number {
    return this.#nameCount;
  }

  get hasHolders(): boolean {
    return this.#starting.size + this.#running.size > 0;
  }

  /** Whether advancing the replicated clock to `timeMs` would start or end a duration. */
  needsClusterTime(timeMs: number): boolean {
    return this.#starting.size > 0 || this.firstDue(timeMs) !== undefined;
  }

  starting(): readonly ExpiringEntry[] {
    return [...this.#starting.values()];
  }

  /** Returns the holder with the earliest deadline, if that is not after `timeMs`. */
  firstDue(timeMs: number): ExpiringEntry | undefined {
    const { first } = this.#deadlines;
    return first !== undefined && first.expiresAtMs <= timeMs ? first : undefined;
  }

  add(entry: ExpiringEntry): void {
    this.#nameCount += entry.names.length;
    if (entry.token === 0) return;
    if (entry.expiresAtMs >= DELAY_STARTING) this.#starting.set(entry.place, entry);
    else {
      this.#running.set(entry.place, entry);
      this.#deadlines.push(entry);
    }
  }

  remove(entry: ExpiringEntry): void {
    this.#nameCount -= entry.names.length;
    this.#starting.delete(entry.place);
    if (!this.#running.delete(entry.place)) return;
    const deadlines = this.#deadlines;
    const isCurrent = (item: ExpiringEntry): boolean => this.#running.get(item.place) === item;
    if (deadlines.size > STALE_FACTOR * this.#running.size + STALE_MIN) deadlines.retain(isCurrent);
    while (deadlines.first !== undefined && !isCurrent(deadlines.first)) deadlines.pop();
  }
}
