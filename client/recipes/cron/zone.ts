/** Converts between instants and the local times of a time zone. See local-times.ts for their representation. */
import { assert } from '../../../common/assert.ts';
import { invalid } from '../../core/numbers.ts';
import { invalidArgument, type QuorateError } from '../../core/quorate-error.ts';
import { DAY_MS } from './days.ts';
import { SECOND_MS } from './local-times.ts';

/**
 * A time span with at most one change of UTC offset: since 1970, no zone has changed twice within six days. It also
 * exceeds the largest difference between two offsets, which is 26 hours.
 */
export const WINDOW_MS = 2 * DAY_MS;

const OFFSET = /GMT(?:([+-])(\d\d):(\d\d)(?::(\d\d))?)?$/;

export class Zone {
  readonly #format: Intl.DateTimeFormat;

  /** Throws a RangeError for an unknown zone name. */
  constructor(name: string) {
    this.#format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' });
  }

  /** Returns the UTC offset at `instant` in milliseconds: local time minus UTC. */
  offsetAt(instant: number): number {
    const shown = this.#format.format(instant);
    const match = OFFSET.exec(shown);
    assert(match !== null, `no offset in ${shown}`);
    const [, sign, hours = 0, minutes = 0, seconds = 0] = match;
    const size = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * SECOND_MS;
    return sign === '-' ? -size : size;
  }

  /** Returns the instant in `(from, to]` when the UTC offset changes, if any. The span must not exceed `WINDOW_MS`. */
  changeWithin(from: number, to: number): number | undefined {
    const before = this.offsetAt(from);
    if (this.offsetAt(to) === before) return undefined;
    let [low, high] = [from, to];
    while (high - low > SECOND_MS) {
      const middle = low + Math.floor((high - low) / 2 / SECOND_MS) * SECOND_MS;
      if (this.offsetAt(middle) === before) low = middle;
      else high = middle;
    }
    return high;
  }

  /**
   * Returns the highest local time that the zone's clocks have shown up to `instant`. Just after clocks are set back,
   * that is later than the local time at `instant`.
   */
  latestShown(instant: number): number {
    const shown = instant + this.offsetAt(instant);
    const change = this.changeWithin(instant - WINDOW_MS, instant);
    if (change === undefined) return shown;
    const beforeChange = change - SECOND_MS;
    return Math.max(shown, beforeChange + this.offsetAt(beforeChange));
  }

  /**
   * Returns the first instant whose local time is `local`. If a clock change (as for daylight saving time) skips
   * `local`, returns the instant of that change.
   */
  reaches(local: number): number {
    const from = local - DAY_MS;
    const to = local + DAY_MS;
    const early = local - this.offsetAt(from);
    const change = this.changeWithin(from, to);
    return change === undefined || early < change ? early : Math.max(change, local - this.offsetAt(to));
  }
}

/** Caches zones by name, because an `Intl.DateTimeFormat` is expensive in both CPU time and memory. */
const zones = new Map<string, Zone>();

export function zoneOf(timezone: string): Zone {
  try {
    return zones.getOrInsertComputed(timezone, () => new Zone(timezone));
  } catch (error) {
    throw error instanceof RangeError ? noTimezone(timezone, error) : error;
  }
}

/** Throws INVALID_ARGUMENT unless `timezone` is a string that `Intl` accepts as a time zone. */
export function checkTimezone(timezone: unknown): asserts timezone is string {
  // Intl would treat undefined as the machine's own zone, which can differ between instances.
  if (typeof timezone !== 'string') throw noTimezone(timezone);
  zoneOf(timezone);
}

/** The three-letter names of the IANA database. `Intl` also accepts legacy aliases, such as BST for Bangladesh. */
const IANA_THREE_LETTERS = /^(CET|EET|EST|GMT|HST|MET|MST|PRC|ROC|ROK|UCT|UTC|WET)$/i;

/** Throws INVALID_ARGUMENT for such an alias. A stored schedule may have one, so `checkTimezone` accepts it. */
export function checkUnambiguous(timezone: string): void {
  if (!/^[a-z]{3}$/i.test(timezone) || IANA_THREE_LETTERS.test(timezone)) return;
  const { timeZone } = new Intl.DateTimeFormat('en-US', { timeZone: timezone }).resolvedOptions();
  throw invalidArgument(
    `timezone ${JSON.stringify(timezone)} is ambiguous, and Node.js reads it as ${timeZone}: use an IANA name such as 'Europe/London'`,
  );
}

function noTimezone(value: unknown, cause?: RangeError): QuorateError {
  return invalid("timezone must be a name such as 'UTC' or 'Europe/Berlin'", value, cause && { cause });
}
