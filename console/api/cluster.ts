/** The screens Overview, Members and Events. They show what `quoratectl doctor` and `status` show. */
import {
  appliedOf,
  clusterFindings,
  collectClusterView,
  collectedMembers,
  formatConclusion,
  type Finding,
  runChecks,
  findMember,
  formatSize,
  isReachable,
  leaderOf,
  type MemberView,
  pluralize,
  roleOf,
  SILENCE_MS,
} from '../../ctl/inspect/index.js';
import type { Action, Diagram, Notice, Sample, Tone } from '../protocol.js';
import { buttons, code, duration, facts, notice, paged, state, table } from './blocks.js';
import type { Act, Request, View } from './request.js';

const FINDINGS_MAX = 20;
const EVENT_TONES: Readonly<Record<string, Tone>> = {
  'leader-lost': 'warning',
  'election-failed': 'warning',
  'peer-lost': 'warning',
  'snapshot-failed': 'warning',
  'grant-forced': 'warning',
  'leases-expired': 'warning',
  warning: 'warning',
  'alarm-raised': 'critical',
  'leader-known': 'good',
  'peer-found': 'good',
  'alarm-cleared': 'good',
};

export const overview: View = async ({ cluster, access }) => {
  const view = await collectClusterView(cluster, collectedMembers);
  const findings = runChecks(view);
  const level = findings[0]?.level ?? 'hint';
  const own = view.members.find(({ status }) => status !== undefined)?.report;
  const omitted = findings.length - FINDINGS_MAX;
  return {
    title: 'Overview',
    blocks: [
      notice(level === 'hint' ? 'good' : level, formatConclusion(view, findings)),
      ...findingNotices(findings.slice(0, FINDINGS_MAX)),
      ...(omitted > 0 ? [notice('neutral', `\`quoratectl doctor\` lists ${pluralize(omitted, 'more finding')}.`)] : []),
      sampleOf(view.members, access.lockWaiters()),
      facts({
        Revision: own?.header.revision,
        'Raft term': own?.header.raftTerm,
        Sessions: own?.sessions,
        Data:
          own && `${formatSize(own.quotaUsedBytes)}${own.quotaBytes > 0 ? ` of ${formatSize(own.quotaBytes)}` : ''}`,
        Release: own?.version,
      }),
    ],
  };
};

/** Findings that differ only in their subject, such as the full disks of three members, share one notice. */
function findingNotices(findings: readonly Finding[]): readonly Notice[] {
  const notices = new Map<string, Notice>();
  for (const { level, what, effect, advice } of findings) {
    const key = JSON.stringify([level, effect, advice]);
    const earlier = notices.get(key);
    const title = earlier === undefined ? what : `${earlier.title}\n${what}`;
    const lines = [effect && `Effect: ${effect}`, advice && `What to do: ${advice}`];
    notices.set(key, notice(level === 'hint' ? 'neutral' : level, title, ...lines));
  }
  return [...notices.values()];
}

function sampleOf(members: readonly MemberView[], lockWaiters: number): Sample {
  const reports = members.flatMap(({ report }) => report ?? []);
  const sum = (field: 'ended' | 'timed' | 'ms'): number =>
    reports.flatMap(({ requests }) => requests).reduce((total, kind) => total + kind[field], 0);
  const syncs = reports.flatMap(({ syncs: timings }) => (timings?.count ? timings.p99Ms : []));
  return {
    kind: 'charts',
    members: reports.map(({ header }) => header.memberId).join(),
    requests: sum('ended'),
    timedRequests: sum('timed'),
    requestMs: sum('ms'),
    syncMs: syncs.length === 0 ? null : Math.max(...syncs),
    lockWaiters,
  };
}

export const members: View = async (request) => {
  const { members: all, endpoints } = await collectedMembers(request.cluster);
  const leader = leaderOf(all);
  const lagOf = (member: MemberView): number | undefined =>
    leader?.report && member.report && Math.max(0, leader.report.commitIndex - appliedOf(member));
  const p99 = (timings: { count: number; p99Ms: number } | undefined): string | undefined =>
    duration(timings?.count ? timings.p99Ms : undefined);
  const rows = table({
    title: 'Members',
    ...paged(request, all),
    id: ({ id }) => id,
    empty: 'This page has no members.',
    columns: {
      Name: ({ name }) => code(name),
      Role: (member) => state(toneOf(member), roleText(member)),
      Lag: lagOf,
      'Round trip': ({ id }) => p99(leader?.report?.peers.find((peer) => peer.id === id)?.roundTrips),
      'Disk sync': ({ report }) => p99(report?.syncs),
      'Loop delay': ({ report }) => p99(report?.loopDelays),
      'Disk free': ({ report }) => (report?.diskBytes ? formatSize(report.diskFreeBytes) : undefined),
      Release: ({ report }) => report?.version,
      Uptime: ({ report }) => duration(report?.upMs),
      Actions: (member) =>
        buttons(
          member !== leader && isReachable(member) && !member.isLearner && transferAction(member),
          all.length > 1 && removeAction(member),
        ),
    },
  });
  const legend = notice('neutral', 'Lag counts log entries. Times are the 99th percentile of the last minute.');
  const conflicts = findingNotices(clusterFindings({ members: all, endpoints }));
  return { title: 'Members', blocks: [...conflicts, diagramOf(all, lagOf), rows, legend] };
};

