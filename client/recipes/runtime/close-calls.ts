/**
 * Tracks the pending calls of `client.close` in the async context of a callback. The callback may await such a call, so a
 * timeout first lets the call resolve, before it takes the callback's work away. The call may instead come from a
 * handler whose teardown makes the callback return unfinished, so only an immediate return then counts.
 */
import type { Clock, Timer } from '../../lib/clock.js';

/** How long a timeout is extended for a callback to return from `close`, and for its result to be stored. */
export const RETURN_MS = 500;

export interface CloseCall<Task> {
  readonly callers: readonly Task[];
  /** Whether a timeout lets the call resolve before the client has closed. */
  resolvesEarly: boolean;
  /** Whether the promise of the call has a handler. Without one, no code of the application follows the call. */
  isHandled: boolean;
  /** The callers that an async stack trace has shown to await the call. */
  awaiting: readonly Task[];
  /** Whether a timeout has passed. The callers then count as awaiting the call. */
  isOverdue: boolean;
}

export class CloseCalls<Task extends object> {
  readonly #pending = new Set<CloseCall<Task>>();
  /** The tasks whose call of `close` has a handler, or has had one. */
  readonly #withHandler = new WeakSet<Task>();
  /** The tasks whose callback has returned during `close`. */
  readonly #returned = new WeakSet<Task>();
  /** The tasks whose work is not recorded as done, even if their callback returns. */
  readonly #unfinished = new WeakSet<Task>();
  /** The tasks that a timeout has ended while their callback was running. */
  readonly #expired = new WeakSet<Task>();

  /** Returns a function that removes the call again. */
  add(call: CloseCall<Task>): () => void {
    this.#pending.add(call);
    return () => this.#pending.delete(call);
  }

  hasCaller(task: Task): boolean {
    return [...this.#pending].some(({ callers }) => callers.includes(task));
  }

  markHandled(call: CloseCall<Task>): void {
    call.isHandled = true;
    for (const task of call.callers) this.#withHandler.add(task);
  }

  /** Whether code that `task` has started waits or has waited for `close`. */
  hasHandler(task: Task): boolean {
    return this.#withHandler.has(task);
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
    const expire = (): void => {
      if (task !== undefined) this.#expired.add(task);
      onTimeout();
    };
    const unblocked = task === undefined ? [] : this.unblock(task);
    if (unblocked.length > 0) return clock.setTimer(expire, RETURN_MS);
    expire();
    return undefined;
  }

  /** Whether a timeout has ended `task` while its callback was running. */
  hasExpired(task: Task): boolean {
    return this.#expired.has(task);
  }

  /** Marks the work of `tasks` as unfinished, unless their callbacks return in the current tick. */
  requireReturn(clock: Clock, tasks: readonly Task[]): void {
    // The task of a schedule can have run earlier callbacks.
    for (const task of tasks) this.#returned.delete(task);
    clock.defer(() => {
      for (const task of tasks) if (!this.#returned.has(task)) this.#unfinished.add(task);
    });
  }

  markUnfinished(task: Task): void {
    this.#unfinished.add(task);
  }

  onReturn(task: Task): void {
    this.#returned.add(task);
  }

  isUnfinished(task: Task): boolean {
    return this.#unfinished.has(task);
  }
}
