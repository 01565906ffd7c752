/** Performance checks: slow disks, blocked event loops, slow links, lagging followers and frequent elections. */
import type { PeerReport, Timings } from '../../../client/index.ts';
import { isLeaderFailure } from '../events.ts';
import { pluralize } from '../../output/text.ts';
import { timesText } from '../../probe/times.ts';
import { type Finding, memberSubjects, shortName } from './finding.ts';
import { leaderOf, type MemberView, type ClusterView } from './cluster-view.ts';

/** The highest acceptable latency of a disk sync. */
export const SYNC_MS = 10;
/** The highest acceptable event loop delay or peer round trip: half of the default heartbeat interval. */
const DELAY_MS = 50;
/** The default election timeout. */
export const ELECTION_MS = 1_000;
/** The longest acceptable wait of a new client for its TLS handshake or its password check. */
const CONNECT_WAIT_MS = 1_000;
const ELECTIONS_MAX = 3;
const HOUR_MS = 3_600_000;
/** How many log entries a follower may lag. A busy cluster writes a few thousand per second. */
const LAG_MAX = 10_000;

export function loadFindings({ members, collectedAt }: ClusterView): readonly Finding[] {
  const leader = leaderOf(members);
  const peers = leader?.report?.peers ?? [];
  return [
    ...members.map(slowDisk),
    ...members.map(busyProcess),
    ...members.map(connectBacklog),
    ...peers.map((peer) => slowLink(peer, leader)),
    ...peers.map((peer) => lagging(peer, leader)),
    ...members.map((member) => slowLeader(member, collectedAt)),
    elections(members, collectedAt),
    ...members.map(watchersBehind),
  ].filter((finding) => finding !== undefined);
}

/** With fewer samples than this, one or two outliers decide the p99, so latency is judged by its median. */
const P99_SAMPLES_MIN = 200;

function isSlow(timings: Timings | undefined, limitMs: number): timings is Timings {
  if (timings === undefined || timings.count === 0) return false;
  return (timings.count < P99_SAMPLES_MIN ? timings.p50Ms : timings.p99Ms) > limitMs;
}

/** Timing a disk sync spans several event loop iterations, so the result can include this many event loop delays. */
const LOOP_DELAY_FACTOR = 4;

function slowDisk({ name, report }: MemberView): Finding | undefined {
  if (!isSlow(report?.syncs, SYNC_MS)) return undefined;
  const loopDelayMs = report.loopDelays?.p99Ms ?? 0;
  // Blame slow disk syncs on a lack of CPU only if the event loop delay explains both their median and their p99.
  const isShortOfCpu =
    loopDelayMs > SYNC_MS && loopDelayMs > report.syncs.p50Ms && loopDelayMs * LOOP_DELAY_FACTOR > report.syncs.p99Ms;
  const disk = `a dedicated disk with a sync latency below ${SYNC_MS} ms, or stop other writers on that disk`;
  return {
    level: report.syncs.p99Ms > ELECTION_MS ? 'critical' : 'warning',
    code: 'slow-disk',
    headline: `the disk of ${shortName(name)} is slow`,
    subjects: memberSubjects(name),
    what: `the disk of ${name} ${isShortOfCpu ? 'looks slow, because its process is short of CPU' : 'is slow'}: sync latency in the last minute: ${timesText(report.syncs)}`,
    effect: 'every write waits for the disks of a quorum; a leader with a much slower disk transfers leadership',
    advice: isShortOfCpu
      ? `give the member more CPU. If that does not help, give it ${disk}`
      : `give the member ${disk}`,
  };
}

function busyProcess({ name, report }: MemberView): Finding | undefined {
  if (!isSlow(report?.loopDelays, DELAY_MS)) return undefined;
  return {
    level: report.loopDelays.p99Ms > ELECTION_MS ? 'critical' : 'warning',
    code: 'busy-process',
    headline: `the event loop of ${shortName(name)} is blocked`,
    subjects: memberSubjects(name),
    what: `the event loop of ${name} is repeatedly blocked: delay in the last minute: ${timesText(report.loopDelays)}`,
    effect: 'heartbeats are delayed, which can trigger a leader election',
    advice: 'give the member more CPU. If it is embedded in an application, find the code that blocks the event loop',
  };
}

