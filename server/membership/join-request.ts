/** Lets a process in that wants to be a member. Whoever reaches the peer port may ask: it could speak for any member as well. */
import { type Admin, OWN_ACCOUNT } from '../member/member.js';

export interface Applicant {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** `id`: one that nobody has had. Resolves once it is a member. Rejects with what the leader says against that. */
export async function admit(
  member: Pick<Admin, 'members' | 'changeMember'>,
  { name, peerUrls }: Applicant,
  id: bigint,
): Promise<void> {
  const members = await member.members(true, OWN_ACCOUNT);
  const former =
    members.find((known) => known.peerUrls.some((url) => peerUrls.includes(url))) ??
    members.find((known) => known.name === name);
  // It was added, and has not started before.
  if (former?.name === '') return;
  await member.changeMember(
    former === undefined ? { change: 'add', id, peerUrls } : { change: 'replace', id, peerUrls, replaces: former.id },
    OWN_ACCOUNT,
  );
}
