/**
 * A read in progress pins its revision, so that physical compaction keeps the versions it needs. There is one pin per
 * read, and callers limit the number of reads.
 */
export interface Pin {
  /** Idempotent. Call it on every path: a leaked pin blocks physical compaction permanently. */
  release(): void;
}

export class Pins {
  readonly #counts = new Map<number, number>();

  pin(main: number): Pin {
    this.#counts.set(main, (this.#counts.get(main) ?? 0) + 1);
    let isHeld = true;
    return {
      release: () => {
        if (!isHeld) return;
        isHeld = false;
        const count = this.#counts.get(main) ?? 0;
        if (count > 1) this.#counts.set(main, count - 1);
        else this.#counts.delete(main);
      },
    };
  }

  /** Returns the lowest pinned revision, or Infinity if there is no pin. */
  lowest(): number {
    let lowest = Infinity;
    for (const main of this.#counts.keys()) lowest = Math.min(lowest, main);
    return lowest;
  }
}
