/** Availability checks: a missing leader, unreachable or unready members, and broken peer links. */
import type { PeerReport } from '../../../client/index.ts';
import { NO_DATA, OTHER_HISTORY, parseFinding } from '../../../common/member-findings.ts';
import { formatDuration } from '../../core/duration.ts';
import { pluralize } from '../../output/text.ts';
import { type Finding, CERTIFICATE_ADVICE, memberSubjects, shortName } from './finding.ts';
import { isReachable, leaderOf, quorumSize, type MemberView, type ClusterView, votersOf } from './cluster-view.ts';
import { ELECTION_MS } from './load.ts';
import { SILENCE_MS } from './relay.ts';

/** The code of the finding that lists the running members whose client URLs cannot be dialed. */
export const UNDIALABLE = 'client-urls-unreachable';

const WAITING = 'running without its data';

export function quorumFindings({ members }: ClusterView): readonly Finding[] {
  const leader = leaderOf(members);
  const silent = members.filter((member) => !isReachable(member));
  return [
    ...(leader === undefined ? [leaderless(members)] : silent.map((member) => missing(member, members))),
    ...members.flatMap((member) => (member.report?.peers ?? []).map((peer) => brokenLink(member, peer, members))),
    ...(leader === undefined ? [] : members.map(cutOff)),
    ...members.map(notReady),
    undialable(members),
  ].filter((finding) => finding !== undefined);
}

function leaderless(members: readonly MemberView[]): Finding {
  const voters = votersOf(members);
  const reachable = voters.filter(isReachable);
  const needed = quorumSize(members);
  const absent = members.filter((member) => !isReachable(member));
  const learning = members.filter((member) => member.isLearner && isReachable(member));
  const sinceMs = Math.max(0, ...reachable.map(({ report }) => report?.leaderSilenceMs ?? 0));
  const since = sinceMs === 0 ? '' : ` for ${formatDuration(sinceMs)}`;
  const votes = `${reachable.length} of ${pluralize(voters.length, 'voter')} reachable, and an election needs ${needed}`;
  const waiting = absent.filter((member) => isWaitingToJoin(member, members));
  const who = absent.map((one) => `${one.name} (${waiting.includes(one) ? WAITING : one.problem})`).join('; ');
  const [reported = ''] = reachable.flatMap(({ name, report }) => {
    const words = report?.warnings.find((warning) => parseFinding('no-leader', warning));
    return words === undefined ? [] : [`${name} reports: ${words}`];
  });
  const isShort = reachable.length < needed;
  return {
    level: 'critical',
    code: 'no-leader',
    headline: `the cluster has no leader${since}`,
    subjects: absent.flatMap(({ name }) => memberSubjects(name)),
    what: isShort
      ? `no leader${since}: ${votes}. Missing: ${who}`
      : `no leader${since}, with ${votes}. ${reported}`.trimEnd(),
    effect: 'writes, linearizable reads and locks are blocked until a leader is elected; no committed write is lost',
    advice: isShort
      ? `${startAdvice(absent, waiting)}. If their data is permanently lost, ${recoveryAdvice([...reachable, ...learning])}`
      : 'an election takes a second or two; if it takes longer, check the network between the members, and their disks',
  };
}

/** `waiting` are those of the `absent` members that run without their data. */
function startAdvice(absent: readonly MemberView[], waiting: readonly MemberView[]): string {
  if (waiting.length === 0) return 'start the missing members';
  const namesOf = (some: readonly MemberView[]): string => some.map(({ name }) => name).join(', ');
  const down = absent.filter((member) => !waiting.includes(member));
  const [volumes, them] = waiting.length === 1 ? ['volume', 'it'] : ['volumes', 'them'];
  const remedy = `the ${volumes} of ${namesOf(waiting)}, and restart ${them}`;
  return down.length === 0 ? `mount ${remedy}` : `start ${namesOf(down)}. Mount ${remedy}`;
}

/**
 * Recommends the member with the newest log for `--force-new-cluster`, because the others may lack committed writes.
 * Learners are candidates too, and the first member wins a tie.
 */
