/** Combines the results of a write's attempts into the `outcome` that every QuorateError reports. */

/**
 * Whether a failed write took effect.
 *
 * - `notApplied`: the write was not applied and never will be. It is safe to repeat.
 * - `applied`: the write was applied, but its response could not be delivered.
 * - `unknown`: the write may have been applied, or may be applied later.
 */
export type Outcome = 'notApplied' | 'applied' | 'unknown';

/** The result of one attempt to send a write. */
export type AttemptEnd =
  /** The request never left this process. */
  | 'notSent'
  /** A member rejected this transmission of the write without effect. An earlier one may still have been applied. */
  | 'refused'
  /** The request was sent, but the client did not learn its result. */
  | 'lost'
  /** The state machine confirmed that no attempt of this write was applied, and that none will be. */
  | 'provedNotApplied'
  /** The state machine confirmed that the write was applied exactly once. */
  | 'provedApplied';

/** The outcome of a write before its first attempt. */
export const NOTHING_SENT: Outcome = 'notApplied';

/**
 * Returns a write's outcome after one more attempt. An unknown outcome stays unknown until the state machine confirms a
 * result, because a rejected retry proves nothing about the first attempt.
 */
export function outcomeAfter(earlier: Outcome, end: AttemptEnd): Outcome {
  switch (end) {
    case 'provedApplied':
      return 'applied';
    case 'provedNotApplied':
      return 'notApplied';
    case 'lost':
      return earlier === 'applied' ? 'applied' : 'unknown';
    case 'notSent':
    case 'refused':
      return earlier;
  }
}
