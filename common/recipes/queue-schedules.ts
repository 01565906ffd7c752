/**
 * The stored form of a queue's schedules (adr/0063). A schedule is one key, `schedules/ID/NEXT/POSITION`, where NEXT is
 * its next due time. The ID of a job that it adds names the schedule and the due time, so a count of the keys under `ids/`
 * and `dead/` shows its unfinished jobs and its dead letters.
 */
import { isName, parseJsonObject, stringOrUndefined } from './fields.ts';
import { isGroupId } from './queue-groups.ts';
import { formatDueTime } from './queue.ts';
import { exactSlot, slotText } from './schedule-keys.ts';

/** A schedule is stored as one line of JSON with these fields, followed by the payload of its jobs. */
export interface StoredSchedule {
  /** Either `every` or the fields of a rule. Only the SDK can validate them. */
  readonly timing: {
    readonly rule?: string | undefined;
    readonly timezone?: string | undefined;
    readonly dayFields?: string | undefined;
    readonly every?: number | undefined;
  };
  /** The group of its jobs, as `groupIdOf` encodes it. */
  readonly groupId: string | undefined;
  /** The limits of the queue object that has stored the schedule. */
  readonly maxDepth: number;
  readonly maxGroupDepth: number;
  /** The newest due time that has added a job, or 0. No edit moves the next due time back to it. */
  readonly lastAt: number;
  readonly payload: Buffer;
}

/** The most schedules of one queue. */
export const SCHEDULES_MAX = 100_000;
/** A due schedule drops its oldest dead letters, so that it has at most this many if its job fails too. */
export const SCHEDULE_DEAD_LETTERS_MAX = 10;
/** The ID of every job of a schedule starts with this text. */
export const SCHEDULED_JOB_START = 'schedule:';

const PLACE = /^([^/]+)\/(\d{16})\//;
const SCHEDULED_JOB = /^(schedule:[^:]+:)(.{24})(?::triggered)?$/;

/** Returns the key of a schedule, without the queue's prefix and the position that the server appends. */
export function schedulePlace(id: string, nextAt: number): string {
  return `schedules/${id}/${formatDueTime(nextAt)}/`;
}

/** Parses a key under the prefix `schedules`. Returns undefined for a key that another program has written. */
export function scheduleOfKey(
  key: string,
  schedules: string,
): { readonly id: string; readonly nextAt: number } | undefined {
  const [, id, nextAt] = PLACE.exec(key.slice(schedules.length)) ?? [];
  return isName(id) ? { id, nextAt: Number(nextAt) } : undefined;
}

/** Returns the ID of a job. `start` is the result of `scheduledJobStart`. A triggered job never takes the ID of a due time. */
export function scheduledJobId(start: string, at: number, cause: 'due' | 'triggered'): string {
  return `${start}${slotText(at)}${cause === 'due' ? '' : ':triggered'}`;
}

/** Reverses `scheduledJobId`. Returns undefined for the ID of another job. */
export function parseScheduledJobId(id: string): { readonly start: string; readonly at: number } | undefined {
  const [, start, time = ''] = SCHEDULED_JOB.exec(id) ?? [];
  const at = exactSlot(time);
  return start === undefined || at === undefined ? undefined : { start, at };
}

/** The header must not start with the field `group`, which the state machine would read as the group of a job. */
export function encodeSchedule({ timing, groupId, maxDepth, maxGroupDepth, lastAt, payload }: StoredSchedule): Buffer {
  const header = JSON.stringify({ ...timing, groupId, maxDepth, maxGroupDepth, lastAt });
  return Buffer.concat([Buffer.from(`${header}\n`), payload]);
}

/** Returns undefined if the value is not a schedule. */
export function decodeSchedule(value: Uint8Array): StoredSchedule | undefined {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  const end = bytes.indexOf('\n');
  const fields = parseJsonObject(bytes.toString('utf8', 0, end));
  const { every, maxDepth, maxGroupDepth, lastAt } = fields;
  const [rule, timezone, dayFields, groupId] = ['rule', 'timezone', 'dayFields', 'groupId'].map((name) =>
    stringOrUndefined(fields[name]),
  );
  if (!isLimit(maxDepth) || !isLimit(maxGroupDepth) || typeof lastAt !== 'number') return undefined;
  if (groupId !== undefined && !isGroupId(groupId)) return undefined;
  const timing = typeof every === 'number' ? { every } : { rule, timezone, dayFields };
  return { timing, groupId, maxDepth, maxGroupDepth, lastAt, payload: bytes.subarray(end + 1) };
}

function isLimit(field: unknown): field is number {
  return typeof field === 'number' && Number.isInteger(field) && field > 0 && field < 2 ** 32;
}
