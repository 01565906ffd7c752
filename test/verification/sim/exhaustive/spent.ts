/**
 * Identifies spent messages, which can no longer affect any member. Dropping them shrinks the state space about a
 * hundredfold. The rules depend on this Raft implementation, so they are verified: the search delivers such a message
 * to the core before dropping it, and a test compares whole state spaces with and without the reduction.
 */
import type { Message, Term } from '../../../../server/raft/types.ts';
import type { MemberState } from './member-graph.ts';

export interface Outlook {
  /** The highest term that any member can still reach. */
  readonly lastTerm: Term;
  /** True if the bounds still allow an election. */
  readonly hasCampaigns: boolean;
}

export function isSpent(message: Message, sender: MemberState, receiver: MemberState, outlook: Outlook): boolean {
  const { term } = message;
  switch (message.type) {
    case 'voteRequest':
      if (message.pre) return !mayPreVote(sender, outlook) && hearsNoNewTerm(sender, outlook);
      if (term < receiver.durable.term) return true;
      // The receiver voted for another candidate, and the sender's election is already decided.
      return term === receiver.durable.term && hasOtherVote(receiver, sender) && isDecided(sender, term);
    case 'voteResponse':
      if (!message.pre) return isDecided(receiver, term);
      if (term < receiver.durable.term) return true;
      if (mayPreVote(receiver, outlook)) return message.granted && term === receiver.durable.term;
      return message.granted || term === receiver.durable.term;
    case 'appendRequest':
      // The response would only inform a deposed leader of a term that it already knows.
      return term < receiver.durable.term && hearsNoNewTerm(sender, outlook) && isIdle(sender, sender.durable.term);
    case 'appendResponse':
    case 'heartbeatResponse':
      return term < receiver.durable.term || isIdle(receiver, term);
    case 'heartbeat':
    case 'installSnapshot':
    case 'timeoutNow':
    case 'readIndexRequest':
    case 'readIndexResponse':
      return false;
  }
}

/** Returns whether the member is collecting pre-votes or may still do so. */
function mayPreVote(member: MemberState, outlook: Outlook): boolean {
  return outlook.hasCampaigns || member.role === 'preCandidate';
}

function hearsNoNewTerm(member: MemberState, outlook: Outlook): boolean {
  return member.durable.term >= outlook.lastTerm;
}

function hasOtherVote({ durable }: MemberState, candidate: MemberState): boolean {
  return durable.vote !== 0n && durable.vote !== candidate.id;
}

/** Returns whether the member's candidacy in `term` is over or can no longer happen. */
function isDecided(member: MemberState, term: Term): boolean {
  if (term !== member.durable.term) return term < member.durable.term;
  return member.role !== 'candidate' || member.term !== term;
}

/** Returns whether `term` is the member's durable term and it is not, and cannot become, leader in it. */
function isIdle(member: MemberState, term: Term): boolean {
  return term === member.durable.term && member.role !== 'leader' && isDecided(member, term);
}
