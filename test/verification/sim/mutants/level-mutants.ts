/** Mutants of the feature level negotiation between members of different releases. */
import type { Mutant } from './mutant.js';

export const LEVEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'reserve of lock names below level 7',
    test: { file: 'test/server/member/owner-limits.test.ts', title: 'the limit on lock names has a reserve' },
    hazard: 'A member grants a lock that a member of an older release refuses.',
    replacements: [{ file: 'lib/owners.ts', find: 'level >= OWNER_RESERVE_LEVEL', replace: 'level >= 0' }],
  },
  {
    name: 'feature level ignores learners',
    hazard: 'The feature level rises while a learner, which also applies the log, runs the older release.',
    replacements: [
      {
        file: 'node/propose/cluster-level.ts',
        find: '[...raft.conf.voters, ...raft.conf.learners]',
        replace: 'raft.conf.voters',
      },
    ],
  },
  {
    name: 'feature level ignores disconnected members',
    hazard: 'The feature level rises while a member is down, although it may come back with the older release.',
    replacements: [
      {
        file: 'node/propose/cluster-level.ts',
        find: 'if (knows === undefined) return `${memberName(id)} is not connected, and may run an older release`;',
        replace: 'if (knows === undefined) continue;',
      },
    ],
  },
  {
    name: 'forwarded command skips the level check',
    hazard: 'A forwarded command enters the log before every member supports it.',
    replacements: [
      {
        file: 'node/propose/router.ts',
        find: "forward.level === 0 ? 'reached'",
        replace: "forward.level >= 0 ? 'reached'",
      },
    ],
  },
  {
    name: 'feature level forgotten at a restart',
    hazard: 'A member falls back to the initial feature level after a restart or a snapshot install.',
    replacements: [
      {
        file: 'node/apply/rebuild.ts',
        find: 'new StateRebuild({ revision, level,',
        replace: 'new StateRebuild({ revision, level: 0 * level,',
      },
    ],
  },
];
