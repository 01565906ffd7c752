/** Holds reads until this member has applied a revision that their client has already seen on another member. */
import { QuorateError } from '../../lib/quorate-error.ts';

interface Waiting {
  readonly revision: number;
  readonly waiter: ReadWaiter;
}

export class RevisionWaits {
  #waiting: Waiting[] = [];
  #lowest = Infinity;

  get size(): number {
    return this.#waiting.length;
  }

  add(revision: number, waiter: ReadWaiter): void {
    this.#waiting.push({ revision, waiter });
    this.#lowest = Math.min(this.#lowest, revision);
  }

  /** Serves the reads that wait for `revision` or an earlier one. */
  release(revision: number): void {
    if (revision < this.#lowest) return;
    const reached = this.#waiting.filter((waiting) => waiting.revision <= revision);
    this.#keep((waiting) => waiting.revision > revision);
    let notified = 0;
    try {
      for (const { waiter } of reached) {
        notified += 1;
        waiter.ready();
      }
    } finally {
      // If a read's callback threw, the node stops. Keep the reads not yet notified, so that the shutdown rejects them.
      if (notified < reached.length) this.#waiting = this.#waiting.concat(reached.slice(notified));
    }
  }

  /** Fails the reads whose deadline has passed, and returns the earliest remaining deadline. */
  expire(now: number): number {
    const late = new QuorateError('TIMEOUT', 'this member did not reach the requested revision in time');
    this.#fail(({ deadline }) => deadline <= now, late);
    return this.#waiting.reduce((earliest, { waiter }) => Math.min(earliest, waiter.deadline), Infinity);
  }

  failAll(error: QuorateError): void {
    this.#fail(() => true, error);
  }

  #fail(isOver: (waiter: ReadWaiter) => boolean, error: QuorateError): void {
    const over = this.#waiting.filter(({ waiter }) => isOver(waiter));
    this.#keep(({ waiter }) => !isOver(waiter));
    for (const { waiter } of over) waiter.failed(error);
  }

  #keep(stays: (waiting: Waiting) => boolean): void {
    this.#waiting = this.#waiting.filter(stays);
    this.#lowest = this.#waiting.reduce((lowest, { revision }) => Math.min(lowest, revision), Infinity);
  }
}

/** A read request that waits until this member's state is fresh enough to serve it. */
export interface ReadWaiter {
  /** The time, in monotonic milliseconds, at which the read fails with TIMEOUT. */
  readonly deadline: number;
  /** Called when the read may be served. */
  ready(): void;
  failed(error: QuorateError): void;
}
