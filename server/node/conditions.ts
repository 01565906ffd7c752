/** Lets callers await conditions on the node's state. Code that changes the state calls `settle` to recheck them. */
import type { Clock } from '../lib/clock.ts';

interface Condition {
  readonly holds: () => boolean;
  readonly resolve: () => void;
}

export class Conditions {
  readonly #clock: Clock;
  #waiting: readonly Condition[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#waiting.length;
  }

  /** Resolves when `holds` returns true or after `timeoutMs`. Call `holds` again to distinguish the two. */
  async until(holds: () => boolean, timeoutMs = Infinity): Promise<void> {
    if (holds()) return;
    const deadline = this.#clock.now() + timeoutMs;
    await new Promise<void>((resolve) => {
      const isOver = (): boolean => holds() || this.#clock.now() >= deadline;
      this.#waiting = [...this.#waiting, { holds: isOver, resolve }];
    });
  }

  /** Resolves the waits whose condition now holds. Called on each tick and after relevant state changes. */
  settle(): void {
    if (this.#waiting.length === 0) return;
    const done = new Set(this.#waiting.filter(({ holds }) => holds()));
    this.#waiting = this.#waiting.filter((condition) => !done.has(condition));
    for (const { resolve } of done) resolve();
  }
}
