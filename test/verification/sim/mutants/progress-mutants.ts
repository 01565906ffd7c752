/** Mutants that lose no data, but keep queues and partitions from making progress. */
import { drawWrongClock, WRONG_CLOCK_SEEDS } from '../plan/draw-member-clocks.ts';
import { progressWorkloadOf } from '../plan/draw-recipes.ts';
import { drawHazards, type Hazard } from '../recipes/bad-job-workload.ts';
import type { Focus } from './focus.ts';
import type { FocusedMutant } from './mutant.ts';

const ATTEMPT = 'client/recipes/queue/queue-attempt.ts';
const BALANCER = 'client/recipes/sets/engine/balancer.ts';

function seedsWith(isWanted: (seed: number) => boolean): Focus {
  return { from: WRONG_CLOCK_SEEDS.from, isNarrow: true, needs: ({ seed, voters }) => voters <= 3 && isWanted(seed) };
}

function queueWith(hazard: Hazard): Focus {
  return seedsWith((seed) => progressWorkloadOf(seed) === 'bad jobs' && drawHazards(seed).includes(hazard));
}

const SURGE = seedsWith((seed) => progressWorkloadOf(seed) === 'surge');
const WRONG_CLOCK = seedsWith((seed) => progressWorkloadOf(seed) === 'bad jobs' && drawWrongClock(seed) !== undefined);

export const PROGRESS_MUTANTS: readonly FocusedMutant[] = [
  {
    name: 'retry stays on the consumer that failed',
    focus: queueWith('broken consumer'),
    hazard: 'One broken consumer uses all attempts of a healthy job.',
    replacements: [{ file: ATTEMPT, find: 'job.failedOn?.includes(id) === true', replace: "id === ''" }],
  },
  {
    name: 'jobs of lost consumers stay together',
    focus: queueWith('poison job'),
    hazard: 'A poison job takes its neighbors to the dead letters.',
    replacements: [
      { file: 'client/recipes/queue/suspects.ts', find: 'SUSPECTS_DIVISOR = 4', replace: 'SUSPECTS_DIVISOR = 1' },
    ],
  },
  {
    name: 'rejected job does not wait for a busy consumer',
    focus: queueWith('two schemas'),
    hazard: 'A job that another consumer can run becomes a dead letter.',
    replacements: [
      { file: ATTEMPT, find: 'if (count > 0) return this.#defer', replace: 'if (count < 0) return this.#defer' },
    ],
  },
  {
    name: 'schema timeout ignored',
    focus: queueWith('two schemas'),
    hazard: 'A job becomes a dead letter while the consumer with the new schema restarts.',
    replacements: [{ file: ATTEMPT, find: 'unreadableMs >= settings.schemaTimeout', replace: 'unreadableMs >= 0' }],
  },
  {
    name: 'job timeout ignored',
    focus: queueWith('hung handler'),
    hazard: 'A hung handler keeps its job.',
    replacements: [{ file: ATTEMPT, find: 'POLICIES.job, settings.limits,', replace: 'POLICIES.job, {},' }],
  },
  {
    name: 'job timeout does not abort the signal',
    focus: queueWith('hung handler'),
    hazard: 'A handler continues while another consumer runs its job.',
    replacements: [
      { file: ATTEMPT, find: 'assignment.stop(detail)', replace: 'void detail' },
      { file: ATTEMPT, find: "assignment.end('the attempt has ended');", replace: '' },
    ],
  },
  {
    name: 'rerun dropped at the acknowledgement',
    focus: queueWith('reruns'),
    hazard: 'The newest state of an ID is never handled.',
    replacements: [
      {
        file: 'state/txn/queue.ts',
        find: 'completed && rerunOf(writer, prefix, op.id)',
        replace: "completed && rerunOf(writer, prefix, '')",
      },
    ],
  },
  {
    name: 'job delays use the wall clock of one member',
    focus: WRONG_CLOCK,
    hazard: 'A delayed job waits an hour longer, or not at all.',
    replacements: [
      {
        file: 'member/session-member.ts',
        find: 'this.#deps.node.quorumClock.read()',
        replace: '{ timeMs: Math.floor(this.#deps.clock.wallTime()), leadMs: 0 }',
      },
    ],
  },
  {
    name: 'job delay ignored',
    focus: WRONG_CLOCK,
    hazard: 'A delayed job runs at once.',
    replacements: [{ file: 'client/recipes/queue/queue.ts', find: 'placeAfter(delay)', replace: 'placeAfter(0)' }],
  },
  {
    name: 'replacement waits for the rebalance delay',
    focus: SURGE,
    hazard: 'A surge deploy leaves partitions without an owner.',
    replacements: [{ file: BALANCER, find: 'early.length > 0', replace: 'early.length < 0' }],
  },
  {
    name: 'slow surge counts as a scale-up',
    focus: SURGE,
    hazard: 'The partitions of a replaced worker wait for that worker to return.',
    replacements: [
      { file: 'client/recipes/sets/engine/expected-workers.ts', find: 'MAX = 600_000', replace: 'MAX = 0' },
    ],
  },
  {
    name: 'rebalance delay never ends',
    focus: SURGE,
    hazard: 'The shares stay uneven after a deploy.',
    replacements: [{ file: BALANCER, find: 'rebalanceDelay - now', replace: 'Infinity' }],
  },
];
