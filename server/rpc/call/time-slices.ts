/** Time slicing for long work. All sliced tasks together run one slice per event loop iteration, in FIFO order. */
const waiting: (() => void)[] = [];

/** Resolves in a later event loop iteration, when the caller may run its next slice. */
export function nextSlice(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (waiting.length === 1) setImmediate(runNextSlice);
  });
}

/** The time that one event loop iteration may spend on reading client requests. */
const SLICE_MS = 2;
/** When `isSliceUsedUp` was first called in the current event loop iteration. */
let sliceStartedAt: number | undefined;

/**
 * Returns true if this event loop iteration has used up its time slice. The slice starts at the first call in the
 * iteration, so call this before the work as well.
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
