/** The `queues` commands, which show work queues and change their jobs. */
import {
  type ActiveJob,
  type DeadLetterRepair,
  type QueueConsumer,
  type QueueInfo,
  queueOf,
  queues,
  readDeadLetters,
  readQueueDetails,
  removeQueue,
  repairDeadLetters,
} from '../inspect/queues.js';
import { Failure, usageError } from '../core/failure.js';
import { type Column, grid, pairs } from '../output/grid.js';
import { jsonBytes, oneLine, pluralize } from '../output/text.js';
import { doneView, listView, rawLines } from '../output/view.js';
import type { Command } from './command.js';
import { listCommand, namedCommand, truncationNote } from './recipes.js';

const STATS = ['ready', 'delayed', 'active', 'dead', 'consumers'] as const;
const DEFAULT_LIMIT = 100;

export const list: Command = listCommand(
  queues,
  STATS.map((stat) => ({ title: stat.toUpperCase(), of: ({ stats }: QueueInfo) => stats[stat] })),
);

const consumerColumns: readonly Column<QueueConsumer>[] = [
  { title: 'CONSUMER', of: ({ name }) => name },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'CONCURRENCY', of: ({ concurrency }) => concurrency },
];

const jobColumns: readonly Column<ActiveJob>[] = [
  { title: 'ACTIVE JOB', of: ({ id }) => id ?? '(not a job)' },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'ATTEMPT', of: ({ attempt }) => attempt },
  { title: 'TOKEN', of: ({ token }) => token },
];

export const show: Command = namedCommand(queues, async (info, scope) => {
  const details = await readQueueDetails(scope, info);
  const { name, stats, consumers, activeJobs } = details;
  const parts = [
    pairs([['name', name], ...STATS.map((stat) => [stat, `${stats[stat]}`] as const)]),
    ...(consumers.length === 0 ? [] : [grid(consumerColumns, consumers)]),
    ...(activeJobs.length === 0 ? [] : [grid(jobColumns, activeJobs)]),
  ];
  return {
    json: details,
    text: () => parts.join('\n\n'),
    raw: () => rawLines(STATS.map((stat) => `${stat} ${stats[stat]}`)),
    note: truncationNote(details),
  };
});

export const dead: Command = namedCommand(queues, async ({ name, stats }, scope, { opts, output }) => {
  const limit = opts.number('limit', 1) ?? DEFAULT_LIMIT;
  const rows = await readDeadLetters(scope, name, limit);
  if (stats.dead > limit) output.note(`showing ${limit} of ${stats.dead} dead letters: increase --limit to see more`);
  return listView({
    rows,
    columns: [
      { title: 'ID', of: ({ id }) => id },
      { title: 'ATTEMPTS', of: ({ attempts }) => attempts },
      { title: 'ERROR', of: ({ error }) => error },
    ],
    raw: ({ id }) => id,
    json: (letter) => ({ ...letter, payload: jsonBytes(letter.payload) }),
    none: 'no dead letters',
  });
});

export const retry: Command = repairCommand('retryDeadLetter', 'retried');
export const discard: Command = repairCommand('deleteDeadLetter', 'discarded');

function repairCommand(repair: DeadLetterRepair, verb: string): Command {
  const command = namedCommand(queues, async ({ name }, scope, { args: [, id] }) => {
    const { count, skipped } = await repairDeadLetters(scope, name, repair, id);
    if (id !== undefined && count === 0) {
      throw new Failure('notFound', `the queue ${JSON.stringify(name)} has no dead letter ${JSON.stringify(id)}`);
    }
    const rest = skipped === 0 ? '' : `, and skipped ${skipped} that changed meanwhile or that another program wrote`;
    return doneView(
      oneLine(`${verb} ${pluralize(count, 'dead letter')} of ${name}${rest}`),
      { [verb]: count, skipped },
      `${count}`,
    );
  });
  return async (call) => {
    if (call.opts.has('all') === (call.args[1] !== undefined)) throw usageError('give either an ID or --all');
    return command(call);
  };
}

export const release: Command = jobCommand('release', 'released', 'active job');
export const cancel: Command = jobCommand('cancel', 'canceled', 'job');

function jobCommand(method: 'release' | 'cancel', verb: string, noun: string): Command {
  return namedCommand(queues, async ({ name }, scope, { args: [, id = ''] }) => {
    const queue = await queueOf(scope, name);
    if (!(await queue[method](id))) {
      throw new Failure('notFound', `the queue ${JSON.stringify(name)} has no ${noun} ${JSON.stringify(id)}`);
    }
    return doneView(oneLine(`${verb} the job ${id} of ${name}`), { [verb]: id });
  });
}

export const remove: Command = namedCommand(queues, async ({ name, stats }, scope) => {
  await removeQueue(scope, name);
  const jobs = stats.ready + stats.delayed + stats.active + stats.dead;
  return doneView(oneLine(`removed the queue ${name} with ${pluralize(jobs, 'job')}`), { removed: name, jobs });
});
