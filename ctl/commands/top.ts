/** The `top` command, which shows request rates and latencies per member. */
import type { MemberReport } from '../../client/index.ts';
import { delay } from './delay.ts';
import type { Cluster } from '../inspect/cluster.ts';
import { formatDuration } from '../core/duration.ts';
import { messageOf } from '../core/failure.ts';
import { queryMembers } from '../inspect/doctor/query-members.ts';
import { isReachable, memberJson, type MemberView, roleOf } from '../inspect/doctor/cluster-view.ts';
import {
  averageMs,
  type Requests,
  requestsBetween,
  type SharedRequests,
  sharedRequests,
} from '../inspect/doctor/requests.ts';
import { type Column, grid } from '../output/grid.ts';
import { formatBytes } from '../output/text.ts';
import type { View } from '../output/view.ts';
import type { Command } from './command.ts';

const INTERVAL_MS = 2_000;
const BUSIEST = 10;
const SLOWEST = 10;

interface Sample {
  readonly at: number;
  readonly members: readonly MemberView[];
}

interface Rates {
  readonly member: MemberView;
  /** Store revisions per second. */
  readonly changes: number;
  /** Raft log entries per second, including the cluster's internal entries. */
  readonly entries: number;
  /** The member's requests by type, most frequent first. */
  readonly requests: readonly Requests[];
}

/** Refreshes until interrupted, or `--times` times. */
export const top: Command = async ({ opts, output, cluster, signal }) => {
  const target = await cluster();
  const intervalMs = opts.duration('interval', 100) ?? INTERVAL_MS;
  const timesMax = opts.number('times', 1) ?? Infinity;
  let before = await takeSample(target);
  for (let times = 1; ; times += 1) {
    await delay(intervalMs, signal);
    const now = await takeSample(target).catch((error: unknown) => {
      signal.throwIfAborted();
      output.note(messageOf(error));
      return undefined;
    });
    if (now !== undefined) {
      await output.clear();
      await output.event(topView(before, now));
      before = now;
    }
    if (times >= timesMax) return 'done';
  }
};

async function takeSample(cluster: Cluster): Promise<Sample> {
  return { at: performance.now(), members: (await queryMembers(cluster)).members };
}

function topView(before: Sample, now: Sample): View {
  const seconds = (now.at - before.at) / 1_000;
  const rates = now.members.map((member): Rates => {
    const earlier = before.members.find(({ id }) => id === member.id);
    const since = (read: (from: MemberView) => number): number => {
      if (earlier === undefined || !isReachable(earlier) || !isReachable(member)) return 0;
      return Math.max(0, (read(member) - read(earlier)) / seconds);
    };
    return {
      member,
      changes: since(({ report, status }) => report?.header.revision ?? status?.header.revision ?? 0),
      entries: since(({ report, status }) => report?.lastIndex ?? status?.raftIndex ?? 0),
      requests: requestsBetween(earlier?.report, member.report),
    };
  });
  const busy = sharedRequests(rates.map(({ member: { name }, requests }) => ({ name, requests }))).slice(0, BUSIEST);
  const folders = busyPrefixes(now.members).slice(0, BUSIEST);
  const clients = busyClients(now.members).slice(0, BUSIEST);
  const slow = now.members
    .flatMap(({ name, report }) => (report?.slowRequests ?? []).map((request) => ({ ...request, by: name })))
    .toSorted((a, b) => b.ms - a.ms)
    .slice(0, SLOWEST);
  return {
    json: rates.map(({ member, changes, entries, requests }) => ({
      changesPerSecond: changes,
      entriesPerSecond: entries,
      requests: requests.map((kind) => ({
        name: kind.name,
        perSecond: kind.ended / seconds,
        failedPerSecond: kind.failed / seconds,
        averageMs: averageMs(kind),
      })),
      ...memberJson({ ...member, events: [] }),
    })),
    text: () =>
      [
        grid(columns, rates),
        ...(busy.length === 0 ? [] : ['', 'Busiest requests:', grid(busyColumns(seconds), busy)]),
        ...(folders.length === 0 ? [] : ['', 'Busiest key prefixes of the last minute:', grid(prefixColumns, folders)]),
        ...(clients.length === 0 ? [] : ['', 'Busiest clients of the last minute:', grid(clientColumns, clients)]),
        ...(slow.length === 0 ? [] : ['', 'Slowest requests of the last hour:', grid(slowColumns, slow)]),
      ].join('\n'),
    raw: () => rates.map(({ member, changes }) => `${member.name} ${changes.toFixed(1)}\n`).join(''),
  };
}

