/** Mutants of the election that follows a leader's exit. */
import { REFUSAL_SEEDS } from '../plan/draw-refusals.ts';
import type { Focus } from './focus.ts';
import type { FocusedMutant } from './mutant.ts';

const focus: Focus = {
  from: REFUSAL_SEEDS.from,
  isNarrow: true,
  needs: ({ voters, faults }) => voters === 3 && faults.messageDelay === undefined,
};

function mutant(name: string, hazard: string, find: string, replace: string, file = 'raft/early-election.ts') {
  return { name: `early election: ${name}`, hazard, focus, replacements: [{ file, find, replace }] };
}

export const EARLY_ELECTION_MUTANTS: readonly FocusedMutant[] = [
  mutant(
    'the leader is not forgotten',
    'The survivors wait for the election timeout.',
    'core.becomeFollower(core.term, NO_NODE);\n  const survivors',
    'const survivors',
  ),
  mutant(
    'the exit of any peer counts',
    'The exit of a follower deposes the leader.',
    'if (core.leader !== peer) return;',
    '',
  ),
  mutant(
    'the pre-vote is skipped',
    'One follower with a false report deposes the leader.',
    'if (tickEarlyElection(core)) campaign(core);',
    'if (tickEarlyElection(core)) campaign(core, true);',
    'raft/candidate.ts',
  ),
  mutant(
    'pre-votes continue under a live leader',
    'False reports at different times add up to a majority.',
    ' || core.leader !== NO_NODE',
    '',
  ),
  mutant(
    'pre-votes continue during the real vote',
    'A candidate on a slow link abandons each vote before the responses arrive.',
    ' || election.term !== core.term',
    '',
  ),
  mutant(
    'a refused pre-vote is not repeated',
    'The only member that can win campaigns before the other has noticed the exit.',
    'election.dueInTicks = election.intervalTicks;',
    'election.dueInTicks = Infinity;',
  ),
  mutant(
    'neither of two crossing pre-votes yields',
    'Both survivors become candidates and split the vote.',
    'if (granted) yieldTo(core, message);',
    '',
    'raft/follower.ts',
  ),
];
