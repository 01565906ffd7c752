/** Reads locks, semaphores and elections. Members store each as a named queue of holders and waiters. */
import type { Admin } from '../../client/index.ts';
import {
  CoordinationDefinition,
  type GrantDescribeRequest,
  type GrantEntry,
  GrantOrder,
  type GrantQueue,
} from '../../proto/gen/quorate/v1/coordination.ts';
import { formatId } from '../../common/format.ts';
import { isRestAlias } from '../../common/lock-names.ts';
import { formatDuration } from '../core/duration.ts';
import { ignore } from '../core/failure.ts';
import { jsonBytes, formatBytes, tryDecodeUtf8 } from '../output/text.ts';
import type { ClusterAccess } from './cluster.ts';
import { type Entry, type ReadOptions, readRange } from './keys.ts';
import { keyAfter, prefixRange, singleKey, type WireRange } from './ranges.ts';

/** The SDK stores a lock as `KIND/NAME`, so that equal names of different kinds do not collide. */
export const lockKinds = ['mutex', 'rwLock', 'semaphore', 'cron', 'once', 'feed'] as const;
export type QueueKind = (typeof lockKinds)[number] | 'election' | 'other';

const ALL_NAMES: WireRange = prefixRange(Buffer.alloc(0));

/** A holder or waiter of a lock, semaphore or election. */
export interface QueueEntry {
  readonly attempt: string;
  /** The fencing token, or 0 for a waiter. */
  readonly token: number;
  /** All zeros for the holder of an expiring lock. */
  readonly lease: string;
  /** How long the entry has held the lock or waited, with a resolution of ten seconds. */
  readonly ageMs: number;
  readonly owner: string;
  /** The description that the client attached to its acquire request. */
  readonly metadata: Buffer;
  readonly value: Buffer;
  readonly isShared: boolean;
  readonly weight: number;
  readonly priority: number;
  /** True if the holder has lost the lock, and this entry only blocks others until its lock-delay ends. */
  readonly isInLockDelay: boolean;
  /** The lock-delay, and its rest while it runs. Members of release 0.11 report neither. */
  readonly lockDelayMs?: number;
  readonly lockDelayLeftMs?: number;
  /** The remaining time of the holder of an expiring lock. */
  readonly remainingMs?: number;
  /** The other full names of a `multiLock`. Above 16 names, only the holder of a lock that is read alone has them. */
  readonly otherNames: readonly Buffer[];
}

export interface Queue {
  readonly kind: QueueKind;
  /** The lock or election name that clients use. Outside the selected namespace, its namespace plus `KIND/NAME`. */
  readonly name: string;
  /** The lock's name as the members store it, including the namespace and the kind of lock, such as mutex. */
  readonly fullName: Buffer;
  readonly granted: readonly QueueEntry[];
  readonly waiting: readonly QueueEntry[];
  readonly waitingCount: number;
  /** True if the queue only repeats the REST requests of `mutex/NAME`. Lists omit it. */
  readonly isAlias: boolean;
}

export interface Grants {
  readonly queues: readonly Queue[];
  /** The address of the member that responded. */
  readonly member: string;
}

/** Lists the queues of the selected namespace, or all queues that the user may read if none is selected. */
export async function listQueues(
  { admin, namespace }: Pick<ClusterAccess, 'admin' | 'namespace'>,
  serializable: boolean,
): Promise<Grants> {
  const whole = readGrants(admin, prefixRange(Buffer.from(namespace)), serializable, namespace);
  const readable = await (namespace === '' ? whole.catch(ignore('PERMISSION_DENIED')) : whole);
  const { queues, member } = readable ?? (await readPermittedQueues(admin, serializable));
  return { queues: queues.filter(isListed), member };
}

/** Reads the queues that the user may read, sorted by name. */
function readPermittedQueues(admin: Admin, serializable: boolean): Promise<Grants> {
  return readAllPages(admin, { name: ALL_NAMES.key, rangeEnd: ALL_NAMES.rangeEnd, serializable, skipDenied: true });
}

/** Reads the queues of a range of full names. The returned names are relative to `namespace`. */
export function readGrants(admin: Admin, range = ALL_NAMES, serializable = false, namespace = ''): Promise<Grants> {
  return readAllPages(admin, { name: range.key, rangeEnd: range.rangeEnd, serializable }, namespace);
}

