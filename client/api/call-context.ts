/**
 * Tracks which running calls enclose the current async code, so that a nested call can avoid waiting for its caller.
 */
import { AsyncLocalStorage } from 'node:async_hooks';

interface Surrounding<What> {
  readonly what: What;
  isOver: boolean;
}

export class Surroundings<What> {
  readonly #stored = new AsyncLocalStorage<readonly Surrounding<What>[]>();

  /** The values of the enclosing calls that are still running, outermost first. */
  get present(): readonly What[] {
    return this.#running().map(({ what }) => what);
  }

  /** Runs `body` with `value` added to `active`. Async work that outlives `body` no longer sees the value. */
  async run<Result>(what: What, body: () => Promise<Result> | Result): Promise<Result> {
    const own: Surrounding<What> = { what, isOver: false };
    try {
      return await this.#stored.run([...this.#running(), own], body);
    } finally {
      own.isOver = true;
    }
  }

  #running(): readonly Surrounding<What>[] {
    return (this.#stored.getStore() ?? []).filter(({ isOver }) => !isOver);
  }
}
