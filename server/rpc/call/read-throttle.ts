/**
 * Slows down reading from a connection that sends thousands of requests at once to the rate at which the member
 * completes them. Unread requests stay in the socket, where they use no heap and do not delay other clients.
 */
import { performance } from 'node:perf_hooks';
import type { Clock } from '../../lib/clock.ts';
import { nextSlice } from './time-slices.ts';

/** A connection with more pending calls than this is throttled, so that it cannot monopolize the event loop. */
const OPEN_MAX = 64;
/**
 * A throttled connection is read again once the event loop has been idle this long. The member is then waiting for its
 * disk or peers, and has CPU time to read more requests, if only to reject them promptly.
 */
const IDLE_MS = 10;
/** A throttled connection is read again after this long at the latest, even if the member is never idle. */
const WAIT_MS_MAX = 250;
const POLL_MS = 1;

export class ReadThrottle {
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly #backlog: () => number;
  readonly #idleMs: () => number;

  /** `backlog` returns the member's pending proposals and reads. `idleMs` returns the event loop's total idle time. */
  constructor(
    clock: Pick<Clock, 'now' | 'setTimer'>,
    backlog: () => number,
    idleMs = () => performance.eventLoopUtilization().idle,
  ) {
    this.#clock = clock;
    this.#backlog = backlog;
    this.#idleMs = idleMs;
  }

  /** Whether to throttle a connection: both its `open` calls and the member's pending requests exceed OPEN_MAX. */
  isBehind(open: number): boolean {
    return open > OPEN_MAX && this.#backlog() > OPEN_MAX;
  }

  /**
   * Resolves when a throttled connection may be read again: `isBehind` is false for its number of pending calls
   * (`open`), the event loop has been idle for IDLE_MS, or WAIT_MS_MAX has passed.
   */
  async caughtUp(open: () => number): Promise<void> {
    const until = this.#clock.now() + WAIT_MS_MAX;
    const idleUntil = this.#idleMs() + IDLE_MS;
    await nextSlice();
    while (this.isBehind(open()) && this.#idleMs() < idleUntil && this.#clock.now() < until) {
      await new Promise<void>((resolve) => this.#clock.setTimer(resolve, POLL_MS));
    }
  }
}
