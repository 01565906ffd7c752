/**
 * Limits a client's waiters for a lock that keeps changing hands and still cannot serve them. Every surplus waiter costs two
 * log entries, which delay the handovers. See docs/adr/0051-early-withdrawal.md.
 */
import type { Clock } from '../../lib/clock.js';
import type { AcquireFields } from '../../wire/grant-wire.js';

/**
 * The limit applies after `count` timeouts, with a handover and this `share` of a timeout between them. One long hold is
 * therefore no evidence.
 */
const SHORTFALLS = { count: 3, share: 1 / 4 } as const;
/** A timeout lowers the limit by 1, so it settles where two of three waiters get the lock. */
const LIMIT = { min: 3, perGrant: 0.5 } as const;

type Lock = Pick<AcquireFields, 'names' | 'mode'> & { readonly weight?: number };

interface WaitOptions {
  readonly priority?: number;
  readonly timeout?: number;
}

export type LeaveCrowd = (end: 'granted' | 'late' | 'failed') => void;

class Crowd {
  waiters = 0;
  limit = Infinity;
  shortfalls = 0;
  shortAt = -Infinity;
  holder = '';
  /** When the client last saw a new holder. */
  passedAt = -Infinity;
  /** The timeout of the latest waiter that has timed out or withdrawn. */
  timeoutMs = 0;
}

export class CrowdLimits {
  /** An entry ends with its last waiter. */
  readonly #crowds = new Map<string, Crowd>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns whether a new call would only displace another waiter. */
  isSurplus(lock: Lock, { priority, timeout: timeoutMs = Infinity }: WaitOptions): boolean {
    const crowd = this.#crowds.size === 0 ? undefined : this.#crowds.get(idOf(lock, priority));
    if (crowd === undefined || timeoutMs > crowd.timeoutMs || this.#clock.now() > crowd.passedAt + timeoutMs)
      return false;
    return crowd.shortfalls >= SHORTFALLS.count && crowd.waiters >= crowd.limit;
  }

  /** Counts a waiter in a long queue until the first call of the returned function. */
  join(lock: Lock, { priority, timeout: timeoutMs = Infinity }: WaitOptions, holder: string): LeaveCrowd {
    const id = idOf(lock, priority);
    const crowd = this.#crowds.get(id) ?? new Crowd();
    this.#crowds.set(id, crowd);
    crowd.waiters += 1;
    if (holder !== crowd.holder) [crowd.holder, crowd.passedAt] = [holder, this.#clock.now()];
    let hasLeft = false;
    return (end) => {
      if (hasLeft) return;
      hasLeft = true;
      const now = this.#clock.now();
      crowd.waiters -= 1;
      if (crowd.waiters === 0) this.#crowds.delete(id);
      if (end === 'granted') {
        crowd.limit += LIMIT.perGrant;
        crowd.passedAt = now;
      } else if (end === 'late') {
        crowd.limit = Math.max(LIMIT.min, Math.min(crowd.limit - 1, crowd.waiters));
        crowd.timeoutMs = timeoutMs;
        if (crowd.passedAt > crowd.shortAt && now > crowd.shortAt + timeoutMs * SHORTFALLS.share)
          [crowd.shortfalls, crowd.shortAt] = [crowd.shortfalls + 1, now];
      }
    };
  }
}

/** Requests that agree in these fields have the same chances. */
function idOf({ names, mode, weight }: Lock, priority = 0): string {
  return JSON.stringify([mode, weight, priority, names.map((name) => name.toString('latin1'))]);
}
