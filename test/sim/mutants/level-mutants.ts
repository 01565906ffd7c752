/** Bugs in how members of two releases agree on what may be written. */
import type { Mutant } from './mutant.js';

export const LEVEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'learners not asked for their level',
    hazard: 'The level rises while a learner runs the older release: it applies the log, too.',
    replacements: [
      {
        file: 'node/propose/cluster-level.ts',
        find: '[...raft.conf.voters, ...raft.conf.learners]',
        replace: 'raft.conf.voters',
      },
    ],
  },
  {
    name: 'member that is away taken for a new one',
    hazard: 'The level rises while a member is down, which may come back with the older release.',
    replacements: [
      {
        file: 'node/propose/cluster-level.ts',
        find: 'if (knows === undefined) return `${memberName(id)} is not connected, and may run an older release`;',
        replace: 'if (knows === undefined) continue;',
      },
    ],
  },
  {
    name: 'forwarded command placed at any level',
    hazard: 'What a follower forwards enters the log before every member knows it.',
    replacements: [
      {
        file: 'node/propose/router.ts',
        find: "forward.level === 0 ? 'reached'",
        replace: "forward.level >= 0 ? 'reached'",
      },
    ],
  },
  {
    name: 'level forgotten at a restart',
    hazard: 'A member that was restarted, or took a snapshot, believes in the level of the beginning.',
    replacements: [
      {
        file: 'node/apply/rebuild.ts',
        find: 'new StateRebuild({ revision, level,',
        replace: 'new StateRebuild({ revision, level: 0 * level,',
      },
    ],
  },
];
