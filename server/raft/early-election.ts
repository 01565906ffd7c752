/**
 * Elects a leader without waiting for the election timeout, when the transport reports that the leader's process has
 * exited. The report may be wrong. It only starts pre-votes, which every member with a live leader refuses.
 */
import { type Core, type EarlyElection, NO_NODE } from './core.ts';
import type { NodeId, VoteRequest } from './types.ts';

/** Ticks between the pre-votes of two voters. Members' ticks are out of phase, so one tick would not separate them. */
const STAGGER_TICKS = 2;
/** Pre-votes repeat for this many election timeouts, until voters that missed the exit have timed out the leader. */
const DURATION_ELECTIONS = 1.5;

/** If this member follows `peer`, forgets that leader and schedules pre-votes. Voters take turns in the order of IDs. */
export function forgetLeader(core: Core, peer: NodeId): void {
  if (core.leader !== peer) return;
  core.becomeFollower(core.term, NO_NODE);
  const survivors = core.conf.voters.filter((id) => id !== peer);
  core.earlyElection = {
    term: core.term,
    ticksLeft: DURATION_ELECTIONS * core.config.electionTicks,
    intervalTicks: STAGGER_TICKS * survivors.length,
    dueInTicks: 1 + STAGGER_TICKS * survivors.filter((id) => id < core.id).length,
  };
}

/** Advances the early election by one tick, and returns whether this member should start a pre-vote. */
export function tickEarlyElection(core: Core): boolean {
  const election = currentOf(core);
  if (election === undefined) return false;
  election.ticksLeft -= 1;
  election.dueInTicks -= 1;
  if (election.dueInTicks > 0) return false;
  election.dueInTicks = election.intervalTicks;
  return true;
}

/**
 * Gives way to a member whose pre-vote this member has granted, because a split vote would cost an election timeout. If
 * two pre-votes cross, the member with the newer log continues, or with equal logs the member with the lower ID.
 */
export function yieldTo(core: Core, { from, lastIndex, lastTerm }: VoteRequest): void {
  const election = currentOf(core);
  if (election === undefined) return;
  if (core.role === 'preCandidate') {
    if (lastIndex === core.log.lastIndex && lastTerm === core.log.lastTerm && core.id < from) return;
    core.becomeFollower(core.term, NO_NODE);
  }
  election.dueInTicks = Math.max(election.dueInTicks, core.config.heartbeatTicks);
}

/** Returns the early election in progress. A real vote ends it, because a slow disk must not restart that vote. */
function currentOf(core: Core): EarlyElection | undefined {
  const election = core.earlyElection;
  if (election === undefined) return undefined;
  if (election.ticksLeft <= 0 || election.term !== core.term || core.leader !== NO_NODE) core.earlyElection = undefined;
  return core.earlyElection;
}
