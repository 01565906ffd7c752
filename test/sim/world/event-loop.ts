/**
 * Runs simulation steps one at a time, draining the microtask queue between them. Node.js drains microtasks before the
 * next `process.nextTick` callback, so a step needs no iteration of the libuv event loop.
 */

/** After this many steps the real event loop runs once, to deliver signals, IPC messages and unhandled rejections. */
const STEPS_PER_ITERATION = 4096;

/** Calls `step` until it returns false. Rejects if a step throws. */
export function drive(step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    const settled = Promise.resolve();
    let left = STEPS_PER_ITERATION;
    const next = (): void => process.nextTick(run);
    const run = (): void => {
      try {
        if (!step()) {
          resolve();
          return;
        }
      } catch (error) {
        reject(error instanceof Error ? error : new Error(String(error)));
        return;
      }
      left -= 1;
      if (left > 0) {
        void settled.then(next);
        return;
      }
      left = STEPS_PER_ITERATION;
      setImmediate(run);
    };
    // Start from a macrotask, so that the caller's pending microtasks run before the first step.
    setImmediate(run);
  });
}
