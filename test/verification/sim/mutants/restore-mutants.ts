/** Mutants of the rules that keep a member with another history out of its cluster. */
import { restoreWith } from './focus.ts';
import type { FocusedMutant } from './mutant.ts';

export const RESTORE_MUTANTS: readonly FocusedMutant[] = [
  {
    name: 'restore: read index is not compared with the log',
    focus: restoreWith({ event: 'nothing', appendLoss: 0.7 }),
    hazard: 'A restored member serves a linearizable read from another history.',
    replacements: [
      {
        file: 'raft/raft.ts',
        find: 'this.checkLeaderEntry({ term: message.term, index: message.index });',
        replace: '',
      },
    ],
  },
  {
    name: 'restore: terms are used twice',
    focus: restoreWith({ event: 'election' }),
    hazard: 'Entries of two histories have the same term and index, so different logs seem to match.',
    replacements: [
      { file: 'raft/core.ts', find: 'Math.max(this.term + 1, floor)', replace: 'this.term + 1 + 0 * floor' },
    ],
  },
  {
    name: 'restore: proposal takes the result of another term',
    focus: restoreWith({ event: 'restart of all', isOldestFirst: false }),
    hazard: 'A write through a restored member is acknowledged with the result of an older write.',
    replacements: [
      {
        file: 'node/propose/proposals.ts',
        find: "if (proposal.place.kind === 'waiting' || proposal.place.term !== term) return;",
        replace: '',
      },
    ],
  },
];