function recoveryAdvice(reachable: readonly MemberView[]): string {
  const [newest, ...others] = reachable
    .filter(({ report }) => report !== undefined)
    .toSorted(
      (a, b) => lastOf(b, 'lastTerm') - lastOf(a, 'lastTerm') || lastOf(b, 'lastIndex') - lastOf(a, 'lastIndex'),
    );
  if (newest === undefined) return 'recover from one member with --force-new-cluster';
  const how = 'start it once with --force-new-cluster';
  return others.length === 0
    ? `recover from ${newest.name}: ${how}`
    : `recover from ${newest.name}, which has the newest log of the reachable members: stop all members, and ${how}`;
}

function lastOf({ report }: MemberView, field: 'lastTerm' | 'lastIndex'): number {
  return report?.[field] ?? 0;
}

/** Whether a process at the member's peer URL refuses its peers because it has no data. */
function isWaitingToJoin({ id }: MemberView, members: readonly MemberView[]): boolean {
  const peers = members.flatMap(({ report }) => report?.peers ?? []);
  return peers.some((peer) => peer.id === id && peer.problem.includes(NO_DATA));
}

function missing(member: MemberView, members: readonly MemberView[]): Finding {
  const { id, name, problem, isLearner } = member;
  const seen = members.flatMap(({ report, name: by }) => {
    const peer = report?.peers.find((one) => one.id === id);
    return peer === undefined ? [] : [{ by, ...peer }];
  });
  if (seen.some((peer) => peer.problem.includes(OTHER_HISTORY))) return otherHistory(member);
  const connectedPeer = seen.find(({ isConnected, silenceMs }) => isConnected && silenceMs < SILENCE_MS);
  const silenceMs = Math.max(0, ...seen.map((peer) => peer.silenceMs));
  const since =
    connectedPeer === undefined && silenceMs > 0
      ? `, and its peers have had no message from it for ${formatDuration(silenceMs)}`
      : '';
  const peerText = connectedPeer === undefined ? since : `, although ${connectedPeer.by} is connected to it`;
  const spare = votersOf(members).filter(isReachable).length - quorumSize(members);
  const isExpired = /expired/i.test(problem ?? '');
  const finding: Finding = {
    level: 'warning',
    code: isExpired ? 'certificate-expired' : 'member-silent',
    headline: `${shortName(name)} is unreachable`,
    subjects: memberSubjects(name),
    what: `${name} is unreachable: ${problem}${peerText}`,
    effect: isLearner
      ? 'it is a learner, so the quorum is not affected'
      : spare > 0
        ? `the cluster is available, and tolerates ${pluralize(spare, 'more failure')}`
        : 'the cluster is available, but loses its quorum if another voter fails',
    advice: adviceFor(id, isExpired, connectedPeer !== undefined),
  };
  if (!isWaitingToJoin(member, members)) return finding;
  return {
    ...finding,
    code: 'member-silent',
    headline: `${shortName(name)} waits to join`,
    what: `${name} is ${WAITING}, and waits to join`,
    advice: `its log names what it waits for. If its volume is not mounted, mount it and restart the member. If its data is lost: \`quoratectl members replace ${id}\``,
  };
}

function otherHistory({ id, name }: MemberView): Finding {
  return {
    level: 'critical',
    code: 'other-history',
    headline: `${shortName(name)} has another history`,
    subjects: memberSubjects(name),
    what: `${name} has stopped, because its log contradicts the leader's, as after a restore of volumes from different moments`,
    effect: `the cluster lacks writes that ${name} has, and may issue their fencing tokens again`,
    advice: `to keep the cluster's history, move the data directory of ${name} away, run \`quoratectl members replace ${id}\` (not needed with --peer-service), and restart it. To keep the other history, stop all members, and start ${name} with --force-new-cluster. Then back up the cluster and restore it, which raises the fencing tokens`,
  };
}

function adviceFor(id: string, isExpired: boolean, hasConnectedPeer: boolean): string {
  if (isExpired) return CERTIFICATE_ADVICE;
  return hasConnectedPeer
    ? 'the member is running: check its client port, and the network between it and this machine'
    : `check its log, and start it. If its disk is lost: \`quoratectl members replace ${id}\`. To remove it permanently: \`quoratectl members remove ${id}\``;
}

