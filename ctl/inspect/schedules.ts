/** Finds schedules across client namespaces. */
import type { Client, PastRun, ScheduleInfo } from '../../client/index.ts';
import { clientNameIn } from '../../common/client-name.ts';
import { SCHEDULE_LAYOUT } from '../../common/recipes/layouts.ts';
import { isScheduleName, ScheduleKeys, scheduleOf } from '../../common/recipes/schedule-keys.ts';
import { formatDuration } from '../core/duration.ts';
import { ignore, ignoreUnimplemented } from '../core/failure.ts';
import { LARGE_CALLS_MAX, pipeline } from '../core/pipeline.ts';
import { oneLine } from '../../common/control-characters.ts';
import type { ClusterAccess } from './cluster.ts';
import { readGrants, splitFullName } from './grants.ts';
import { listDir, type Listing } from './key-tree.ts';
import { readRange } from './keys.ts';
import { hasNames, scanNamespaces } from './namespaces.ts';
import { prefixRange, singleKey, type WireRange } from './ranges.ts';

/** The run that holds its schedule's lock. Schedules whose runs may overlap have no such lock. */
export type CurrentRun = Pick<PastRun, 'scheduledAt' | 'state' | 'by'>;

export interface ListedSchedule extends ScheduleInfo {
  /** While this run executes, `lastRun` can be a successor that waits or was skipped. */
  readonly currentRun: CurrentRun | undefined;
}

export interface ScheduleList {
  /** Schedules outside the selected namespace have their full name, such as `orders/cron/report`. */
  readonly schedules: readonly ListedSchedule[];
  /** Why the schedules of some namespaces may be missing from the list, or undefined if the list is complete. */
  readonly gap: string | undefined;
}

/** Selects `limit` of the schedules that match, after skipping the first `offset`. */
export interface SchedulePage {
  /** `name` is the name in the list. `prefixes` are those of the schedule's full name and keys, without the namespace. */
  readonly matches: (schedule: { name: string; namespace: string; prefixes: readonly string[] }) => boolean;
  readonly offset: number;
  readonly limit: number;
}

/** The most children that the Keyspace service returns in one response. */
const PAGE_NAMES = 1_000;
/** An idle instance claims a triggered run at once. This time also covers a leader election. */
const CLAIM_MS = 4_000;
const INTERVAL_UNITS = [
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
] as const;

/** Returns the rule or the interval of a schedule. Undefined for a task of `clusterCron`. */
export function timingText({
  rule,
  every,
}: {
  readonly rule?: string | undefined;
  readonly every?: number | undefined;
}): string | undefined {
  if (every === undefined) return rule;
  const [unit, ms] = INTERVAL_UNITS.find(([, size]) => every % size === 0) ?? ['ms', 1];
  return `every ${every / ms}${unit}`;
}

/** Returns whether a triggered run waits because no instance runs its schedule. Idle instances have no key in the store. */
export function isUnattended({ pendingRun, currentRun, lastRun }: ListedSchedule): boolean {
  const isBusy = (currentRun ?? lastRun)?.state === 'running';
  return pendingRun !== undefined && !isBusy && Date.now() - pendingRun.getTime() >= CLAIM_MS;
}

/** Describes the triggered run that no instance has claimed yet, if there is one. */
export function pendingText(schedule: ListedSchedule): string | undefined {
  if (schedule.pendingRun === undefined) return undefined;
  const text = `pending for ${formatDuration(Math.max(0, Date.now() - schedule.pendingRun.getTime()))}`;
  return isUnattended(schedule) ? `${text}: no instance is running` : text;
}

/** Lists the schedules of the selected namespace, or of every namespace if none is selected. */
export async function listSchedules(
  cluster: ClusterAccess,
  onProgress?: (count: number) => void,
): Promise<ScheduleList> {
  let count = 0;
  return inNamespaces(cluster, LARGE_CALLS_MAX, async (namespace, prefix) => {
    const listed = await listNamespace(cluster, namespace);
    onProgress?.((count += listed.length));
    return listed.map((info) => ({ ...info, name: prefix + info.name }));
  });
}

/** Returns a part of the result of `listSchedules`. Of the schedules before that part, it reads only the names. */
export async function readSchedulePage(
  cluster: ClusterAccess,
  { matches, offset, limit }: SchedulePage,
): Promise<ScheduleList & { readonly more: boolean }> {
  const end = offset + limit;
  let count = 0;
  const { schedules, gap } = await inNamespaces(cluster, 1, async (namespace, prefix) => {
    if (count > end) return [];
    const names: string[] = [];
    for await (const name of namesIn(cluster, namespace)) {
      const prefixes = [`${SCHEDULE_LAYOUT.directory}${name}/`, ScheduleKeys.of(name).prefix];
      if (!matches({ name: prefix + name, namespace, prefixes })) continue;
      if ((count += 1) > end) break;
      if (count > offset) names.push(name);
    }
    const infos = names.length === 0 ? [] : await schedulesIn(cluster, namespace, names);
    return pipeline(infos, LARGE_CALLS_MAX, async (info) => ({
      ...info,
      name: prefix + info.name,
      currentRun: await readCurrentRun(cluster, namespace, info.name),
    }));
  });
  return { schedules, gap, more: count > end };
}

