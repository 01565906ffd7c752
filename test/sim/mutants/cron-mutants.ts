/** Planted bugs in how the SDK runs schedules. Each undoes what keeps one hazard away. */
import type { Mutant } from './mutant.js';

const CLAIM = 'client/cron/claim.ts';
const SCHEDULE = 'client/cron/schedule.ts';

export const CRON_MUTANTS: readonly Mutant[] = [
  {
    name: 'slot remembered by its lock alone',
    hazard: 'A short job has given the lock back before a late instance asks, and runs once more.',
    replacements: [
      { file: CLAIM, find: 'last.value.lessThan(slotText(oldest))', replace: "last.value.greaterThan('')" },
    ],
  },
  {
    name: 'missed slots counted from the start of the instance',
    hazard: 'What was due while no instance was there is lost without a word.',
    replacements: [
      {
        file: SCHEDULE,
        find: "  #claimDelay = { what: '', at: 0 };\n",
        replace: "  #claimDelay = { what: '', at: 0 };\n  #beganAt: number | undefined;\n",
      },
      {
        file: SCHEDULE,
        find: 'decided: last.slot, retries,',
        replace: 'decided: Math.max(last.slot, (this.#beganAt ??= now)), retries,',
      },
    ],
  },
  {
    name: 'rule change drops pending slots',
    hazard: 'A run that both the old and the new rule name is lost during a deploy.',
    replacements: [{ file: 'client/cron/rule-change.ts', find: 'return common;', replace: 'return [];' }],
  },
  {
    name: 'claim that outlives its runner',
    hazard: 'Nobody sees that the instance has died, and its run is never tried again.',
    replacements: [
      { file: CLAIM, find: 'put(keys.liveAt(slot), this.id, { lease })', replace: 'put(keys.liveAt(slot), this.id)' },
    ],
  },
  {
    name: 'several slots claimed by the newest alone',
    hazard: 'An instance whose view is old runs again what others have run since.',
    replacements: [{ file: CLAIM, find: 'slotText(oldest)', replace: 'slotText(this.#slot)' }],
  },
  {
    name: 'old slot runs after a newer one',
    hazard: 'Its instance stood still between its claim and the lock.',
    replacements: [
      {
        file: 'client/cron/run-lock.ts',
        find: 'isPassed = await hasNewerRun(parts);',
        replace: 'isPassed = false;',
      },
    ],
  },
  {
    name: 'attempt that has begun is begun again',
    hazard: 'A job that fails is tried again for ever, and nobody can tell one attempt from the other.',
    replacements: [
      {
        file: 'client/cron/schedule-state.ts',
        find: 'return [{ slot, attempt: run.attempt + 1, at, recordRevision }];',
        replace: 'return [{ slot, attempt: run.attempt, at, recordRevision }];',
      },
    ],
  },
  {
    name: 'run by hand that stays due',
    hazard: 'Once somebody has asked for a run, the schedule never gets beyond it.',
    replacements: [
      {
        file: 'client/cron/calendar.ts',
        find: 'this.#triggered > decided && this.#triggered <= now',
        replace: 'this.#triggered <= now',
      },
    ],
  },
  {
    name: 'slots due by the clock of the instance',
    hazard: "A machine that is a day ahead runs tomorrow's slots today, and nobody does tomorrow.",
    replacements: [
      { file: 'client/cron/trusted-time.ts', find: 'return Math.min(own, member);', replace: 'return own;' },
    ],
  },
];
