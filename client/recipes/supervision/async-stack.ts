/**
 * Finds out which functions await the current one, from V8's async stack trace. An async context cannot show that,
 * because it also passes to the timers and signal handlers that a function registers.
 */

const FRAMES_MAX = 500;

/**
 * Returns the call sites of the awaiting functions. Call it after an `await`. Any of them can be missing: the trace ends at
 * a promise that has several handlers and at code without native `await`, and other runtimes may have none.
 */
export function awaitingCallSites(): readonly NodeJS.CallSite[] {
  const settings = { stackTraceLimit: FRAMES_MAX, prepareStackTrace: (_: Error, sites: unknown): unknown => sites };
  const saved = Object.keys(settings).map((name) => [name, Reflect.get(Error, name) as unknown] as const);
  try {
    for (const [name, value] of Object.entries(settings)) Reflect.set(Error, name, value);
    const sites: unknown = new Error('awaiting call sites').stack;
    return Array.isArray(sites) ? (sites as NodeJS.CallSite[]).filter((site) => site.isAsync()) : [];
  } catch {
    // A library that intercepts `prepareStackTrace` may pass incomplete call sites.
    return [];
  } finally {
    for (const [name, value] of saved) Reflect.set(Error, name, value);
  }
}

/**
 * Returns a promise that calls `wait` for each of its handlers. The trace inside `wait` then continues into that handler,
 * whereas it ends at an ordinary promise with several handlers. `wait` must
 * settle like `result`, the promise of an async function.
 */
export function tracePerHandler(result: Promise<void>, wait: () => Promise<void>): Promise<void> {
  // The global `Promise` may be that of Bluebird, which allows no subclass.
  const NativePromise = result.constructor as PromiseConstructor;
  class TracedPromise extends NativePromise<void> {
    static override readonly [Symbol.species] = NativePromise;
    // oxlint-disable-next-line unicorn/no-thenable -- `await` skips the `then` of a native promise, but calls that of a subclass
    override then: Promise<void>['then'] = (onResolved, onRejected) => wait().then(onResolved, onRejected);
  }
  return new TracedPromise((resolve) => resolve(result));
}
