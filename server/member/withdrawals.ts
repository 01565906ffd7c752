/**
 * Decides which waiters of a crowded lock may stay until their deadlines. It reads only local state, and either decision is
 * safe, because the client waits for the result. See contributing/adr/0051-early-withdrawal.md.
 */
import type { GrantView } from '../state/grant/grant-table.ts';
import { compareWaiters, type GrantEntry } from '../state/model/grant-entry.ts';

/** A lock with more waiters than this is crowded. In a shorter queue, every waiter keeps its whole timeout. */
const LONG_QUEUE = 8;
/** Waiters that arrive within this time of each other also time out together, so none makes room for another. */
const BURST_MS = 50;
/** Kept waiters are counted among this many at the front of a queue, which bounds the cost of a decision. */
const SEARCHED_MAX = 1_024;
/**
 * A lock counts as overloaded for `ms` after a timeout. Withdrawals prevent further timeouts, so the period repeats if more
 * than this `share` of its waiters had to leave. Workers that the lock could all serve stay below that share, because a
 * withdrawal costs at most a third of a timeout.
 */
const OVERLOAD = { ms: 1_000, share: 1 / 4 } as const;

export interface Withdrawal {
  readonly attempt: string;
  readonly ifSurplus?: boolean | undefined;
  readonly timedOut?: boolean | undefined;
}

class Overload {
  joined = 0;
  withdrawn = 0;
  readonly endsAt: number;

  constructor(endsAt: number) {
    this.endsAt = endsAt;
  }
}

export class Withdrawals {
  /** The current period of each overloaded queue. */
  readonly #overloads = new WeakMap<object, Overload>();
  /** A grant replaces its waiter's entry, so this set has only waiters. */
  readonly #kept = new WeakSet<GrantEntry>();
  /** When each waiter joined a long queue through this member, and when each such queue got its newest waiter. */
  readonly #joinedAt = new WeakMap<object, number>();

  /** Records a new waiter, and returns whether it is in a long queue. */
  joined(grants: GrantView, attempt: string, now: number): boolean {
    const entry = grants.find(attempt);
    if (entry === undefined) return false;
    const long = queuesOf(grants, entry).filter(({ waiting }) => waiting.length > LONG_QUEUE);
    for (const queue of long) {
      this.#joinedAt.set(queue, now).set(entry, now);
      const overload = this.#overloadOf(queue, now);
      if (overload !== undefined) overload.joined += 1;
    }
    return long.length > 0;
  }

  /** A waiter must leave an overloaded lock if clearly newer ones can take its place, and each permit has a successor. */
  keeps(grants: GrantView, { attempt, ifSurplus, timedOut }: Withdrawal, now: number): boolean {
    const entry = grants.find(attempt);
    if (entry !== undefined && timedOut === true) this.#recordTimeout(grants, entry, now);
    if (ifSurplus !== true) return false;
    // The readers of a shared lock get it together, so they cost the others only one turn.
    if (entry === undefined || entry.token > 0 || (entry.mode === 'shared' && entry.capacity === 0)) return true;
    const full = queuesOf(grants, entry).find((queue) => {
      if (this.#overloadOf(queue, now) === undefined) return false;
      const { waiting } = queue;
      const newerMs = (this.#joinedAt.get(queue) ?? -Infinity) - (this.#joinedAt.get(entry) ?? 0);
      if (newerMs < BURST_MS || compareWaiters(entry, waiting.at(-LONG_QUEUE) ?? entry) >= 0) return false;
      return waiting.slice(0, SEARCHED_MAX).filter((one) => this.#kept.has(one)).length >= Math.max(1, entry.capacity);
    });
    if (full === undefined) this.#kept.add(entry);
    const overload = full && this.#overloadOf(full, now);
    if (overload !== undefined) overload.withdrawn += 1;
    return full === undefined;
  }

  /** A waiter that times out far from the front has a shorter timeout or a lower priority, and delays no handover. */
  #recordTimeout(grants: GrantView, entry: GrantEntry, now: number): void {
    for (const queue of queuesOf(grants, entry)) {
      const isAtFront = entry.token > 0 || queue.waiting.slice(0, LONG_QUEUE).includes(entry);
      if (isAtFront && this.#overloadOf(queue, now) === undefined)
        this.#overloads.set(queue, new Overload(now + OVERLOAD.ms));
    }
  }

  #overloadOf(queue: object, now: number): Overload | undefined {
    const overload = this.#overloads.get(queue);
    if (overload === undefined || now < overload.endsAt) return overload;
    if (overload.withdrawn > overload.joined * OVERLOAD.share)
      this.#overloads.set(queue, new Overload(overload.endsAt + OVERLOAD.ms));
    else this.#overloads.delete(queue);
    return this.#overloadOf(queue, now);
  }
}

function queuesOf(grants: GrantView, { names }: GrantEntry): readonly NonNullable<ReturnType<GrantView['queue']>>[] {
  return names.flatMap((name) => grants.queue(name) ?? []);
}
