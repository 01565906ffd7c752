/** Finds schedules across client namespaces. */
import type { Client, PastRun, ScheduleInfo } from '@quorate/client';
import { clientNameIn } from '#common/client-name.js';
import { SCHEDULE_LAYOUT } from '#common/recipes/layouts.js';
import { ignore, ignoreUnimplemented } from '../core/failure.js';
import { LARGE_CALLS_MAX, pipeline } from '../core/pipeline.js';
import { oneLine } from '#common/control-characters.js';
import type { ClusterAccess } from './cluster.js';
import { readGrants, splitFullName } from './grants.js';
import { hasNames, scanNamespaces } from './namespaces.js';
import { prefixRange, singleKey, type WireRange } from './ranges.js';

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

/** Lists the schedules of the selected namespace, or of every namespace if none is selected. */
export async function listSchedules(
  cluster: ClusterAccess,
  onProgress?: (count: number) => void,
): Promise<ScheduleList> {
  if (cluster.namespace !== '') return { schedules: await listNamespace(cluster, cluster.namespace), gap: undefined };
  const scan = await scanNamespaces(cluster.admin, SCHEDULE_LAYOUT).catch(ignore('PERMISSION_DENIED'));
  if (scan === undefined)
    return { schedules: await listNamespace(cluster, ''), gap: 'this user may not read all keys' };
  let count = 0;
  // Listing needs permission for a namespace's whole directory.
  const readable = (namespace: string): Promise<readonly ListedSchedule[] | undefined> =>
    listNamespace(cluster, namespace).catch(hasNames(scan) ? ignore('PERMISSION_DENIED') : undefined);
  let { gap } = scan;
  const lists = await pipeline(['', ...scan.namespaces], LARGE_CALLS_MAX, async (namespace) => {
    const prefix = namespace === '' ? '' : namespace + SCHEDULE_LAYOUT.directory;
    const listed = await readable(namespace);
    if (listed === undefined && scan.names?.has(namespace))
      gap = `this user may not read all of ${oneLine(namespace)}${SCHEDULE_LAYOUT.directory}`;
    onProgress?.((count += listed?.length ?? 0));
    return (listed ?? []).map((info) => ({ ...info, name: prefix + info.name }));
  });
  return { schedules: lists.flat(), gap };
}

/** Finds a schedule and connects to its namespace. `text` is tried as a plain name, then as a full name. */
export async function openSchedule(
  cluster: ClusterAccess,
  text: string,
): Promise<{ client: Client; namespace: string; name: string }> {
  const exists = async (namespace: string, name: string): Promise<boolean> =>
    (await schedulesIn(cluster, namespace).catch(ignore('PERMISSION_DENIED')))?.some((info) => info.name === name) ===
    true;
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

async function schedulesIn(cluster: ClusterAccess, namespace: string): Promise<readonly ScheduleInfo[]> {
  const client = cluster.client({ namespace });
  try {
    return await (await client).schedules.list();
  } finally {
    await cluster.release(client);
  }
}
