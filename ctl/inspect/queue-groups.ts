/** Reads the groups of a work queue. It lists their keys and counts their jobs in the member's index. */
import type { QueueStats } from '../../client/index.ts';
import { groupIdOf, groupOfId } from '../../common/recipes/queue-groups.ts';
import { isBlockingKey, queueKeys, tryDecodeJob } from '../../common/recipes/queue.ts';
import {
  checkedGroupId,
  countUnder,
  findHead,
  type JobInfo,
  type JobSource,
  queueOf,
  readJobs,
  readKey,
  readRestingHead,
} from './jobs.ts';
import { listDir, type Listing } from './key-tree.ts';
import { readRange } from './keys.ts';
import { pageOf } from './pages.ts';
import { prefixRange } from './ranges.ts';
import type { Scope } from './recipes.ts';

export interface GroupInfo {
  readonly name: string;
  /** The number of jobs behind the group's head. */
  readonly waiting: number;
  /** The head, if it blocks the group or waits for a retry. */
  readonly head: JobInfo | undefined;
}

export interface QueueGroups {
  /** The number of groups that have a head. */
  readonly count: number;
  /** The number of groups whose head is a dead letter or keeps failing. */
  readonly blockedCount: number;
  /** The deepest of the blocked groups. */
  readonly blocked: readonly GroupInfo[];
  /** The deepest of the other groups that have a job behind their head. */
  readonly deepest: readonly GroupInfo[];
  /** Why groups may be missing, or undefined if all were read. */
  readonly gap: string | undefined;
}

export interface GroupDetails {
  readonly name: string;
  readonly stats: QueueStats;
  /** The only job of the group that can run. */
  readonly head: JobInfo | undefined;
  /** The first jobs behind the head. */
  readonly waitingJobs: readonly JobInfo[];
  /** The offset of the next page of `waitingJobs`, if there is one. */
  readonly next: number | undefined;
}

/** The offsets of pages in the lists of a queue. */
export type QueueOffsets = Readonly<Partial<Record<'blocked' | 'deepest' | 'active' | 'waiting', number | undefined>>>;

/** The most groups that are read, and the most on one page. A listed group costs the read of one job. */
const READ_GROUPS_MAX = 20_000;
const BLOCKED_GROUPS_MAX = 20;
const DEEPEST_GROUPS_MAX = 10;
const WAITING_JOBS_MAX = 10;
/** The most children that the Keyspace service returns in one response. */
const PAGE_GROUPS = 1_000;

/** A failing head that is ready or active counts only if it is among `listedJobs`, because its group's key does not name it. */
export async function readGroups(
  source: JobSource,
  stats: QueueStats,
  listedJobs: readonly JobInfo[],
  offsets: QueueOffsets,
): Promise<{ readonly groups: QueueGroups; readonly next: QueueOffsets }> {
  const { groupCount: count, scope, name } = source;
  if (count === 0) return { groups: { count, blockedCount: 0, blocked: [], deepest: [], gap: undefined }, next: {} };
  const hasRestingJobs = stats.dead + stats.delayed > 0;
  const [depths, marks] = await Promise.all([readDepths(source), hasRestingJobs ? readBlockedMarks(scope, name) : []]);
  const listedHeads = new Map(
    listedJobs.flatMap((job) => (job.blocksGroup && job.group !== undefined ? [[groupIdOf(job.group), job]] : [])),
  );
  const isBlocked = new Set([...marks.map(({ groupId }) => groupId), ...listedHeads.keys()]);
  const blockedIds = [...isBlocked];
  const readPage = async (ids: readonly string[], max: number, offset = 0) => {
    const { rows, next } = pageOf(
      ids.toSorted((a, b) => (depths.get(b) ?? 0) - (depths.get(a) ?? 0)),
      offset,
      max,
    );
    const groups = rows.map(async (id) => ({
      name: groupOfId(id),
      waiting: depths.get(id) ?? (await countUnder(scope, `${queueKeys(name).waiting}${id}/`)),
      head: (await readRestingHead(source, id)) ?? listedHeads.get(id),
    }));
    return { groups: await Promise.all(groups), next };
  };
  const otherIds = [...depths.keys()].filter((id) => !isBlocked.has(id));
  const [blocked, deepest] = await Promise.all([
    readPage(blockedIds, BLOCKED_GROUPS_MAX, offsets.blocked),
    readPage(otherIds, DEEPEST_GROUPS_MAX, offsets.deepest),
  ]);
  const gap = count > READ_GROUPS_MAX ? `only the first ${READ_GROUPS_MAX} of ${count} groups were read` : undefined;
  return {
    groups: { count, blockedCount: blockedIds.length, blocked: blocked.groups, deepest: deepest.groups, gap },
    next: { blocked: blocked.next, deepest: deepest.next },
  };
}

