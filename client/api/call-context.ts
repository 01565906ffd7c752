/** Tracks the running calls that enclose the current async code, so that a nested call never waits for its caller. */
import { AsyncLocalStorage } from 'node:async_hooks';

/** Holds the value until its call ends. A timer of that call keeps the frame alive, but must not keep the value. */
type Frame<Value> = Value[];

export class CallContext<Value> {
  readonly #stored = new AsyncLocalStorage<readonly Frame<Value>[]>();

  /** The values of the enclosing calls that are still running, outermost first. */
  get active(): readonly Value[] {
    return this.#running().map((frame) => frame[0] as Value);
  }

  /** Runs `body` with `value` added to `active`. Async work that outlives `body` no longer sees the value. */
  async run<Result>(value: Value, body: () => Promise<Result> | Result): Promise<Result> {
    const own: Frame<Value> = [value];
    try {
      return await this.#stored.run([...this.#running(), own], body);
    } finally {
      own.pop();
    }
  }

  #running(): readonly Frame<Value>[] {
    return (this.#stored.getStore() ?? []).filter((frame) => frame.length > 0);
  }
}
