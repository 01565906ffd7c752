/** Tells code inside which running calls it is. What a call has started goes on when the call is over, and is inside no more. */
import { AsyncLocalStorage } from 'node:async_hooks';

interface Surrounding<What> {
  readonly what: What;
  isOver: boolean;
}

export class Surroundings<What> {
  readonly #stored = new AsyncLocalStorage<readonly Surrounding<What>[]>();

  /** Around the present code, the outermost first. */
  get present(): readonly What[] {
    return this.#running().map(({ what }) => what);
  }

  /** Runs `body`, and all that it starts, inside `what`. */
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
