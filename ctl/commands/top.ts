/** The `top` command, which shows request rates and latencies per member. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster } from '../cluster/cluster.js';
import { formatDuration } from '../core/duration.js';
import { queryMembers } from '../doctor/query-members.js';
import { type BusyPrefix, busyPrefixes } from '../doctor/prefixes.js';
import { isReachable, type MemberView, roleOf } from '../doctor/cluster-view.js';
import { averageMs, type Requests, requestsBetween, type SharedRequests, sharedRequests } from '../doctor/requests.js';
import { type Column, grid } from '../output/grid.js';
import type { View } from '../output/view.js';
import type { Command } from './command.js';
import { memberJson } from './member-json.js';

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
export const top: Command = async ({ opts, output, host, cluster, signal }) => {
  const target = await cluster();
  const intervalMs = opts.duration('interval', 100) ?? INTERVAL_MS;
  const timesMax = opts.number('times', 1) ?? Infinity;
  let before = await takeSample(target);
  for (let times = 1; ; times += 1) {
    await delay(intervalMs, undefined, { signal });
    const now = await takeSample(target).catch((error: unknown) => {
      signal.throwIfAborted();
      output.note(error instanceof Error ? error.message : String(error));
      return undefined;
    });
    if (now !== undefined) {
      if (host.isTerminal && output.format === 'table') await host.print('\x1b[H\x1b[2J');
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
        perSecond: kind.count / seconds,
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
  { title: 'SESSIONS', of: ({ member: { report } }) => `${report?.sessions ?? ''}` },
  { title: 'WATCHERS BEHIND', of: ({ member: { report } }) => `${report?.watchersBehind ?? ''}` },
];

function busyColumns(seconds: number): readonly Column<SharedRequests>[] {
  const rateText = (count: number): string => (count / seconds).toFixed(1);
  return [
    { title: 'REQUEST', of: ({ name }) => name },
    { title: 'REQUESTS/S', of: ({ count }) => rateText(count) },
    { title: 'FAILED/S', of: ({ failed }) => rateText(failed) },
    {
      title: 'AVERAGE',
      of: (kind) => {
        const ms = averageMs(kind);
        return ms === undefined ? '' : formatDuration(ms);
      },
    },
    { title: 'BY MEMBER', of: ({ by }) => by.map(({ member, count }) => `${member} ${rateText(count)}`).join(', ') },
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

interface Slow {
  readonly by: string;
  readonly method: string;
  readonly ms: number;
  readonly caller: string;
  readonly reason: string;
  readonly wallTimeMs: number;
}

const slowColumns: readonly Column<Slow>[] = [
  { title: 'TOOK', of: ({ ms }) => formatDuration(ms) },
  { title: 'REQUEST', of: ({ method }) => method },
  { title: 'MEMBER', of: ({ by }) => by },
  { title: 'CLIENT', of: ({ caller }) => caller },
  { title: 'ENDED', of: ({ wallTimeMs }) => new Date(wallTimeMs).toISOString() },
  { title: 'BECAUSE', of: ({ reason }) => reason },
];
