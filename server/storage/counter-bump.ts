/** Raises the counters of fencing tokens and IDs in a recovery, above the values that the lost writes can have used. */
import type { GrantClock, SessionClock, StateWrite } from '../state/model/result.ts';
import { numberAt } from './data-dir/bootstrap-disks.ts';

/**
 * The step by which a recovery corrects a clock that is behind a counter. The fastest possible cluster needs four days
 * to issue this many, and the counters remain safe integers even after thousands of recoveries.
 */
const CLOCK_STEP = 1_000_000_000_000;
/** The minimum that a recovery adds. `numberAt` grows by this much in 250 ms, which is less than a recovery takes. */
export const RECOVERY_BUMP_MIN = 1_000_000;
/**
 * The highest revision, fencing token or ID that a recovery may produce. It exceeds the first revision of any new
 * cluster, and leaves 2^49 safe integers for later use.
 */
export const NUMBER_MAX = Number.MAX_SAFE_INTEGER - 2 ** 49;

/**
 * Returns the new value of a counter that was `last`. It is at least `bump` higher, and may exceed NUMBER_MAX.
 *
 * The value follows the clock instead of `last`, because only the clock orders recoveries from different copies of the
 * data: a sum would be repeated by the next recovery from the same copy, and missed by one from an older copy.
 */
export function bumpedCounter(last: number, nowMs: number, bump = 0): number {
  const now = numberAt(nowMs);
  const isClockSet = now > numberAt(0);
  if (!isClockSet) return last + Math.max(bump, CLOCK_STEP);
  const clockBehindBy = Math.max(0, last + RECOVERY_BUMP_MIN - now);
  const steps = Math.ceil(clockBehindBy / CLOCK_STEP);
  return Math.max(last + bump, now + steps * CLOCK_STEP);
}

/** Returns the writes that replace each counter of sessions and locks with its result of `bumped`. */
export function counterWrites(
  { timeMs, lastId }: SessionClock,
  { lastPlace, lastToken, changes }: GrantClock,
  bumped: (last: number) => number,
): readonly StateWrite[] {
  return [
    { kind: 'sessionClock', clock: { timeMs, lastId: bumped(lastId) } },
    {
      kind: 'grantClock',
      clock: { lastPlace: bumped(lastPlace), lastToken: bumped(lastToken), changes: bumped(changes) },
    },
  ];
}

/** The instruction after a recovery for the counters of `client.ids`, for which no automatic step is large enough. */
export const RAISE_ID_COUNTERS =
  'if applications use client.ids, raise each counter above every ID that was ever reserved: quoratectl add ids/NAME AMOUNT. ' +
  'Until then, next() rejects for it. Also raise the counters that the recovered data lacks, or they start again at 1';
