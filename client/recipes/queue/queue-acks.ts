/** Sends the acknowledgements of the jobs that a consumer finishes in one turn of the event loop in few transactions. */
import type { Op } from '../../api/txn.ts';
import { BATCH_OPS, type Worker } from '../workers/worker.ts';

interface Ack {
  readonly op: Op<unknown>;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

export class QueueAcks {
  readonly #worker: Worker;
  readonly #onRoundTrip: (ms: number) => void;
  #unsent: Ack[] = [];

  constructor(worker: Worker, onRoundTrip: (ms: number) => void) {
    this.#worker = worker;
    this.#onRoundTrip = onRoundTrip;
  }

  /** Settles like a transaction with only `op`. */
  commit(op: Op<unknown>): Promise<void> {
    return new Promise((resolve, reject) => {
      const count = this.#unsent.push({ op, resolve, reject });
      if (count === 1) this.#worker.deps.clock.defer(this.flush);
      else if (count === BATCH_OPS) this.flush();
    });
  }

  /** Sends the collected acknowledgements now. */
  readonly flush = (): void => {
    if (this.#unsent.length === 0) return;
    void this.#send(this.#unsent);
    this.#unsent = [];
  };

  async #send(acks: readonly Ack[]): Promise<void> {
    const worker = this.#worker;
    const { clock } = worker.deps;
    const sentAt = clock.now();
    try {
      await worker.commit(worker.deps.txn().then(...acks.map(({ op }) => op)), worker.lease.signal);
      this.#onRoundTrip(clock.now() - sentAt);
      for (const { resolve } of acks) resolve();
    } catch (error) {
      // One attempt that has ended fails the whole transaction.
      if (acks.length > 1) for (const ack of acks) void this.#send([ack]);
      else acks[0]?.reject(error);
    }
  }
}
