/** The rows of an outbox as the relay reads them: their operations, and the names of their holds. */
import { createHash } from 'node:crypto';
import { del, type Op, put } from '../../api/txn.ts';
import { anyValue, type Codec } from '../../api/typed-values.ts';
import type { Client } from '../../client.ts';
import { invalidArgument, messageOf, type QuorateError } from '../../core/quorate-error.ts';
import { BoundedMap } from '../../lib/bounded-map.ts';
import type { Timing } from '../../recipes/cron/timing.ts';
import type { Queue } from '../../recipes/queue/queue.ts';
import type { Fields } from './database.ts';

/** The SQL for the size of a row, without that of its short names. It does not read a TOAST value. */
export const ROW_BYTES = 'coalesce(octet_length(key), 0) + coalesce(octet_length(value), 0)';

export const ROW_COLUMNS = `
  replace(id::text, '-', '') AS id, seq::text, kind, queue, job_group, job_id, schedule_id, timing,
  max_depth::text, max_group_depth::text, encode(namespace, 'hex') AS namespace,
  encode(key, 'base64') AS key, encode(value, 'base64') AS value,
  CASE WHEN delay_ms > 0 THEN
    ceil(delay_ms - greatest(0, 1000 * extract(epoch FROM clock_timestamp() - committed_at)))::text END AS delay_ms`;

export interface Row {
  /** 32 hex digits. */
  readonly id: string;
  readonly seq: string;
  readonly fields: Fields;
  readonly key: Buffer;
  readonly value: Buffer;
  /** The time on the client's clock at which a delay ends. */
  readonly dueAt: number;
  /** Whether the row's queue belongs to another namespace than the relay. */
  readonly isForeign: boolean;
  /** The name of the hold for the row's key, group, schedule or foreign namespace. It is stored data. */
  readonly lane: string | undefined;
  /** For a job: the name of the hold for its whole queue. */
  readonly queueHold: string | undefined;
  /** The holds that the row must not overtake, from the widest to its lane. */
  readonly way: readonly string[];
  /** Whether the row overwrites the earlier rows of its lane, as those of keys and schedules do. */
  readonly overwrites: boolean;
}

/** A longer key is abbreviated in the name of its hold, because an index entry of PostgreSQL has a maximum size. */
const NAMED_KEY_BYTES_MAX = 256;
const QUEUES_MAX = 1_000;
/** The state machine never changes the texts of its refusals. Those for a group name the group. */
const FULL_QUEUE = /^\d+ jobs, and the limit/;
const RAW: Codec = { encode: (value) => value as Buffer, decode: (bytes) => bytes };

/** Percent-encodes bytes, so that a name is ASCII, which fits every encoding of a database. */
function escaped(bytes: Buffer | string, unsafe = /[^\w.:@-]/g): string {
  const hex = (byte: string): string => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
  return Buffer.from(bytes).toString('latin1').replaceAll(unsafe, hex);
}

function holdName(kind: 'key' | 'namespace', key: Buffer): string {
  const digest = key.length > NAMED_KEY_BYTES_MAX ? `#${createHash('sha256').update(key).digest('hex')}` : '';
  return `${kind}/${escaped(key.subarray(0, NAMED_KEY_BYTES_MAX), /[^\w.:@/-]/g)}${digest}`;
}

/** `namespace` is that of the relay, in hex. */
export function rowOf(fields: Fields, namespace: string, now: number): Row {
  const { queue, job_group: group, schedule_id: scheduleId } = fields;
  const key = Buffer.from(fields['key'] ?? '', 'base64');
  const isForeign = (fields['namespace'] ?? namespace) !== namespace;
  const queueName = `queue/${escaped(queue ?? '')}`;
  const namespaceHold = holdName('namespace', Buffer.from(fields['namespace'] ?? namespace, 'hex'));
  let lane: string | undefined;
  if (isForeign) lane = namespaceHold;
  else if (typeof queue !== 'string') lane = holdName('key', key);
  else if (typeof scheduleId === 'string') lane = `${queueName}/schedule/${escaped(scheduleId)}`;
  else if (typeof group === 'string') lane = `${queueName}/group/${escaped(group)}`;
  const isJob = typeof queue === 'string' && typeof scheduleId !== 'string';
  const queueHold = isJob && !isForeign ? queueName : undefined;
  return {
    id: String(fields['id']),
    seq: String(fields['seq']),
    fields,
    key,
    value: Buffer.from(fields['value'] ?? '', 'base64'),
    dueAt: now + Number(fields['delay_ms'] ?? 0),
    isForeign,
    lane,
    queueHold,
    way: isForeign ? [namespaceHold] : [namespaceHold, queueHold, lane].filter((name) => name !== undefined),
    overwrites: !isJob && !isForeign,
  };
}

/** Returns the name of the hold for a row that was refused on its own. */
export function holdFor({ id, lane, queueHold }: Row, { code, detail }: QuorateError): string {
  const refusesAllJobs = code === 'PERMISSION_DENIED' || (code === 'QUEUE_FULL' && FULL_QUEUE.test(detail));
  return (refusesAllJobs ? queueHold : undefined) ?? lane ?? `row/${id}`;
}

/** Returns the stored form of an error. */
export function errorText(error: QuorateError): string {
  return escaped(error.message, /[^ -~]/g);
}

/** Turns rows into operations, with the same checks as the queue's own methods. */
export class RowOps {
  readonly #client: Client;
  readonly #queues = new BoundedMap<string, Queue<Buffer>>(QUEUES_MAX);

  constructor(client: Client) {
    this.#client = client;
  }

  async opOf({ fields, key, value, dueAt, isForeign }: Row, signal: AbortSignal): Promise<Op<unknown>> {
    const { kind, job_group: group, job_id: id } = fields;
    if (isForeign) {
      const namespace = JSON.stringify(Buffer.from(fields['namespace'] ?? '', 'hex').toString());
      throw invalidArgument(`the row's queue is in the namespace ${namespace}, to which the outbox is not bound`);
    }
    const grouped = typeof group === 'string' ? { group } : {};
    const scheduleId = fields['schedule_id'] ?? '';
    switch (kind) {
      case 'put':
        return put(key, value);
      case 'delete':
        return del(key);
      case 'job': {
        const delay = Math.max(0, Math.ceil(dueAt - this.#client.clock.now()));
        return this.#queueOf(fields).addOp(value, { ...grouped, ...(typeof id === 'string' && { id }), delay, signal });
      }
      case 'schedule':
        return this.#queueOf(fields).scheduleOp(scheduleId, timingOf(fields['timing'] ?? ''), value, grouped);
      case 'unschedule':
        return this.#queueOf(fields).unscheduleOp(scheduleId);
      default:
        throw invalidArgument(`this release cannot relay a row of the kind ${JSON.stringify(kind)}`);
    }
  }

  #queueOf({ queue: name, max_depth: depth, max_group_depth: groupDepth }: Fields): Queue<Buffer> {
    const id = `${depth} ${groupDepth} ${name}`;
    let queue = this.#queues.get(id);
    if (queue !== undefined) return queue;
    queue = this.#client.queue(name ?? '', {
      value: anyValue<Buffer>(),
      codec: RAW,
      ...(typeof depth === 'string' && { maxDepth: Number(depth) }),
      ...(typeof groupDepth === 'string' && { maxGroupDepth: Number(groupDepth) }),
    });
    this.#queues.set(id, queue);
    return queue;
  }
}

function timingOf(text: string): Timing {
  try {
    return JSON.parse(text) as Timing;
  } catch (error) {
    throw invalidArgument(`the timing is not JSON: ${messageOf(error)}`);
  }
}
