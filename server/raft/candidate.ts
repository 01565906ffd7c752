/** Leader election: a pre-vote round that changes no terms, then the real vote (Raft §5.2, Thesis §9.6). */
import { type Core, NO_NODE } from './core.ts';
import { tickEarlyElection } from './early-election.ts';
import { startLeading } from './leader.ts';
import { voteResult } from './quorum.ts';
import type { NodeId, VoteRequest, VoteResponse } from './types.ts';

/** Starts an election. A leadership transfer skips the pre-vote and the voters' check for a live leader. */
export function campaign(core: Core, transfer = false): void {
  if (!core.mayLead) return;
  if (transfer) {
    startElection(core, true);
    return;
  }
  core.becomePreCandidate();
  for (const request of voteRequests(core, { pre: true, term: core.term + 1, transfer: false })) core.send(request);
  // A pre-vote is not binding, so this member's own pre-vote counts without being persisted.
  countVote(core, core.id, true);
}

/**
 * Starts the real vote. The requests are sent only after the new term and every entry that they advertise are durable.
 * Otherwise a candidate could crash, restart with a shorter log, campaign in the same term, and win with the votes
 * granted to its longer log.
 */
function startElection(core: Core, transfer: boolean): void {
  core.becomeCandidate();
  for (const request of voteRequests(core, { pre: false, term: core.term, transfer })) core.sendAfterSave(request);
}

function voteRequests(core: Core, round: Pick<VoteRequest, 'pre' | 'term' | 'transfer'>): readonly VoteRequest[] {
  const { lastIndex, lastTerm } = core.log;
  const peers = core.conf.voters.filter((id) => id !== core.id);
  return peers.map((to) => ({ type: 'voteRequest', from: core.id, to, lastIndex, lastTerm, ...round }));
}

export function tickElection(core: Core): void {
  core.electionElapsed += 1;
  if (tickEarlyElection(core)) campaign(core);
  if (core.electionElapsed < core.electionTimeout) return;
  // A member whose disk hangs cannot send vote requests. Its campaigns would only raise its term, and its rejections
  // would then abort the pre-votes of the healthy members, round after round.
  if (core.role === 'candidate' && !core.votes.has(core.id)) core.electionElapsed = 0;
  else if (core.mayLead && core.log.stableIndex === core.log.lastIndex) campaign(core);
  // A member that may not campaign still forgets a silent leader. It may receive a vote request, for example as a
  // learner that does not yet know of its promotion, and must not refuse the vote to protect a dead leader.
  else core.becomeFollower(core.term, NO_NODE);
}

export function handleVoteResponse(core: Core, message: VoteResponse): void {
  const isMine =
    (core.role === 'preCandidate' && message.pre && message.term === core.term + 1) ||
    (core.role === 'candidate' && !message.pre && message.term === core.term);
  // A pre-vote rejection carries the voter's own term, not the requested `core.term + 1`, so `isMine` misses it. Its
  // term needs no check here: `Raft.step` has already dealt with any rejection whose term differs from this member's.
  const isRefusal = core.role === 'preCandidate' && message.pre && !message.granted;
  if (isMine || isRefusal) countVote(core, message.from, message.granted);
}

export function countVote(core: Core, from: NodeId, granted: boolean): void {
  if (!core.votes.has(from)) core.votes.set(from, granted);
  switch (voteResult(core.conf.voters, core.votes)) {
    case 'won':
      if (core.role === 'preCandidate') startElection(core, false);
      else startLeading(core);
      return;
    case 'lost':
      core.becomeFollower(core.term, NO_NODE);
      return;
    case 'pending':
      return;
  }
}
