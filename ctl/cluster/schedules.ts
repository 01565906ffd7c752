/** Finds schedules across client namespaces. Members keep no list of namespaces, so this takes a bounded scan of the keys. */
import type { Admin, Client, ScheduleInfo } from '@quorate/client';
import { ignore } from '../core/failure.js';
import { textOf } from '../output/text.js';
import type { Cluster } from './cluster.js';
import { splitFullName } from './grants.js';
import { readRange } from './keys.js';
import { BOUNDLESS, endOfPrefix, keyAfter, prefixRange, type WireRange } from './ranges.js';

const SCAN_PAGE_KEYS = 1_000;
const SCAN_PAGES_MAX = 50;
/** Limits the work of `cron ls`, which opens one connection per namespace, one after another. */
const NAMESPACES_MAX = 100;
const SCHEDULE_KEY = /^(.+)cron\/[^/]+\/(?:spec|last)$/s;

export interface ScheduleList {
  /** Schedules outside the selected namespace have their full name, such as `orders/cron/report`. */
  readonly schedules: readonly ScheduleInfo[];
  /** Why the schedules of some namespaces may be missing from the list, or undefined if the list is complete. */
  readonly gap: string | undefined;
}

/** Lists the schedules of the selected namespace, or of every namespace if none is selected. */
export async function listSchedules(cluster: Cluster): Promise<ScheduleList> {
  const schedules = [...(await schedulesIn(cluster, cluster.namespace))];
  if (cluster.namespace !== '') return { schedules, gap: undefined };
  const scan = await scanNamespaces(cluster.admin).catch(ignore('PERMISSION_DENIED'));
  if (scan === undefined) return { schedules, gap: 'this user may not read all keys' };
  for (const namespace of scan.namespaces) {
    for (const info of await schedulesIn(cluster, namespace)) {
      schedules.push({ ...info, name: `${namespace}cron/${info.name}` });
    }
  }
  return { schedules, gap: scan.gap };
}

/** Finds a schedule and connects to its namespace. `text` is tried as a plain name, then as a full name. */
export async function openSchedule(cluster: Cluster, text: string): Promise<{ client: Client; name: string }> {
  const exists = async (namespace: string, name: string): Promise<boolean> =>
    (await schedulesIn(cluster, namespace).catch(ignore('PERMISSION_DENIED')))?.some((info) => info.name === name) ===
    true;
  const full = cluster.namespace === '' ? splitFullName(text, ['cron']) : undefined;
  if (full && full.namespace !== '' && !(await exists('', text)) && (await exists(full.namespace, full.name))) {
    return { client: await cluster.client({ namespace: full.namespace }), name: full.name };
  }
  return { client: await cluster.client(), name: text };
}

async function schedulesIn(cluster: Cluster, namespace: string): Promise<readonly ScheduleInfo[]> {
  const client = cluster.client({ namespace });
  try {
    return await (await client).schedules.list();
  } finally {
    await cluster.release(client);
  }
}

/** Returns the namespaces that have cron schedules. If the list may be incomplete, `gap` names the limit reached. */
export async function scanNamespaces(
  admin: Admin,
  pageKeys = SCAN_PAGE_KEYS,
): Promise<{ namespaces: readonly string[]; gap: string | undefined }> {
  const found = new Set<string>();
  const pending = [prefixRange(Buffer.alloc(0))];
  for (let pages = 0; pages < SCAN_PAGES_MAX; pages += 1) {
    const range = pending.shift();
    if (range === undefined) break;
    const { entries, more } = await readRange(admin, range, { keysOnly: true, limit: pageKeys });
    for (const { key } of entries) {
      const namespace = SCHEDULE_KEY.exec(textOf(key) ?? '')?.[1];
      if (namespace !== undefined) found.add(namespace);
    }
    const [first, last] = [entries[0], entries.at(-1)];
    if (more && first && last) pending.push(...remainingRanges(first.key, last.key, range.rangeEnd));
  }
  const namespaces = [...found].toSorted().slice(0, NAMESPACES_MAX);
  if (found.size > NAMESPACES_MAX) return { namespaces, gap: `the limit is ${NAMESPACES_MAX} namespaces` };
  const gap = `the search stops after ${SCAN_PAGES_MAX} pages of ${pageKeys} keys`;
  return { namespaces, gap: pending.length > 0 ? gap : undefined };
}

/**
 * Returns the ranges left to scan for schedules after a page of keys from `first` to `last`. The rest is split at
 * `PREFIX/cron/` and at the end of `PREFIX/`, the page's common prefix, so that one prefix with many keys cannot use up
 * the scan's limited number of pages.
 */
function remainingRanges(first: Buffer, last: Buffer, rangeEnd: Buffer): readonly WireRange[] {
  const common = last.subarray(
    0,
    last.findIndex((byte, index) => byte !== first[index]),
  );
  const prefix = common.subarray(0, common.lastIndexOf('/') + 1);
  const next = keyAfter(last);
  const isOpenEnded = rangeEnd.equals(BOUNDLESS);
  const cuts = [Buffer.concat([prefix, Buffer.from('cron/')]), endOfPrefix(prefix)].filter(
    (cut) => cut.compare(next) > 0 && (isOpenEnded || cut.compare(rangeEnd) < 0),
  );
  return [next, ...cuts].map((key, index) => ({ key, rangeEnd: cuts[index] ?? rangeEnd }));
}
