/** The groups of a queue. The state machine reads a job's group from its value, so a change here needs a feature level. */

export const GROUP_BYTES_MAX = 256;
/** The highest `globalConcurrency`. */
export const QUEUE_LIMIT_MAX = 1_000;
/** Starts the record of every consumer. Apply gives no job of a queue with groups or a limit to a consumer without it. */
export const GROUP_CONSUMER_START = '{"groups":true,';

const COUNT = /^\d{1,15}$/;
const GROUP_ID = /^[\w%.!~*'()-]{1,768}$/;
const GROUP_FIELD = /^\{"group":"([\w%.!~*'()-]{1,768})",/;

/** Returns the number in the key `depth` or `limit`, or undefined if the key is missing or has none. */
export function parseCount(text: string | undefined): number | undefined {
  return text !== undefined && COUNT.test(text) ? Number(text) : undefined;
}

/** Decodes a `globalConcurrency` from JSON, which stores Infinity as null. Returns undefined for an invalid value. */
export function decodeLimit(field: unknown): number | undefined {
  if (field === null) return Infinity;
  return typeof field === 'number' && Number.isInteger(field) && field >= 1 && field <= QUEUE_LIMIT_MAX
    ? field
    : undefined;
}

export function isGroup(group: unknown): group is string {
  return typeof group === 'string' && /^\P{Surrogate}+$/u.test(group) && Buffer.byteLength(group) <= GROUP_BYTES_MAX;
}

/** Returns the name of a group in keys and stored jobs. It needs no escapes in JSON, and has no slash. */
export function groupIdOf(group: string): string {
  return encodeURIComponent(group);
}

export function isGroupId(text: string): boolean {
  return GROUP_ID.test(text);
}

/** Reverses `groupIdOf`. An ID that another program has written may be no valid encoding, and is returned unchanged. */
export function groupOfId(groupId: string): string {
  try {
    return decodeURIComponent(groupId);
  } catch {
    return groupId;
  }
}

/** Returns the group of a stored job, which is the first field of its header. */
export function storedGroupId(job: string): string | undefined {
  return GROUP_FIELD.exec(job)?.[1];
}

/** Adds a group to a stored job that has none. */
export function withGroupId(job: string, groupId: string): string {
  return `{"group":"${groupId}",${job.slice(1)}`;
}