/** Calls `list` for the selected namespace, or else for each one. `prefix` turns a name into the name to display. */
async function inNamespaces(
  cluster: ClusterAccess,
  concurrency: number,
  list: (namespace: string, prefix: string) => Promise<readonly ListedSchedule[]>,
): Promise<ScheduleList> {
  if (cluster.namespace !== '') return { schedules: await list(cluster.namespace, ''), gap: undefined };
  const scan = await scanNamespaces(cluster.admin, SCHEDULE_LAYOUT).catch(ignore('PERMISSION_DENIED'));
  if (scan === undefined) return { schedules: await list('', ''), gap: 'this user may not read all keys' };
  let { gap } = scan;
  const lists = await pipeline(['', ...scan.namespaces], concurrency, async (namespace) => {
    const prefix = namespace === '' ? '' : namespace + SCHEDULE_LAYOUT.directory;
    // Listing needs permission for a namespace's whole directory.
    const listed = await list(namespace, prefix).catch(hasNames(scan) ? ignore('PERMISSION_DENIED') : undefined);
    if (listed === undefined && scan.names?.has(namespace))
      gap = `this user may not read all of ${oneLine(namespace)}${SCHEDULE_LAYOUT.directory}`;
    return listed ?? [];
  });
  return { schedules: lists.flat(), gap };
}

/** Yields the names of the directories under `cron/`. An application can have created some of them. */
async function* namesIn({ admin }: ClusterAccess, namespace: string): AsyncGenerator<string> {
  const directory = Buffer.from(SCHEDULE_LAYOUT.directory);
  // A listing silently omits what the user may not read, but a count is denied.
  await readRange(admin, prefixRange(directory), { namespace, countOnly: true });
  for (let from: Buffer | undefined = directory; from !== undefined;) {
    const page: Listing = await listDir({ admin, namespace }, directory, false, { from, limit: PAGE_NAMES });
    yield* page.children.map(({ path }) => scheduleOf(path.toString()) ?? '').filter(isScheduleName);
    from = page.next;
  }
}

/** Finds a schedule and connects to its namespace. `text` is tried as a plain name, then as a full name. */
export async function openSchedule(
  cluster: ClusterAccess,
  text: string,
): Promise<{ client: Client; namespace: string; name: string }> {
  const exists = async (namespace: string, name: string): Promise<boolean> =>
    isScheduleName(name) &&
    (await schedulesIn(cluster, namespace, [name]).catch(ignore('PERMISSION_DENIED')))?.length === 1;
  const full = cluster.namespace === '' ? splitFullName(text, ['cron']) : undefined;
  if (full && full.namespace !== '' && !(await exists('', text)) && (await exists(full.namespace, full.name))) {
    return { client: await cluster.client({ namespace: full.namespace }), namespace: full.namespace, name: full.name };
  }
  return { client: await cluster.client(), namespace: cluster.namespace, name: text };
}

/** Returns the run that a schedule executes now, if any. */
export async function readCurrentRun(
  cluster: ClusterAccess,
  namespace: string,
  name: string,
): Promise<CurrentRun | undefined> {
  const lock = singleKey(Buffer.from(namespace + SCHEDULE_LAYOUT.directory + name));
  return (await readCurrentRuns(cluster, namespace, lock)).get(name);
}

/** Returns the state to display. A run is recorded as running once it is claimed, even if it still waits for the lock. */
export function displayedState(run: CurrentRun, current: CurrentRun | undefined): PastRun['state'] | 'waiting' {
  const isBlocked = current !== undefined && current.scheduledAt.getTime() !== run.scheduledAt.getTime();
  return run.state === 'running' && isBlocked ? 'waiting' : run.state;
}

/** Returns the current runs by schedule name. It reads the locks, because a long run can drop out of the history. */
async function readCurrentRuns(
  { admin }: ClusterAccess,
  namespace: string,
  locks: WireRange,
): Promise<ReadonlyMap<string, CurrentRun>> {
  const grants = await readGrants(admin, locks, false, namespace)
    .catch(ignoreUnimplemented)
    .catch(ignore('PERMISSION_DENIED'));
  const runs = new Map<string, CurrentRun>();
  for (const { name, granted } of grants?.queues ?? []) {
    const metadata = granted[0]?.metadata.toString() ?? '';
    const by = clientNameIn(metadata);
    const scheduledAt = new Date(metadata.slice(by.length + 1));
    if (!Number.isNaN(scheduledAt.getTime())) runs.set(name, { scheduledAt, state: 'running', by });
  }
  return runs;
}

async function listNamespace(cluster: ClusterAccess, namespace: string): Promise<readonly ListedSchedule[]> {
  const schedules = await schedulesIn(cluster, namespace);
  if (schedules.length === 0) return [];
  const locks = prefixRange(Buffer.from(namespace + SCHEDULE_LAYOUT.directory));
  const runs = await readCurrentRuns(cluster, namespace, locks);
  return schedules.map((info) => ({ ...info, currentRun: runs.get(info.name) }));
}

async function schedulesIn(
  cluster: ClusterAccess,
  namespace: string,
  names?: readonly string[],
): Promise<readonly ScheduleInfo[]> {
  const client = cluster.client({ namespace });
  try {
    return await (await client).schedules.list(names && { names });
  } finally {
    await cluster.release(client);
  }
}
