/** Performance checks: slow disks, blocked event loops, slow links, lagging followers and frequent elections. */
import type { Timings } from '@quorate/client';
import { counted } from '../output/text.js';
import { timesText } from '../probe/times.js';
import type { Finding } from './finding.js';
import { leaderOf, type MemberView, type Picture } from './cluster-view.js';

/** The highest acceptable latency of a disk sync. */
export const SYNC_MS = 10;
/** The highest acceptable event loop delay or peer round trip: half of the default heartbeat interval. */
const DELAY_MS = 50;
/** The default election timeout. */
const ELECTION_MS = 1_000;
const ELECTIONS_MAX = 3;
const HOUR_MS = 3_600_000;
/** How many log entries a follower may lag. A busy cluster writes a few thousand per second. */
const LAG_MAX = 10_000;

export function loadFindings({ members, takenAt }: Picture): readonly Finding[] {
  return [
    ...members.flatMap(slowDisk),
    ...members.flatMap(busyProcess),
    ...slowLinks(members),
    ...lagging(members),
    ...elections(members, takenAt),
    ...members.flatMap(watchersBehind),
  ];
}

/** With fewer samples, a single outlier decides the p99, so the median is used instead. */
const ENOUGH = 200;

function isSlow(timings: Timings | undefined, limitMs: number): timings is Timings {
  if (timings === undefined || timings.count === 0) return false;
  return (timings.count < ENOUGH ? timings.p50Ms : timings.p99Ms) > limitMs;
}

/** A measured sync includes several event loop iterations, so event loop delay inflates it by up to this factor. */
const TURNS = 4;

function slowDisk({ name, look }: MemberView): readonly Finding[] {
  if (!isSlow(look?.syncs, SYNC_MS)) return [];
  const turnMs = look.loopDelays?.p99Ms ?? 0;
  // CPU is blamed only if the event loop delay explains both the median and the p99 of the syncs.
  const isShortOfCpu = turnMs > SYNC_MS && turnMs > look.syncs.p50Ms && turnMs * TURNS > look.syncs.p99Ms;
  const disk = `a disk of its own with syncs below ${SYNC_MS} ms, or find out who else writes there`;
  return [
    {
      level: look.syncs.p99Ms > ELECTION_MS ? 'critical' : 'warning',
      code: 'slow-disk',
      what: `the disk of ${name} ${isShortOfCpu ? 'looks slow, because its process is short of CPU' : 'is slow'}: of its synced writes in the last minute, ${timesText(look.syncs)}`,
      effect: 'each write waits for the disks of a majority; a leader whose disk takes a second steps down',
      advice: isShortOfCpu ? `give it more CPU. If that does not help, give it ${disk}` : `give it ${disk}`,
    },
  ];
}

function busyProcess({ name, look }: MemberView): readonly Finding[] {
  if (!isSlow(look?.loopDelays, DELAY_MS)) return [];
  return [
    {
      level: look.loopDelays.p99Ms > ELECTION_MS ? 'critical' : 'warning',
      code: 'busy-process',
      what: `the process of ${name} is blocked again and again: of the waits in the last minute, ${timesText(look.loopDelays)}`,
      effect: 'heartbeats are late, and the others may elect another leader',
      advice: 'give it more CPU. Where it runs inside a program, find what blocks the event loop there',
    },
  ];
}

function slowLinks(members: readonly MemberView[]): readonly Finding[] {
  const leader = leaderOf(members);
  return (leader?.look?.peers ?? []).flatMap(({ name, roundTrips }): readonly Finding[] => {
    if (!isSlow(roundTrips, DELAY_MS)) return [];
    return [
      {
        level: 'warning',
        code: 'slow-link',
        what: `messages between ${leader?.name} and ${name} are slow: of those in the last minute, ${timesText(roundTrips)}`,
        effect: 'each write waits for the fastest majority; beyond the election timeout leaders change',
        advice: 'look at the network, or give members far apart a longer --heartbeat-interval and --election-timeout',
      },
    ];
  });
}

function lagging(members: readonly MemberView[]): readonly Finding[] {
  const { look } = leaderOf(members) ?? {};
  return (look?.peers ?? []).flatMap(({ name, matchIndex, takesSnapshot, isConnected }): readonly Finding[] => {
    const behind = (look?.lastIndex ?? 0) - matchIndex;
    if (!isConnected || (!takesSnapshot && behind <= LAG_MAX)) return [];
    const how = takesSnapshot ? 'so far behind that it is sent the whole state' : `${behind} entries behind`;
    return [
      {
        level: 'warning',
        code: 'follower-behind',
        what: `${name} is ${how}`,
        effect: 'until it has caught up, the cluster has one member less to rely on',
        advice: 'wait. If it does not catch up, look at its disk and its link to the leader',
      },
    ];
  });
}

/** Reports frequent leader loss, using the event log of the member that saw the most losses in the last hour. */
function elections(members: readonly MemberView[], takenAt: number): readonly Finding[] {
  const recent = members.map(({ events }) => events.filter(({ wallTimeMs }) => wallTimeMs > takenAt - HOUR_MS));
  const lost = recent.map((events) => events.filter(({ kind }) => kind === 'leader-lost'));
  const most = lost.toSorted((a, b) => b.length - a.length)[0] ?? [];
  const last = most.at(-1);
  if (most.length < ELECTIONS_MAX || last === undefined) return [];
  return [
    {
      level: 'warning',
      code: 'many-elections',
      what: `the leader was lost ${counted(most.length, 'time')} in the last hour. The last time: ${last.text}`,
      effect: 'each time, writes wait for a second or two',
      advice: 'slow disks, busy processes and bad links are the causes: the other findings name them',
    },
  ];
}

function watchersBehind({ name, look }: MemberView): readonly Finding[] {
  if (look === undefined || look.watchersBehind === 0) return [];
  return [
    {
      level: 'hint',
      code: 'watchers-behind',
      what: `${counted(look.watchersBehind, 'watcher')} of ${name} have not been told everything yet`,
      effect: 'their programs see old news',
      advice: 'if it stays so, these programs read too slowly',
    },
  ];
}
