/** Reads the jobs of a work queue: what runs, what waits and why, and the errors of its dead letters. */
import { isName } from '#common/recipes/fields.js';
import { decodeConsumer, ERROR_LENGTH_MAX, type JobState, queueKeys, tryDecodeJob } from '#common/recipes/queue.js';
import { usageError } from '../core/failure.js';
import { formatBytes, formatSize, pluralize, tryDecodeUtf8 } from '../output/text.js';
import { type Entry, readRange } from './keys.js';
import { BOUNDLESS, keyAfter, singleKey } from './ranges.js';
import { readUnder, type Scope } from './recipes.js';
import { readRevisionAges } from './stuck.js';

export interface QueueConsumer {
  /** The name of the consumer's client. */
  readonly name: string | undefined;
  readonly lease: string;
  readonly concurrency: number;
  readonly isStopping: boolean;
}

/** The queue whose jobs are read. */
export interface JobSource {
  readonly scope: Scope;
  readonly name: string;
  readonly consumers: readonly QueueConsumer[];
}

export interface JobInfo {
  /** Undefined, like `attempt`, if the stored value is not a job. */
  readonly id: string | undefined;
  readonly state: JobState;
  /** The number of the running or next attempt. For a dead letter, that of the last one. */
  readonly attempt: number | undefined;
  /** The revision at which the job entered its state. For an active job, this is the fencing token. */
  readonly token: number;
  /** A lower bound of the time in this state. Undefined with etcd. */
  readonly ageMs: number | undefined;
  /** The lease of the consumer that runs the job, and the name of its client. */
  readonly lease: string | undefined;
  readonly consumer: string | undefined;
  /** When a delayed job may run, in ISO 8601 format. */
  readonly dueAt: string | undefined;
  /** Why the job is not running. For a dead letter, its error. */
  readonly reason: string | undefined;
  /** Whether another job with this ID runs when this one has ended. */
  readonly hasRerun: boolean;
  /** The start of the payload, and its whole size. */
  readonly payload: Buffer;
  readonly payloadBytes: number;
}

export interface ErrorGroup {
  readonly error: string;
  readonly count: number;
}

/** The limits of one scan. Its bytes can exceed the limit by one page. */
interface Budget {
  readonly keys: number;
  readonly bytes: number;
}

const MIB = 1024 * 1024;
const PAYLOAD_SHOWN_BYTES = 1_024;
/** A job has up to 256 KiB, so a scan starts with a small page, and sizes the next one by the largest job so far. */
const FIRST_PAGE_KEYS = 10;
const PAGE_KEYS_MAX = 100;
const LIST_BYTES_MAX = 16 * MIB;
const GROUPED: Budget = { keys: 1_000, bytes: 4 * MIB };
const RERUNS: Budget = { keys: 1_000, bytes: MIB };
/** The limits of a search, for each of the states active, delayed and ready. */
const SEARCHED: Budget = { keys: 20_000, bytes: 8 * MIB };

export async function readJobSource(scope: Scope, name: string): Promise<JobSource & { readonly more: boolean }> {
  const { entries, more } = await readUnder(scope, queueKeys(name).consumers);
  const consumers = entries.flatMap(({ value, lease }) => {
    const record = decodeConsumer(value.toString());
    if (lease === undefined || record === undefined) return [];
    return [{ name: record.name, lease, concurrency: record.concurrency, isStopping: record.stopping }];
  });
  return { scope, name, consumers, more };
}

/** Formats up to `length` characters of a payload, followed by its size if it is cut. */
export function payloadText({ payload, payloadBytes }: JobInfo, length = Infinity): string {
  const text = formatBytes(payload);
  const isWhole = text.length <= length && payload.length === payloadBytes;
  return isWhole ? text : `${text.slice(0, length)}... (${formatSize(payloadBytes)})`;
}

/** Passes the keys under `prefix` to `visit` until it returns true. Returns false if the budget ended the scan. */
async function scan(
  { admin, namespace }: Scope,
  prefix: string,
  budget: Budget,
  visit: (entry: Entry) => boolean | void,
): Promise<boolean> {
  let range = { key: Buffer.alloc(0) as Buffer, rangeEnd: BOUNDLESS };
  let [keys, bytes, largest] = [0, 0, 1];
  while (keys < budget.keys && bytes < budget.bytes) {
    const pageKeys = keys === 0 ? FIRST_PAGE_KEYS : Math.min(PAGE_KEYS_MAX, Math.ceil(MIB / largest));
    const limit = Math.min(pageKeys, budget.keys - keys);
    const { entries, more } = await readRange(admin, range, { namespace: namespace + prefix, limit });
    const last = entries.at(-1);
    if (entries.some((entry) => visit(entry) === true) || !more || last === undefined) return true;
    keys += entries.length;
    for (const { value } of entries) {
      bytes += value.length;
      largest = Math.max(largest, value.length);
    }
    range = { ...range, key: keyAfter(last.key) };
  }
  return false;
}

/** Returns the first `max` jobs in a state, or fewer if they are large. */
export async function readJobs(
  source: JobSource,
  state: JobState,
  max: number,
): Promise<{ readonly jobs: readonly JobInfo[]; readonly more: boolean }> {
  const entries: Entry[] = [];
  const budget = { keys: max, bytes: LIST_BYTES_MAX };
  const isAll = await scan(source.scope, queueKeys(source.name)[state], budget, (entry) => void entries.push(entry));
  return { jobs: await describeJobs(source, state, entries), more: !isAll };
}

