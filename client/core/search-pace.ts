/**
 * The delays between the connections that a client opens while none of its open ones is serving. The first come quickly,
 * because a load balancer may choose the bad member again. Later ones back off, also across short recoveries.
 */
import type { Random } from '../lib/random.js';

/** The delay follows the member's heartbeat interval within these limits, so that many clients search more slowly. */
const STEP_MS = { min: 250, max: 1_000 } as const;
export const QUICK_DIALS = 5;
const GROWTH = 1.5;
const DELAY_MS_MAX = 8_000;
/** While several members fail, a further one probably fails too. Delays and backoff then grow this much faster. */
const OUTAGE_FACTOR = 4;
/** The backoff starts again if a search begins this long after the last dial. */
const CALM_MS = 10_000;

export class SearchPace {
  /** The interval of the latest heartbeat, or undefined if no member has sent one. */
  intervalMs: number | undefined;
  readonly #random: Random;
  #dials = 0;
  #dialedAt = -Infinity;
  /** A random number from 0 to 1 for the next delay. */
  #jitter: number | undefined;

  constructor(random: Random) {
    this.#random = random;
  }

  get dials(): number {
    return this.#dials;
  }

  begin(now: number): void {
    if (now - this.#dialedAt >= CALM_MS) this.#dials = 0;
  }

  dialed(now: number, isOutage: boolean): void {
    this.#dials += isOutage ? OUTAGE_FACTOR : 1;
    this.#dialedAt = now;
    this.#jitter = undefined;
  }

  /**
   * The delay before the first dial after a member has reported a problem to all its clients at once. With many clients,
   * it outlasts an election, which their dials would only slow down.
   */
  get spreadMs(): number {
    return Math.min(DELAY_MS_MAX / 2, Math.max(0, (this.intervalMs ?? 0) - STEP_MS.min)) * (1 + this.#drawJitter());
  }

  delayMs(isOutage: boolean): number {
    const stepMs = Math.min(STEP_MS.max, Math.max(STEP_MS.min, this.intervalMs ?? Infinity));
    const factor = GROWTH ** Math.max(0, this.#dials - QUICK_DIALS) * (isOutage ? OUTAGE_FACTOR : 1);
    return factor === 1 ? stepMs : Math.min(DELAY_MS_MAX, stepMs * factor) * (1 - this.#drawJitter() / 4);
  }

  #drawJitter(): number {
    this.#jitter ??= this.#random.below(1_000) / 1_000;
    return this.#jitter;
  }
}
