/** Who belongs to the cluster, and where clients reach them. */
import { parseEndpoints } from '@quorate/client';
import { ClusterDefinition, type Member } from '@quorate/proto/etcd/cluster.js';
import { type LookResponse, MemberRole } from '@quorate/proto/quorate/v1/diagnosis.js';
import { Failure, misuse } from '../core/failure.js';
import { hexId } from './ids.js';
import type { MemberCalls } from './member-calls.js';

export interface MemberFacts {
  readonly id: string;
  /** Empty until it has started once. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** `isNewest` false: as the member that is asked knows it, also without a leader. */
export async function readMembers(calls: MemberCalls, isNewest = false): Promise<readonly MemberFacts[]> {
  const { memberList } = ClusterDefinition.methods;
  const { response } = await calls.any(ClusterDefinition, memberList, { linearizable: isNewest });
  return allFacts(response.members);
}

/** By name, and those without one last. */
export function allFacts(members: readonly Member[]): readonly MemberFacts[] {
  const order = ({ name, id }: MemberFacts): string => `${name === '' ? '\uffff' : name} ${id}`;
  return members.map(factsOf).toSorted((a, b) => (order(a) < order(b) ? -1 : 1));
}

/** Whoever was added to vote learns first, which etcd's list does not tell. Empty where no member says it: etcd has no such members. */
export function withoutVote(look: LookResponse | undefined): ReadonlySet<string> {
  if (look === undefined) return new Set();
  const peers = look.peers.filter(({ isLearner }) => isLearner).map(({ id }) => hexId(id));
  return new Set(look.role === MemberRole.LEARNER ? [...peers, hexId(look.header?.memberId ?? 0n)] : peers);
}

export function factsOf({ ID, name, peerURLs, clientURLs, isLearner }: Member): MemberFacts {
  return { id: hexId(ID), name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
}

/** host:port of each URL that leads somewhere. */
export function addressesOf(urls: readonly string[]): readonly string[] {
  return urls.flatMap((url) => {
    try {
      return parseEndpoints(url).addresses;
    } catch {
      // Members may be told to advertise anything.
      return [];
    }
  });
}

/** Every address under which some member may be reached. */
export async function allAddresses(calls: MemberCalls): Promise<readonly string[]> {
  const members = await readMembers(calls).catch(() => []);
  return [...new Set([...calls.addresses, ...members.flatMap(({ clientUrls }) => addressesOf(clientUrls))])];
}

/** By its id or its name. Throws Failure where none or several are meant. */
export function memberCalled(text: string, members: readonly MemberFacts[]): MemberFacts {
  const id = text.toLowerCase().replace(/^0x/, '').padStart(16, '0');
  const found = members.filter((member) => member.id === id || member.name === text);
  const [member] = found;
  if (found.length > 1) throw misuse(`${found.length} members are called ${JSON.stringify(text)}: name the id`);
  if (member !== undefined) return member;
  const known = members.map(({ id: own, name }) => (name === '' ? own : `${name} (${own})`)).join(', ');
  throw new Failure('notFound', `there is no member ${JSON.stringify(text)}`, {
    hint: `those that there are: ${known}`,
  });
}
