/** Who belongs to the cluster, and how that changes. */
import { ClusterDefinition } from '@quorate/proto/etcd/cluster.js';
import { MaintenanceDefinition } from '@quorate/proto/etcd/maintenance.js';
import type { MemberCalls } from '../cluster/member-calls.js';
import { DiagnosisDefinition } from '@quorate/proto/quorate/v1/diagnosis.js';
import {
  addressesOf,
  allFacts,
  factsOf,
  memberCalled,
  type MemberFacts,
  readMembers,
  withoutVote,
} from '../cluster/members.js';
import { Failure, failureOf, misuse } from '../core/failure.js';
import { oneLine } from '../output/text.js';
import { doneView, listView, type View } from '../output/view.js';
import type { Command } from './command.js';

const WRITE = { isWrite: true } as const;

/** As one member knows them, so that it is answered without a leader too. */
export const ls: Command = async ({ output, cluster }) => {
  const { calls } = await cluster();
  const members = await readMembers(calls);
  const { look } = DiagnosisDefinition.methods;
  const voteless = await calls.any(DiagnosisDefinition, look, {}).then(
    ({ response }) => withoutVote(response),
    () => withoutVote(undefined),
  );
  await output.show(membersView(members, voteless));
  return 'done';
};

function membersView(rows: readonly MemberFacts[], voteless: ReadonlySet<string>): View {
  return listView({
    rows,
    columns: [
      { title: 'ID', of: ({ id }) => id },
      { title: 'NAME', of: ({ name }) => (name === '' ? '(not started yet)' : name) },
      {
        title: 'VOTES',
        of: ({ id, isLearner }) => (isLearner ? 'no, it learns' : voteless.has(id) ? 'not yet' : 'yes'),
      },
      { title: 'PEERS REACH IT AT', of: ({ peerUrls }) => peerUrls.join(',') },
      { title: 'CLIENTS REACH IT AT', of: ({ clientUrls }) => clientUrls.join(',') },
    ],
    raw: ({ id }) => id,
    json: (member) => member,
    none: 'no members',
  });
}

export const add: Command = async ({ args, given, output, cluster }) => {
  const { calls } = await cluster();
  // etcdctl takes a name before the addresses, which the cluster never sees.
  const peerUrls = urlsFrom(given.text('peer-urls') ?? args[0]);
  const { member, members } = await added(calls, peerUrls, given.has('learner'));
  await output.show(doneView(startText(member, members), { member, members }, member.id));
  return 'done';
};

function urlsFrom(text: string | undefined): readonly string[] {
  const urls = (text ?? '').split(',').filter((url) => url !== '');
  if (urls.length > 0 && urls.every((url) => /^https?:\/\/.+:\d+$/.test(url))) return urls;
  const shown = text === undefined ? 'nothing' : JSON.stringify(text);
  throw misuse(`the URLs at which other members reach it are expected, such as http://10.0.0.4:2380, not ${shown}`);
}

async function added(
  calls: MemberCalls,
  peerURLs: readonly string[],
  isLearner: boolean,
  addresses = calls.addresses,
): Promise<{ readonly member: MemberFacts; readonly members: readonly MemberFacts[] }> {
  const { memberAdd } = ClusterDefinition.methods;
  const request = { peerURLs: [...peerURLs], isLearner };
  const { response } = await calls.any(ClusterDefinition, memberAdd, request, { ...WRITE, addresses });
  if (response.member === undefined) throw new Failure('failed', 'the cluster did not say which member it has added');
  return { member: factsOf(response.member), members: allFacts(response.members) };
}

function called({ id, name }: MemberFacts): string {
  return name === '' ? id : `${name} (${id})`;
}

function startText({ id, peerUrls, isLearner }: MemberFacts, members: readonly MemberFacts[]): string {
  const [url = ''] = peerUrls;
  const others = members.filter((member) => member.id !== id && member.name !== '');
  const cluster = [`NAME=${url}`, ...others.map(({ name, peerUrls: [peer = ''] }) => `${name}=${peer}`)].join(',');
  return [
    `member ${id} is added. Start it with an empty data directory, and with these options beside your own:`,
    `  --name NAME --initial-advertise-peer-urls ${url} \\`,
    `  --initial-cluster ${cluster} --initial-cluster-state existing`,
    isLearner ? `It votes once \`quoratectl members promote ${id}\` says so.` : 'It votes as soon as it has caught up.',
  ]
    .map(oneLine)
    .join('\n');
}