/** Skips the first `offset` jobs behind the head. Returns undefined if the group has no job. Throws Failure for an invalid name. */
export async function readGroup(source: JobSource, name: string, offset = 0): Promise<GroupDetails | undefined> {
  const id = checkedGroupId(name);
  const queue = await queueOf(source.scope, source.name);
  const stats = await queue.stats({ group: name });
  if (countJobs(stats) === 0) return undefined;
  const [head, { jobs: waitingJobs, next }] = await Promise.all([
    findHead(source, id),
    readJobs(source, 'waiting', WAITING_JOBS_MAX, offset, `${id}/`),
  ]);
  return { name, stats, head, waitingJobs, next };
}

export function countJobs({ ready, delayed, active, dead }: QueueStats): number {
  return ready + delayed + active + dead;
}

/** Deletes the jobs of a group, except those added after `revision`, and returns their number. Throws Failure for an invalid name. */
export async function cancelGroup(scope: Scope, name: string, group: string, revision?: number): Promise<number> {
  checkedGroupId(group);
  return (await queueOf(scope, name)).cancelGroup(group, {}, revision);
}

/** Returns the number of jobs behind each head, by the ID of the group. */
async function readDepths({ scope, name }: JobSource): Promise<ReadonlyMap<string, number>> {
  const directory = Buffer.from(queueKeys(name).waiting);
  const depths = new Map<string, number>();
  let from: Buffer | undefined = directory;
  for (let read = 0; from !== undefined && read < READ_GROUPS_MAX; read += PAGE_GROUPS) {
    const { children, next }: Listing = await listDir(scope, directory, false, { from, limit: PAGE_GROUPS });
    for (const { path, keys } of children)
      if (keys !== undefined) depths.set(path.subarray(directory.length, -1).toString(), keys);
    from = next;
  }
  return depths;
}

/** A dead letter or a failing head. */
export interface FailedJob {
  readonly id: string;
  readonly error: string | undefined;
  /** The revision at which the job became one. */
  readonly since: number;
}

/** Iterates over the failing heads that wait for a retry. */
export async function* readFailingHeads(scope: Scope, name: string): AsyncGenerator<FailedJob> {
  for (const { headKey } of await readBlockedMarks(scope, name)) {
    const entry = headKey.startsWith(queueKeys(name).delayed) ? await readKey(scope, headKey) : undefined;
    const job = entry && tryDecodeJob(entry.value);
    if (entry && job) yield { id: job.id, error: job.lastError, since: job.blockedAt ?? entry.modRevision };
  }
}

async function readBlockedMarks(
  { admin, namespace }: Scope,
  name: string,
): Promise<readonly Readonly<Record<'groupId' | 'headKey', string>>[]> {
  const { prefix, heads } = queueKeys(name);
  const { entries } = await readRange(admin, prefixRange(Buffer.from(heads)), { namespace, limit: READ_GROUPS_MAX });
  return entries
    .filter(({ value }) => isBlockingKey(value.toString()))
    .map(({ key, value }) => ({ groupId: key.toString().slice(heads.length), headKey: prefix + value.toString() }));
}
