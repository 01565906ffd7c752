/** Long work is done in slices, and all of it together takes one slice in each turn of the event loop. */
const waiting: (() => void)[] = [];

/** Resolves when it is the caller's turn. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (waiting.length === 1) setImmediate(giveTurn);
  });
}

/** What a turn may do of work that others bring. */
const TURN_MS = 2;
/** Of the turn that goes on, once somebody has asked. */
let begunAt: number | undefined;

/** Whether other work should have its turn. Ask before the work as well: a turn counts from the first time somebody asks. */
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
