/** Runs asynchronous tasks one at a time per name, in FIFO order. Tasks with different names run concurrently. */
import { QuorateError } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import type { CallOptions } from './caller.ts';
import { withTimeout } from './waiting.ts';

export class KeyedQueue {
  readonly #clock: Clock;
  readonly #waitingMax: number;
  /** For each name that has a running task, the callbacks that start its queued tasks. */
  readonly #queues = new Map<string, Set<() => void>>();
  #waiting = 0;

  /** `waitingMax` limits the number of queued tasks across all names. */
  constructor(clock: Clock, waitingMax: number) {
    this.#clock = clock;
    this.#waitingMax = waitingMax;
  }

  /**
   * Runs `work` after earlier tasks of `name`. Waiting can fail with DEADLINE_EXCEEDED, CANCELED or TOO_MANY_WAITING.
   */
  async run<Result>(name: string, work: () => Promise<Result>, options: CallOptions): Promise<Result> {
    const queue = this.#queues.get(name);
    if (queue === undefined) this.#queues.set(name, new Set());
    else await this.#wait(name, queue, options);
    try {
      return await work();
    } finally {
      this.#next(name);
    }
  }

  async #wait(name: string, queue: Set<() => void>, options: CallOptions): Promise<void> {
    if (this.#waiting >= this.#waitingMax) {
      throw new QuorateError('TOO_MANY_WAITING', {
        detail: `at most ${this.#waitingMax} calls can be queued`,
      });
    }
    const { promise, resolve: begin } = Promise.withResolvers<void>();
    queue.add(begin);
    this.#waiting += 1;
    try {
      await withTimeout(this.#clock, options, promise, 'timed out while queued behind earlier calls');
    } catch (error) {
      // If this task got its turn just as it timed out or was canceled, pass the turn on to the next task.
      if (!queue.delete(begin)) this.#next(name);
      throw error;
    } finally {
      this.#waiting -= 1;
    }
  }

  #next(name: string): void {
    const queue = this.#queues.get(name);
    const [begin] = queue ?? [];
    if (begin === undefined) {
      this.#queues.delete(name);
      return;
    }
    queue?.delete(begin);
    begin();
  }
}
