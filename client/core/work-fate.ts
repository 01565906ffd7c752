/** The table that classifies the error of a callback. The supervisor finds the causes, and the recipe acts. */

/** `graceTerm` is the term of a `lead` call with `outageGrace`. */
export type WorkKind = 'job' | 'batch' | 'partition' | 'item' | 'cronRun' | 'once' | 'term' | 'graceTerm';

/**
 * The possible causes of an error, other than a fault of the work:
 * - `loss`: the callback no longer owns its work.
 * - `stop`: the error is the reason of a stop. `afterStop`: it is another error, and follows a stop.
 * - `outage`: the error shows that the callback's client could not reach the cluster.
 * - `pause`: the error is a timeout that a pause of the callback's process explains, or reports a late renewal.
 * - `reportedLoss`: the callback has lost a lock that it acquired itself, or a fence has rejected it during an outage.
 * - `stealLoss`: it replaces `reportedLoss` if the callback acquired that lock with `steal`.
 */
export type Cause = 'loss' | 'stop' | 'afterStop' | 'outage' | 'pause' | 'reportedLoss' | 'stealLoss';

/**
 * - `interrupted`: the work is unfinished, and may run again without using an attempt.
 * - `excused`: the same, but only `EXCUSES_MAX` times, because the work itself may bring the cause about.
 * - `failed`: the error uses an attempt, or reaches the caller.
 */
export type ErrorFate = 'interrupted' | 'excused' | 'failed';

const EXCUSES_MAX = 10;
/** A partition has no value whose change could end an endless wait. */
const PARTITION_WAIT_MS = 3_600_000;

/** A cause that a row lacks is a failure. */
const FATES: { readonly [Kind in WorkKind]: { readonly [Key in Cause]?: ErrorFate } } = {
  // The cluster refuses to record the failure of a lost job. After a `stealLoss`, another run would steal the lock back
  // from the job that has superseded this one.
  job: { stop: 'interrupted', afterStop: 'excused', outage: 'excused', pause: 'excused', reportedLoss: 'excused' },
  batch: { loss: 'interrupted', outage: 'excused', pause: 'excused', reportedLoss: 'excused', stealLoss: 'excused' },
  // A failed partition starts again too, with a warning.
  partition: { afterStop: 'interrupted' },
  // An excused item starts again without a stored failure, which would count against its worker.
  item: { afterStop: 'interrupted', pause: 'excused', reportedLoss: 'excused', stealLoss: 'excused' },
  // A scheduled time starts at most `1 + retries` runs.
  cronRun: {},
  // The caller receives every error.
  once: {},
  term: { loss: 'interrupted', reportedLoss: 'excused', stealLoss: 'excused' },
  graceTerm: {
    loss: 'interrupted',
    reportedLoss: 'excused',
    stealLoss: 'excused',
    outage: 'interrupted',
    pause: 'excused',
  },
};

/** Returns the mildest fate that any of `causes` has. `excuses` counts the earlier `excused` errors of the same work. */
export function fateOf(kind: WorkKind, causes: readonly Cause[], excuses = 0): ErrorFate {
  const fates = causes.map((cause) => FATES[kind][cause]);
  if (fates.includes('interrupted')) return 'interrupted';
  return fates.includes('excused') && excuses < EXCUSES_MAX ? 'excused' : 'failed';
}

/** Classifies a `RetryAfterError`. Only a loss excuses it, because excused work would start again before its time. */
export function retryAfterFateOf(
  kind: WorkKind,
  causes: readonly Cause[],
  ms: number,
): { readonly fate: ErrorFate; readonly retryAfterMs: number } {
  const fate = causes.includes('loss') ? fateOf(kind, ['loss']) : 'failed';
  return { fate, retryAfterMs: kind === 'partition' && ms === Infinity ? PARTITION_WAIT_MS : ms };
}
