/**
 * Keeps a client's requests for one lock in call order. A request first needs a lease, which takes a round trip for some
 * requests and none for others. It then waits only until the earlier requests are submitted to the session, which
 * applies writes in order, so a burst still travels in one batch.
 */
import type { CallOptions } from '../../calls/caller.ts';
import { withTimeout } from '../../calls/waiting.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import type { Clock } from '../../lib/clock.ts';

/** The maximum number of a client's requests for one lock that wait to be submitted. */
const UNSENT_MAX = 65_536;

/** The position of one request in the call order. */
export interface Turn {
  /** Returns whether all earlier requests have passed. */
  isNext(): boolean;
  /** Resolves when all earlier requests have passed. Rejects with DEADLINE_EXCEEDED or CANCELED. */
  wait(options: CallOptions): Promise<void>;
  /** Lets the later requests proceed, because this one is submitted or has failed. Idempotent. */
  readonly pass: () => void;
  /** Takes the position again, because the request will be repeated with a new lease. */
  rejoin(): void;
}

interface Unsent {
  readonly number: number;
  wake?: () => void;
}

export class RequestOrder {
  readonly #clock: Clock;
  /** The requests that are not submitted yet, by lock and in call order. */
  readonly #unsent = new Map<string, Unsent[]>();
  #calls = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `send` at once with the next position for the lock `key`. Rejects with TOO_MANY_WAITING. */
  async run<Result>(key: string, send: (turn: Turn) => Promise<Result>): Promise<Result> {
    if ((this.#unsent.get(key)?.length ?? 0) >= UNSENT_MAX)
      throw new QuorateError('TOO_MANY_WAITING', { detail: `at most ${UNSENT_MAX} requests for a lock can be unsent` });
    const turn = this.#nextTurn(key);
    turn.rejoin();
    try {
      return await send(turn);
    } finally {
      turn.pass();
    }
  }

  /** Resolves when the requests so far for the selected locks are submitted. */
  async submitted(isSelected: (key: string) => boolean, options: CallOptions): Promise<void> {
    const keys = [...this.#unsent.keys()].filter(isSelected);
    await Promise.all(keys.map((key) => this.run(key, (turn) => turn.wait(options))));
  }

  #nextTurn(key: string): Turn {
    this.#calls += 1;
    const own: Unsent = { number: this.#calls };
    let queue: Unsent[] | undefined;
    return {
      isNext: () => queue?.[0] === own,
      wait: async (options) => {
        if (queue?.[0] === own) return;
        const { promise, resolve } = Promise.withResolvers<void>();
        own.wake = resolve;
        await withTimeout(this.#clock, options, promise, 'an earlier request for the lock still waits for its lease');
      },
      pass: () => {
        queue?.splice(queue.indexOf(own), 1);
        queue?.[0]?.wake?.();
        if (queue?.length === 0) this.#unsent.delete(key);
        queue = undefined;
      },
      rejoin: () => {
        if (queue !== undefined) return;
        queue = this.#unsent.get(key) ?? [];
        queue.splice(queue.findLastIndex(({ number }) => number < own.number) + 1, 0, own);
        this.#unsent.set(key, queue);
      },
    };
  }
}
