/**
 * Decides which waiters of a crowded lock may stay until their deadlines. It reads only local state, and either decision is
 * safe, because the client waits for the result. See docs/adr/0051-early-withdrawal.md.
 */
import type { GrantView } from '../state/grant/grant-table.js';
import { compareWaiters, type GrantEntry } from '../state/model/grant-entry.js';

/** A lock with more waiters than this is crowded. In a shorter queue, every waiter keeps its whole timeout. */
const LONG_QUEUE = 8;
/** Waiters that arrive within this time of each other also time out together, so none makes room for another. */
const BURST_MS = 50;
/** Kept waiters are counted among this many at the front of a queue, which bounds the cost of a decision. */
const SEARCHED_MAX = 1_024;

export class Withdrawals {
  /** A grant replaces its waiter's entry, so this set has only waiters. */
  readonly #kept = new WeakSet<GrantEntry>();
  /** When each waiter joined a long queue through this member, and when each such queue got its newest waiter. */
  readonly #joinedAt = new WeakMap<object, number>();

  /** Records a new waiter, and returns whether it is in a long queue. */
  joined(grants: GrantView, attempt: string, now: number): boolean {
    const entry = grants.find(attempt);
    if (entry === undefined) return false;
    const long = queuesOf(grants, entry).filter(({ waiting }) => waiting.length > LONG_QUEUE);
    for (const queue of long) this.#joinedAt.set(queue, now).set(entry, now);
    return long.length > 0;
  }

  /** A waiter must leave only if clearly newer ones can take its place, and each permit already has a successor. */
  keeps(grants: GrantView, attempt: string): boolean {
    const entry = grants.find(attempt);
    // The readers of a shared lock get it together, so they cost the others only one turn.
    if (entry === undefined || entry.token > 0 || (entry.mode === 'shared' && entry.capacity === 0)) return true;
    const isSurplus = queuesOf(grants, entry).some((queue) => {
      const { waiting } = queue;
      const newerMs = (this.#joinedAt.get(queue) ?? -Infinity) - (this.#joinedAt.get(entry) ?? 0);
      if (newerMs < BURST_MS || compareWaiters(entry, waiting.at(-LONG_QUEUE) ?? entry) >= 0) return false;
      return waiting.slice(0, SEARCHED_MAX).filter((one) => this.#kept.has(one)).length >= Math.max(1, entry.capacity);
    });
    if (!isSurplus) this.#kept.add(entry);
    return !isSurplus;
  }
}

function queuesOf(grants: GrantView, { names }: GrantEntry): readonly NonNullable<ReturnType<GrantView['queue']>>[] {
  return names.flatMap((name) => grants.queue(name) ?? []);
}
