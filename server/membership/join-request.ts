/**
 * Handles a new process's request to join the cluster. The request needs no authorization, because any caller that can
 * use the peer port could already impersonate a member.
 */
import { shareAddress } from '../lib/endpoint-url.ts';
import { type Admin, AS_MEMBER } from '../member/member.ts';
import type { NamedPeer } from '../storage/data-dir/identity.ts';

/**
 * Adds the requester under the unused `id`, replacing a former member with the same address or name. Rejects if the leader
 * refuses the change.
 */
export async function admit(
  member: Pick<Admin, 'members' | 'changeMember'>,
  { name, peerUrls }: NamedPeer,
  id: bigint,
): Promise<void> {
  const members = await member.members(true, AS_MEMBER);
  const former =
    members.find((known) => shareAddress(known.peerUrls, peerUrls)) ?? members.find((known) => known.name === name);
  // An entry without a name was added but has never started, so the joining member can take over that entry's id.
  // An entry with another URL scheme is replaced, because the leader could not connect to it.
  if (former?.name === '' && former.peerUrls.some((url) => peerUrls.includes(url))) return;
  await member.changeMember(
    former === undefined ? { change: 'add', id, peerUrls } : { change: 'replace', id, peerUrls, replaces: former.id },
    AS_MEMBER,
  );
}
