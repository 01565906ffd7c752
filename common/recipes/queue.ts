/**
 * The stored form of a queue. The server's operations own the keys that server/state/txn/queue-writer.ts describes.
 * Clients add `delayed/DUE/POSITION`, `dead/ID/POSITION`, `consumers/LEASE`, `limit/raise`, and the keys of queue-schedules.ts.
 */
import { isName, parseJsonObject, stringOrUndefined } from './fields.ts';
import { QUEUE_LAYOUT } from './layouts.ts';
import { decodeLimit, GROUP_CONSUMER_START, storedGroupId, withGroupId } from './queue-groups.ts';

/** A job is stored as one line of JSON with these fields, followed by its payload. */
export interface StoredJob {
  readonly id: string;
  /** The job's group, as `groupIdOf` encodes it. */
  readonly groupId?: string | undefined;
  /** The attempts that ended with an error. */
  readonly failures: number;
  /** The attempts whose consumer died, or lost its lease while the cluster served. */
  readonly losses: number;
  /** The attempts that outlasted the stop of their consumer. */
  readonly stops?: number | undefined;
  /** The IDs of the consumers on which the job has failed. */
  readonly failedOn?: readonly string[] | undefined;
  /** The IDs of the consumers that could not decode the job. */
  readonly rejectedBy?: readonly string[] | undefined;
  /** How often the job has been delayed to wait for another consumer, since its last failure. */
  readonly deferrals?: number | undefined;
  /** The sum of the delays that began when every consumer had rejected the job. An outage adds nothing to it. */
  readonly unreadableMs?: number | undefined;
  /** The errors after a stop or in an outage that have used no attempt. */
  readonly stopErrors?: number | undefined;
  /** For a failing head: its newest error, and the revision from which it has blocked its group. 0.11.0 drops both. */
  readonly lastError?: string | undefined;
  readonly blockedAt?: number | undefined;
  /** Set in a dead letter, and for a stored value that is not a job. */
  readonly error?: string | undefined;
  readonly payload: Buffer;
}

/** The value of `consumers/LEASE`. */
export interface ConsumerRecord {
  /** The first lease of the consumer. Stored records can lack this field. */
  readonly id?: string | undefined;
  /** The name of the consumer's client. */
  readonly name: string | undefined;
  readonly concurrency: number;
  /** Infinity for a consumer without the option. Undefined for a consumer of 0.11.0. */
  readonly globalConcurrency?: number | undefined;
  readonly stopping: boolean;
}

/** The prefixes of a queue's keys. `depth` and `limit` are single keys. */
export type QueueKeys = Readonly<
  Record<
    | 'prefix'
    | 'depth'
    | 'limit'
    | JobState
    | 'ids'
    | 'idle'
    | 'consumers'
    | 'heads'
    | 'waiting'
    | 'aside'
    | 'holds'
    | 'schedules',
    string
  >
>;

export const JOB_STATES = ['ready', 'delayed', 'active', 'dead'] as const;
export type JobState = (typeof JOB_STATES)[number];

/** The most bytes of a job's payload and encoded group together. */
export const PAYLOAD_BYTES_MAX = 256 * 1024;
/** The longest `delay`: about ten years. */
export const DELAY_MS_MAX = 315_000_000_000;
/** With the longest ID and payload, a job still fits into the server's limit, even if JSON escapes every character. */
export const ERROR_LENGTH_MAX = 500;
/** The length of `failedOn` and of `rejectedBy`. Together they take no more room than an error, which replaces them. */
export const REMEMBERED_CONSUMERS_MAX = 64;
/** The room that the server's limit for a job leaves beside the payload and the group. */
const HEADER_BYTES_MAX = 4_000;
/** The most bytes that JSON needs for one UTF-16 code unit. */
const ESCAPE_BYTES = 6;
/** From this many errors, a job blocks its group like a dead letter, although it is still retried. */
const BLOCKING_FAILURES = 5;
/** Follows the due time in the key of a failing head, so that the tools find blocked groups without reading jobs. */
const FAILING_MARK = 'failing/';
const CONSUMER_ID = /^[\w-]{1,20}$/;
/** The digits of a slot's number in its keys. The state machine writes them, so a change needs a feature level. */
export const SLOT_DIGITS = 4;
/** The slots from this number hold jobs that a consumer has claimed ahead. They get a job only if no other slot is free. */
export const FIRST_AHEAD_SLOT = 1_000;
export const DUE_DIGITS = 16;

/** Formats the Unix time with which the key of a job continues after `delayed/`. */
export function formatDueTime(dueAt: number): string {
  return String(dueAt).padStart(DUE_DIGITS, '0');
}

export function formatSlot(slot: number): string {
  return String(slot).padStart(SLOT_DIGITS, '0');
}

/** Returns the slot number of a key under `active/`. */
export function slotOf(key: string): number {
  return Number(key.slice(-SLOT_DIGITS));
}

/** Returns the group with which a key under the prefix `ready` ends. */
export function groupIdOfReady(key: string, ready: string): string | undefined {
  return key.slice(ready.length).split('/')[1];
}

/** Returns the number of a job's earlier attempts, which `job.attempt` continues. */
export function countAttempts({ failures, losses, stops = 0 }: Omit<StoredJob, 'payload'>): number {
  return failures + losses + stops;
}

/** Whether a job that is no dead letter has failed so often that its group counts as blocked. */
export function isFailingHead({
  groupId,
  failures,
  error,
}: Pick<StoredJob, 'groupId' | 'failures' | 'error'>): boolean {
  return groupId !== undefined && error === undefined && failures >= BLOCKING_FAILURES;
}

