/** Time slicing for long work. All sliced tasks together run one slice per event loop iteration, in FIFO order. */
const waiting: (() => void)[] = [];

/** Resolves in a later event loop iteration, when the caller may run its next slice. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (waiting.length === 1) setImmediate(giveTurn);
  });
}

/** The time that one event loop iteration may spend on reading client requests. */
const TURN_MS = 2;
/** When `isTurnOver` was first called in the current event loop iteration. */
let begunAt: number | undefined;

/**
 * Returns true if this event loop iteration has used up its time slice. The slice starts at the first call in the
 * iteration, so call this before the work as well.
 */
export function isTurnOver(): boolean {
  const now = performance.now();
  if (begunAt === undefined) {
    begunAt = now;
    setImmediate(() => {
      begunAt = undefined;
    });
  }
  return now - begunAt > TURN_MS;
}

function giveTurn(): void {
  waiting.shift()?.();
  if (waiting.length > 0) setImmediate(giveTurn);
}
