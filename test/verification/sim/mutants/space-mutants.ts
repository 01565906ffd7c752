/** Mutants of the NOSPACE alarm. */
import type { Mutant } from './mutant.ts';

const ALARMS = 'state/alarms.ts';

export const SPACE_MUTANTS: readonly Mutant[] = [
  {
    name: 'alarm forgotten at a restart',
    hazard: 'After a restart or a snapshot install, a member accepts writes that all other members reject.',
    replacements: [{ file: 'node/apply/rebuild.ts', find: 'rebuild.addAlarms(slice)', replace: 'void slice' }],
  },
  {
    name: 'put in the failure branch overlooked',
    hazard: 'Transactions keep filling a full disk.',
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
    hazard: 'A permanently lost member blocks writes to the whole cluster.',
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
    hazard: 'Clients cannot free space while the alarm is active.',
    replacements: [
      {
        file: ALARMS,
        find: 'return lookUpOpKind(action).needsSpace;',
        replace: "return lookUpOpKind(action).needsSpace || action.kind === 'deleteRange';",
      },
    ],
  },
];
