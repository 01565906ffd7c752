/**
 * Detects many leases expiring together, which suggests a client or network outage. A few expiries are normal, and
 * where mass expiry is routine it is reported only rarely.
 */
import type { Clock } from '../../lib/clock.js';

const MANY = 10;
/** Expiries within this window count as one group. */
const TOGETHER_MS = 5_000;
/** For this long after a report, only a group at least twice as large is reported. */
const KNOWN_MS = 600_000;

export class MassExpiry {
  readonly #clock: Pick<Clock, 'now'>;
  #count = 0;
  #since = 0;
  #reportedCount = 0;
  #reportedAt = -Infinity;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  expired(leases: number): void {
    if (this.#count === 0) this.#since = this.#clock.now();
    this.#count += leases;
  }

  /** Returns the size of a completed group of expiries if it is worth reporting, and otherwise undefined. */
  take(): number | undefined {
    const now = this.#clock.now();
    if (this.#count === 0 || now - this.#since < TOGETHER_MS) return undefined;
    const count = this.#count;
    this.#count = 0;
    const isKnown = now - this.#reportedAt < KNOWN_MS && count < 2 * this.#reportedCount;
    if (count < MANY || isKnown) return undefined;
    this.#reportedCount = count;
    this.#reportedAt = now;
    return count;
  }
}
