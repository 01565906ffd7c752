/** Splits long work into short steps (slices). One waiting task runs a step per event loop iteration, FIFO. */
import * as timers from 'node:timers';

/** Captured at import, so that fake timers that a test installs later do not freeze an embedded member. */
const { setImmediate } = timers;
const waiting: (() => void)[] = [];

/** Resolves in a later event loop iteration, when it is the caller's turn to do the next step of its long work. */
export function nextSlice(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (waiting.length === 1) setImmediate(runNextSlice);
  });
}

export function hasWaitingSlices(): boolean {
  return waiting.length > 0;
}

/** The time that one event loop iteration may spend on reading client requests. */
const SLICE_MS = 2;
/** When `isSliceUsedUp` was first called in the current event loop iteration. */
let sliceStartedAt: number | undefined;

/**
 * Returns true if this event loop iteration has spent SLICE_MS on reading client requests. Timing starts at the first
 * call in the iteration, so call this before the work as well.
 */
export function isSliceUsedUp(): boolean {
  const now = performance.now();
  if (sliceStartedAt === undefined) {
    sliceStartedAt = now;
    setImmediate(() => {
      sliceStartedAt = undefined;
    });
  }
  return now - sliceStartedAt > SLICE_MS;
}

function runNextSlice(): void {
  waiting.shift()?.();
  if (waiting.length > 0) setImmediate(runNextSlice);
}
