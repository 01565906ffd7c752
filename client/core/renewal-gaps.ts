import type { Clock } from '../lib/clock.ts';
import { nextSerial } from './error-origin.ts';

/** Records the renewal gaps of a lease, which are periods of over half a TTL without a renewal. */
export class RenewalGaps {
  readonly #deps: { readonly clock: Clock };
  readonly #lease: { readonly ttlMs: number };
  #renewedAt: number;
  /** The total length of the gaps that have ended. */
  #pastGapsMs = 0;
  /** The serial number at which the last gap ended. Undefined until a gap has ended. */
  #recoverySerial: number | undefined;

  constructor(deps: { readonly clock: Clock }, lease: { readonly ttlMs: number }, renewedAt: number) {
    this.#deps = deps;
    this.#lease = lease;
    this.#renewedAt = renewedAt;
  }

  /** The length of all gaps, including a current one. */
  get totalMs(): number {
    const gapMs = this.#deps.clock.now() - this.#renewedAt;
    return this.#pastGapsMs + (gapMs > this.#lease.ttlMs / 2 ? gapMs : 0);
  }

  get #isInGap(): boolean {
    return this.totalMs > this.#pastGapsMs;
  }

  /** Whether the lease is in a gap now, or has recovered from a gap after `serial` was issued. */
  hasGapSince(serial: number): boolean {
    if (this.#isInGap) return true;
    return this.#recoverySerial !== undefined && serial < this.#recoverySerial;
  }

  onRenewed(renewedAt: number): void {
    if (this.#isInGap) this.#recoverySerial = nextSerial();
    this.#pastGapsMs = this.totalMs;
    this.#renewedAt = renewedAt;
  }
}
