/**
 * Decides which waiters of a crowded lock may stay until their deadlines. It reads only local state, and either decision is
 * safe, because the client waits for the result. See docs/adr/0051-early-withdrawal.md.
 */
import type { GrantView } from '../state/grant/grant-table.js';
import { compareWaiters, type GrantEntry } from '../state/model/grant-entry.js';

/** A lock with more waiters than this is crowded. In a shorter queue, every waiter keeps its whole timeout. */
const LONG_QUEUE = 8;
/** Kept waiters are counted among this many at the front of a queue, which bounds the cost of a decision. */
const SEARCHED_MAX = 1_024;

export function isCrowded(grants: GrantView, attempt: string): boolean {
  return grants.find(attempt)?.names.some((name) => (grants.queue(name)?.waiting.length ?? 0) > LONG_QUEUE) === true;
}

export class Withdrawals {
  /** A grant replaces its waiter's entry, so this set has only waiters. */
  readonly #kept = new WeakSet<GrantEntry>();

  /** Keeps a holder, a waiter with few others behind it, and one successor for each holder. */
  keeps(grants: GrantView, attempt: string): boolean {
    const entry = grants.find(attempt);
    if (entry === undefined || entry.token > 0) return true;
    const isSurplus = entry.names.some((name) => {
      const { waiting = [], granted = [] } = grants.queue(name) ?? {};
      if (compareWaiters(entry, waiting.at(-LONG_QUEUE) ?? entry) >= 0) return false;
      return waiting.slice(0, SEARCHED_MAX).filter((one) => this.#kept.has(one)).length >= Math.max(1, granted.length);
    });
    if (!isSurplus) this.#kept.add(entry);
    return !isSurplus;
  }
}