function roleText(member: MemberView): string {
  if (!isReachable(member)) return 'unreachable';
  return member.report?.role === 'preCandidate' ? 'pre-candidate' : roleOf(member);
}

function toneOf(member: MemberView): Tone {
  if (!isReachable(member)) return 'critical';
  if (member.report !== undefined && member.report.leader === undefined) return 'warning';
  return roleOf(member) === 'leader' ? 'good' : 'neutral';
}

function lastSeen({ id }: MemberView, all: readonly MemberView[]): string | undefined {
  const silences = all.flatMap(({ report }) => report?.peers.find((peer) => peer.id === id)?.silenceMs || []);
  return silences.length === 0 ? undefined : `seen ${duration(Math.min(...silences))} ago`;
}

function diagramOf(all: readonly MemberView[], lagOf: (member: MemberView) => number | undefined): Diagram {
  const isLost = ({ report }: MemberView, { id }: MemberView): boolean =>
    report?.peers.some((peer) => peer.id === id && (!peer.isConnected || peer.silenceMs >= SILENCE_MS)) === true;
  const noteOf = (member: MemberView): string => {
    const lag = lagOf(member);
    if (!isReachable(member)) return lastSeen(member, all) ?? '';
    return lag === undefined ? '' : lag === 0 ? 'up to date' : `${lag} behind`;
  };
  return {
    kind: 'diagram',
    nodes: all.map((member) => ({
      name: member.name,
      role: roleText(member),
      note: noteOf(member),
      tone: toneOf(member),
    })),
    links: all.flatMap((one, from) =>
      all.slice(0, from).flatMap((other, to) =>
        // The state of a link is unknown if neither end has reported.
        (one.report ?? other.report) === undefined
          ? []
          : [{ from, to, isBroken: isLost(one, other) || isLost(other, one) }],
      ),
    ),
  };
}

function transferAction({ id, name }: MemberView): Action {
  return {
    name: 'transfer-leadership',
    label: 'Make leader',
    args: { member: id },
    question: `Transfer the leadership to ${name}?`,
    consequence: 'Writes pause briefly during the transfer. Locks and leases stay valid.',
    needsRoot: true,
  };
}

function removeAction({ id, name }: MemberView): Action {
  return {
    name: 'remove-member',
    label: 'Remove',
    args: { member: id },
    question: `Remove the member ${name}?`,
    consequence:
      'The member stops, and its data directory cannot be used again. To return, it must join as a new member.',
    typed: name,
    needsRoot: true,
  };
}

async function memberOf(request: Request): Promise<{ readonly id: string; readonly name: string }> {
  return findMember(request.required('member'), await request.cluster.admin.members.list());
}

export const transferLeadership: Act = async (request) => {
  const { id, name } = await memberOf(request);
  await request.access.transferLeadership(BigInt(`0x${id}`));
  return { done: `The leadership was transferred to ${name}.` };
};

export const removeMember: Act = async (request) => {
  const { id, name } = await memberOf(request);
  await request.cluster.admin.members.remove(id);
  return { done: `The member ${name || id} was removed.` };
};

export const events: View = async (request) => {
  const { members: all } = await collectedMembers(request.cluster);
  const search = request.text('search').toLowerCase();
  const member = request.text('member');
  const found = all
    .filter(({ name }) => member === '' || name === member)
    .flatMap(({ name, events: own }) => own.map((event) => ({ ...event, member: name })))
    .filter(({ kind, text, names }) => `${kind} ${text} ${names}`.toLowerCase().includes(search))
    .toSorted((a, b) => b.wallTimeMs - a.wallTimeMs || b.number - a.number);
  const absent = all.filter((one) => !isReachable(one)).map(({ name }) => name);
  return {
    title: 'Events',
    filters: [
      { name: 'search', label: 'Search', placeholder: 'leader, alarm, forced' },
      { name: 'member', label: 'Member', options: [['', 'all'], ...all.map(({ name }) => [name, name] as const)] },
    ],
    blocks: [
      ...(absent.length === 0
        ? []
        : [notice('warning', `The events of ${absent.join(', ')} are missing: no response.`)]),
      table({
        title: 'Events, newest first',
        ...paged(request, found),
        id: ({ member: name, number }) => `${name} ${number}`,
        empty: 'No event matches. Each member keeps its events until it restarts.',
        columns: {
          Time: ({ wallTimeMs: at }) => ({ at }),
          Member: ({ member: name }) => code(name),
          Kind: ({ kind }) => state(EVENT_TONES[kind] ?? 'neutral', kind),
          Event: ({ text, names }) => (names === '' ? text : `${text}: ${names}`),
        },
      }),
    ],
  };
};
