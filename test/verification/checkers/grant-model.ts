/**
 * A deliberately naive reference model of grants: one list of attempts, searched linearly. It keeps no queues or
 * indexes, and recomputes from the whole list which attempt to grant next.
 */
import type { GrantExtendCommand, OwnedLock } from '../../../server/state/model/command.ts';
import { type GrantEntry, isExpiring, isHeld, type NewRequest } from '../../../server/state/model/grant-entry.ts';

export type ModelRequest = Omit<NewRequest, 'mayWait'>;

export interface ModelEntry {
  readonly request: ModelRequest;
  readonly place: number;
  isFirst: boolean;
  token: number;
  slots: readonly number[];
  barsUntilMs: number;
  /** For a lost grant, the number of cluster time entries since the loss. The second one starts the lock-delay. */
  timeEntries: number;
  value: string;
  /** Set by an extension without a token. */
  isExtended?: true;
  /** Set while the entry holds an expiring lock. The second cluster time entry starts the duration. */
  expiry?: { readonly durationMs: number; timeEntries: number; atMs: number };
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
  acquire(request: ModelRequest, mayWait: boolean): ModelEntry | 'taken' {
    const known = this.living(request.attempt);
    if (known !== undefined) return known;
    const entry: ModelEntry = {
      request,
      place: this.lastPlace + 1,
      isFirst: request.steals === true,
      token: 0,
      slots: [],
      barsUntilMs: 0,
      timeEntries: 0,
      value: request.value,
    };
    this.entries.push(entry);
    if (!mayWait && !this.mayBeGranted(entry)) {
      this.entries.pop();
      return 'taken';
    }
    this.lastPlace += 1;
    for (const other of request.steals === true ? request.names.flatMap((name) => this.of(name)) : []) {
      if (other.token > 0 && other.barsUntilMs === 0) this.end(other, true);
    }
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

  /** Ends all these attempts, and only then grants waiters. */
  releaseAll(attempts: readonly string[]): void {
    for (const entry of new Set(attempts.flatMap((attempt) => this.living(attempt) ?? []))) this.end(entry, false);
    this.settle();
  }

  /** Returns the extended holder, if there is one. */
  extend({ token, durationMs, ...lock }: Omit<GrantExtendCommand, 'kind'>): ModelEntry | undefined {
    const entry = this.owned(lock);
    if (entry?.expiry === undefined || (token !== undefined && token !== entry.token)) return undefined;
    entry.expiry = expiryAfter(token === undefined ? durationMs : Math.max(durationMs, entry.expiry.durationMs));
    if (token === undefined) entry.isExtended = true;
    return entry;
  }

  releaseOwned(lock: OwnedLock): boolean {
    const entry = this.owned(lock);
    return entry !== undefined && this.release(entry.request.attempt, '');
  }

  force(token: number): void {
    const entry = this.holder(token);
    if (entry !== undefined) this.end(entry, true);
    this.settle();
  }

  /** Ends all attempts on these leases, and only then grants waiters. */
  endLeases(leases: readonly bigint[], isLoss: boolean): void {
    for (const entry of this.entries.filter((one) => leases.includes(one.request.lease) && one.barsUntilMs === 0)) {
      if (entry.expiry === undefined) this.end(entry, isLoss);
    }
    this.settle();
  }

  advance(timeMs: number): void {
    for (const entry of this.entries.filter(({ barsUntilMs }) => barsUntilMs > 0)) {
      entry.timeEntries += 1;
      if (entry.timeEntries === 1) entry.barsUntilMs = Number.MAX_SAFE_INTEGER - 1;
      if (entry.timeEntries === 2) entry.barsUntilMs = timeMs + entry.request.lockDelayMs;
    }
    this.entries = this.entries.filter(({ barsUntilMs }) => barsUntilMs === 0 || barsUntilMs > timeMs);
    for (const entry of [...this.entries]) {
      const { expiry } = entry;
      if (expiry === undefined) continue;
      expiry.timeEntries += 1;
      if (expiry.timeEntries === 1) expiry.atMs = Number.MAX_SAFE_INTEGER - 1;
      // Cluster time is rounded down, so a duration lasts one millisecond more.
      if (expiry.timeEntries === 2) expiry.atMs = timeMs + expiry.durationMs + 1;
      if (expiry.atMs <= timeMs) this.end(entry, true);
    }
    this.settle();
  }

  living(attempt: string): ModelEntry | undefined {
    return this.entries.find(({ request, barsUntilMs }) => request.attempt === attempt && barsUntilMs === 0);
  }

  /** Returns the current holder whose token range includes `token`. */
  holder(token: number): ModelEntry | undefined {
    const own = ({ token: first, request, barsUntilMs }: ModelEntry): boolean =>
      first > 0 && barsUntilMs === 0 && token - first >= 0 && token - first < request.tokens;
    return this.entries.find(own);
  }

  private owned({ name, owner }: OwnedLock): ModelEntry | undefined {
    return this.of(name).find(({ request, expiry }) => expiry !== undefined && request.owner === owner);
  }

  of(name: string): readonly ModelEntry[] {
    return this.entries.filter(({ request }) => request.names.includes(name));
  }

  /** Grants every waiter that can be granted, in queue order. */
  private settle(): void {
    for (;;) {
      const candidates = this.entries.filter((entry) => entry.token === 0 && this.mayBeGranted(entry));
      const next = candidates.find((one) => candidates.every((other) => other === one || comesBefore(one, other)));
      if (next === undefined) return;
      const [name = ''] = next.request.names;
      next.slots = this.slotsFor(next, name);
      next.token = this.lastToken + 1;
      this.lastToken += next.request.tokens;
      if (next.request.durationMs !== undefined) next.expiry = expiryAfter(next.request.durationMs);
    }
  }

  private mayBeGranted(entry: ModelEntry): boolean {
    return entry.request.names.every((name) => {
      const others = this.of(name).filter((other) => other !== entry);
      if (others.some((other) => other.token === 0 && comesBefore(other, entry))) return false;
      const granted = others.filter((other) => other.token > 0);
      if (granted.length === 0) return true;
      if (entry.request.mode === 'exclusive' || granted.some(({ request }) => request.mode === 'exclusive'))
        return false;
      const taken = granted.reduce((sum, { request }) => sum + request.weight, 0);
      return entry.request.capacity === 0 || taken + entry.request.weight <= entry.request.capacity;
    });
  }

  private slotsFor({ request }: ModelEntry, name: string): readonly number[] {
    if (request.mode === 'exclusive' || request.capacity === 0) return [];
    const taken = this.of(name).flatMap(({ slots }) => slots);
    const all = Array.from({ length: request.capacity }, (_, slot) => slot);
    return all.filter((slot) => !taken.includes(slot)).slice(0, request.weight);
  }

  private end(entry: ModelEntry, isLoss: boolean): void {
    delete entry.expiry;
    if (isLoss && entry.token > 0 && entry.request.lockDelayMs > 0) {
      entry.barsUntilMs = Number.MAX_SAFE_INTEGER;
    } else this.entries.splice(this.entries.indexOf(entry), 1);
  }
}

function expiryAfter(durationMs: number): NonNullable<ModelEntry['expiry']> {
  return { durationMs, timeEntries: 0, atMs: Number.MAX_SAFE_INTEGER };
}

function comesBefore(a: ModelEntry, b: ModelEntry): boolean {
  if (a.request.steals !== b.request.steals) return a.request.steals === true;
  if (a.request.steals === true) return a.place > b.place;
  if (a.isFirst !== b.isFirst) return a.isFirst;
  if (a.request.priority !== b.request.priority) return a.request.priority > b.request.priority;
  return a.place < b.place;
}

/** Converts a model entry or a state machine entry to a common form for comparison. */
export function plain(entry: ModelEntry | GrantEntry): object {
  const { request, place, isFirst, token, slots, barsUntilMs, value } =
    'request' in entry ? entry : { ...entry, request: entry };
  const { attempt, names } = request;
  return { attempt, names, place, isFirst, token, slots, barsUntilMs, value, expiresAtMs: deadlineOf(entry) };
}

function deadlineOf(entry: ModelEntry | GrantEntry): number | undefined {
  if ('request' in entry) return entry.expiry?.atMs;
  return isExpiring(entry) && isHeld(entry) ? entry.expiresAtMs : undefined;
}
