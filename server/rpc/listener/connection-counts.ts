/** How many connections there are from each address. All clients may share that of a proxy, but some room is left for others. */

export const connectionsOfOneMax = 15_360;

export class CallerCounts {
  readonly #counts = new Map<string, number>();

  /** False: it has as many as it may have. */
  add(caller: string): boolean {
    const count = this.#counts.get(caller) ?? 0;
    if (count >= connectionsOfOneMax) return false;
    this.#counts.set(caller, count + 1);
    return true;
  }

  remove(caller: string): void {
    const left = (this.#counts.get(caller) ?? 0) - 1;
    if (left > 0) this.#counts.set(caller, left);
    else this.#counts.delete(caller);
  }
}
