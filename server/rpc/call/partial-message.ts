/** Counts a partly received message against the memory limit, so that unfinished messages cannot exhaust memory. */
import { countedBytesMin, type RequestLimiter } from './request-limiter.ts';

export type MemoryBudget = Pick<RequestLimiter, 'reserve' | 'release'>;

/** A budget without a limit, for the peer port: each peer bounds its own send queues. */
export const UNLIMITED: MemoryBudget = { reserve: () => undefined, release: () => undefined };

export class PartialMessage {
  readonly #budget: MemoryBudget;
  #counted = 0;

  constructor(budget: MemoryBudget) {
    this.#budget = budget;
  }

  /** Sets the number of bytes received so far. Throws TOO_MANY_REQUESTS if they exceed the memory limit. */
  update(bytes: number): void {
    const more = bytes - this.#counted;
    if (more < 0) this.#budget.release(-more);
    else if (more < countedBytesMin) return;
    else this.#budget.reserve(more);
    this.#counted = bytes;
  }

  /** Releases the counted bytes. It must be called when the message is complete or abandoned. Idempotent. */
  release(): void {
    this.update(0);
  }
}