/** Returns the place, relative to the queue's prefix, at which a job that moves to `place` is stored. */
export function storedPlace(job: StoredJob, place: string): string {
  if (job.error !== undefined) return `dead/${job.id}/`;
  return isFailingHead(job) && place.startsWith('delayed/') ? place + FAILING_MARK : place;
}

/** Whether the value of `heads/GROUP` names a dead letter, or a failing head that waits for its retry. */
export function isBlockingKey(head: string): boolean {
  return head.startsWith('dead/') || (head.startsWith('delayed/') && head.includes(`/${FAILING_MARK}`));
}

/** Puts `id` at the end of a job's list of consumers. A full list loses its oldest entry. */
export function withConsumer(ids: readonly string[] | undefined, id: string): readonly string[] {
  return [...(ids ?? []).filter((other) => other !== id), id].slice(-REMEMBERED_CONSUMERS_MAX);
}

export function queueKeys(name: string, namespace = ''): QueueKeys {
  const prefix = `${namespace}${QUEUE_LAYOUT.directory}${name}/`;
  return {
    prefix,
    depth: `${prefix}depth`,
    ready: `${prefix}ready/`,
    delayed: `${prefix}delayed/`,
    active: `${prefix}active/`,
    dead: `${prefix}dead/`,
    ids: `${prefix}ids/`,
    idle: `${prefix}idle/`,
    consumers: `${prefix}consumers/`,
    limit: `${prefix}limit`,
    heads: `${prefix}heads/`,
    waiting: `${prefix}waiting/`,
    aside: `${prefix}aside/`,
    holds: `${prefix}holds/`,
    schedules: `${prefix}schedules/`,
  };
}

export function encodeJob({
  id,
  groupId,
  failures,
  losses,
  stops,
  error,
  lastError,
  payload,
  ...routing
}: StoredJob): Buffer {
  const rest = error === undefined ? routing : { error: error.slice(0, ERROR_LENGTH_MAX) };
  const fields = { id, failures, losses, stops, ...rest };
  const header = JSON.stringify(error === undefined && lastError !== undefined ? withError(fields, lastError) : fields);
  return Buffer.concat([Buffer.from(`${groupId === undefined ? header : withGroupId(header, groupId)}\n`), payload]);
}

/** Cuts the error to the room that the other fields leave, because long lists of consumers can take nearly all of it. */
function withError(fields: object, error: string): object {
  const room = Math.max(0, HEADER_BYTES_MAX - Buffer.byteLength(JSON.stringify(fields)));
  return { ...fields, lastError: error.slice(0, Math.min(ERROR_LENGTH_MAX, room / ESCAPE_BYTES)) };
}

/** Returns undefined if the value is not a job. */
export function tryDecodeJob(bytes: Buffer): StoredJob | undefined {
  const end = bytes.indexOf('\n');
  const header = decodeJobHeader(bytes.toString('utf8', 0, end));
  const payload = bytes.subarray(end + 1);
  return header === undefined || payload.length > PAYLOAD_BYTES_MAX ? undefined : { ...header, payload };
}

/** Decodes the first line of a job. */
export function decodeJobHeader(line: string): Omit<StoredJob, 'payload'> | undefined {
  const {
    id,
    failures,
    losses,
    stops,
    error,
    failedOn,
    rejectedBy,
    deferrals,
    unreadableMs,
    stopErrors,
    lastError,
    blockedAt,
  } = parseJsonObject(line);
  if (!isName(id) || typeof failures !== 'number' || typeof losses !== 'number') return undefined;
  return {
    id,
    groupId: storedGroupId(line),
    failures,
    losses,
    stops: decodeCount(stops),
    failedOn: decodeIds(failedOn),
    rejectedBy: decodeIds(rejectedBy),
    deferrals: decodeCount(deferrals),
    unreadableMs: decodeCount(unreadableMs),
    stopErrors: decodeCount(stopErrors),
    lastError: stringOrUndefined(lastError),
    blockedAt: decodeCount(blockedAt),
    error: stringOrUndefined(error),
  };
}

function decodeIds(field: unknown): readonly string[] | undefined {
  if (!Array.isArray(field)) return undefined;
  return field
    .filter((id): id is string => typeof id === 'string' && CONSUMER_ID.test(id))
    .slice(-REMEMBERED_CONSUMERS_MAX);
}

function decodeCount(field: unknown): number | undefined {
  return typeof field === 'number' && Number.isSafeInteger(field) && field >= 0 ? field : undefined;
}

/** A value that another program wrote becomes a job with an `error`, and so a dead letter. */
export function decodeJob({ value, modRevision }: Readonly<{ value: Uint8Array; modRevision: number }>): StoredJob {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  const job = tryDecodeJob(bytes);
  if (job !== undefined) return job;
  const invalid = { id: `invalid-${modRevision}`, failures: 0, losses: 0, error: 'the stored value is not a job' };
  // The state machine still counts the value as the head of a group that it starts with.
  const groupId = storedGroupId(bytes.toString('latin1', 0, PAYLOAD_BYTES_MAX));
  return { ...invalid, groupId, payload: bytes.subarray(0, PAYLOAD_BYTES_MAX) };
}

export function encodeConsumer({ name, concurrency, stopping, id, globalConcurrency }: ConsumerRecord): string {
  return GROUP_CONSUMER_START + JSON.stringify({ name, concurrency, stopping, id, globalConcurrency }).slice(1);
}

export function decodeConsumer(text: string): ConsumerRecord | undefined {
  const { name, concurrency, stopping, id, globalConcurrency } = parseJsonObject(text);
  if (typeof concurrency !== 'number') return undefined;
  return {
    id: stringOrUndefined(id),
    name: stringOrUndefined(name),
    concurrency,
    globalConcurrency: decodeLimit(globalConcurrency),
    stopping: stopping !== false,
  };
}