const columns: readonly Column<Rates>[] = [
  { title: 'MEMBER', of: ({ member }) => member.name },
  { title: 'ROLE', of: ({ member }) => roleOf(member) },
  { title: 'CHANGES/S', of: ({ changes }) => changes.toFixed(1) },
  { title: 'LOG ENTRIES/S', of: ({ entries }) => entries.toFixed(1) },
  { title: 'SYNC P99', of: ({ member: { report } }) => timeText(report?.syncs) },
  { title: 'BUSY P99', of: ({ member: { report } }) => timeText(report?.loopDelays) },
  { title: 'SESSIONS', of: ({ member: { report } }) => report?.sessions },
  { title: 'WATCHERS BEHIND', of: ({ member: { report } }) => report?.watchersBehind },
];

function busyColumns(seconds: number): readonly Column<SharedRequests>[] {
  const rateText = (count: number): string => (count / seconds).toFixed(1);
  return [
    { title: 'REQUEST', of: ({ name }) => name },
    { title: 'REQUESTS/S', of: ({ ended }) => rateText(ended) },
    { title: 'FAILED/S', of: ({ failed }) => rateText(failed) },
    {
      title: 'AVERAGE',
      of: (kind) => {
        const ms = averageMs(kind);
        return ms === undefined ? '' : formatDuration(ms);
      },
    },
    { title: 'BY MEMBER', of: ({ by }) => by.map(({ member, ended }) => `${member} ${rateText(ended)}`).join(', ') },
  ];
}

const prefixColumns: readonly Column<BusyPrefix>[] = [
  { title: 'FOLDER', of: ({ folder }) => (folder === '' ? '(other keys)' : folder) },
  { title: 'READS/S', of: ({ reads }) => reads.toFixed(1) },
  { title: 'WRITES/S', of: ({ writes }) => writes.toFixed(1) },
  { title: 'BY MEMBER', of: ({ by }) => by.map(({ member, rate }) => `${member} ${rate.toFixed(1)}`).join(', ') },
];

function timeText(timings: { readonly count: number; readonly p99Ms: number } | undefined): string {
  return timings === undefined || timings.count === 0 ? '' : formatDuration(timings.p99Ms);
}

const slowColumns: readonly Column<MemberReport['slowRequests'][number] & { readonly by: string }>[] = [
  { title: 'TOOK', of: ({ ms }) => formatDuration(ms) },
  { title: 'REQUEST', of: ({ method }) => method },
  { title: 'MEMBER', of: ({ by }) => by },
  { title: 'CLIENT', of: ({ caller }) => caller },
  { title: 'ENDED', of: ({ wallTimeMs }) => new Date(wallTimeMs).toISOString() },
  { title: 'BECAUSE', of: ({ reason }) => reason },
];

interface BusyPrefix {
  /** The key prefix, including its trailing slash. The empty prefix collects all remaining keys. */
  readonly folder: string;
  /** Reads per second. */
  readonly reads: number;
  readonly writes: number;
  /** Requests per second at each member, highest first. */
  readonly by: readonly { readonly member: string; readonly rate: number }[];
}

const MINUTE_MS = 60_000;

function countedSeconds(report: MemberReport | undefined): number {
  return Math.max(1, Math.min(report?.upMs ?? 0, MINUTE_MS) / 1_000);
}

type BusyClient = readonly [client: string, perSecond: number];

const clientColumns: readonly Column<BusyClient>[] = [
  { title: 'CLIENT', of: ([client]) => client },
  { title: 'REQUESTS/S', of: ([, rate]) => rate.toFixed(1) },
];

/** Sums the members' request rates of the last minute by client, busiest first. */
function busyClients(members: readonly MemberView[]): readonly BusyClient[] {
  const rates = new Map<string, number>();
  for (const { report } of members.filter(isReachable))
    for (const { client, requests } of report?.clients ?? [])
      rates.set(client, (rates.get(client) ?? 0) + requests / countedSeconds(report));
  return [...rates].toSorted((a, b) => b[1] - a[1]);
}

/** Sums the members' request rates of the last minute by key prefix, busiest first. */
function busyPrefixes(members: readonly MemberView[]): readonly BusyPrefix[] {
  const folders = new Map<string, BusyPrefix>();
  for (const { name: member, report } of members.filter(isReachable)) {
    const seconds = countedSeconds(report);
    for (const load of report?.folders ?? []) {
      const folder = formatBytes(load.folder);
      const reads = load.reads / seconds;
      const writes = load.writes / seconds;
      const known = folders.get(folder) ?? { folder, reads: 0, writes: 0, by: [] };
      folders.set(folder, {
        folder,
        reads: known.reads + reads,
        writes: known.writes + writes,
        by: [...known.by, { member, rate: reads + writes }].toSorted((a, b) => b.rate - a.rate),
      });
    }
  }
  return [...folders.values()].toSorted((a, b) => b.reads + b.writes - a.reads - a.writes);
}
