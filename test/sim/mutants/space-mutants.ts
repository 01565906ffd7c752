/** Planted bugs in what a cluster does that has no space left. */
import type { Mutant } from './mutant.js';

const ALARMS = 'state/alarms.ts';

export const SPACE_MUTANTS: readonly Mutant[] = [
  {
    name: 'alarm forgotten at a restart',
    hazard: 'A member that was restarted, or took a snapshot, stores what all others refuse.',
    replacements: [{ file: 'node/apply/rebuild.ts', find: 'rebuild.addAlarms(slice)', replace: 'void slice' }],
  },
  {
    name: 'put in the other branch overlooked',
    hazard: 'Transactions go on filling a full disk.',
    replacements: [
      {
        file: ALARMS,
        find: '[...action.success, ...action.failure].some(needsSpace)',
        replace: 'action.success.some(needsSpace)',
      },
    ],
  },
  {
    name: 'alarm of a missing member never cleared',
    hazard: 'One member that is gone for good keeps the whole cluster from writing.',
    replacements: [
      {
        file: 'member/maintenance/space-alarm.ts',
        find: 'this.#ownChange() ?? this.#missingChange()',
        replace: 'this.#ownChange()',
      },
    ],
  },
  {
    name: 'deletes refused without space',
    hazard: 'Nobody can make room any more.',
    replacements: [
      {
        file: ALARMS,
        find: "if (action.kind === 'put') return true;",
        replace: "if (action.kind === 'put' || action.kind === 'deleteRange') return true;",
      },
    ],
  },
];
