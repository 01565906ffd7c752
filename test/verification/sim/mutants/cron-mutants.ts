/** Mutants of the SDK's cron scheduler. */
import type { Mutant } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

const CLAIM = 'client/recipes/cron/claim.ts';
const PERFORM = 'client/recipes/cron/perform.ts';
const SCHEDULE = 'client/recipes/cron/schedule.ts';
const UNFINISHED_TEST = 'test/client/recipes/cron/unfinished-runs.slow.test.ts';

export const CRON_MUTANTS: readonly Mutant[] = [
  {
    name: 'slot guarded only by its lock',
    hazard: 'A short job releases the lock before a late instance claims the same slot, so the slot runs twice.',
    replacements: [
      { file: CLAIM, find: 'last.value.lessThan(slotText(oldest))', replace: "last.value.greaterThan('')" },
    ],
  },
  {
    name: 'missed slots counted from instance start',
    hazard: 'Slots that were due while no instance was running are silently lost.',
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
    hazard: 'A slot that matches both the old and the new rule is lost during a deploy.',
    replacements: [{ file: 'client/recipes/cron/rule-change.ts', find: 'return common;', replace: 'return [];' }],
  },
  {
    name: 'claim outlives its instance',
    hazard: 'The claim has no lease, so the death of the instance goes unnoticed and its run is never retried.',
    replacements: [
      { file: CLAIM, find: 'put(keys.liveAt(slot), this.id, { lease })', replace: 'put(keys.liveAt(slot), this.id)' },
    ],
  },
  {
    name: 'multi-slot claim checks only the newest slot',
    focus: NARROW.MISSED_SLOTS,
    hazard: 'An instance with a stale view repeats slots that other instances have already run.',
    replacements: [{ file: CLAIM, find: 'slotText(oldest)', replace: 'slotText(this.#args.slot)' }],
  },
  {
    name: 'old slot runs after a newer one',
    focus: NARROW.QUEUED_SLOTS,
    hazard: 'An instance that pauses between claiming a slot and acquiring the lock runs the slot out of order.',
    replacements: [
      {
        file: 'client/recipes/cron/run-lock.ts',
        find: 'isPassed = await hasNewerRun(args);',
        replace: 'isPassed = false;',
      },
    ],
  },
  {
    name: 'retry reuses the attempt number',
    hazard: 'A failing job is retried forever, and its attempts cannot be told apart.',
    replacements: [
      {
        file: 'client/recipes/cron/schedule-state.ts',
        find: '{ slot, attempt: run.attempt + 1, at, recordRevision }',
        replace: '{ slot, attempt: run.attempt, at, recordRevision }',
      },
    ],
  },
  {
    name: 'cron run starts after a stop',
    hazard: 'A closing instance starts the runs that it has claimed with an aborted stopSignal, so they fail.',
    replacements: [
      { file: PERFORM, find: 'underLease(use.lease, signal,', replace: 'underLease(use.lease, undefined,' },
      { file: PERFORM, find: 'needsRetry || signal.aborted', replace: 'needsRetry' },
      { file: PERFORM, find: 'signal.aborted || !isInTime', replace: '!isInTime' },
    ],
  },
  {
    name: 'cron run of a catch-up gets no retry',
    focus: NARROW.RETRIED_CATCH_UP,
    hazard: 'An instance goes on to the next run of a catch-up, after which the failed run cannot be retried.',
    replacements: [{ file: PERFORM, find: 'attempt.attempt <= policy.retries', replace: 'false' }],
  },
  {
    name: 'manual run stays due',
    hazard: 'After a manually triggered run, the schedule never advances.',
    replacements: [
      {
        file: 'client/recipes/cron/calendar.ts',
        find: 'this.#triggered > decided && this.#triggered <= now',
        replace: 'this.#triggered <= now',
      },
    ],
  },
  {
    name: 'slots due by the local clock',
    hazard: "An instance whose clock is a day ahead runs tomorrow's slots today, so they do not run tomorrow.",
    replacements: [
      { file: 'client/recipes/cron/trusted-time.ts', find: 'return Math.min(own, member);', replace: 'return own;' },
    ],
  },
  {
    name: 'cron retry runs beside its own attempt',
    focus: NARROW.RETRIED_CATCH_UP,
    test: {
      file: UNFINISHED_TEST,
      title: 'is retried by its own process only after',
    },
    hazard: 'A job that outlives its lock runs twice at the same time in one process.',
    replacements: [{ file: SCHEDULE, find: 'this.#isWorkingOn(slot)', replace: 'slot < 0' }],
  },
  {
    name: 'cron retry runs beside the job of a replaced schedule',
    test: { file: UNFINISHED_TEST, title: 'delays the retry by a schedule that replaced' },
    hazard: 'A new schedule retries a run that its predecessor in the process is still executing.',
    replacements: [{ file: SCHEDULE, find: 'executing.set(key, run);', replace: '' }],
  },
  {
    name: 'cron retry runs beside its own catch-up',
    test: { file: UNFINISHED_TEST, title: 'continues in order after an outage' },
    hazard: 'An instance takes over the rest of its own claim while the first job is still running.',
    replacements: [{ file: SCHEDULE, find: 'return isClaimed || ', replace: 'return ' }],
  },
  {
    name: 'cron run outlives its jobTimeout',
    test: { file: 'test/client/recipes/lasting-work.slow.test.ts', title: 'ends a hung run' },
    hazard: 'A hung run makes its schedule skip all later runs.',
    replacements: [
      {
        file: 'client/recipes/cron/perform.ts',
        find: '{ ...local.limits, signal,',
        replace: '{ signal,',
      },
    ],
  },
];