/** Reports a member that is not connected to its peer, although both are reachable from here. */
function brokenLink(member: MemberView, peer: PeerReport, members: readonly MemberView[]): Finding | undefined {
  const { id, isConnected, silenceMs, problem } = peer;
  const other = members.find((one) => one.id === id);
  if (isConnected || other === undefined || !isReachable(other)) return undefined;
  const since = silenceMs === 0 ? '' : ` for ${formatDuration(silenceMs)}`;
  const state = (member.relay ?? other.relay) === undefined ? 'reachable from here' : 'running';
  return {
    level: 'warning',
    code: 'link-broken',
    headline: `${shortName(member.name)} cannot reach ${shortName(other.name)}`,
    subjects: memberSubjects(member.name, other.name),
    what: `${member.name} has not reached ${other.name}${since}, although both are ${state}${problem === '' ? '' : `: ${problem}`}`,
    effect: 'a member that cannot reach the leader cannot serve writes or linearizable reads',
    advice: 'check the network between them, their peer ports and their certificates',
  };
}

/** Reports a member that knows no leader. Called only when the cluster has a leader. */
function cutOff({ name, report }: MemberView): Finding | undefined {
  if (report === undefined || report.leader !== undefined) return undefined;
  const words = report.warnings.find((warning) => parseFinding('no-leader', warning));
  return {
    level: 'warning',
    code: 'member-cut-off',
    headline: `${shortName(name)} is cut off from the leader`,
    subjects: memberSubjects(name),
    what: `${name} has no leader, although the other members have one${words === undefined ? '' : `. It reports: ${words}`}`,
    effect: 'clients of this member wait, or fail over to another member',
    advice: 'check the network between this member and its peers',
  };
}

/** Reports a member that fails `/readyz`. A hung disk is critical, as is one whose syncs complete that slowly. */
function notReady({ id, name, report }: MemberView): Finding | undefined {
  const { failedChecks = [], diskWaitMs = 0 } = report ?? {};
  if (failedChecks.length === 0) return undefined;
  const isOnlyLearner = failedChecks.every((check) => check.name === 'voter');
  const isHung = diskWaitMs > ELECTION_MS;
  const finding: Finding = {
    level: isHung ? 'critical' : 'warning',
    code: 'member-not-ready',
    headline: `${shortName(name)} is not ready`,
    subjects: memberSubjects(name),
    what: `${name} is not ready: ${[...new Set(failedChecks.map(({ problem }) => problem))].join('; ')}`,
    effect: 'load balancers avoid this member, and the cluster may tolerate fewer failures',
    advice: isHung ? 'check the disk of this member' : 'if this persists, check the log of this member',
  };
  if (!isOnlyLearner) return finding;
  return {
    ...finding,
    level: 'hint',
    effect: 'it is a learner, so load balancers avoid it, and it does not count toward the quorum',
    advice: `a new voter is promoted when it has caught up. If it was added with --learner, and should vote: \`quoratectl members promote ${id}\``,
  };
}

function undialable(members: readonly MemberView[]): Finding | undefined {
  const relayed = members.flatMap(({ relay, ...member }) => (relay === undefined ? [] : [{ ...member, ...relay }]));
  if (relayed.length === 0) return undefined;
  const list = relayed.map(({ name, address, problem }) => `${name} at ${address} (${problem})`).join('; ');
  const by = [...new Set(relayed.map((member) => member.by))].join(', ');
  const bare = relayed.filter(({ report }) => report === undefined).map(({ name }) => name);
  const gaps = bare.length === 0 ? '' : `, without details for ${bare.join(', ')}`;
  return {
    level: 'hint',
    code: UNDIALABLE,
    headline: 'some client URLs cannot be reached from here',
    subjects: relayed.flatMap(({ name }) => memberSubjects(name)),
    what: `the advertised client URLs of running members cannot be reached from here: ${list}. Their state comes through ${by}${gaps}`,
    effect: 'clients on this machine cannot fail over to these URLs',
    advice:
      'nothing, if you connect through a port-forward or a load balancer. Otherwise check --advertise-client-urls, the network, and the names in the certificates',
  };
}