/** Searches for a job. Only dead letters are stored by ID, so `gap` is set if the search has ended at its limit. */
export async function findJob(
  source: JobSource,
  id: string,
): Promise<{ readonly job: JobInfo | undefined; readonly gap: string | undefined }> {
  if (!isName(id))
    throw usageError(`${JSON.stringify(id)} is not the ID of a job, which has 1 to 128 bytes and no slash`);
  const keys = queueKeys(source.name);
  let gap: string | undefined;
  // This is the order in which jobs move, so that a job that moves during the search is rarely missed.
  for (const state of ['delayed', 'ready', 'active', 'dead'] as const) {
    const found: Entry[] = [];
    const prefix = state === 'dead' ? `${keys.dead}${id}/` : keys[state];
    const visit = (entry: Entry): boolean => tryDecodeJob(entry.value)?.id === id && found.push(entry) > 0;
    if (!(await scan(source.scope, prefix, SEARCHED, visit)))
      gap = `the search reads at most ${SEARCHED.keys} ${state} jobs or ${SEARCHED.bytes / MIB} MiB`;
    if (found.length > 0) return { job: (await describeJobs(source, state, found))[0], gap: undefined };
  }
  return { job: undefined, gap };
}

/** Groups the first dead letters by their error, the most frequent first. */
export async function readErrorGroups({ scope, name }: JobSource): Promise<readonly ErrorGroup[]> {
  const counts = new Map<string, number>();
  await scan(scope, queueKeys(name).dead, GROUPED, ({ value }) => {
    // The SDK cuts errors to this length, but another program may not.
    const error = tryDecodeJob(value)?.error?.slice(0, ERROR_LENGTH_MAX);
    if (error !== undefined) counts.set(error, (counts.get(error) ?? 0) + 1);
  });
  return [...counts].map(([error, count]) => ({ error, count })).sort((a, b) => b.count - a.count);
}

/** Returns the IDs that have a pending rerun, among the first IDs of the queue. */
export async function readReruns({ scope, name }: JobSource): Promise<readonly string[]> {
  const ids: string[] = [];
  await scan(scope, queueKeys(name).ids, RERUNS, ({ key, value }) => {
    if (value.length > 0) ids.push(key.toString());
  });
  return ids;
}

async function describeJobs(
  source: JobSource,
  state: JobState,
  entries: readonly Entry[],
): Promise<readonly JobInfo[]> {
  const revisions = entries.map(({ modRevision }) => modRevision);
  const [ages, reruns] = await Promise.all([
    readRevisionAges(source.scope.admin, revisions),
    rerunsAmong(source, entries),
  ]);
  return entries.map(({ key, value, modRevision: token }, index): JobInfo => {
    const job = tryDecodeJob(value);
    const [place = ''] = key.toString().split('/');
    const lease = state === 'active' ? place : undefined;
    const due = new Date(state === 'delayed' ? Number(place) : Number.NaN);
    const payload = job?.payload ?? value;
    return {
      id: job?.id,
      state,
      attempt: job && job.failures + job.losses + Number(state !== 'dead'),
      token,
      ageMs: ages[index],
      lease,
      consumer: source.consumers.find((one) => one.lease === lease)?.name,
      dueAt: Number.isNaN(due.getTime()) ? undefined : due.toISOString(),
      reason: job === undefined ? 'the stored value is not a job' : reasonOf(source, state, job, lease, due),
      hasRerun: job !== undefined && reruns.has(job.id),
      payload: startOf(payload),
      payloadBytes: payload.length,
    };
  });
}

/** Returns those of the jobs' IDs that have a rerun. */
async function rerunsAmong({ scope, name }: JobSource, entries: readonly Entry[]): Promise<ReadonlySet<string>> {
  const ids = entries.flatMap(({ value }) => tryDecodeJob(value)?.id ?? []);
  const found = ids.map(async (id) => {
    const key = singleKey(Buffer.from(queueKeys(name).ids + id));
    const stored = await readRange(scope.admin, key, { namespace: scope.namespace });
    return stored.entries.some(({ value }) => value.length > 0) ? [id] : [];
  });
  return new Set((await Promise.all(found)).flat());
}

/** Cuts a payload, and keeps text valid. A character has at most four bytes. */
function startOf(payload: Buffer): Buffer {
  const cuts = [0, 1, 2, 3].map((less) => payload.subarray(0, PAYLOAD_SHOWN_BYTES - less));
  return Buffer.from(cuts.find((cut) => tryDecodeUtf8(cut) !== undefined) ?? payload.subarray(0, PAYLOAD_SHOWN_BYTES));
}

function reasonOf(
  { consumers }: JobSource,
  state: JobState,
  { error, failures, rejectedBy = [], deferrals = 0 }: NonNullable<ReturnType<typeof tryDecodeJob>>,
  lease: string | undefined,
  due: Date,
): string | undefined {
  if (state === 'dead') return error;
  if (state === 'active') return consumers.some((one) => one.lease === lease) ? undefined : 'its consumer is gone';
  if (consumers.length === 0 && !(due.getTime() > Date.now())) return 'the queue has no consumer';
  if (state === 'ready') {
    const slots = consumers.reduce((sum, one) => sum + (one.isStopping ? 0 : one.concurrency), 0);
    return slots === 0 ? 'all consumers are stopping' : `all consumers are busy (concurrency ${slots})`;
  }
  if (deferrals > 0 && rejectedBy.length > 0)
    return `rejected by the schema of ${pluralize(rejectedBy.length, 'consumer')}`;
  if (deferrals > 0) return 'waits for a consumer on which it has not failed';
  return failures > 0 ? `backoff after ${pluralize(failures, 'failed attempt')}` : 'added with a delay';
}
