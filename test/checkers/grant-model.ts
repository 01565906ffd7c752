/**
 * A deliberately naive reference model of grants: one list of attempts, searched linearly. It keeps no queues or
 * indexes, and recomputes from the whole list which attempt to grant next.
 */
import type { GrantEntry, AcquireRequest } from '../../server/state/model/grant-entry.js';

export interface ModelEntry {
  readonly wish: AcquireRequest;
  readonly place: number;
  isFirst: boolean;
  token: number;
  slots: readonly number[];
  barsUntilMs: number;
  /** For a lost grant, the number of cluster time entries since the loss. The second one starts the lock-delay. */
  timesTold: number;
  value: string;
}

export class GrantModel {
  entries: ModelEntry[] = [];
  lastPlace: number;
  lastToken: number;

  constructor(last = 0) {
    this.lastPlace = last;
    this.lastToken = last;
  }

  /** Returns the attempt's entry, or 'taken' if the attempt cannot be granted now and may not wait. */
  acquire(wish: AcquireRequest, mayWait: boolean): ModelEntry | 'taken' {
    const known = this.living(wish.attempt);
    if (known !== undefined) return known;
    const entry: ModelEntry = {
      wish,
      place: this.lastPlace + 1,
      isFirst: false,
      token: 0,
      slots: [],
      barsUntilMs: 0,
      timesTold: 0,
      value: wish.value,
    };
    this.entries.push(entry);
    if (!mayWait && !this.mayBeGranted(entry)) {
      this.entries.pop();
      return 'taken';
    }
    this.lastPlace += 1;
    this.settle();
    return entry;
  }

  release(attempt: string, to: string): boolean {
    const entry = this.living(attempt);
    if (entry === undefined) return false;
    const next = this.living(to);
    if (next !== undefined) next.isFirst = true;
    this.end(entry, false);
    this.settle();
    return true;
  }

  force(token: number): void {
    const entry = this.holder(token);
    if (entry !== undefined) this.end(entry, true);
    this.settle();
  }

  /** Ends all attempts on these leases, and only then grants waiters. */
  endLeases(leases: readonly bigint[], isLoss: boolean): void {
    for (const entry of this.entries.filter((one) => leases.includes(one.wish.lease) && one.barsUntilMs === 0)) {
      this.end(entry, isLoss);
    }
    this.settle();
  }

  advance(timeMs: number): void {
    for (const entry of this.entries.filter(({ barsUntilMs }) => barsUntilMs > 0)) {
      entry.timesTold += 1;
      if (entry.timesTold === 1) entry.barsUntilMs = Number.MAX_SAFE_INTEGER - 1;
      if (entry.timesTold === 2) entry.barsUntilMs = timeMs + entry.wish.lockDelayMs;
    }
    this.entries = this.entries.filter(({ barsUntilMs }) => barsUntilMs === 0 || barsUntilMs > timeMs);
    this.settle();
  }

  living(attempt: string): ModelEntry | undefined {
    return this.entries.find(({ wish, barsUntilMs }) => wish.attempt === attempt && barsUntilMs === 0);
  }

  /** Returns the current holder whose token range includes `token`. */
  holder(token: number): ModelEntry | undefined {
    const own = ({ token: first, wish, barsUntilMs }: ModelEntry): boolean =>
      first > 0 && barsUntilMs === 0 && token - first >= 0 && token - first < wish.tokens;
    return this.entries.find(own);
  }

  of(name: string): readonly ModelEntry[] {
    return this.entries.filter(({ wish }) => wish.names.includes(name));
  }

  /** Grants every waiter that can be granted, in queue order. */
  private settle(): void {
    for (;;) {
      const candidates = this.entries.filter((entry) => entry.token === 0 && this.mayBeGranted(entry));
      const next = candidates.find((one) => candidates.every((other) => other === one || comesBefore(one, other)));
      if (next === undefined) return;
      const [name = ''] = next.wish.names;
      next.slots = this.slotsFor(next, name);
      next.token = this.lastToken + 1;
      this.lastToken += next.wish.tokens;
    }
  }

  private mayBeGranted(entry: ModelEntry): boolean {
    return entry.wish.names.every((name) => {
      const others = this.of(name).filter((other) => other !== entry);
      if (others.some((other) => other.token === 0 && comesBefore(other, entry))) return false;
      const granted = others.filter((other) => other.token > 0);
      if (granted.length === 0) return true;
      if (entry.wish.mode === 'exclusive' || granted.some(({ wish }) => wish.mode === 'exclusive')) return false;
      const taken = granted.reduce((sum, { wish }) => sum + wish.weight, 0);
      return entry.wish.capacity === 0 || taken + entry.wish.weight <= entry.wish.capacity;
    });
  }

  private slotsFor({ wish }: ModelEntry, name: string): readonly number[] {
    if (wish.mode === 'exclusive' || wish.capacity === 0) return [];
    const taken = this.of(name).flatMap(({ slots }) => slots);
    const all = Array.from({ length: wish.capacity }, (_, slot) => slot);
    return all.filter((slot) => !taken.includes(slot)).slice(0, wish.weight);
  }

  private end(entry: ModelEntry, isLoss: boolean): void {
    if (isLoss && entry.token > 0 && entry.wish.lockDelayMs > 0) {
      entry.barsUntilMs = Number.MAX_SAFE_INTEGER;
    } else this.entries.splice(this.entries.indexOf(entry), 1);
  }
}

function comesBefore(a: ModelEntry, b: ModelEntry): boolean {
  if (a.isFirst !== b.isFirst) return a.isFirst;
  if (a.wish.priority !== b.wish.priority) return a.wish.priority > b.wish.priority;
  return a.place < b.place;
}

/** Converts a model entry or a state machine entry to a common form for comparison. */
export function plain(entry: ModelEntry | GrantEntry): object {
  const { wish, place, isFirst, token, slots, barsUntilMs, value } =
    'wish' in entry ? entry : { ...entry, wish: entry };
  return { attempt: wish.attempt, names: wish.names, place, isFirst, token, slots, barsUntilMs, value };
}
