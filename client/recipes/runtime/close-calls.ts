/**
 * Tracks the pending calls of `client.close` in the async context of a callback. The callback may await such a call, so a
 * timeout first lets the call resolve, before it takes the callback's work away.
 */
import type { Clock, Timer } from '../../lib/clock.js';

/** How long a timeout is extended for a callback to return from `close`, and for its result to be stored. */
export const RETURN_MS = 500;

export interface CloseCall<Task> {
  readonly callers: readonly Task[];
  /** Whether a timeout lets the call resolve before the client has closed. */
  readonly resolvesEarly: boolean;
  /** Whether a timeout has passed. The callers then count as awaiting the call. */
  isOverdue: boolean;
}

export class CloseCalls<Task> {
  readonly #pending = new Set<CloseCall<Task>>();

  /** Returns a function that removes the call again. */
  add(call: CloseCall<Task>): () => void {
    this.#pending.add(call);
    return () => this.#pending.delete(call);
  }

  hasCaller(task: Task): boolean {
    return [...this.#pending].some(({ callers }) => callers.includes(task));
  }

  /** Marks the calls of `task`, by default of all tasks, as overdue. Returns the callers that may now return. */
  unblock(task?: Task): readonly Task[] {
    const calls = [...this.#pending].filter(
      ({ callers, resolvesEarly }) => resolvesEarly && (task === undefined || callers.includes(task)),
    );
    for (const call of calls) call.isOverdue = true;
    return calls.flatMap(({ callers }) => callers);
  }

  /** Calls `onTimeout` at once, or with the returned timer if `task` may be waiting for `close`. */
  expire(clock: Clock, task: Task | undefined, onTimeout: () => void): Timer | undefined {
    if (task !== undefined && this.unblock(task).length > 0) return clock.setTimer(onTimeout, RETURN_MS);
    onTimeout();
    return undefined;
  }
}
