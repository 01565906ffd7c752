/**
 * The stored form of a queue. The server's operations own the keys that server/state/txn/queue-writer.ts describes.
 * Clients add `delayed/DUE/POSITION`, `dead/ID/POSITION`, `consumers/LEASE`, and the keys of queue-schedules.ts.
 */
import { isName, parseJsonObject, stringOrUndefined } from './fields.ts';
import { QUEUE_LAYOUT } from './layouts.ts';
import { GROUP_CONSUMER_START, storedGroupId, withGroupId } from './queue-groups.ts';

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
    | 'schedules',
    string
  >
>;

export const JOB_STATES = ['ready', 'delayed', 'active', 'dead'] as const;
export type JobState = (typeof JOB_STATES)[number];

/** The most bytes of a job's payload and encoded group together. */
export const PAYLOAD_BYTES_MAX = 256 * 1024;
/** With the longest ID and payload, a job still fits into the server's limit, even if JSON escapes every character. */
export const ERROR_LENGTH_MAX = 500;
/** The length of `failedOn` and of `rejectedBy`. Together they take no more room than an error, which replaces them. */
export const REMEMBERED_CONSUMERS_MAX = 64;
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
    schedules: `${prefix}schedules/`,
  };
}

export function encodeJob({ id, groupId, failures, losses, stops, error, payload, ...routing }: StoredJob): Buffer {
  const rest = error === undefined ? routing : { error: error.slice(0, ERROR_LENGTH_MAX) };
  const header = JSON.stringify({ id, failures, losses, stops, ...rest });
  return Buffer.concat([Buffer.from(`${groupId === undefined ? header : withGroupId(header, groupId)}\n`), payload]);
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
  const { id, failures, losses, stops, error, failedOn, rejectedBy, deferrals, unreadableMs, stopErrors } =
    parseJsonObject(line);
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

export function encodeConsumer({ name, concurrency, stopping, id }: ConsumerRecord): string {
  return GROUP_CONSUMER_START + JSON.stringify({ name, concurrency, stopping, id }).slice(1);
}

export function decodeConsumer(text: string): ConsumerRecord | undefined {
  const { name, concurrency, stopping, id } = parseJsonObject(text);
  if (typeof concurrency !== 'number') return undefined;
  return { id: stringOrUndefined(id), name: stringOrUndefined(name), concurrency, stopping: stopping !== false };
}
