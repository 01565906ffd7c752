/**
 * Publishes the callbacks of schedules, queues, feeds, partitions and elections on `quorate:callback`, and the start of
 * their background loops on `quorate:worker`. The wrappers of subscribers return the promise of the wrapped code itself:
 * a further handler would end the async stack trace in which `client.close` finds its callers.
 */
import { channel } from 'node:diagnostics_channel';

/** Calls `run` once and synchronously, usually in another async context, and returns its result unchanged. */
export type ContextWrapper = <Result>(run: () => Result) => Result;

/** The trace data of one cron run, job, feed batch, partition run or term. */
export interface CallbackTrace {
  readonly target: 'cron' | 'job' | 'batch' | 'partition' | 'term';
  /** The name of the schedule, queue, feed, partition set or work set. A term has none, because an election is a lock. */
  readonly name?: string;
  /** The attempt of a cron run or job, from 1. */
  readonly attempt?: number;
  /** The index of a partition. */
  readonly partition?: number;
  /** The key of a work set's item, whose target is `partition`. A long key is shortened. */
  readonly item?: string;
}

/** A `quorate:callback` message: `started`, and then either `returned`, `failed` or `stalled`. */
export type CallbackEvent =
  /** The callback runs inside the wrappers that subscribers add. */
  | { readonly kind: 'started'; readonly callback: CallbackTrace; readonly wrappers: ContextWrapper[] }
  | { readonly kind: 'returned'; readonly callback: CallbackTrace }
  | { readonly kind: 'failed'; readonly callback: CallbackTrace; readonly error: unknown }
  /** The callback has exceeded the time limit `option`, and may still be running. */
  | { readonly kind: 'stalled'; readonly callback: CallbackTrace; readonly option: 'jobTimeout' | 'progressTimeout' };

/** A `quorate:worker` message: a loop starts that can last as long as the process. */
export interface WorkerEvent {
  /** The loop runs inside the wrappers that subscribers add. */
  readonly wrappers: ContextWrapper[];
}

/** Describes a callback. `handle` is the object by which `traceFailure` finds the callback. */
export type Traced = CallbackTrace & { readonly handle: object };

const callbacks = channel('quorate:callback');
const workers = channel('quorate:worker');
/** The tracer of the latest callback of each handle. */
const tracers = new WeakMap<object, CallbackTracer>();

/** Runs `loop` outside the trace of its caller. */
export function runDetached<Result>(loop: () => Result): Result {
  if (!workers.hasSubscribers) return loop();
  const event: WorkerEvent = { wrappers: [] };
  workers.publish(event);
  return runWrapped(event.wrappers, loop);
}

/** Returns undefined if the work is not traced, or if the channel has no subscribers. */
export function traceCallback(describe: (() => Traced) | undefined): CallbackTracer | undefined {
  if (describe === undefined || !callbacks.hasSubscribers) return undefined;
  const { handle, ...callback } = describe();
  const tracer = new CallbackTracer(callback);
  tracers.set(handle, tracer);
  return tracer;
}

/** Ends the trace of a callback with an error that does not reach the supervisor. */
export function traceFailure(handle: object, error: unknown): void {
  tracers.get(handle)?.failed(error);
}

export class CallbackTracer {
  readonly #callback: CallbackTrace;
  #isOver = false;

  constructor(callback: CallbackTrace) {
    this.#callback = callback;
  }

  run<Result>(callback: () => Result): Result {
    const wrappers: ContextWrapper[] = [];
    callbacks.publish({ kind: 'started', callback: this.#callback, wrappers } satisfies CallbackEvent);
    return runWrapped(wrappers, callback);
  }

  returned(): void {
    this.#end({ kind: 'returned', callback: this.#callback });
  }

  failed(error: unknown): void {
    this.#end({ kind: 'failed', callback: this.#callback, error });
  }

  stalled(option: 'jobTimeout' | 'progressTimeout'): void {
    this.#end({ kind: 'stalled', callback: this.#callback, option });
  }

  /** Publishes the last event of the callback. Later calls do nothing. */
  #end(event: CallbackEvent): void {
    if (this.#isOver) return;
    this.#isOver = true;
    callbacks.publish(event);
  }
}

function runWrapped<Result>([outer, ...inner]: readonly ContextWrapper[], run: () => Result): Result {
  return outer === undefined ? run() : outer(() => runWrapped(inner, run));
}
