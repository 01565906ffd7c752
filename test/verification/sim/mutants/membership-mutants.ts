/** Mutants of the commands that add, remove and replace members. */
import type { Mutant } from './mutant.ts';

export const MEMBERSHIP_MUTANTS: readonly Mutant[] = [
  {
    name: 'replacement member votes at once',
    hazard: 'Two voters change in one step, so the old and the new majority need not overlap.',
    replacements: [
      {
        file: 'raft/membership.ts',
        find: "changeConf(rest, { kind: 'addLearner', id: change.id })",
        replace: "changeConf(rest, { kind: 'addVoter', id: change.id })",
      },
    ],
  },
  {
    name: 'member list does not follow the configuration',
    hazard: 'The member list keeps removed members and lacks added ones.',
    replacements: [
      {
        file: 'node/apply/applier.ts',
        find: 'if (commands.length > 0) for',
        replace: "if (commands.length > 0 && entry.kind !== 'conf') for",
      },
    ],
  },
  {
    name: 'bootstrap trusts an outdated search for data',
    hazard: 'An empty member bootstraps a second cluster, although a peer has just revealed the data of the first.',
    test: { file: 'test/server/bootstrap/new-cluster.slow.test.ts', title: 'just after its search for data' },
    replacements: [
      {
        file: 'bootstrap/new-cluster.ts',
        find: 'hasListened && later.holderUrls.length === 0',
        replace: 'hasListened',
      },
    ],
  },
];
