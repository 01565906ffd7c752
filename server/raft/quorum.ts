/** Majority arithmetic: pure functions over member IDs. */
import type { LogIndex, NodeId } from './types.ts';

/** Returns the size of a majority of `voters`. Any two majorities share a member. */
export function quorumSize(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/** Returns the highest index that a majority of `voters` has reached, or 0 if there are no voters. */
export function quorumIndex(voters: readonly NodeId[], matchOf: (id: NodeId) => LogIndex): LogIndex {
  let highest = 0;
  for (const id of voters) {
    const index = matchOf(id);
    if (index > highest && isQuorum(voters, (other) => matchOf(other) >= index)) highest = index;
  }
  return highest;
}

export type VoteResult = 'won' | 'lost' | 'pending';

/** Tallies an election. `votes` is keyed by voter, so a duplicate response cannot count twice. */
export function voteResult(voters: readonly NodeId[], votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  let granted = 0;
  let missing = 0;
  for (const id of voters) {
    const vote = votes.get(id);
    if (vote === true) granted += 1;
    if (vote === undefined) missing += 1;
  }
  const quorum = quorumSize(voters.length);
  if (granted >= quorum) return 'won';
  return granted + missing >= quorum ? 'pending' : 'lost';
}

/** Returns whether `holds` is true for a majority of `voters`. */
export function isQuorum(voters: readonly NodeId[], holds: (id: NodeId) => boolean): boolean {
  return voters.filter(holds).length >= quorumSize(voters.length);
}
