/** Raises the counters of fencing tokens and IDs in a recovery, above the values that the lost writes can have used. */
import type { GrantClock, SessionClock, StateWrite } from '../state/model/result.js';
import { numberAt } from './data-dir/bootstrap-disks.js';

/**
 * The minimum that a recovery adds, in case this machine's clock is behind. The fastest possible cluster needs four days
 * to issue this many, and the counters remain safe integers even after thousands of recoveries.
 */
const COUNTERS_BUMP_MIN = 1_000_000_000_000;
/**
 * The highest revision, fencing token or ID that a recovery may produce. It exceeds the first revision of any new
 * cluster, and leaves 2^49 safe integers for later use.
 */
export const NUMBER_MAX = Number.MAX_SAFE_INTEGER - 2 ** 49;

/** Returns the new value of a counter that was `last`. It is at least `bump` higher, and may exceed NUMBER_MAX. */
export function bumpedCounter(last: number, nowMs: number, bump = 0): number {
  return Math.max(last + Math.max(bump, COUNTERS_BUMP_MIN), numberAt(nowMs));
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
