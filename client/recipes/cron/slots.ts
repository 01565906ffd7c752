/**
 * Computes the slots (scheduled times) of a cron rule in a time zone, including daylight saving changes.
 *
 * - A rule that matches all 24 hours follows real time. It is due twice for a local time that repeats when the clock is
 *   set back, and not at all for one that is skipped when the clock is set forward.
 * - A rule with fixed hours is due exactly once per matching local time: at the first occurrence of a repeated time,
 *   and directly after the jump for a skipped time.
 */
import type { Direction, RuleFields } from './days.ts';
import { LocalTimes, SECOND_MS } from './local-times.ts';
import { checkTimezone, WINDOW_MS, type Zone, zoneOf } from './zone.ts';

/** The scheduled times of a rule or an interval, as epoch milliseconds, through the year 9999. */
export interface Slots {
  /** Returns the first scheduled time later than `after`, or undefined if there is none through the year 9999. */
  next(after: number): number | undefined;
  /** Returns the newest scheduled time in `(after, until]`, or undefined if there is none. */
  newest(after: number, until: number): number | undefined;
}

/** The last supported scheduled time. Later years have more digits, so their keys would not sort correctly. */
const LAST_SLOT = Date.UTC(9999, 11, 31, 23, 59, 59);

/** Returns the first scheduled time at or after `instant` (`direction` 1), or the last one at or before it (-1). */
type Search = (instant: number, direction: Direction) => number | undefined;

export function slotsOf(fields: RuleFields, timezone: string): Slots {
  checkTimezone(timezone);
  const zone = zoneOf(timezone);
  const times = new LocalTimes(fields);
  const nearest = new Set(fields.hour).size === 24 ? inRealTime(times, zone) : oncePerTime(times, zone);
  return {
    next(after) {
      const first = wholeSecond(Math.max(after, -1)) + SECOND_MS;
      const slot = first > LAST_SLOT ? undefined : nearest(first, 1);
      return slot === undefined || slot > LAST_SLOT ? undefined : slot;
    },
    newest(after, until) {
      const slot = until < 0 ? undefined : nearest(wholeSecond(Math.min(until, LAST_SLOT)), -1);
      return slot === undefined || slot <= Math.max(after, -1) ? undefined : slot;
    },
  };
}

function wholeSecond(instant: number): number {
  return Math.floor(instant / SECOND_MS) * SECOND_MS;
}

/** Searches a rule with fixed hours. Each matching local time runs once and in order, so one lookup suffices. */
function oncePerTime(times: LocalTimes, zone: Zone): Search {
  return (instant, direction) => {
    const local =
      direction === 1
        ? times.nearest(zone.latestShown(instant - SECOND_MS) + SECOND_MS, 1)
        : times.nearest(zone.latestShown(instant), -1);
    return local === undefined ? undefined : zone.reaches(local);
  };
}

/**
 * Searches a rule that matches all 24 hours. It follows elapsed time, so each UTC offset change restarts the search.
 */
function inRealTime(times: LocalTimes, zone: Zone): Search {
  return (instant, direction) => {
    let start = instant;
    for (;;) {
      const offset = zone.offsetAt(start);
      const local = times.nearest(start + offset, direction);
      if (local === undefined) return undefined;
      const slot = local - offset;
      const isNear = Math.abs(slot - start) <= WINDOW_MS;
      const end = isNear ? slot : start + direction * WINDOW_MS;
      const change = zone.changeWithin(Math.min(start, end), Math.max(start, end));
      if (change !== undefined) start = direction === 1 ? change : change - SECOND_MS;
      else if (isNear) return slot;
      // The matching time (`slot`) is more than WINDOW_MS away, so jump to WINDOW_MS short of it. This skips no run: no
      // local time in between matches the rule, and a change of the UTC offset shifts `slot` by less than WINDOW_MS.
      else start = direction * Math.max(direction * end, direction * (slot - direction * WINDOW_MS));
    }
  };
}
