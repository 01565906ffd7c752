/** The `top` command, which shows request rates and latencies per member. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster } from '../cluster/cluster.js';
import { shownDuration } from '../core/duration.js';
import { askMembers } from '../doctor/ask-members.js';
import { type BusyFolder, busyFolders } from '../doctor/folders.js';
import { answers, type MemberView, roleOf } from '../doctor/cluster-view.js';
import { averageMs, type Requests, requestsBetween, type SharedRequests, sharedRequests } from '../doctor/requests.js';
import { type Column, grid } from '../output/grid.js';
import type { View } from '../output/view.js';
import type { Command } from './command.js';
import { memberJson } from './member-json.js';

const INTERVAL_MS = 2_000;
const BUSIEST = 10;
const SLOWEST = 10;

interface Moment {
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
export const top: Command = async ({ given, output, host, cluster, signal }) => {
  const asked = await cluster();
  const intervalMs = given.duration('interval', 100) ?? INTERVAL_MS;
  const timesMax = given.number('times', 1) ?? Infinity;
  let before = await momentOf(asked);
  for (let times = 1; ; times += 1) {
    await delay(intervalMs, undefined, { signal });
    const now = await momentOf(asked).catch((error: unknown) => {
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

async function momentOf(cluster: Cluster): Promise<Moment> {
  return { at: performance.now(), members: (await askMembers(cluster)).members };
}

function topView(before: Moment, now: Moment): View {
  const seconds = (now.at - before.at) / 1_000;
  const rates = now.members.map((member): Rates => {
    const earlier = before.members.find(({ id }) => id === member.id);
    const since = (read: (from: MemberView) => number): number => {
      if (earlier === undefined || !answers(earlier) || !answers(member)) return 0;
      return Math.max(0, (read(member) - read(earlier)) / seconds);
    };
    return {
      member,
      changes: since(({ look, status }) => look?.header.revision ?? status?.header.revision ?? 0),
      entries: since(({ look, status }) => look?.lastIndex ?? status?.raftIndex ?? 0),
      requests: requestsBetween(earlier?.look, member.look),
    };
  });
  const busy = sharedRequests(rates.map(({ member: { name }, requests }) => ({ name, requests }))).slice(0, BUSIEST);
  const folders = busyFolders(now.members).slice(0, BUSIEST);
  const slow = now.members
    .flatMap(({ name, look }) => (look?.slowRequests ?? []).map((request) => ({ ...request, by: name })))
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
        ...(folders.length === 0 ? [] : ['', 'Busiest folders of the last minute:', grid(folderColumns, folders)]),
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
  { title: 'SYNC P99', of: ({ member: { look } }) => timeText(look?.syncs) },
  { title: 'BUSY P99', of: ({ member: { look } }) => timeText(look?.loopDelays) },
  { title: 'SESSIONS', of: ({ member: { look } }) => `${look?.sessions ?? ''}` },
  { title: 'WATCHERS BEHIND', of: ({ member: { look } }) => `${look?.watchersBehind ?? ''}` },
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
        return ms === undefined ? '' : shownDuration(ms);
      },
    },
    { title: 'BY MEMBER', of: ({ by }) => by.map(({ member, count }) => `${member} ${rateText(count)}`).join(', ') },
  ];
}

const folderColumns: readonly Column<BusyFolder>[] = [
  { title: 'FOLDER', of: ({ folder }) => (folder === '' ? 'keys in no folder, and rare ones' : folder) },
  { title: 'READS/S', of: ({ reads }) => reads.toFixed(1) },
  { title: 'WRITES/S', of: ({ writes }) => writes.toFixed(1) },
  { title: 'BY MEMBER', of: ({ by }) => by.map(({ member, rate }) => `${member} ${rate.toFixed(1)}`).join(', ') },
];

function timeText(timings: { readonly count: number; readonly p99Ms: number } | undefined): string {
  return timings === undefined || timings.count === 0 ? '' : shownDuration(timings.p99Ms);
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
  { title: 'TOOK', of: ({ ms }) => shownDuration(ms) },
  { title: 'REQUEST', of: ({ method }) => method },
  { title: 'MEMBER', of: ({ by }) => by },
  { title: 'CLIENT', of: ({ caller }) => caller },
  { title: 'ENDED', of: ({ wallTimeMs }) => new Date(wallTimeMs).toISOString() },
  { title: 'BECAUSE', of: ({ reason }) => reason },
];
