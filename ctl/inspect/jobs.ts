/** Reads the jobs of a work queue: what runs, what waits and why, and the errors of its dead letters. */
import type { Queue, StandardSchema } from '../../client/index.ts';
import { isName } from '../../common/recipes/fields.ts';
import { GROUP_BYTES_MAX, groupIdOf, groupOfId, isGroup, parseCount } from '../../common/recipes/queue-groups.ts';
import { holdCauseOf } from '../../common/recipes/queue-holds.ts';
import {
  countAttempts,
  decodeConsumer,
  ERROR_LENGTH_MAX,
  FIRST_AHEAD_SLOT,
  groupIdOfReady,
  isFailingHead,
  type JobState,
  queueKeys,
  slotOf,
  type StoredJob,
  tryDecodeJob,
} from '../../common/recipes/queue.ts';
import { KeyspaceDefinition } from '../../proto/gen/quorate/v1/keyspace.ts';
import { ignoreUnimplemented, usageError } from '../core/failure.ts';
import { formatBytes, formatSize, pluralize, tryDecodeUtf8 } from '../output/text.ts';
import { Entry, readRange } from './keys.ts';
import { BOUNDLESS, keyAfter, prefixRange, singleKey } from './ranges.ts';
import { readUnder, type Scope } from './recipes.ts';
import { readRevisionAges } from './stuck.ts';

export interface QueueConsumer {
  /** The name of the consumer's client. */
  readonly name: string | undefined;
  readonly lease: string;
  readonly concurrency: number;
  readonly isStopping: boolean;
}

/** A `waiting` job is behind the head of its group. The counts of a queue include it in `ready`. */
type JobPlace = JobState | 'waiting';

/** The queue whose jobs are read. */
export interface JobSource {
  readonly scope: Scope;
  readonly name: string;
  readonly consumers: readonly QueueConsumer[];
  /** The queue's `globalConcurrency`. */
  readonly limit: number | undefined;
  readonly activeCount: number;
  readonly groupCount: number;
}

export interface JobInfo {
  /** Undefined, like `attempt`, if the stored value is not a job. */
  readonly id: string | undefined;
  readonly state: JobPlace;
  readonly group: string | undefined;
  /** Set for a dead letter that is the head of its group, and for a head that keeps failing. */
  readonly blocksGroup: true | undefined;
  /** The newest error of a head that keeps failing. */
  readonly lastError: string | undefined;
  /** Set for an active job beyond its consumer's `concurrency`. The job may not have started. */
  readonly isClaimedAhead: true | undefined;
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
  /** The first key, without the scan's prefix. */
  readonly from?: Buffer;
}

const MIB = 1024 * 1024;
const PAYLOAD_SHOWN_BYTES = 1_024;
/** A job has up to 256 KiB, so a scan starts with a small page, and sizes the next one by the largest job so far. */
const FIRST_PAGE_KEYS = 10;
const PAGE_KEYS_MAX = 100;
const LIST_BYTES_MAX = 16 * MIB;
const GROUPED: Budget = { keys: 1_000, bytes: 4 * MIB };
const RERUNS: Budget = { keys: 1_000, bytes: MIB };
/** The limits of a search, for each of the states active, delayed, waiting and ready. */
const SEARCHED: Budget = { keys: 20_000, bytes: 8 * MIB };
const ANY_JOB: StandardSchema = { '~standard': { version: 1, vendor: 'quoratectl', validate: (value) => ({ value }) } };

export async function queueOf(scope: Scope, name: string): Promise<Queue<unknown>> {
  return (await scope.client()).queue(name, { value: ANY_JOB });
}

/** Throws a usage error if no job can have this group. */
export function checkedGroupId(group: string): string {
  if (isGroup(group)) return groupIdOf(group);
  throw usageError(`${JSON.stringify(group)} is not the name of a group, which has 1 to ${GROUP_BYTES_MAX} bytes`);
}

export async function countUnder({ admin, namespace }: Scope, prefix: string): Promise<number> {
  return (await readRange(admin, prefixRange(Buffer.from(prefix)), { namespace, countOnly: true })).count;
}

export async function readKey({ admin, namespace }: Scope, key: string): Promise<Entry | undefined> {
  return (await readRange(admin, singleKey(Buffer.from(key)), { namespace })).entries[0];
}

