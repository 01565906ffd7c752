/**
 * Where a schedule lives in the store, below `cron/NAME/`:
 *
 *   spec          its rule and options
 *   last          the newest slot that was decided, and by whom. It rises and never falls: that is what makes each slot run once
 *   asked         the slot of a run that somebody has asked for by hand
 *   live/SLOT     on the lease of the instance that runs it
 *   runs/SLOT     what became of it
 *
 * Slots are instants in UTC, written so that they sort as text.
 */
import { QuorateError } from '../core/quorate-error.js';

export const ROOT = 'cron/';
/** The first key after all schedules. */
export const END = afterAll(ROOT);
/** The text of every instant up to the year 9999. */
const SLOT_LENGTH = '2026-01-01T00:00:00.000Z'.length;
const NAME_BYTES_MAX = 512;

interface KeySpan {
  readonly start: string;
  readonly end: string;
}

export class ScheduleKeys {
  readonly prefix: string;
  readonly spec: string;
  readonly last: string;
  readonly asked: string;
  readonly live: string;
  readonly runs: string;

  constructor(name: string) {
    // One name never begins with another one and a slash.
    this.prefix = `${ROOT}${escaped(name)}/`;
    this.spec = `${this.prefix}spec`;
    this.last = `${this.prefix}last`;
    this.asked = `${this.prefix}asked`;
    this.live = `${this.prefix}live/`;
    this.runs = `${this.prefix}runs/`;
  }

  liveAt(slot: number): string {
    return `${this.live}${slotText(slot)}`;
  }

  livesAfter(slot: number): KeySpan {
    return after(this.live, slot);
  }

  runAt(slot: number): string {
    return `${this.runs}${slotText(slot)}`;
  }

  runsAfter(slot: number): KeySpan {
    return after(this.runs, slot);
  }
}

export function checkName(name: unknown): asserts name is string {
  if (typeof name === 'string' && name !== '' && Buffer.byteLength(name) <= NAME_BYTES_MAX) return;
  const said = typeof name === 'string' ? `one of ${Buffer.byteLength(name)}` : String(name);
  const detail = `a schedule needs a name of 1 to ${NAME_BYTES_MAX} bytes, not ${said}`;
  throw new QuorateError('INVALID_ARGUMENT', { detail });
}

/** Undefined: no schedule's key. */
export function scheduleOf(key: string): string | undefined {
  const end = key.indexOf('/', ROOT.length);
  if (!key.startsWith(ROOT) || end === -1) return undefined;
  return key.slice(ROOT.length, end).replaceAll('%2F', '/').replaceAll('%25', '%');
}

export function slotText(slot: number): string {
  return new Date(slot).toISOString();
}

/** The slot that the text begins with. Undefined: it begins with none. */
export function slotIn(text: string): number | undefined {
  const slot = Date.parse(text.slice(0, SLOT_LENGTH));
  return Number.isNaN(slot) || slotText(slot) !== text.slice(0, SLOT_LENGTH) ? undefined : slot;
}

/** The slot that is the whole text. */
export function exactSlot(text: string): number | undefined {
  return text.length === SLOT_LENGTH ? slotIn(text) : undefined;
}

/** The slot of a key `FOLDER/SLOT`. Undefined for any other key, such as an application key in that folder. */
export function slotOfKey(folder: string, key: string): number | undefined {
  return key.startsWith(folder) ? exactSlot(key.slice(folder.length)) : undefined;
}

/** The first possible key after the folder `cron/NAME/` that contains `key`. Works on bytes: application keys may be binary. */
export function afterFolderOf(key: Uint8Array): Uint8Array {
  const slash = Buffer.from(key).indexOf('/', ROOT.length);
  return Buffer.concat(slash === -1 ? [key, Buffer.from([0])] : [key.subarray(0, slash), Buffer.from('0')]);
}

/** The first key after all that begin with the prefix, which ends with a slash. */
function afterAll(prefix: string): string {
  return `${prefix.slice(0, -1)}0`;
}

function after(prefix: string, slot: number): KeySpan {
  return { start: `${prefix}${slotText(slot)}\0`, end: afterAll(prefix) };
}

function escaped(name: string): string {
  return name.replaceAll('%', '%25').replaceAll('/', '%2F');
}
