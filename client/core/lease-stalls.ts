import type { Clock } from '../lib/clock.js';
import { nextSerial } from './error-origin.js';

/** Records the stalls of a lease, which are periods of over half a TTL without a renewal. */
export class LeaseStalls {
  readonly #deps: { readonly clock: Clock };
  readonly #lease: { readonly ttlMs: number };
  #renewedAt: number;
  #endedMs = 0;
  #recoverySerial = 0;

  constructor(deps: { readonly clock: Clock }, lease: { readonly ttlMs: number }, renewedAt: number) {
    this.#deps = deps;
    this.#lease = lease;
    this.#renewedAt = renewedAt;
  }

  /** The length of all stalls, including a current one. */
  get totalMs(): number {
    const gapMs = this.#deps.clock.now() - this.#renewedAt;
    return this.#endedMs + (gapMs > this.#lease.ttlMs / 2 ? gapMs : 0);
  }

  /** The serial number at which the last stall ended, or 0 before the first. It is Infinity during a stall. */
  get recoverySerial(): number {
    return this.totalMs > this.#endedMs ? Infinity : this.#recoverySerial;
  }

  onRenewed(renewedAt: number): void {
    if (this.recoverySerial === Infinity) this.#recoverySerial = nextSerial();
    this.#endedMs = this.totalMs;
    this.#renewedAt = renewedAt;
  }
}
