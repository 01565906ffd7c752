/**
 * Holds the writes that wait for a permission check, and the later writes of their sessions. A write that overtook an
 * earlier one of its session would fail with SEQUENCE_GAP. The limit on requests in flight bounds the number of writes.
 */
import { QuorateError } from '../lib/quorate-error.ts';

export interface PendingWrite<T> {
  readonly answer: Promise<T>;
  /** Stops waiting for the write. If it has not been given to a leader yet, it is never proposed. */
  readonly abandon: () => void;
}

interface DelayedWrite {
  isAllowed: boolean;
  readonly start: () => void;
}

export class DelayedWrites {
  /** The delayed writes of each session that has any, oldest first. */
  readonly #queues = new Map<number, Set<DelayedWrite>>();

  has(session: number | undefined): boolean {
    return session !== undefined && this.#queues.has(session);
  }

  /** Calls `propose` once `allowed` has resolved, and all earlier writes of `session` are proposed or have failed. */
  add<T>(session: number | undefined, allowed: Promise<void>, propose: () => PendingWrite<T>): PendingWrite<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const queue = (session === undefined ? undefined : this.#queues.get(session)) ?? new Set();
    let proposed: PendingWrite<T> | undefined;
    const start = (): void => {
      proposed = propose();
      proposed.answer.then(resolve, reject);
    };
    const write = { isAllowed: false, start };
    const fail = (error: Error): void => {
      if (!queue.delete(write)) return;
      reject(error);
      this.#drain(session, queue);
    };
    queue.add(write);
    if (session !== undefined) this.#queues.set(session, queue);
    allowed.then(() => {
      write.isAllowed = true;
      if (queue.has(write)) this.#drain(session, queue);
    }, fail);
    const abandon = (): void => (proposed === undefined ? fail(new QuorateError('CANCELED')) : proposed.abandon());
    return { answer: promise, abandon };
  }

  /** Proposes the allowed writes at the head of `queue` synchronously, so that they can share a log entry. */
  #drain(session: number | undefined, queue: Set<DelayedWrite>): void {
    for (const write of queue) {
      if (!write.isAllowed) return;
      queue.delete(write);
      write.start();
    }
    if (session !== undefined) this.#queues.delete(session);
  }
}