async function readAllPages(admin: Admin, first: Partial<GrantDescribeRequest>, namespace = ''): Promise<Grants> {
  const queues: Queue[] = [];
  for (let request = first; ;) {
    const page = await readGrantPage(admin, request, namespace);
    for (const queue of page.queues) queues.push(queue);
    if (page.next === undefined) return { queues, member: page.member };
    request = { ...first, name: page.next };
  }
}

/** Reads one page of queues. `next` is the `name` of the next page in the order by name, and its `after` in other orders. */
export async function readGrantPage(
  admin: Admin,
  request: Partial<GrantDescribeRequest>,
  namespace = '',
): Promise<Grants & { readonly next: Buffer | undefined }> {
  const { response, endpoint: member } = await admin.rpc.read(CoordinationDefinition, 'describe', request);
  const last = response.more ? response.queues.at(-1) : undefined;
  const next = last && (response.next.length > 0 ? response.next : keyAfter(last.name));
  return { queues: response.queues.map((queue) => queueFrom(queue, namespace)), member, next };
}

/**
 * Reads the queues that have waiters, which are the only ones that can block or deadlock, and that the user may read.
 * It needs no leader.
 */
export async function readContendedQueues(admin: Admin): Promise<readonly Queue[]> {
  const request = { order: GrantOrder.MOST_AWAITED, serializable: true, skipDenied: true };
  const { queues, next } = await readGrantPage(admin, request);
  // This order can change between two pages, so a longer list is read in the order by name.
  const whole = next && (await readGrants(admin, ALL_NAMES, true).catch(ignore('PERMISSION_DENIED')));
  const all = whole?.queues ?? queues;
  return all
    .filter((queue) => queue.waitingCount > 0 && isListed(queue))
    .toSorted((a, b) => a.fullName.compare(b.fullName));
}

/** Returns the non-empty queues that `name` can refer to: `KIND/name` for each kind, or `name` as a full name. */
export async function findQueues(
  { admin, namespace }: ClusterAccess,
  name: string,
  kinds: readonly QueueKind[],
  serializable = false,
): Promise<Grants> {
  const names = [...kinds.map((kind) => `${kind}/${name}`), ...(name.includes('/') ? [name] : [])];
  const reads = names.map((full) =>
    readGrants(admin, singleKey(Buffer.from(namespace + full)), serializable, namespace),
  );
  const results = await Promise.all(reads.map((read) => read.catch(ignore('PERMISSION_DENIED'))));
  const found = results.filter((grants) => grants !== undefined);
  const queues = found.flatMap((grants) => grants.queues).filter(isInUse);
  // A user with one prefix may read only some of the names. A denial is thrown only if it can hide the lock.
  const isReadableFullName = splitFullName(name, kinds) !== undefined && results.at(-1) !== undefined;
  if (queues.length === 0 && !isReadableFullName) await Promise.all(reads);
  return { queues, member: found[0]?.member ?? '' };
}

export const isInUse = ({ granted, waitingCount }: Queue): boolean => granted.length + waitingCount > 0;
export const isListed = (queue: Queue): boolean => isInUse(queue) && !queue.isAlias;

/** Describes a holder or waiter by its metadata, or else by its owner string or lease. */
export function describeClient({ metadata, owner, lease }: QueueEntry): string {
  const label = metadata.length > 0 ? formatBytes(metadata) : owner;
  return label === '' ? `lease ${lease}` : label;
}

const NO_LEASE = formatId(0n);

/** Returns false for the holder of an expiring lock, also during its lock-delay. */
export const hasLease = ({ lease }: QueueEntry): boolean => lease !== NO_LEASE;

export const isExpiring = ({ remainingMs }: QueueEntry): boolean => remainingMs !== undefined;

/** Formats the remaining time of the holder of an expiring lock. */
export function remainingText({ remainingMs }: QueueEntry): string | undefined {
  return remainingMs === undefined ? undefined : formatDuration(remainingMs);
}

/** Formats the rest of a lock-delay that is running. */
export function delayLeftText({ lockDelayLeftMs }: QueueEntry): string | undefined {
  return lockDelayLeftMs === undefined ? undefined : formatDuration(lockDelayLeftMs);
}

/** The resolution of the ages of holders and waiters, which come from a coarse clock that the cluster replicates. */
const STEP_MS = 10_000;

/** Formats how long a holder has held its lock, or a waiter has waited. */
export function ageText({ ageMs }: QueueEntry): string {
  return ageMs < STEP_MS ? `<${formatDuration(STEP_MS)}` : formatDuration(ageMs);
}