export async function readJobSource(scope: Scope, name: string): Promise<JobSource & { readonly more: boolean }> {
  const keys = queueKeys(name);
  const [{ entries, more }, storedLimit, activeCount, groupCount] = await Promise.all([
    readUnder(scope, keys.consumers),
    readKey(scope, keys.limit),
    countUnder(scope, keys.active),
    countUnder(scope, keys.heads),
  ]);
  const limit = parseCount(storedLimit?.value.toString());
  const consumers = entries.flatMap(({ value, lease }) => {
    const record = decodeConsumer(value.toString());
    if (lease === undefined || record === undefined) return [];
    return [{ name: record.name, lease, concurrency: record.concurrency, isStopping: record.stopping }];
  });
  return { scope, name, consumers, limit, activeCount, groupCount, more };
}

/** Formats up to `length` characters of a payload, followed by its size if it is cut. */
export function payloadText({ payload, payloadBytes }: JobInfo, length = Infinity): string {
  const text = formatBytes(payload);
  const isWhole = text.length <= length && payload.length === payloadBytes;
  return isWhole ? text : `${text.slice(0, length)}... (${formatSize(payloadBytes)})`;
}

/**
 * Passes the keys under `prefix`, without that prefix, to `visit` until it returns true. Returns false if the budget
 * ended the scan.
 */
