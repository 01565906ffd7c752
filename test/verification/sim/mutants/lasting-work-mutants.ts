/** Mutants of the options that keep background work running: `restart`, `jobTimeout` and `progressTimeout`. */
import type { Mutant } from './mutant.ts';

const SUPERVISE = 'client/recipes/supervision/supervise.ts';
const FATE = 'client/core/callback-fate.ts';
const UNFINISHED = 'client/recipes/supervision/unfinished-callbacks.ts';
const NESTED = 'client/recipes/supervision/nested-locks.ts';
const LIVENESS_TEST = 'test/client/recipes/supervision/liveness.slow.test.ts';
const LASTING_TEST = 'test/client/recipes/lasting-work.slow.test.ts';
const NESTJS_TEST = 'test/client/integrations/nestjs/nestjs.slow.test.ts';
const PROGRESS_TEST = 'test/client/recipes/supervision/progress-timeout.slow.test.ts';

export const LASTING_WORK_MUTANTS: readonly Mutant[] = [
  {
    name: 'failed campaign counts as a failed term',
    hazard: 'After its first term, `lead` with `restart` ignores its timeout and every other error of a campaign.',
    test: { file: LASTING_TEST, title: 'the campaign after a failed term' },
    replacements: [{ file: 'client/recipes/elections/election.ts', find: 'electedAt = undefined;', replace: '' }],
  },
  {
    name: 'stopped leader restarts',
    hazard: 'The leader announces a new campaign, and hides that its callback still runs.',
    test: { file: LASTING_TEST, title: 'no restart after a stop' },
    replacements: [{ file: 'client/recipes/elections/lead-restart.ts', find: 'true || isStopped)', replace: 'true)' }],
  },
  {
    name: 'time limit excuses only one outage',
    hazard: 'A callback that has waited out several outages is ended as stalled.',
    test: { file: LASTING_TEST, title: 'does not count several outages' },
    replacements: [
      {
        file: 'client/recipes/supervision/deadline.ts',
        find: '1 + lease.lapses - this.#lapsesAtStart',
        replace: '1',
      },
    ],
  },
  {
    name: 'early return recorded as done',
    hazard: 'A job that leaves its loop on a stop is deleted unfinished.',
    test: {
      file: 'test/client/recipes/supervision/supervision.slow.test.ts',
      title: 'is interrupted if it returns after',
    },
    replacements: [{ file: FATE, find: "'interrupted' : 'done'", replace: "'done' : 'done'" }],
  },
  {
    name: 'progress timeout ignored',
    hazard: 'A hung callback keeps its lock, term, partition or job.',
    test: { file: PROGRESS_TEST, title: 'aborts both signals of a hung callback' },
    replacements: [{ file: SUPERVISE, find: 'start(progressTimeout,', replace: 'start(undefined,' }],
  },
  {
    name: 'reported progress ignored',
    hazard: 'A healthy callback loses its ownership after one progressTimeout.',
    test: { file: PROGRESS_TEST, title: 'does not interrupt a callback that reports progress' },
    replacements: [{ file: SUPERVISE, find: 'this.#progressDeadline?.restart()', replace: 'undefined' }],
  },
  {
    name: 'progress timeout outlasts its callback',
    hazard: 'A leader loses its term after its `@LeaderOnly` method has returned.',
    test: { file: NESTJS_TEST, title: 'applies progressTimeout until the method returns' },
    replacements: [{ file: SUPERVISE, find: 'cancel();\n  const message', replace: 'const message' }],
  },
  {
    name: 'stalled process wins its work back',
    hazard: 'A new callback runs beside the stalled one, in the same process.',
    test: { file: PROGRESS_TEST, title: 'also keeps a new call of the same client out' },
    replacements: [{ file: UNFINISHED, find: 'blocks === work', replace: "blocks === ''" }],
  },
  {
    name: 'nested lock of a stalled callback goes unnoticed',
    hazard: 'The lock blocks every process, and no liveness probe fails.',
    test: { file: LIVENESS_TEST, title: 'is found if it is requested after the stall' },
    replacements: [{ file: NESTED, find: 'locks.add(lock);', replace: 'void locks;' }],
  },
  {
    name: 'outage counts toward a restart',
    hazard: 'After an outage, the liveness probes of all instances fail together.',
    test: { file: LIVENESS_TEST, title: 'during and after an outage' },
    replacements: [
      { file: UNFINISHED, find: 'isConnected && stuck.restartReason()', replace: 'stuck.restartReason()' },
    ],
  },
];
