/** Bugs in how members are replaced, added and removed by the commands of the product. */
import type { Mutant } from './mutant.js';

export const MEMBERSHIP_MUTANTS: readonly Mutant[] = [
  {
    name: 'successor votes at once',
    hazard: 'Two votes change in one step: a majority of before and one of after need not share a member.',
    replacements: [
      {
        file: 'raft/membership.ts',
        find: "changeConf(rest, { kind: 'addLearner', id: change.id })",
        replace: "changeConf(rest, { kind: 'addVoter', id: change.id })",
      },
    ],
  },
  {
    name: 'list of members does not follow the configuration',
    hazard: 'Clients and members are told of some that are gone, and not of those that came.',
    replacements: [
      {
        file: 'node/apply/applier.ts',
        find: 'if (commands.length > 0) for',
        replace: "if (commands.length > 0 && entry.kind !== 'conf') for",
      },
    ],
  },
];
