/** Limits the connections per remote address. The limit is high because all clients may share a proxy's address. */

export const connectionsOfOneMax = 15_360;

export class ConnectionCounts {
  readonly #counts = new Map<string, number>();

  /** Counts a new connection. Returns false, without counting it, if the address has reached its limit. */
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
