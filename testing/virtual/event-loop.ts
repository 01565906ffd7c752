/**
 * Runs simulation steps one at a time, draining the microtask queue between them. Node.js drains microtasks before the
 * next `process.nextTick` callback, so a step needs no iteration of the libuv event loop.
 */
import * as timers from 'node:timers';
import { hasWaitingSlices } from '../../server/rpc/call/time-slices.ts';

// Captured at import, so that fake timers cannot stop a run. Fakes that were installed earlier have a `clock` property.
const { setImmediate } = timers;
const afterMicrotasks: (callback: () => void) => void = Object.hasOwn(Reflect.get(process, 'nextTick'), 'clock')
  ? setImmediate
  : process.nextTick.bind(process);

/** After this many steps the real event loop runs once, to deliver signals, IPC messages and unhandled rejections. */
const STEPS_PER_ITERATION = 4096;

let isIterationDue = false;

/** Lets the real event loop run after the current step, so that Node.js reports its unhandled rejections at once. */
export function endIteration(): void {
  isIterationDue = true;
}

/** Calls `step` until it returns false. Rejects if a step throws. */
export function drive(step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    const settled = Promise.resolve();
    let left = STEPS_PER_ITERATION;
    const next = (): void => afterMicrotasks(run);
    const run = (): void => {
      // A member encodes large responses across iterations of the real event loop, which must take no virtual time.
      if (hasWaitingSlices()) {
        setImmediate(run);
        return;
      }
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
      if (left > 0 && !isIterationDue) {
        void settled.then(next);
        return;
      }
      left = STEPS_PER_ITERATION;
      isIterationDue = false;
      setImmediate(run);
    };
    // Start from a macrotask, so that the caller's pending microtasks run before the first step.
    setImmediate(run);
  });
}