export function queueJson({ isAlias: _isAlias, ...queue }: Queue): object {
  const { fullName, granted, waiting } = queue;
  return {
    ...queue,
    fullName: jsonBytes(fullName),
    granted: granted.map(attemptJson),
    waiting: waiting.map(attemptJson),
  };
}

export function attemptJson(attempt: QueueEntry): object {
  const { metadata, value, isInLockDelay, otherNames: _otherNames, ...facts } = attempt;
  const since = new Date(Date.now() - attempt.ageMs).toISOString();
  // `isBar` is the released name in the JSON output.
  return { ...facts, isBar: isInLockDelay, since, metadata: jsonBytes(metadata), value: jsonBytes(value) };
}

export interface FullName {
  readonly namespace: string;
  readonly kind: QueueKind;
  readonly name: string;
}

/** Splits `orders/mutex/stock` at the first of `kinds` that it contains. Members do not record where a namespace ends. */
export function splitFullName(text: string, kinds: readonly QueueKind[]): FullName | undefined {
  // The name of a feed has no slash, so `newsfeed/mutex/stock` is a mutex in the namespace `newsfeed/`.
  const patterns = kinds.map((kind) => (kind === 'feed' ? 'feed(?=/[^/]+$)' : kind));
  const match = new RegExp(`^(.*?)(${patterns.join('|')})/(.*)$`, 's').exec(text);
  if (match === null) return undefined;
  const [, namespace = '', kind, name = ''] = match;
  return { namespace, kind: kind as QueueKind, name };
}

/** Returns the queue of a lock or election that has no holder and no waiter. Its name is relative to `namespace`. */
export function emptyQueue(fullName: Buffer, namespace = ''): Queue {
  return { ...queueFrom({ name: fullName, granted: [], waiting: [], waitingCount: 0 }, namespace), isAlias: false };
}

function queueFrom(
  { name, granted, waiting, waitingCount }: Pick<GrantQueue, 'name' | 'granted' | 'waiting' | 'waitingCount'>,
  namespace: string,
): Queue {
  const relative = name.subarray(Buffer.byteLength(namespace));
  const text = tryDecodeUtf8(relative) ?? relative.toString('latin1');
  const parts = splitFullName(text, [...lockKinds, 'election']);
  const hasAlias = (entry: GrantEntry): boolean => isAliasOf(entry, name);
  return {
    kind: parts?.kind ?? 'other',
    name: parts?.namespace === '' ? parts.name : text,
    fullName: name,
    granted: granted.map((entry) => attemptFrom(entry, name)),
    waiting: waiting.map((entry) => attemptFrom(entry, name)),
    waitingCount,
    // The list of a namespace lacks `mutex/NAME`, so the alias is the only row of the lock there.
    isAlias: namespace === '' && granted.every(hasAlias) && waiting.every(hasAlias),
  };
}

function isAliasOf({ attempt, names }: GrantEntry, name: Buffer): boolean {
  return isRestAlias(name.toString('latin1'), { attempt, names: names.map((one) => one.toString('latin1')) });
}

function attemptFrom(entry: GrantEntry, name: Buffer): QueueEntry {
  const { attempt, owner, metadata, value, weight, priority, mode, remainingMs, lockDelayMs, lockDelayLeftMs } = entry;
  return {
    attempt,
    token: Number(entry.token),
    lease: formatId(entry.lease),
    ageMs: Number(entry.ageMs),
    owner,
    metadata,
    value,
    isShared: mode === 1,
    weight,
    priority,
    isInLockDelay: entry.isBar,
    ...(lockDelayMs !== undefined && { lockDelayMs }),
    ...(lockDelayLeftMs !== undefined && { lockDelayLeftMs }),
    otherNames: isAliasOf(entry, name) ? [] : entry.names.filter((one) => !one.equals(name) && !isAliasOf(entry, one)),
    ...(entry.token > 0n && remainingMs !== undefined && { remainingMs }),
  };
}

/** Reads a lock or election of etcd's concurrency API: the leased keys under `NAME/`, oldest (the holder) first. */
export async function readEtcdQueue(
  admin: Admin,
  name: string,
  options: ReadOptions,
): Promise<readonly (Entry & { readonly lease: string })[]> {
  const prefix = Buffer.from(`${name}/`);
  const { entries } = await readRange(admin, prefixRange(prefix), options);
  return entries
    .filter((entry): entry is Entry & { readonly lease: string } => {
      const { key, lease } = entry;
      return lease !== undefined && key.subarray(prefix.length).toString('latin1') === lease.replace(/^0+/, '');
    })
    .toSorted((a, b) => a.createRevision - b.createRevision);
}
