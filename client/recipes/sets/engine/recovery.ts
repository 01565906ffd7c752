/** Decides how long a run must last to show that an item, or a worker on trial, works again. */
import type { ItemFailure } from '../../../../common/recipes/sets.ts';
import { recoveryMsAfter, SERIES_GAP_MS } from '../../../../common/work-outcomes.ts';

/** The assumed time in which a run meets a fault that has begun after its start. */
const NOTICE_MS = 60_000;
const MARGIN = 1.2;

/**
 * Estimates the time from the start of a fault to the failure of a run that has lasted `durationMs`. A retry has met the fault
 * at its start, so its whole duration counts. Any other run may have worked for hours first, so at most `NOTICE_MS` plus
 * `stallMs` count. `stallMs` is the `progressTimeout` if the run has stalled, and otherwise 0.
 */
export function faultMsOf(durationMs: number, isRetry: boolean, stallMs: number): number {
  const isMeasured = isRetry && durationMs < SERIES_GAP_MS;
  return Math.round(isMeasured ? durationMs : Math.min(durationMs, NOTICE_MS + stallMs));
}

/** Returns the duration of a run that has clearly outlasted a fault of `faultMs`. */
export function outlastMs(faultMs: number): number {
  return Math.max(recoveryMsAfter(0), MARGIN * faultMs);
}

/** Repeated failures are a finding, and end with it. A single one ends sooner, because the trial of its worker waits for that. */
export function recoveryMsOf({ failures, longestMs }: ItemFailure): number {
  return Math.max(outlastMs(longestMs), failures > 1 ? recoveryMsAfter(longestMs) : 0);
}
