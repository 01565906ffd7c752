/**
 * Rate limit against the "rapid reset" attack (CVE-2023-44487): a client that resets a call before its response frees the stream at
 * once, while the server still does the work. A change of the initial window size is charged too, because it visits every stream.
 */
import { constants } from 'node:http2';
import type { Clock } from '../../lib/clock.ts';
import { ConnectionError } from './connection-error.ts';

/** Maximum burst of stream resets per connection. It allows for a client whose calls all time out together. */
export const RESET_BURST_MAX = 4_096;
export const RESETS_PER_SECOND = 256;
/** A SETTINGS change that resizes this many streams' flow-control windows is rate-limited as one stream reset. */
const WINDOWS_PER_RESET = 64;

/** Limits a connection's stream resets and window size changes (leaky bucket). Throws ConnectionError on overflow. */
export class ResetLimit {
  readonly #clock: Pick<Clock, 'now'>;
  #level = 0;
  #chargedAt = 0;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  chargeReset(): void {
    this.#charge(1);
  }

  chargeWindowChange(openStreams: number): void {
    this.#charge(1 + openStreams / WINDOWS_PER_RESET);
  }

  #charge(cost: number): void {
    const now = this.#clock.now();
    this.#level = cost + Math.max(0, this.#level - ((now - this.#chargedAt) * RESETS_PER_SECOND) / 1_000);
    this.#chargedAt = now;
    if (this.#level <= RESET_BURST_MAX) return;
    const limit = `the limit is ${RESET_BURST_MAX} at once and ${RESETS_PER_SECOND} per second`;
    const message = `too many resets of unanswered calls or window size changes: ${limit}`;
    throw new ConnectionError(constants.NGHTTP2_ENHANCE_YOUR_CALM, message);
  }
}