function connectBacklog({ name, report }: MemberView): Finding | undefined {
  const queues = Object.entries({ 'TLS handshakes': report?.handshakeWaits, 'password checks': report?.loginWaits });
  const slow = queues.flatMap(([kind, times]) =>
    isSlow(times, CONNECT_WAIT_MS) ? [`${times.count} ${kind} waited ${timesText(times)}`] : [],
  );
  if (slow.length === 0) return undefined;
  return {
    level: 'warning',
    code: 'connect-backlog',
    headline: `new clients queue up at ${shortName(name)}`,
    subjects: memberSubjects(name),
    what: `clients connected faster than ${name} could admit them: in the last minute, ${slow.join('; ')}`,
    effect: 'a client that reconnects can lose its locks while it waits',
    advice: 'give the member more CPU. If this persists, find the clients that keep reconnecting',
  };
}

function slowLink({ name, roundTrips }: PeerReport, leader: MemberView | undefined): Finding | undefined {
  if (!isSlow(roundTrips, DELAY_MS)) return undefined;
  return {
    level: 'warning',
    code: 'slow-link',
    headline: `the link to ${shortName(name)} is slow`,
    subjects: memberSubjects(name),
    what: `the link between ${leader?.name} and ${name} is slow: round trips in the last minute: ${timesText(roundTrips)}`,
    effect: 'every write waits for a quorum; delays above the election timeout trigger leader elections',
    advice: 'check the network, or raise --heartbeat-interval and --election-timeout for distant members',
  };
}

function lagging(peer: PeerReport, leader: MemberView | undefined): Finding | undefined {
  const { name, matchIndex, takesSnapshot, isConnected } = peer;
  const behind = (leader?.report?.lastIndex ?? 0) - matchIndex;
  if (!isConnected || (!takesSnapshot && behind <= LAG_MAX)) return undefined;
  const how = takesSnapshot ? 'so far behind that it is receiving a snapshot' : `${behind} entries behind`;
  return {
    level: 'warning',
    code: 'follower-behind',
    headline: `${shortName(name)} lags behind the leader`,
    subjects: memberSubjects(name),
    what: `${name} is ${how}`,
    effect: 'fault tolerance is reduced until the member has caught up',
    advice: 'wait. If the member does not catch up, check its disk and its link to the leader',
  };
}

function slowLeader({ name, events }: MemberView, collectedAt: number): Finding | undefined {
  const last = events.findLast(({ kind }) => kind === 'leader-slow');
  if (last === undefined || last.wallTimeMs <= collectedAt - HOUR_MS) return undefined;
  return {
    level: 'hint',
    code: 'slow-leader',
    headline: `${shortName(name)} was too slow to lead`,
    subjects: memberSubjects(name),
    what: `in the last hour, ${last.text}`,
    effect: 'writes were slow until the transfer, and will be slow again if the quorum needs this member',
    advice: 'check the disk and the CPU of this member',
  };
}

/** Reports frequent leader loss, using the event log of the member that saw the most losses in the last hour. */
function elections(members: readonly MemberView[], collectedAt: number): Finding | undefined {
  const recent = members.map(({ events }) => events.filter(({ wallTimeMs }) => wallTimeMs > collectedAt - HOUR_MS));
  const lost = recent.map((events) => events.filter(isLeaderFailure));
  const most = lost.toSorted((a, b) => b.length - a.length)[0] ?? [];
  const last = most.at(-1);
  if (most.length < ELECTIONS_MAX || last === undefined) return undefined;
  return {
    level: 'warning',
    code: 'many-elections',
    headline: `the leader was lost ${pluralize(most.length, 'time')} in the last hour`,
    what: `the leader was lost ${pluralize(most.length, 'time')} in the last hour. Most recently: ${last.text}`,
    effect: 'each election blocks writes for a second or two',
    advice: 'check the other findings for slow disks, blocked event loops and network problems',
  };
}

function watchersBehind({ name, report }: MemberView): Finding | undefined {
  if (report === undefined || report.watchersBehind === 0) return undefined;
  return {
    level: 'hint',
    code: 'watchers-behind',
    headline: `${shortName(name)} has ${pluralize(report.watchersBehind, 'lagging watcher')}`,
    subjects: memberSubjects(name),
    what: `${name} has ${pluralize(report.watchersBehind, 'lagging watcher')}`,
    effect: 'these clients receive events late',
    advice: 'if this persists, the clients are consuming events too slowly',
  };
}
