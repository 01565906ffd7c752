import { backoffDelayMs, type BackoffPolicy } from '../../../core/backoff.ts';

/** A probation starts at its minimum again if the previous one ended this long ago. */
const FORGOTTEN_MS = 1_800_000;

/** A period that doubles when it starts again after its end. */
export class Probation {
  readonly #policy: BackoffPolicy;
  #periods = 1;
  #endsAt: number | undefined;

  constructor(policy: BackoffPolicy) {
    this.#policy = policy;
  }

  /** Returns the time at which the period ends. */
  start(now: number): number {
    const endedMs = this.#endsAt === undefined ? 0 : now - this.#endsAt;
    if (endedMs > FORGOTTEN_MS) this.#periods = 1;
    else if (endedMs > 0) this.#periods += 1;
    this.#endsAt = now + backoffDelayMs(this.#policy, this.#periods);
    return this.#endsAt;
  }

  isRunning(now: number): boolean {
    return this.#endsAt !== undefined && now < this.#endsAt;
  }
}
