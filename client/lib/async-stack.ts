/**
 * Finds out which functions await the current one, from V8's async stack trace. An async context cannot show that,
 * because it also passes to the timers and signal handlers that a function registers.
 */

const FRAMES_MAX = 500;

/**
 * Returns the lines of the stack trace that name the awaiting functions. Call it after an `await`. The trace ends early at
 * a promise that has several handlers, and at code that was compiled without native `await`.
 */
export function awaitingFrames(): readonly string[] {
  const settings = { stackTraceLimit: FRAMES_MAX, prepareStackTrace: undefined };
  const saved = Object.keys(settings).map((name) => [name, Reflect.get(Error, name) as unknown] as const);
  for (const [name, value] of Object.entries(settings)) Reflect.set(Error, name, value);
  const { stack } = new Error('awaiting frames');
  for (const [name, value] of saved) Reflect.set(Error, name, value);
  return String(stack).match(/at async .*/g) ?? [];
}
