/** Writes the rows of an outbox in the application's transaction. */
import { isName, NAME_BYTES_MAX } from '../../../common/recipes/fields.ts';
import { checkMethod, hasMethod, wrongType } from '../../core/argument-types.ts';
import { invalid } from '../../core/numbers.ts';
import { checkOptions } from '../../core/option-names.ts';
import type { PlainOptions } from '../../core/plain-options.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import type { Timing } from '../../recipes/cron/timing.ts';
import type { JobOptions, Queue, QueueScheduleOptions } from '../../recipes/queue/queue.ts';
import type { Bytes } from '../../wire/bytes.ts';
import { ENTRY_BYTES_MAX } from './migration.ts';

/** A `Client` of `pg`, or one that is checked out of a pool. */
export interface OutboxConnection {
  query(text: string, values: unknown[]): Promise<unknown>;
  /** Only a pool has this property. */
  readonly totalCount?: never;
}

/** Options of {@link Outbox.add}. `delay` counts from the commit. */
export type OutboxJobOptions = Omit<JobOptions, 'rerun'> & PlainOptions;

/** Writes that take effect in Quorate once their PostgreSQL transaction has committed. Await each before the COMMIT. */
export interface Outbox {
  /** Adds a job, like `queue.add`. Rejects with INVALID_ARGUMENT, INVALID_VALUE or REQUEST_TOO_LARGE before it writes. */
  add<Input, Output>(queue: Queue<Input, Output>, job: NoInfer<Input>, options?: OutboxJobOptions): Promise<void>;
  /** Writes a key in the namespace of the relay. Rejects with REQUEST_TOO_LARGE above 1,532 KiB. */
  put(key: Bytes, value: Bytes): Promise<void>;
  /** Deletes a key in the namespace of the relay. */
  delete(key: Bytes): Promise<void>;
  /** Creates or replaces a schedule, like `queue.schedule`. It rejects an invalid timing or value before it writes. */
  schedule<Input, Output>(
    queue: Queue<Input, Output>,
    id: string,
    timing: Timing,
    value: NoInfer<Input>,
    options?: Pick<QueueScheduleOptions, 'group'>,
  ): Promise<void>;
  /** Deletes a schedule, like `queue.unschedule`. */
  unschedule<Input, Output>(queue: Queue<Input, Output>, id: string): Promise<void>;
}

type Columns = Readonly<Record<string, Buffer | string | number | undefined>>;

/** The last write on each connection. Rows keep the order of their calls, although a schema can be asynchronous. */
const lastWrites = new WeakMap<OutboxConnection, Promise<unknown>>();

const ignore = (): void => undefined;

/**
 * Returns the outbox of the transaction that is open on `tx`. Its methods send nothing to the cluster. Call
 * {@link createOutbox} once beforehand, and run {@link relayOutbox}.
 *
 * @throws INVALID_ARGUMENT for a pool, whose statements would run outside the transaction.
 * @example
 * ```ts
 * await tx.query("UPDATE orders SET state = 'paid' WHERE id = $1", [order.id]);
 * await outbox(tx).add(webhooks, { order: order.id }, { group: order.tenant });
 * await tx.query('COMMIT');
 * ```
 */
export function outbox(tx: OutboxConnection): Outbox {
  const isPgClient = hasMethod(tx, 'query') && (hasMethod(tx, 'escapeLiteral') || hasMethod(tx, 'release'));
  if (!isPgClient || hasMethod(tx, 'beginTransaction'))
    throw wrongType(
      'outbox takes the pg client of a transaction, and no pool. With an ORM, call the SQL functions',
      tx,
    );
  const write = (prepare: () => Columns | Promise<Columns>): Promise<void> => {
    const preparing = Promise.try(prepare);
    preparing.catch(ignore);
    const writing = Promise.resolve(lastWrites.get(tx)).then(async () => insert(tx, await preparing));
    lastWrites.set(tx, writing.catch(ignore));
    // The caller's promise is another one, so that a rejection without a handler is reported.
    return writing.then(ignore);
  };
  return {
    add: (queue, job, options) =>
      write(async () => {
        checkOptions('outbox.add', options, { id: true, group: true, delay: true });
        const { id, group, delay } = options ?? {};
        const columns = { kind: 'job', ...queueColumns(queue), job_group: group, job_id: id, delay_ms: delay };
        return { ...columns, value: await queue.encodeJob(job, options ?? {}) };
      }),
    put: (key, value) => write(() => ({ kind: 'put', ...entryColumns(key, value) })),
    delete: (key) => write(() => ({ kind: 'delete', key: entryColumns(key, '').key })),
    schedule: (queue, id, timing, value, options) =>
      write(async () => {
        checkOptions('outbox.schedule', options, { group: true });
        const columns = { kind: 'schedule', ...queueColumns(queue), job_group: options?.group, schedule_id: id };
        const payload = await queue.encodeSchedule(id, timing, value, options?.group);
        const { rule, timezone, dayFields, every } = timing;
        return { ...columns, timing: JSON.stringify({ rule, timezone, dayFields, every }), value: payload };
      }),
    unschedule: (queue, id) =>
      write(() => {
        if (isName(id)) return { kind: 'unschedule', ...queueColumns(queue), schedule_id: id };
        throw invalid(`the ID of a schedule must be a text of 1 to ${NAME_BYTES_MAX} bytes without "/"`, id);
      }),
  };
}

function queueColumns<Input, Output>(queue: Queue<Input, Output>): Columns {
  checkMethod('an outbox takes the result of client.queue', queue, 'encodeJob');
  const { name, namespace, maxDepth, maxGroupDepth } = queue.settings;
  return { queue: name, namespace, max_depth: maxDepth, max_group_depth: maxGroupDepth };
}

function entryColumns(givenKey: Bytes, givenValue: Bytes): { readonly key: Buffer; readonly value: Buffer } {
  const [key, value] = [copyOf('key', givenKey), copyOf('value', givenValue)];
  if (key.length === 0) throw new QuorateError('EMPTY_KEY');
  const bytes = key.length + value.length;
  if (bytes <= ENTRY_BYTES_MAX) return { key, value };
  const detail = `the key with its value has ${bytes} bytes, and the limit is ${ENTRY_BYTES_MAX}`;
  throw new QuorateError('REQUEST_TOO_LARGE', { detail });
}

function copyOf(name: string, bytes: Bytes): Buffer {
  if (typeof bytes === 'string' || bytes instanceof Uint8Array) return Buffer.from(bytes);
  throw wrongType(`${name} must be a string or a Uint8Array`, bytes);
}

async function insert(tx: OutboxConnection, columns: Columns): Promise<void> {
  const given = Object.entries(columns).filter(([, value]) => value !== undefined);
  // The error of PostgreSQL would abort the transaction.
  for (const [name, value] of given)
    if (typeof value === 'string' && value.includes('\0'))
      throw invalid(`PostgreSQL cannot store the character U+0000 in ${name}`, value);
  const names = given.map(([name]) => name).join(', ');
  const places = given.map((_, at) => `$${at + 1}`).join(', ');
  const values = given.map(([, value]) => value);
  await tx.query(`INSERT INTO quorate_outbox (${names}) VALUES (${places})`, values);
}
