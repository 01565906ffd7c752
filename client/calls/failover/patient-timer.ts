import type { Clock, Timer } from '../../lib/clock.js';

/** A timer that fires this late shows that the event loop has stalled. */
const STALL_MS = 100;
const EXTENSION_MS_MAX = 1_000;

/**
 * A timer for a deadline of a member. After a stall of this process, the member's response may be unread, so the timer
 * waits once more, for as long as it was late. Postponing the deadline is cheap enough for every message.
 */
export class PatientTimer {
  readonly #clock: Clock;
  readonly #onDue: () => void;
  #dueAt = Infinity;
  #firesAt = Infinity;
  #timer: Timer | undefined;

  constructor(clock: Clock, onDue: () => void) {
    this.#clock = clock;
    this.#onDue = onDue;
  }

  /** The deadline in monotonic time, or Infinity if there is none. */
  get dueAt(): number {
    return this.#dueAt;
  }

  set(dueAt: number): void {
    if (dueAt === this.#dueAt) return;
    this.#dueAt = dueAt;
    if (dueAt === Infinity) this.stop();
    else if (dueAt < this.#firesAt) this.#start(dueAt, false);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#dueAt = Infinity;
    this.#firesAt = Infinity;
  }

  #start(at: number, isExtension: boolean): void {
    const now = this.#clock.now();
    const dueAt = this.#dueAt;
    this.#timer?.cancel();
    this.#firesAt = Math.max(at, now);
    this.#timer = this.#clock.setTimer(() => this.#fired(isExtension && dueAt === this.#dueAt), this.#firesAt - now);
  }

  #fired(wasExtended: boolean): void {
    const now = this.#clock.now();
    if (this.#dueAt > Math.max(now, this.#firesAt)) return this.#start(this.#dueAt, false);
    const lateMs = now - this.#firesAt;
    if (lateMs >= STALL_MS && !wasExtended) return this.#start(now + Math.min(lateMs, EXTENSION_MS_MAX), true);
    this.stop();
    this.#onDue();
  }
}
