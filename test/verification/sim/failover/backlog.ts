/** The numbered results that a client is waiting for, such as the revisions that its watch has not delivered. */
export class Backlog {
  #pending: { readonly position: number; readonly atMs: number }[] = [];
  #reached = 0;

  /** Since when the oldest missing result has been due, or Infinity if none is missing. */
  get sinceMs(): number {
    return this.#pending[0]?.atMs ?? Infinity;
  }

  expect(position: number, atMs: number): void {
    if (position > this.#reached) this.#pending.push({ position, atMs });
  }

  reach(position: number): void {
    this.#reached = position;
    this.#pending = this.#pending.filter((one) => one.position > position);
  }
}
