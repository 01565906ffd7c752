/** The `members` commands. */
import { isQuorateError, type Member } from '../../client/index.ts';
import { shellWord } from '../../common/format.ts';
import type { ClusterAccess } from '../inspect/cluster.ts';
import { addressesOf, addressesToDial, findMember, memberLabel, nonVoterIds } from '../inspect/members.ts';
import { Failure, toFailure, usageError } from '../core/failure.ts';
import { suggest } from '../output/suggestion.ts';
import { oneLine } from '../../common/control-characters.ts';
import { doneView, listView } from '../output/view.ts';
import type { Command } from './command.ts';

/** Lists the members from one member's local state, so it works without a leader. */
export const ls: Command = async ({ cluster }) => {
  const { admin } = await cluster();
  const rows = await admin.members.list();
  const nonVoters = nonVoterIds(await admin.diagnosis.inspect().catch(() => undefined));
  return listView({
    rows,
    columns: [
      { title: 'ID', of: ({ id }) => id },
      { title: 'NAME', of: ({ name }) => (name === '' ? '(not started yet)' : name) },
      {
        title: 'VOTES',
        of: ({ id, isLearner }) => (isLearner ? 'no (learner)' : nonVoters.has(id) ? 'not yet' : 'yes'),
      },
      { title: 'PEERS REACH IT AT', of: ({ peerUrls }) => peerUrls.join(',') },
      { title: 'CLIENTS REACH IT AT', of: ({ clientUrls }) => clientUrls.join(',') },
    ],
    raw: ({ id }) => id,
    none: 'no members',
  });
};

export const add: Command = async ({ args, opts, cluster }) => {
  const { admin } = await cluster();
  // In etcdctl's form, `member add NAME --peer-urls URLS`, the name is ignored: the cluster never receives it.
  const peerUrls = urlsFrom(opts.text('peer-urls') ?? args[0]);
  const { member, members } = await admin.members.add(peerUrls, { learner: opts.has('learner') });
  return doneView(startText(member, members), { member, members }, member.id);
};

function urlsFrom(text: string | undefined): readonly string[] {
  const urls = (text ?? '').split(',').filter((url) => url !== '');
  if (urls.length > 0 && urls.every((url) => /^https?:\/\/.+:\d+$/.test(url))) return urls;
  const shown = text === undefined ? 'nothing' : JSON.stringify(text);
  throw usageError(`expected peer URLs such as http://10.0.0.4:2380, not ${shown}`);
}

function startText({ id, peerUrls, isLearner }: Member, members: readonly Member[]): string {
  const [url = ''] = peerUrls;
  const others = members.filter((member) => member.id !== id && member.name !== '');
  const cluster = [`NAME=${url}`, ...others.map(({ name, peerUrls: [peer = ''] }) => `${name}=${peer}`)].join(',');
  return [
    `added member ${id}. Start it with an empty data directory and these additional flags:`,
    `  --name NAME --initial-advertise-peer-urls ${shellWord(url)} \\`,
    `  --initial-cluster ${shellWord(cluster)} --initial-cluster-state existing`,
    isLearner
      ? `To make it a voter, run \`quoratectl members promote ${id}\`.`
      : 'It becomes a voter when it has caught up.',
  ]
    .map(oneLine)
    .join('\n');
}

export const remove: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const member = findMember(args[0] ?? '', await admin.members.list());
  const members = await admin.members.remove(member.id);
  const text = `removed member ${memberLabel(member)}. Delete its data directory.`;
  return doneView(oneLine(text), { member, members }, member.id);
};

/**
 * Replaces a member. Removes the old one before adding the new one: in the other order, both the dead member and the
 * unstarted one would count toward the cluster size, which could cost the quorum.
 */
export const replace: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const members = await admin.members.list();
  const former = findMember(args[0] ?? '', members);
  const peerUrls = args[1] === undefined ? former.peerUrls : urlsFrom(args[1]);
  const others = addressesWithout(former, members, await cluster());
  await admin.members.remove(former.id);
  const remaining = (await cluster()).adminFor(others);
  const result = await remaining.members.add(peerUrls, { learner: former.isLearner }).catch((error: unknown) => {
    const { exit, message } = toFailure(error);
    throw new Failure(exit, `member ${former.id} was removed, but adding its replacement failed: ${message}`, {
      hint: `continue with ${suggest('members add', [peerUrls.join(',')], { learner: former.isLearner })}`,
      cause: error,
    });
  });
  const removed = oneLine(`removed member ${memberLabel(former)}.`);
  const text = `${removed}\n${startText(result.member, result.members)}`;
  return doneView(text, { removed: former, ...result }, result.member.id);
};

/** Returns the addresses to use once `former` is removed. That member stops, and may be the only known endpoint. */
function addressesWithout(
  former: Member,
  members: readonly Member[],
  { admin, target }: ClusterAccess,
): readonly string[] {
  const named = admin.endpoints;
  const left = addressesOf(former.clientUrls);
  const advertised = members.filter(({ id }) => id !== former.id).flatMap((member) => addressesToDial(member, target));
  const others = [...new Set([...named, ...advertised])].filter((address) => !left.includes(address));
  return others.length === 0 ? named : others;
}

export const update: Command = async ({ args, opts, cluster }) => {
  const { admin } = await cluster();
  const member = findMember(args[0] ?? '', await admin.members.list());
  const peerURLs = urlsFrom(opts.text('peer-urls') ?? args[1]);
  const members = await admin.members.update(member.id, peerURLs);
  const text = `set the peer URLs of ${memberLabel(member)} to ${peerURLs.join(',')}`;
  return doneView(oneLine(text), { members }, member.id);
};

export const promote: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const member = findMember(args[0] ?? '', await admin.members.list());
  const members = await admin.members.promote(member.id);
  const text = `promoted member ${memberLabel(member)} to a voter`;
  return doneView(oneLine(text), { members }, member.id);
};

export const lead: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const member = findMember(args[0] ?? '', await admin.members.list());
  const wasMoved = await admin.members.moveLeader(member.id).catch((error: unknown) => {
    if (isQuorateError(error, 'BAD_TRANSFEREE')) {
      throw new Failure('failed', oneLine(`${memberLabel(member)} is a learner, and only a voter can lead`), {
        code: error.code,
        outcome: error.outcome,
        hint: member.isLearner
          ? `run \`quoratectl members promote ${member.id}\` first`
          : 'it becomes a voter when it has started and caught up',
      });
    }
    if (!isQuorateError(error, 'NO_LEADER')) throw error;
    throw new Failure('unavailable', 'the cluster has no leader', {
      hint: 'run `quoratectl doctor` to find the cause',
    });
  });
  const text = `${memberLabel(member)} is ${wasMoved ? 'now' : 'already'} the leader`;
  return doneView(oneLine(text), { leader: member }, member.id);
};
