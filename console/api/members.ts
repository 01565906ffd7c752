/** The Members screen. It shows what `quoratectl status` shows. */
import {
  appliedOf,
  clusterFindings,
  collectedMembers,
  findMember,
  formatSize,
  isReachable,
  leaderOf,
  type MemberView,
  roleOf,
  SILENCE_MS,
} from '../../ctl/inspect/index.ts';
import type { Action, Block, Diagram, Tone } from '../protocol.ts';
import { buttons, code, duration, notice, paged, state, table } from './blocks.ts';
import { findingBlocks } from './findings.ts';
import type { Act, Request, View } from './request.ts';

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
  const conflicts = findingBlocks(clusterFindings({ members: all, endpoints }));
  return { title: 'Members', blocks: [...conflicts, ...troubleNotice(all), diagramOf(all, lagOf), rows, legend] };
};

function troubleNotice(all: readonly MemberView[]): readonly Block[] {
  const troubles = all.flatMap((member) => {
    if (!isReachable(member)) return `${member.name} is unreachable.`;
    if (lacksLeader(member)) return `${member.name} has no leader.`;
    return all
      .filter((peer) => isReachable(peer) && isLost(member, peer))
      .map((peer) => `${member.name} cannot reach ${peer.name}.`);
  });
  if (troubles.length === 0) return [];
  return [notice('warning', troubles.join(' '), { text: 'The Overview has advice', to: { screen: 'overview' } })];
}

function lacksLeader({ report }: MemberView): boolean {
  return report !== undefined && report.leader === undefined;
}

function isLost({ report }: MemberView, { id }: MemberView): boolean {
  return report?.peers.some((peer) => peer.id === id && (!peer.isConnected || peer.silenceMs >= SILENCE_MS)) === true;
}

function roleText(member: MemberView): string {
  if (!isReachable(member)) return 'unreachable';
  return member.report?.role === 'preCandidate' ? 'pre-candidate' : roleOf(member);
}

function toneOf(member: MemberView): Tone {
  if (!isReachable(member)) return 'critical';
  if (lacksLeader(member)) return 'warning';
  return roleOf(member) === 'leader' ? 'good' : 'neutral';
}

function lastSeen({ id }: MemberView, all: readonly MemberView[]): string | undefined {
  const silences = all.flatMap(({ report }) => report?.peers.find((peer) => peer.id === id)?.silenceMs || []);
  return silences.length === 0 ? undefined : `seen ${duration(Math.min(...silences))} ago`;
}

function diagramOf(all: readonly MemberView[], lagOf: (member: MemberView) => number | undefined): Diagram {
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
