/** Mutants of the options that keep background work running: `restart`, `jobTimeout` and `progressTimeout`. */
import type { Mutant } from './mutant.js';

const WATCHDOG = 'client/recipes/runtime/watchdog.ts';
const ABANDONED = 'client/recipes/runtime/abandoned-callbacks.ts';
const NESTED = 'client/recipes/runtime/nested-locks.ts';
const RESTART = 'client/recipes/runtime/restart-reasons.ts';
const LIVENESS_TEST = 'test/client/recipes/liveness.slow.test.ts';
const LASTING_TEST = 'test/client/recipes/lasting-work.slow.test.ts';
const NESTJS_TEST = 'test/client/integrations/frameworks/nestjs.slow.test.ts';
const PROGRESS_TEST = 'test/client/recipes/progress-timeout.slow.test.ts';

export const LASTING_WORK_MUTANTS: readonly Mutant[] = [
  {
    name: 'failed campaign counts as a failed term',
    hazard: 'After its first term, `lead` with `restart` ignores its timeout and every other error of a campaign.',
    test: { file: LASTING_TEST, title: 'the campaign after a failed term' },
    replacements: [{ file: 'client/recipes/locks/election.ts', find: 'electedAt = undefined;', replace: '' }],
  },
  {
    name: 'stopped leader restarts',
    hazard: 'The leader announces a new campaign, and hides that its callback still runs.',
    test: { file: LASTING_TEST, title: 'no restart after a stop' },
    replacements: [{ file: 'client/recipes/locks/lead-restart.ts', find: 'true || isStopped)', replace: 'true)' }],
  },
  {
    name: 'time limit excuses only one outage',
    hazard: 'A callback that has waited out several outages is ended as stalled.',
    test: { file: LASTING_TEST, title: 'does not count several outages' },
    replacements: [
      {
        file: 'client/recipes/runtime/deadline.ts',
        find: '1 + lease.lapses - this.#lapsesAtStart',
        replace: '1',
      },
    ],
  },
  {
    name: 'progress timeout ignored',
    hazard: 'A hung callback keeps its lock, term, partition or job.',
    test: { file: PROGRESS_TEST, title: 'aborts both signals of a hung callback' },
    replacements: [{ file: WATCHDOG, find: 'if (progressTimeout < Infinity)', replace: 'if (progressTimeout < 0)' }],
  },
  {
    name: 'reported progress ignored',
    hazard: 'A healthy callback loses its ownership after one progressTimeout.',
    test: { file: PROGRESS_TEST, title: 'does not interrupt a callback that reports progress' },
    replacements: [{ file: WATCHDOG, find: '() => deadline.restart()', replace: '() => deadline' }],
  },
  {
    name: 'progress timeout outlasts its callback',
    hazard: 'A leader loses its term after its `@LeaderOnly` method has returned.',
    test: { file: NESTJS_TEST, title: 'applies progressTimeout until the method returns' },
    replacements: [{ file: WATCHDOG, find: 'watchdog.cancel();', replace: '' }],
  },
  {
    name: 'stalled process wins its work back',
    hazard: 'A new callback runs beside the stalled one, in the same process.',
    test: { file: PROGRESS_TEST, title: 'also keeps a new call of the same client out' },
    replacements: [{ file: ABANDONED, find: 'blocks === work', replace: "blocks === ''" }],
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
    replacements: [{ file: RESTART, find: 'isConnected && entry.reason()', replace: 'entry.reason()' }],
  },
];
