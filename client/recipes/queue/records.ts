/**
 * The stored form of a queue. The server's operations `enqueue` and `claim` own the keys `ready/`, `idle/`, `active/`,
 * `ids/` and `depth`. Clients add `delayed/DUE/POSITION`, `dead/ID/POSITION` and `consumers/LEASE`.
 */
import { bufferFrom } from '../../wire/bytes.js';
import type { KeyValue } from '../../wire/key-value.js';
import { isName, type KeyLayout, parseJsonObject, stringOrUndefined } from '../runtime/records.js';

/** A job is stored as one line of JSON with these fields, followed by its payload. */
export interface StoredJob {
  readonly id: string;
  /** The attempts that ended with an error. */
  readonly failures: number;
  /** The attempts whose consumer died or lost its lease. */
  readonly losses: number;
  /** Set in a dead letter, and for a stored value that is not a job. */
  readonly error?: string | undefined;
  readonly payload: Buffer;
}

/** The value of `consumers/LEASE`. */
export interface ConsumerRecord {
  /** The name of the consumer's client. */
  readonly name: string | undefined;
  readonly concurrency: number;
  readonly stopping: boolean;
}

/** The prefixes of a queue's keys. Only `depth` is a single key. */
export type QueueKeys = Readonly<
  Record<'prefix' | 'depth' | 'ready' | 'delayed' | 'active' | 'dead' | 'ids' | 'idle' | 'consumers', string>
>;

export const QUEUE_LAYOUT: KeyLayout = {
  directory: 'queue/',
  keys: 'depth|(?:ready|delayed|active|dead|ids|idle|consumers)/.+',
};
export const PAYLOAD_BYTES_MAX = 256 * 1024;
/** With the longest ID and payload, a job still fits into the server's limit, even if JSON escapes every character. */
const ERROR_LENGTH_MAX = 500;

export function queueKeys(name: string): QueueKeys {
  const prefix = `${QUEUE_LAYOUT.directory}${name}/`;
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
  };
}

export function encodeJob({ id, failures, losses, error, payload }: StoredJob): Buffer {
  const header = JSON.stringify({ id, failures, losses, error: error?.slice(0, ERROR_LENGTH_MAX) });
  return Buffer.concat([Buffer.from(`${header}\n`), payload]);
}

/** Returns undefined if the value is not a job. */
export function tryDecodeJob(bytes: Buffer): StoredJob | undefined {
  const end = bytes.indexOf('\n');
  const { id, failures, losses, error } = parseJsonObject(bytes.toString('utf8', 0, end));
  const payload = bytes.subarray(end + 1);
  const isJob = isName(id) && typeof failures === 'number' && typeof losses === 'number';
  if (!isJob || payload.length > PAYLOAD_BYTES_MAX) return undefined;
  return { id, failures, losses, error: stringOrUndefined(error), payload };
}

/** A value that another program wrote becomes a job with an `error`, and so a dead letter. */
export function decodeJob({ value, modRevision }: KeyValue): StoredJob {
  const bytes = bufferFrom(value);
  const job = tryDecodeJob(bytes);
  if (job !== undefined) return job;
  const invalid = { id: `invalid-${modRevision}`, failures: 0, losses: 0, error: 'the stored value is not a job' };
  return { ...invalid, payload: bytes.subarray(0, PAYLOAD_BYTES_MAX) };
}

export function encodeConsumer({ name, concurrency, stopping }: ConsumerRecord): string {
  return JSON.stringify({ name, concurrency, stopping });
}

export function decodeConsumer(text: string): ConsumerRecord | undefined {
  const { name, concurrency, stopping } = parseJsonObject(text);
  if (typeof concurrency !== 'number') return undefined;
  return { name: stringOrUndefined(name), concurrency, stopping: stopping !== false };
}
