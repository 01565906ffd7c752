/**
 * Limits a client's waiters for a lock that keeps changing hands and still cannot serve them. Every surplus waiter costs two
 * log entries, which delay the handovers. See contributing/adr/0051-early-withdrawal.md.
 */
import type { Clock } from '../../lib/clock.ts';
import type { AcquireFields } from '../../wire/grant-wire.ts';

/**
 * The limit applies after `count` periods between two timeouts, each of at least this `share` of a timeout and with a
 * handover every `turnMs`. With longer turns, the delay of a handover does not matter.
 */
const SHORTFALLS = { count: 2, share: 1 / 4, turnMs: 100 } as const;
/**
 * The limit settles where two of three waiters get the lock. It falls more slowly than waiters leave, so that new ones keep
 * arriving. A grant within half of the timeout shows room, and multiplies the limit by `growth`. A timeout first lowers the
 * limit to the remaining waiters plus `headroom`.
 */
const LIMIT = { min: 3, headroom: 2, perTimeout: 2 / 3, perGrant: 1 / 3, growth: 1.5 } as const;

type Lock = Pick<AcquireFields, 'names' | 'mode'> & { readonly weight?: number; readonly capacity?: number };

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
  /** The new holders that the client has seen since `shortAt`. */
  handovers = 0;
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
  join(lock: Lock, { priority, timeout: timeoutMs = Infinity }: WaitOptions, holder: string): LeaveCrowd | undefined {
    // Readers get a shared lock together.
    if (timeoutMs === Infinity || (lock.mode === 'shared' && lock.capacity === undefined)) return undefined;
    const id = idOf(lock, priority);
    const crowd = this.#crowds.get(id) ?? new Crowd();
    this.#crowds.set(id, crowd);
    crowd.waiters += 1;
    const joinedAt = this.#clock.now();
    if (holder !== crowd.holder)
      [crowd.holder, crowd.passedAt, crowd.handovers] = [holder, joinedAt, crowd.handovers + 1];
    let hasLeft = false;
    return (end) => {
      if (hasLeft) return;
      hasLeft = true;
      const now = this.#clock.now();
      crowd.waiters -= 1;
      if (crowd.waiters === 0) this.#crowds.delete(id);
      if (end === 'granted') {
        crowd.limit = now - joinedAt < timeoutMs / 2 ? crowd.limit * LIMIT.growth : crowd.limit + LIMIT.perGrant;
        crowd.passedAt = now;
      } else if (end === 'late') {
        const limit = crowd.shortfalls < SHORTFALLS.count ? Infinity : crowd.limit;
        crowd.limit = Math.max(LIMIT.min, Math.min(limit, crowd.waiters + LIMIT.headroom) - LIMIT.perTimeout);
        crowd.timeoutMs = timeoutMs;
        const sinceMs = now - crowd.shortAt;
        if (sinceMs < timeoutMs * SHORTFALLS.share) return;
        if (crowd.handovers * SHORTFALLS.turnMs >= sinceMs) crowd.shortfalls += 1;
        [crowd.shortAt, crowd.handovers] = [now, 0];
      }
    };
  }
}

/** Requests that agree in these fields have the same chances. */
function idOf({ names, mode, weight }: Lock, priority = 0): string {
  return JSON.stringify([mode, weight, priority, names.map((name) => name.toString('latin1'))]);
}
