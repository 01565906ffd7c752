import type { Logger } from '../../lib/logger.ts';

/** The finite values of `stopTimeout` that the application has set for its running callbacks. */
export class StopTimeouts {
  readonly #running = new Set<{ readonly ms: number }>();
  readonly #warned = new Set<number>();

  /** Is 0 without any such callback. */
  get longestMs(): number {
    return [...this.#running].reduce((longest, { ms }) => Math.max(longest, ms), 0);
  }

  /** Returns a function to call when the callback has ended. */
  add(ms: number): () => void {
    const entry = { ms };
    this.#running.add(entry);
    return () => void this.#running.delete(entry);
  }

  /** Logs that a `stopTimeout` has passed during `client.close`, once for each value, because a worker can have many callbacks. */
  warn(logger: Logger, work: string, ms: number): void {
    if (this.#warned.has(ms)) return;
    this.#warned.add(ms);
    logger.warn(
      `${work}: client.close abandons a callback after its stopTimeout of ${ms} ms. Raise stopTimeout to let it finish`,
    );
  }
}
