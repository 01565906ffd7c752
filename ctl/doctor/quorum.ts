/** Availability checks: a missing leader, unreachable members, broken peer links and endpoints of other clusters. */
import { shownDuration } from '../core/duration.js';
import { counted } from '../output/text.js';
import { type Finding, RENEWAL } from './finding.js';
import { answers, leaderOf, majorityOf, type MemberView, type Picture, votersOf } from './cluster-view.js';

export function voteFindings({ members, strangers }: Picture): readonly Finding[] {
  const leader = leaderOf(members);
  const silent = members.filter((member) => !answers(member));
  return [
    ...(leader === undefined ? [leaderless(members)] : silent.map((member) => missing(member, members))),
    ...brokenLinks(members),
    ...(leader === undefined ? [] : members.flatMap((member) => cutOff(member))),
    ...strangers.map(stranger),
  ];
}

/** Matches the warning in which a member explains why it has no leader. The server must keep this wording. */
const OWN_WORDS = /^there has been no leader/;

function leaderless(members: readonly MemberView[]): Finding {
  const voters = votersOf(members);
  const there = voters.filter(answers);
  const needed = majorityOf(members);
  const absent = members.filter((member) => !answers(member));
  const learning = members.filter((member) => member.isLearner && answers(member));
  const sinceMs = Math.max(0, ...there.map(({ look }) => look?.leaderSilenceMs ?? 0));
  const since = sinceMs === 0 ? '' : ` for ${shownDuration(sinceMs)}`;
  const votes = `${there.length} of ${counted(voters.length, 'voter')} ${there.length === 1 ? 'answers' : 'answer'}, and an election needs ${needed}`;
  const who = absent.map(({ name, problem }) => `${name} (${problem})`).join('; ');
  const [told = ''] = there.flatMap(({ name, look }) => {
    const words = look?.warnings.find((warning) => OWN_WORDS.test(warning));
    return words === undefined ? [] : [`${name} says: ${words}`];
  });
  const isShort = there.length < needed;
  return {
    level: 'critical',
    code: 'no-leader',
    headline: `the cluster has no leader${since}`,
    what: isShort
      ? `no leader${since}: ${votes}. Missing: ${who}`
      : `no leader${since}, although ${votes}. ${told}`.trimEnd(),
    effect: 'writes, linearizable reads and locks wait until there is one; nothing that was confirmed is lost',
    advice: isShort
      ? `start the missing members. If their data is lost for good, ${survivorText([...there, ...learning])}`
      : 'an election takes a second or two; if it takes longer, look at the links between the members and at their disks',
  };
}

/**
 * Recommends the member with the newest log for `--force-new-cluster`, because the others may lack committed writes.
 * Learners are candidates too, and the first member wins a tie.
 */
function survivorText(there: readonly MemberView[]): string {
  const [newest, ...others] = there
    .filter(({ look }) => look !== undefined)
    .toSorted(
      (a, b) => lastOf(b, 'lastTerm') - lastOf(a, 'lastTerm') || lastOf(b, 'lastIndex') - lastOf(a, 'lastIndex'),
    );
  if (newest === undefined) return 'one member can go on alone: --force-new-cluster';
  const how = 'start it once with --force-new-cluster';
  return others.length === 0
    ? `${newest.name} can go on alone: ${how}`
    : `${newest.name} can go on alone, since no log of those that answer is newer: stop all, and ${how}`;
}

function lastOf({ look }: MemberView, field: 'lastTerm' | 'lastIndex'): number {
  return look?.[field] ?? 0;
}

function missing(member: MemberView, members: readonly MemberView[]): Finding {
  const { id, name, problem, isLearner } = member;
  const seen = members.flatMap(({ look, name: by }) => {
    const peer = look?.peers.find((one) => one.id === id);
    return peer === undefined ? [] : [{ by, ...peer }];
  });
  const hearing = seen.find(({ isConnected, silenceMs }) => isConnected && silenceMs < 2_000);
  const silenceMs = Math.max(0, ...seen.map((peer) => peer.silenceMs));
  const since =
    hearing === undefined && silenceMs > 0
      ? `, and the others have not heard of it for ${shownDuration(silenceMs)}`
      : '';
  const heard = hearing === undefined ? since : `, although ${hearing.by} hears it`;
  const spare = votersOf(members).filter(answers).length - majorityOf(members);
  const isExpired = /expired/i.test(problem ?? '');
  return {
    level: 'warning',
    code: isExpired ? 'certificate-expired' : 'member-silent',
    what: `${name} does not answer: ${problem}${heard}`,
    effect: isLearner
      ? 'it does not vote, so the others are not affected'
      : spare > 0
        ? `the cluster goes on, and can lose ${spare} more`
        : 'the cluster goes on, but stops when one more fails',
    advice: adviceFor(id, isExpired, hearing !== undefined),
  };
}

function adviceFor(id: string, isExpired: boolean, isHeard: boolean): string {
  if (isExpired) return RENEWAL;
  return isHeard
    ? 'its process runs: look at the network between it and this machine, and at its client port'
    : `look at its process and its log, and start it. If its disk is gone: \`quoratectl members replace ${id}\`. If it is not to come back: \`quoratectl members remove ${id}\``;
}

/** Reports pairs of members that are both reachable from here but not connected to each other. */
function brokenLinks(members: readonly MemberView[]): readonly Finding[] {
  return members.flatMap((member) =>
    (member.look?.peers ?? []).flatMap(({ id, isConnected, silenceMs, problem }): readonly Finding[] => {
      const other = members.find((one) => one.id === id);
      if (isConnected || other === undefined || !answers(other)) return [];
      const since = silenceMs === 0 ? '' : ` for ${shownDuration(silenceMs)}`;
      return [
        {
          level: 'warning',
          code: 'link-broken',
          what: `${member.name} has not reached ${other.name}${since}, though both answer here${problem === '' ? '' : `: ${problem}`}`,
          effect: 'a member that does not reach the leader serves no writes and no linearizable reads',
          advice: 'look at the network between them, and at their peer ports and certificates',
        },
      ];
    }),
  );
}

/** Reports a member that knows no leader. Called only when the cluster has a leader. */
function cutOff({ name, look }: MemberView): readonly Finding[] {
  if (look === undefined || look.leader !== undefined) return [];
  const words = look.warnings.find((warning) => OWN_WORDS.test(warning));
  return [
    {
      level: 'warning',
      code: 'member-cut-off',
      what: `${name} knows no leader, though the others have one${words === undefined ? '' : `. It says: ${words}`}`,
      effect: 'clients of this member wait, or turn to another one',
      advice: 'look at the network between it and the others',
    },
  ];
}

function stranger(address: string): Finding {
  return {
    level: 'warning',
    code: 'other-cluster',
    what: `${address} belongs to another cluster than the other endpoints`,
    effect: 'whoever uses all these endpoints reads and writes in two clusters',
    advice: 'take it out of the endpoints of your programs',
  };
}
