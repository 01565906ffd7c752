/** The shape of a backlog, which the rows of an outbox and the calls of `add` share. */
export const GROUPS = 300;
export const CALLS_IN_FLIGHT = 300;
/** A job from SQL has the default `maxDepth` of 100,000, so a backlog fills one queue after the other. */
export const QUEUE_JOBS = 50_000;

export function backlogQueueAt(index: number): string {
  return `backlog${Math.floor(index / QUEUE_JOBS)}`;
}
