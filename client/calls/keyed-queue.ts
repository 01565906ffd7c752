/** Work that would be in its own way: for each name one at a time, first come, first served. */
import { QuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';
import { createDeferred } from '../lib/deferred.js';
import type { CallOptions } from './caller.js';
import { within } from './with-timeout.js';

export class Turns {
  readonly #clock: Clock;
  readonly #waitingMax: number;
  /** By the name of the work that runs: how to begin each that waits for it. */
  readonly #queues = new Map<string, Set<() => void>>();
  #waiting = 0;

  /** `waitingMax`: how many may wait, for all names together. */
  constructor(clock: Clock, waitingMax: number) {
    this.#clock = clock;
    this.#waitingMax = waitingMax;
  }

  /** Runs `work` in its turn. Rejects with DEADLINE_EXCEEDED or CANCELED when the turn does not come in time. */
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
        detail: `at most ${this.#waitingMax} wait for their turn at a time`,
      });
    }
    const { promise, resolve: begin } = createDeferred<void>();
    queue.add(begin);
    this.#waiting += 1;
    try {
      await within(this.#clock, options, promise, 'while it waited for its turn');
    } catch (error) {
      // The turn may have come in the same moment: then it is the next one's.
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
