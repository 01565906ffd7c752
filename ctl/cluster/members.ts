/** Who belongs to the cluster, and where clients reach them. */
import { type Admin, type Member, type MemberReport, parseEndpoints } from '@quorate/client';
import { Failure, misuse } from '../core/failure.js';

/** Whoever was added to vote learns first, which etcd's list does not tell. Empty where no member says it: etcd has no such members. */
export function withoutVote(look: MemberReport | undefined): ReadonlySet<string> {
  if (look === undefined) return new Set();
  const peers = look.peers.filter(({ isLearner }) => isLearner).map(({ id }) => id);
  return new Set(look.role === 'learner' ? [...peers, look.header.memberId] : peers);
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
export async function allAddresses(admin: Admin): Promise<readonly string[]> {
  const members = await admin.members.list().catch(() => []);
  return [...new Set([...admin.endpoints, ...members.flatMap(({ clientUrls }) => addressesOf(clientUrls))])];
}

/** By its id or its name. Throws Failure where none or several are meant. */
export function memberCalled(text: string, members: readonly Member[]): Member {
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
