/** Finds schedules across client namespaces. */
import type { Client, ScheduleInfo } from '@quorate/client';
import { SCHEDULE_LAYOUT } from '@quorate/client/internal/records';
import { ignore } from '../core/failure.js';
import type { ClusterAccess } from './cluster.js';
import { splitFullName } from './grants.js';
import { scanNamespaces } from './namespaces.js';

export interface ScheduleList {
  /** Schedules outside the selected namespace have their full name, such as `orders/cron/report`. */
  readonly schedules: readonly ScheduleInfo[];
  /** Why the schedules of some namespaces may be missing from the list, or undefined if the list is complete. */
  readonly gap: string | undefined;
}

/** Lists the schedules of the selected namespace, or of every namespace if none is selected. */
export async function listSchedules(cluster: ClusterAccess): Promise<ScheduleList> {
  if (cluster.namespace !== '') return { schedules: await schedulesIn(cluster, cluster.namespace), gap: undefined };
  const scan = await scanNamespaces(cluster.admin, SCHEDULE_LAYOUT).catch(ignore('PERMISSION_DENIED'));
  if (scan === undefined) return { schedules: await schedulesIn(cluster, ''), gap: 'this user may not read all keys' };
  const schedules: ScheduleInfo[] = [];
  // Listing needs permission for a namespace's whole directory. A user who may read no schedule gets the error.
  const readable = (namespace: string): Promise<readonly ScheduleInfo[] | undefined> =>
    schedulesIn(cluster, namespace).catch(scan.names?.size ? ignore('PERMISSION_DENIED') : undefined);
  for (const namespace of ['', ...scan.namespaces]) {
    const prefix = namespace === '' ? '' : namespace + SCHEDULE_LAYOUT.directory;
    for (const info of (await readable(namespace)) ?? []) schedules.push({ ...info, name: prefix + info.name });
  }
  return { schedules, gap: scan.gap };
}

/** Finds a schedule and connects to its namespace. `text` is tried as a plain name, then as a full name. */
export async function openSchedule(cluster: ClusterAccess, text: string): Promise<{ client: Client; name: string }> {
  const exists = async (namespace: string, name: string): Promise<boolean> =>
    (await schedulesIn(cluster, namespace).catch(ignore('PERMISSION_DENIED')))?.some((info) => info.name === name) ===
    true;
  const full = cluster.namespace === '' ? splitFullName(text, ['cron']) : undefined;
  if (full && full.namespace !== '' && !(await exists('', text)) && (await exists(full.namespace, full.name))) {
    return { client: await cluster.client({ namespace: full.namespace }), name: full.name };
  }
  return { client: await cluster.client(), name: text };
}

async function schedulesIn(cluster: ClusterAccess, namespace: string): Promise<readonly ScheduleInfo[]> {
  const client = cluster.client({ namespace });
  try {
    return await (await client).schedules.list();
  } finally {
    await cluster.release(client);
  }
}
