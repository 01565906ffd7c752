/** Mutants of the feature level negotiation between members of different releases. */
import { PEER_LEVEL_SEEDS } from '../world/releases.ts';
import { strong } from './conditions.ts';
import type { Focus } from './focus.ts';
import type { Mutant } from './mutant.ts';

const LEVEL = 'node/propose/cluster-level.ts';
const PEER_LEVELS: Focus = {
  from: PEER_LEVEL_SEEDS.from,
  isNarrow: true,
  needs: (plan) => plan.voters === 3 && strong('releaseChange', 'crash', 'partitionSymmetric')(plan),
};

export const LEVEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'reserve below level 7',
    test: { file: 'test/server/member/owner-limits.slow.test.ts', title: 'replays without the reserve' },
    hazard: 'A stored log replays with another result than it had.',
    replacements: [{ file: 'lib/owners.ts', find: 'level >= OWNER_RESERVE_LEVEL', replace: 'level >= 0' }],
  },
  {
    name: 'feature level ignores learners',
    hazard: 'The feature level rises while a learner, which also applies the log, runs the older release.',
    replacements: [
      {
        file: LEVEL,
        find: '[...raft.conf.voters, ...raft.conf.learners]',
        replace: 'raft.conf.voters',
      },
    ],
  },
  {
    name: 'feature level ignores disconnected members',
    focus: PEER_LEVELS,
    hazard: 'The feature level rises while a member is down, although it may come back with the older release.',
    replacements: [{ file: LEVEL, find: 'transport.levelOf(id);', replace: '(transport.levelOf(id) ?? level);' }],
  },
  {
    name: 'leader does not raise the feature level to the floor',
    test: { file: 'test/server/node/propose/cluster-level.test.ts', title: 'is reached without a request' },
    hazard: 'The cluster keeps closed sessions, and has no reserve of sessions and lock names.',
    replacements: [
      {
        file: 'node/raft-node.ts',
        find: 'this.#level.reach(this.#features.floor)',
        replace: 'this.#level.reach(0 * this.#features.floor)',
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