export const remove: Command = async ({ args, output, cluster }) => {
  const { calls } = await cluster();
  const member = memberCalled(args[0] ?? '', await readMembers(calls));
  const members = await removed(calls, member);
  const text = `member ${called(member)} is removed for good. Delete its data directory.`;
  await output.show(doneView(oneLine(text), { member, members }, member.id));
  return 'done';
};

async function removed(calls: MemberCalls, { id }: MemberFacts): Promise<readonly MemberFacts[]> {
  const { memberRemove } = ClusterDefinition.methods;
  const { response } = await calls.any(ClusterDefinition, memberRemove, { ID: BigInt(`0x${id}`) }, WRITE);
  return allFacts(response.members);
}

/** The former one goes first: while it is dead it would count against the majority that the change needs. */
export const replace: Command = async ({ args, output, cluster }) => {
  const { calls } = await cluster();
  const members = await readMembers(calls);
  const former = memberCalled(args[0] ?? '', members);
  const peerUrls = args[1] === undefined ? former.peerUrls : urlsFrom(args[1]);
  const others = addressesWithout(former, members, calls.addresses);
  await removed(calls, former);
  let result: Awaited<ReturnType<typeof added>>;
  try {
    result = await added(calls, peerUrls, former.isLearner, others);
  } catch (error) {
    const { exit, message } = failureOf(error);
    throw new Failure(exit, `member ${former.id} is removed, but no new one could be added: ${message}`, {
      hint: `go on with \`quoratectl members add ${peerUrls.join(',')}\``,
      cause: error,
    });
  }
  const text = `member ${called(former)} is removed for good.`;
  await output.show(
    doneView(
      `${oneLine(text)}\n${startText(result.member, result.members)}`,
      { removed: former, ...result },
      result.member.id,
    ),
  );
  return 'done';
};

/** Where the cluster is asked once a member has left it, which stops then: it may be the only one that the settings name. */
function addressesWithout(
  former: MemberFacts,
  members: readonly MemberFacts[],
  named: readonly string[],
): readonly string[] {
  const left = addressesOf(former.clientUrls);
  const advertised = members.filter(({ id }) => id !== former.id).flatMap(({ clientUrls }) => addressesOf(clientUrls));
  const others = [...new Set([...named, ...advertised])].filter((address) => !left.includes(address));
  return others.length === 0 ? named : others;
}

export const update: Command = async ({ args, given, output, cluster }) => {
  const { calls } = await cluster();
  const member = memberCalled(args[0] ?? '', await readMembers(calls));
  const peerURLs = urlsFrom(given.text('peer-urls') ?? args[1]);
  const { memberUpdate } = ClusterDefinition.methods;
  const request = { ID: BigInt(`0x${member.id}`), peerURLs: [...peerURLs] };
  const { response } = await calls.any(ClusterDefinition, memberUpdate, request, WRITE);
  const text = `other members reach ${called(member)} at ${peerURLs.join(',')} now`;
  await output.show(doneView(oneLine(text), { members: allFacts(response.members) }, member.id));
  return 'done';
};

export const promote: Command = async ({ args, output, cluster }) => {
  const { calls } = await cluster();
  const member = memberCalled(args[0] ?? '', await readMembers(calls));
  const { memberPromote } = ClusterDefinition.methods;
  const { response } = await calls.any(ClusterDefinition, memberPromote, { ID: BigInt(`0x${member.id}`) }, WRITE);
  const text = `member ${called(member)} votes now`;
  await output.show(doneView(oneLine(text), { members: allFacts(response.members) }, member.id));
  return 'done';
};

/** Only the leader does it, which may be a member that the settings do not name. */
export const lead: Command = async ({ args, output, cluster }) => {
  const { calls, target } = await cluster();
  const members = await readMembers(calls);
  const member = memberCalled(args[0] ?? '', members);
  const { status, moveLeader } = MaintenanceDefinition.methods;
  const { response } = await calls.any(MaintenanceDefinition, status, {});
  const leader = members.find(({ id }) => BigInt(`0x${id}`) === response.leader);
  if (leader === undefined) {
    throw new Failure('unavailable', 'no member leads at the moment', { hint: '`quoratectl doctor` says why' });
  }
  const targetID = BigInt(`0x${member.id}`);
  const isThere = response.leader === targetID;
  if (!isThere) {
    const [address = target.addresses[0] ?? ''] = addressesOf(leader.clientUrls);
    await calls.at(address, MaintenanceDefinition, moveLeader, { targetID }, WRITE);
  }
  await output.show(
    doneView(oneLine(`${called(member)} leads${isThere ? ' already' : ''}`), { leader: member }, member.id),
  );
  return 'done';
};
