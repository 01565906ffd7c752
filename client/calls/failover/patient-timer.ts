import type { Clock, Timer } from '../../lib/clock.ts';

/** A timer that fires this late shows that the event loop has stalled. */
export const STALL_MS = 100;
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
  #extensionMsMax = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, onDue: () => void) {
    this.#clock = clock;
    this.#onDue = onDue;
  }

  /** The deadline in monotonic time, or Infinity if there is none. */
  get dueAt(): number {
    return this.#dueAt;
  }

  /** `extensionMsMax` limits the further wait after a stall. */
  set(dueAt: number, extensionMsMax = EXTENSION_MS_MAX): void {
    this.#extensionMsMax = extensionMsMax;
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
    const extensionMs = Math.min(lateMs, this.#extensionMsMax);
    if (extensionMs >= STALL_MS && !wasExtended) return this.#start(now + extensionMs, true);
    this.stop();
    this.#onDue();
  }
}
