/** Converts the current leader and membership to the Leadership message that session clients receive. */
import type { Leadership as WireLeadership } from '@quorate/proto/quorate/v1/session.js';
import type { Leadership } from '../../member/session-member.js';

export function leadershipToWire({ leader, term, members }: Leadership): WireLeadership {
  const clientUrls = members.find(({ id }) => id === leader)?.clientUrls ?? [];
  const memberUrls = members.flatMap((member) => member.clientUrls);
  return { leaderId: leader, term: BigInt(term), clientUrls: [...clientUrls], memberUrls };
}