export async function scan(
  { admin, namespace }: Scope,
  prefix: string,
  budget: Budget,
  visit: (entry: Entry) => boolean | void,
): Promise<boolean> {
  let range = { key: budget.from ?? Buffer.alloc(0), rangeEnd: BOUNDLESS };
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

/**
 * Returns `max` jobs in a state after the first `offset`, or fewer if they are large, and the offset of the next page.
 * `directory` narrows the state's keys.
 */
export async function readJobs(
  source: JobSource,
  state: JobPlace,
  max: number,
  offset = 0,
  directory = '',
): Promise<{ readonly jobs: readonly JobInfo[]; readonly next: number | undefined }> {
  const entries: Entry[] = [];
  const prefix = queueKeys(source.name)[state] + directory;
  const skipped = offset === 0 ? undefined : await readUnder(source.scope, prefix, { keysOnly: true, limit: offset });
  const lastSkipped = skipped?.entries.at(-1);
  const budget = { keys: max, bytes: LIST_BYTES_MAX, ...(lastSkipped && { from: keyAfter(lastSkipped.key) }) };
  const isAll = await scan(source.scope, prefix, budget, (entry) => void entries.push(entry));
  return {
    jobs: await describeJobs(source, state, prefix, entries),
    next: isAll ? undefined : offset + entries.length,
  };
}

/**
 * Finds a job in the member's index. Without an index, it reads the jobs, and sets `gap` if that search has ended at its
 * limit. With a `group`, it ignores the jobs of the other groups.
 */
export async function findJob(
  source: JobSource,
  id: string,
  group?: string,
): Promise<{ readonly job: JobInfo | undefined; readonly gap: string | undefined }> {
  if (!isName(id))
    throw usageError(`${JSON.stringify(id)} is not the ID of a job, which has 1 to 128 bytes and no slash`);
  const keys = queueKeys(source.name);
  const groupId = group === undefined ? undefined : checkedGroupId(group);
  const prefixes = {
    ...keys,
    waiting: groupId === undefined ? keys.waiting : `${keys.waiting}${groupId}/`,
    dead: `${keys.dead}${id}/`,
  };
  const matches = (job: StoredJob | undefined): boolean =>
    job?.id === id && (groupId === undefined || job.groupId === groupId);
  const { admin, namespace } = source.scope;
  const request = { prefix: Buffer.from(namespace + keys.prefix), id: Buffer.from(id) };
  const indexed = await admin.rpc.read(KeyspaceDefinition, 'findJob', request).catch(ignoreUnimplemented);
  if (indexed?.response.isIndexed === true) {
    const { kv } = indexed.response;
    if (kv === undefined || !matches(tryDecodeJob(kv.value))) return { job: undefined, gap: undefined };
    const entry = new Entry({ ...kv, key: kv.key.subarray(request.prefix.length) });
    const [state] = entry.key.toString().split('/');
    return { job: (await describeJobs(source, state as JobPlace, keys.prefix, [entry]))[0], gap: undefined };
  }
  let gap: string | undefined;
  // This is the order in which jobs move, so that a job that moves during the search is rarely missed.
  for (const state of ['delayed', 'waiting', 'ready', 'active', 'dead'] as const) {
    const found: Entry[] = [];
    const prefix = prefixes[state];
    const visit = (entry: Entry): boolean => matches(tryDecodeJob(entry.value)) && found.push(entry) > 0;
    if (!(await scan(source.scope, prefix, SEARCHED, visit)))
      gap = `the search reads at most ${SEARCHED.keys} ${state} jobs or ${SEARCHED.bytes / MIB} MiB`;
    if (found.length > 0) return { job: (await describeJobs(source, state, prefix, found))[0], gap: undefined };
  }
  return { job: undefined, gap };
}

/** Returns the ID of the job that a key belongs to, or undefined if there is none. `key` is relative to the queue's prefix. */
export async function jobIdOfKey({ scope, name }: JobSource, key: string): Promise<string | undefined> {
  const { prefix, ids, dead } = queueKeys(name);
  if ([ids, dead].some((directory) => (prefix + key).startsWith(directory))) return key.split('/')[1] || undefined;
  const entry = await readKey(scope, prefix + key);
  return entry && tryDecodeJob(entry.value)?.id;
}

/** Returns the head of a group if it is a dead letter or waits for a retry. */
export async function readRestingHead(source: JobSource, groupId: string): Promise<JobInfo | undefined> {
  const keys = queueKeys(source.name);
  const key = await readHeadKey(source, groupId);
  const state = (['dead', 'delayed'] as const).find((one) => key.startsWith(keys[one]));
  const entry = state && (await readKey(source.scope, key));
  return state && entry && (await describeJobs(source, state, '', [entry]))[0];
}

/** Returns the head of a group in any state, or undefined if it has none or the search has ended at its limit. */
export async function findHead(source: JobSource, groupId: string): Promise<JobInfo | undefined> {
  const resting = await readRestingHead(source, groupId);
  if (resting !== undefined) return resting;
  const { scope } = source;
  const { ready, active } = queueKeys(source.name);
  // The key of a ready job ends with its group, so the search reads no other ready job.
  const options = { namespace: scope.namespace, keysOnly: true, limit: SEARCHED.keys };
  const { entries } = await readRange(scope.admin, prefixRange(Buffer.from(ready)), options);
  const readyKey = entries.map(({ key }) => key.toString()).find((key) => groupIdOfReady(key, ready) === groupId);
  const entry = readyKey === undefined ? undefined : await readKey(scope, readyKey);
  if (entry !== undefined) return (await describeJobs(source, 'ready', '', [entry]))[0];
  const found: Entry[] = [];
  await scan(scope, active, SEARCHED, (one) => tryDecodeJob(one.value)?.groupId === groupId && found.push(one) > 0);
  return (await describeJobs(source, 'active', active, found))[0];
}

/** Returns the key of a head that is delayed or dead. For any other group, it returns the queue's prefix. */
async function readHeadKey({ scope, name }: JobSource, groupId: string): Promise<string> {
  const { prefix, heads } = queueKeys(name);
  return prefix + ((await readKey(scope, heads + groupId))?.value.toString() ?? '');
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

/** The keys of `entries` continue `prefix`. */
async function describeJobs(
  source: JobSource,
  state: JobPlace,
  prefix: string,
  entries: readonly Entry[],
): Promise<readonly JobInfo[]> {
  const revisions = entries.map(({ modRevision }) => modRevision);
  const jobs = entries.map(({ value }) => tryDecodeJob(value));
  const needsHead = state === 'waiting' || state === 'dead';
  const [ages, reruns, headKeys] = await Promise.all([
    readRevisionAges(source.scope.admin, revisions),
    rerunsAmong(source, jobs),
    Promise.all(jobs.map(async (job) => (needsHead && job?.groupId ? readHeadKey(source, job.groupId) : ''))),
  ]);
  return entries.map(({ key, value, modRevision: token }, index): JobInfo => {
    const job = jobs[index];
    const fullKey = prefix + key.toString();
    const headKey = headKeys[index] ?? '';
    const [place = ''] = fullKey.slice(queueKeys(source.name)[state].length).split('/');
    const lease = state === 'active' ? place : undefined;
    const due = new Date(state === 'delayed' ? Number(place) : Number.NaN);
    const payload = job?.payload ?? value;
    const holdCause = job && holdCauseOf(fullKey, job);
    return {
      id: job?.id,
      state,
      group: job?.groupId === undefined ? undefined : groupOfId(job.groupId),
      blocksGroup: (state === 'dead' ? headKey === fullKey : job && isFailingHead(job)) || undefined,
      lastError: job?.lastError,
      isClaimedAhead: (state === 'active' && slotOf(fullKey) >= FIRST_AHEAD_SLOT) || undefined,
      attempt: job && countAttempts(job) + Number(state !== 'dead'),
      token,
      ageMs: ages[index],
      lease,
      consumer: source.consumers.find((one) => one.lease === lease)?.name,
      dueAt: Number.isNaN(due.getTime()) ? undefined : due.toISOString(),
      reason:
        job === undefined
          ? 'the stored value is not a job'
          : reasonOf(source, state, job, { lease, due, headKey, holdCause }),
      hasRerun: job !== undefined && reruns.has(job.id),
      payload: startOf(payload),
      payloadBytes: payload.length,
    };
  });
}

/** Returns those of the jobs' IDs that have a rerun. */
async function rerunsAmong(
  { scope, name }: JobSource,
  jobs: readonly (StoredJob | undefined)[],
): Promise<ReadonlySet<string>> {
  const ids = jobs.flatMap((job) => job?.id ?? []);
  const found = ids.map(async (id) => {
    const stored = await readKey(scope, queueKeys(name).ids + id);
    return stored !== undefined && stored.value.length > 0 ? [id] : [];
  });
  return new Set((await Promise.all(found)).flat());
}

/** Cuts a payload, and keeps text valid. A character has at most four bytes. */
function startOf(payload: Buffer): Buffer {
  const cuts = [0, 1, 2, 3].map((less) => payload.subarray(0, PAYLOAD_SHOWN_BYTES - less));
  return Buffer.from(cuts.find((cut) => tryDecodeUtf8(cut) !== undefined) ?? payload.subarray(0, PAYLOAD_SHOWN_BYTES));
}

function reasonOf(
  source: JobSource,
  state: JobPlace,
  { error, failures, rejectedBy = [], deferrals = 0 }: StoredJob,
  {
    lease,
    due,
    headKey,
    holdCause,
  }: Readonly<{ lease: string | undefined; due: Date; headKey: string; holdCause: string | undefined }>,
): string | undefined {
  const { consumers } = source;
  if (state === 'waiting') return groupReasonOf(source, headKey);
  if (state === 'dead') return error;
  if (holdCause !== undefined) return `${holdCause}, but its function has not returned`;
  if (state === 'active') return consumers.some((one) => one.lease === lease) ? undefined : 'its consumer is gone';
  if (consumers.length === 0 && !(due.getTime() > Date.now())) return 'the queue has no consumer';
  if (state === 'ready') return readyReasonOf(source);
  if (deferrals > 0 && rejectedBy.length > 0)
    return `rejected by the schema of ${pluralize(rejectedBy.length, 'consumer')}`;
  if (deferrals > 0) return 'waits for a consumer on which it has not failed';
  return failures > 0 ? `backoff after ${pluralize(failures, 'failed attempt')}` : 'added with a delay';
}

function groupReasonOf({ name }: JobSource, headKey: string): string {
  const { dead, delayed } = queueKeys(name);
  if (headKey.startsWith(delayed)) return 'behind a job of its group that waits for a retry';
  if (!headKey.startsWith(dead)) return 'behind an earlier job of its group';
  const [id] = headKey.slice(dead.length).split('/');
  return `its group is blocked by the dead letter ${JSON.stringify(id)}`;
}

function readyReasonOf({ consumers, limit, activeCount }: JobSource): string {
  if (limit !== undefined && activeCount >= limit) return `the queue is at its limit (globalConcurrency ${limit})`;
  const slots = consumers.reduce((sum, one) => sum + (one.isStopping ? 0 : one.concurrency), 0);
  return slots === 0 ? 'all consumers are stopping' : `all consumers are busy (concurrency ${slots})`;
}
