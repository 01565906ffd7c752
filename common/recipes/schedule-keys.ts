/**
 * The keys of a schedule, under `cron/NAME/`. A slot is a scheduled time, written in ISO 8601 UTC so that slots sort.
 *
 *   spec          the rule and options
 *   last          the newest claimed or missed slot, with its claim ID. It never decreases, so each slot runs once
 *   asked         the slot of the latest manually triggered run
 *   unused        how long no instance has confirmed the stored options, if an instance has other ones
 *   live/SLOT     exists while the slot is claimed, attached to the lease of the claiming instance
 *   runs/SLOT     the run record
 */
import { SCHEDULE_LAYOUT } from './layouts.ts';

export const ROOT = SCHEDULE_LAYOUT.directory;
/** The exclusive end of the key range that holds all schedules. */
export const END = afterAll(ROOT);
/** The length of an ISO 8601 timestamp, which is constant through the year 9999. */
const SLOT_LENGTH = '2026-01-01T00:00:00.000Z'.length;

export const SCHEDULE_NAME_BYTES_MAX = 512;

export function isScheduleName(name: string): boolean {
  return name !== '' && Buffer.byteLength(name) <= SCHEDULE_NAME_BYTES_MAX;
}

export class ScheduleKeys {
  readonly prefix: string;
  readonly spec: string;
  readonly last: string;
  readonly triggered: string;
  readonly unused: string;
  readonly live: string;
  readonly runs: string;

  static of(name: string): ScheduleKeys {
    // Slashes in the name are escaped, so no schedule's prefix lies inside another's.
    return new ScheduleKeys(`${ROOT}${name.replaceAll('%', '%25').replaceAll('/', '%2F')}/`);
  }

  constructor(prefix: string) {
    this.prefix = prefix;
    this.spec = `${prefix}spec`;
    this.last = `${prefix}last`;
    this.triggered = `${prefix}asked`;
    this.unused = `${prefix}unused`;
    this.live = `${prefix}live/`;
    this.runs = `${prefix}runs/`;
  }

  liveAt(slot: number): string {
    return `${this.live}${slotText(slot)}`;
  }

  runAt(slot: number): string {
    return `${this.runs}${slotText(slot)}`;
  }
}

/** Returns the name of a schedule, whose keys escape `/` and `%`. Its lock has the unescaped name. */
export function unescapeScheduleName(escaped: string): string {
  return escaped.replaceAll('%2F', '/').replaceAll('%25', '%');
}

/** Returns the name of the schedule whose prefix contains `key`, or undefined if there is none. */
export function scheduleOf(key: string): string | undefined {
  const end = key.indexOf('/', ROOT.length);
  if (!key.startsWith(ROOT) || end === -1) return undefined;
  return unescapeScheduleName(key.slice(ROOT.length, end));
}

export function slotText(slot: number): string {
  return new Date(slot).toISOString();
}

/** Parses the timestamp at the start of `text`. Returns undefined if there is none. */
export function slotIn(text: string): number | undefined {
  const slot = Date.parse(text.slice(0, SLOT_LENGTH));
  return Number.isNaN(slot) || slotText(slot) !== text.slice(0, SLOT_LENGTH) ? undefined : slot;
}

/** Parses an ISO 8601 timestamp as `slotText` writes it. Returns undefined if `text` contains anything else. */
export function exactSlot(text: string): number | undefined {
  return text.length === SLOT_LENGTH ? slotIn(text) : undefined;
}

/** Parses the scheduled time in a key `PREFIX/TIME`. Returns undefined for other keys, such as the application's. */
export function slotOfKey(prefix: string, key: string): number | undefined {
  return key.startsWith(prefix) ? exactSlot(key.slice(prefix.length)) : undefined;
}

/** Returns the first key after the prefix `cron/NAME/` that contains `key`. Uses bytes, since keys may be binary. */
export function keyAfterPrefix(key: Uint8Array): Uint8Array {
  const slash = Buffer.from(key).indexOf('/', ROOT.length);
  return Buffer.concat(slash === -1 ? [key, Buffer.from([0])] : [key.subarray(0, slash), Buffer.from('0')]);
}

/** Returns the exclusive end of the key range for a prefix that ends with a slash. */
function afterAll(prefix: string): string {
  return `${prefix.slice(0, -1)}0`;
}

/** Returns the range of the keys `PREFIX/TIME` whose time is later than `slot`. */
export function keysAfter(prefix: string, slot: number): { readonly start: string; readonly end: string } {
  return { start: `${prefix}${slotText(slot)}\0`, end: afterAll(prefix) };
}
