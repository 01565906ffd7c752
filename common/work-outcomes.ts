/** The kinds and limits of the outcomes in the RPC Diagnosis.Report. `WorkOutcome` in report.proto describes the kinds. */

export const OUTCOME_KINDS = [
  'term-failed',
  'term-returned',
  'term-hanging',
  'partition-failed',
  'partition-returned',
  'lock-stalled',
  'partition-stalled',
  'item-failed',
  'item-returned',
  'item-stalled',
  'job-stalled',
  'job-hanging',
  'feed-failed',
  'waits-timed-out',
  'rows-held',
] as const;

export type OutcomeKind = (typeof OUTCOME_KINDS)[number];

/** The most outcomes in one request. */
export const OUTCOMES_MAX = 256;
/** The longest full name in an outcome. It equals the limit of a lock's name. */
export const OUTCOME_NAME_BYTES_MAX = 1_024;
/** An error message or a client's name is cut to this many characters. */
export const OUTCOME_TEXT_LENGTH_MAX = 200;
/** A lock counts as blocked when requests have timed out behind one holder for this long. */
export const BLOCKED_MS = 60_000;
/** The interval at which a consumer reports its hung jobs. */
export const HUNG_REPORT_MS = 60_000;
/** The most hung jobs of a queue that a consumer reports, and that a member remembers. */
export const HUNG_JOBS_MAX = 20;
/** The interval at which the relay of an outbox reports its held rows. */
export const HELD_REPORT_MS = 10_000;
/** Failures, stalls or timeouts that are further apart do not belong to one series. */
export const SERIES_GAP_MS = 600_000;
/** Longer than the time in which the next failure of a quick run reaches every member. */
const RECOVERY_MS_MIN = 10_000;

/** Returns how long a run must last until its work has recovered, if the longest failed run has lasted `longestMs`. */
export function recoveryMsAfter(longestMs: number): number {
  return Math.min(SERIES_GAP_MS, Math.max(RECOVERY_MS_MIN, 2 * longestMs));
}
