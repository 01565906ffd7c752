/** The items that stay with a worker for a while, even beyond its share. */
export class Pins {
  readonly #endsAt = new Map<string, number>();
  readonly #healthy = new Set<string>();
  /** No pin ends before this time. */
  #nextEndAt = Infinity;

  get healthyCount(): number {
    return this.#healthy.size;
  }

  has(id: string): boolean {
    return this.#endsAt.has(id);
  }

  add(id: string, endsAt: number): void {
    this.#endsAt.set(id, endsAt);
    this.#nextEndAt = Math.min(this.#nextEndAt, endsAt);
  }

  /** Records whether the worker owns an item that is not failing. */
  setHealthy(id: string, isHealthy: boolean): void {
    if (isHealthy && this.has(id)) this.#healthy.add(id);
    else this.#healthy.delete(id);
  }

  delete(id: string): void {
    this.#endsAt.delete(id);
    this.#healthy.delete(id);
  }

  clear(): void {
    this.#endsAt.clear();
    this.#healthy.clear();
  }

  /** Removes the pins that have ended, and returns the time until the next one may end. */
  expire(now: number): number {
    if (now >= this.#nextEndAt) {
      this.#nextEndAt = Infinity;
      for (const [id, endsAt] of this.#endsAt) {
        if (endsAt <= now) this.delete(id);
        else this.#nextEndAt = Math.min(this.#nextEndAt, endsAt);
      }
    }
    return this.#nextEndAt - now;
  }
}
