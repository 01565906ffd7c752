/**
 * The keys of a partition set or work set, relative to its prefix. Each is on the lease of a worker, except a lasting wait.
 * - `workers/LEASE` has a `WorkerRecord`.
 * - `owners/ID` is empty. Its modRevision is the fencing token of the item's owner.
 * - `failures/ID` has an `ItemFailure`, from a failed run until the item has recovered.
 */
import { parseJsonObject, stringOrUndefined } from './fields.ts';

export const WORKERS = 'workers/';
export const OWNERS = 'owners/';
export const FAILURES = 'failures/';

export const PARTITIONS_MAX = 4_096;
/** An `ItemFailure` remembers this many workers. */
export const TRIED_MAX = 16;
const LEASED_WAIT_MS_MAX = 60_000;

export interface WorkerRecord {
  /** The name of the worker's client. */
  readonly name: string | undefined;
  /** The number of partitions. Absent in a work set. */
  readonly count?: number | undefined;
  /** The prefix of a work set's items, in the client's namespace. Absent in a partition set. */
  readonly prefix?: string | undefined;
  /** Where the application reaches the worker of a work set. */
  readonly address?: string | undefined;
  /** The last stable number of workers, or 0 in a new set. Absent without `rebalanceDelay`. */
  readonly expected?: number | undefined;
  /** Set while the worker recovers from a lost lease. In the oldest worker, it reserves the free items. */
  readonly returning?: true | undefined;
  /** Most items have failed on this worker. The workers without this flag share the free items. */
  readonly stalled?: true | undefined;
  /** The number of items that a `stalled` worker may own on trial. */
  readonly quota?: number | undefined;
  /** The partitions that the worker cannot take, because their stalled callbacks still run. */
  readonly hung?: readonly string[] | undefined;
  /** Why the worker does not know all items of its work set. */
  readonly problem?: string | undefined;
}

export interface ItemFailure {
  /** How the last run has failed. With `invalid`, no callback has started. */
  readonly kind: 'error' | 'stall' | 'invalid';
  /** The number of failed runs in a row. An unchanged failure is stored ever more rarely, so the number can lag. */
  readonly failures: number;
  readonly error: string;
  /** The name of the client in which the last run has failed. */
  readonly client: string;
  /** The leases of the workers on which the item has failed. The last one is the newest. */
  readonly tried: readonly string[];
  /** The delay before the next run, on whichever worker it starts. */
  readonly backoffMs: number;
  /** The longest time that the fault has taken to end a run. */
  readonly longestMs: number;
  /** Set if the last run has thrown a `RetryAfterError`. */
  readonly wait?: RequestedWait | undefined;
}

export interface RequestedWait {
  /** The cluster's time of the next run, in epoch milliseconds. Absent if only a new value or a release ends the wait. */
  readonly until?: number | undefined;
  /** Identifies the value with which the item has failed. The wait applies to no other value. Absent in a partition set. */
  readonly version?: string | undefined;
}

/** Whether the failure is stored without a lease, so that its wait outlasts all workers. */
export function hasLastingWait({ wait, backoffMs }: ItemFailure): boolean {
  return wait !== undefined && (wait.until === undefined || backoffMs > LEASED_WAIT_MS_MAX);
}

export function encodeWorker(record: WorkerRecord): string {
  const { name, count, prefix, address, expected, returning, stalled, quota, hung, problem } = record;
  return JSON.stringify({
    name,
    count,
    expected,
    returning,
    stalled,
    prefix,
    address,
    quota,
    hung,
    problem,
  });
}

export function decodeWorker(text: string): WorkerRecord | undefined {
  const fields = parseJsonObject(text);
  const { name, count, prefix, address, expected, returning, stalled, quota, hung, problem } = fields;
  const isCount = isNatural(count) && count >= 1 && count <= PARTITIONS_MAX;
  if (!isCount && typeof prefix !== 'string') return undefined;
  return {
    name: stringOrUndefined(name),
    ...(isCount ? { count } : { prefix: stringOrUndefined(prefix) }),
    ...(typeof address === 'string' && { address }),
    ...(isNatural(expected) && { expected }),
    ...(returning === true && { returning }),
    ...(stalled === true && { stalled }),
    ...(isNatural(quota) && { quota }),
    ...(isTexts(hung, PARTITIONS_MAX) && { hung }),
    ...(typeof problem === 'string' && { problem }),
  };
}

export function encodeFailure({
  kind,
  failures,
  error,
  client,
  tried,
  backoffMs,
  longestMs,
  wait,
}: ItemFailure): string {
  return JSON.stringify({ kind, failures, error, client, tried, backoffMs, longestMs, wait });
}

export function decodeFailure(text: string): ItemFailure | undefined {
  const { kind, failures, error, client, tried, backoffMs, longestMs, wait } = parseJsonObject(text);
  if (kind !== 'error' && kind !== 'stall' && kind !== 'invalid') return undefined;
  if (typeof error !== 'string' || typeof client !== 'string' || !isTexts(tried, TRIED_MAX)) return undefined;
  if (!isNatural(failures) || !isNatural(backoffMs) || !isNatural(longestMs)) return undefined;
  return { kind, failures, error, client, tried, backoffMs, longestMs, ...(isWait(wait) && { wait }) };
}

function isWait(field: unknown): field is RequestedWait {
  if (typeof field !== 'object' || field === null || Array.isArray(field)) return false;
  const { until = 0, version = '' } = field as Record<string, unknown>;
  return isNatural(until) && typeof version === 'string';
}

function isNatural(field: unknown): field is number {
  return typeof field === 'number' && Number.isInteger(field) && field >= 0;
}

function isTexts(field: unknown, max: number): field is readonly string[] {
  return Array.isArray(field) && field.length <= max && field.every((one) => typeof one === 'string');
}
