/** A probation starts at its minimum again if the previous one ended this long ago. */
const FORGOTTEN_MS = 1_800_000;

/** A period that doubles when it starts again after its end. */
export class Probation {
  readonly #range: { readonly min: number; readonly max: number };
  #ms: number;
  #endsAt: number | undefined;

  constructor(range: { readonly min: number; readonly max: number }) {
    this.#range = range;
    this.#ms = range.min;
  }

  /** Returns the time at which the period ends. */
  start(now: number): number {
    const { min, max } = this.#range;
    const endedMs = this.#endsAt === undefined ? 0 : now - this.#endsAt;
    if (endedMs > FORGOTTEN_MS) this.#ms = min;
    else if (endedMs > 0) this.#ms = Math.min(2 * this.#ms, max);
    this.#endsAt = now + this.#ms;
    return this.#endsAt;
  }

  isRunning(now: number): boolean {
    return this.#endsAt !== undefined && now < this.#endsAt;
  }
}
