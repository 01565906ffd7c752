import type { Clock } from '../lib/clock.js';
import { nextSerial } from './error-origin.js';

/** Records the stalls of a lease, which are periods of over half a TTL without a renewal. */
export class LeaseStalls {
  readonly #deps: { readonly clock: Clock };
  readonly #lease: { readonly ttlMs: number };
  #renewedAt: number;
  /** The total length of the stalls that have ended. */
  #pastStallsMs = 0;
  /** The serial number at which the last stall ended. Undefined until a stall has ended. */
  #recoverySerial: number | undefined;

  constructor(deps: { readonly clock: Clock }, lease: { readonly ttlMs: number }, renewedAt: number) {
    this.#deps = deps;
    this.#lease = lease;
    this.#renewedAt = renewedAt;
  }

  /** The length of all stalls, including a current one. */
  get totalMs(): number {
    const gapMs = this.#deps.clock.now() - this.#renewedAt;
    return this.#pastStallsMs + (gapMs > this.#lease.ttlMs / 2 ? gapMs : 0);
  }

  get #isStalled(): boolean {
    return this.totalMs > this.#pastStallsMs;
  }

  /** Whether the lease is stalled now, or has recovered from a stall after `serial` was issued. */
  hasStalledSince(serial: number): boolean {
    if (this.#isStalled) return true;
    return this.#recoverySerial !== undefined && serial < this.#recoverySerial;
  }

  onRenewed(renewedAt: number): void {
    if (this.#isStalled) this.#recoverySerial = nextSerial();
    this.#pastStallsMs = this.totalMs;
    this.#renewedAt = renewedAt;
  }
}
