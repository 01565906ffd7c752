/** The `queues` commands, which show work queues and change their jobs. */
import {
  type ErrorGroup,
  findJob,
  type JobInfo,
  payloadText,
  type QueueConsumer,
  readJobSource,
} from '../inspect/jobs.js';
import {
  type DeadLetterRepair,
  type QueueInfo,
  queueOf,
  queues,
  readDeadLetters,
  readQueueDetails,
  removeQueue,
  repairDeadLetters,
} from '../inspect/queues.js';
import { formatDuration } from '../core/duration.js';
import { Failure, usageError } from '../core/failure.js';
import { type Column, grid, pairs } from '../output/grid.js';
import { oneLine } from '#common/control-characters.js';
import { jsonBytes, pluralize } from '../output/text.js';
import { doneView, listView, rawLines } from '../output/view.js';
import type { Command } from './command.js';
import { listCommand, namedCommand, truncationNote } from './recipes.js';

const STATS = ['ready', 'delayed', 'active', 'dead', 'consumers'] as const;
const DEFAULT_LIMIT = 100;
const PAYLOAD_COLUMN_LENGTH = 60;

export const list: Command = listCommand(
  queues,
  STATS.map((stat) => ({ title: stat.toUpperCase(), of: ({ stats }: QueueInfo) => stats[stat] })),
);

const consumerColumns: readonly Column<QueueConsumer>[] = [
  { title: 'CONSUMER', of: ({ name }) => name },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'CONCURRENCY', of: ({ concurrency }) => concurrency },
];

const idOf = ({ id }: JobInfo): string => id ?? '(not a job)';
const ageOf = ({ ageMs }: JobInfo): string | undefined => (ageMs === undefined ? undefined : formatDuration(ageMs));
const payloadColumn: Column<JobInfo> = { title: 'PAYLOAD', of: (one) => payloadText(one, PAYLOAD_COLUMN_LENGTH) };
const jobJson = (one: JobInfo): object => ({ ...one, payload: jsonBytes(one.payload) });

const activeColumns: readonly Column<JobInfo>[] = [
  { title: 'ACTIVE JOB', of: idOf },
  { title: 'AGE', of: ageOf },
  { title: 'CONSUMER', of: ({ consumer, reason }) => consumer ?? reason },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'ATTEMPT', of: ({ attempt }) => attempt },
  { title: 'TOKEN', of: ({ token }) => token },
  payloadColumn,
];

const waitingColumns: readonly Column<JobInfo>[] = [
  { title: 'WAITING JOB', of: idOf },
  { title: 'AGE', of: ageOf },
  { title: 'REASON', of: ({ reason }) => reason },
  { title: 'DUE', of: ({ dueAt }) => dueAt },
  payloadColumn,
];

const errorColumns: readonly Column<ErrorGroup>[] = [
  { title: 'DEAD LETTERS', of: ({ count }) => count },
  { title: 'ERROR', of: ({ error }) => error },
];

const gridOf = <Row>(columns: readonly Column<Row>[], rows: readonly Row[]): readonly string[] =>
  rows.length === 0 ? [] : [grid(columns, rows)];

export const show: Command = namedCommand(queues, async (info, scope, { output }) => {
  const details = await readQueueDetails(scope, info);
  const { name, stats, consumers, activeJobs, waitingJobs, errors, reruns } = details;
  const grouped = errors.reduce((sum, { count }) => sum + count, 0);
  if (grouped > 0 && grouped < stats.dead)
    output.note(`the errors are those of ${grouped} of ${stats.dead} dead letters`);
  const parts = [
    pairs([['name', name], ...STATS.map((stat) => [stat, `${stats[stat]}`] as const)]),
    ...gridOf(activeColumns, activeJobs),
    ...gridOf(errorColumns, errors),
    ...gridOf(waitingColumns, waitingJobs),
    ...gridOf([{ title: 'PENDING RERUN', of: (id: string) => id }], reruns),
    ...gridOf(consumerColumns, consumers),
  ];
  return {
    json: { ...details, activeJobs: activeJobs.map(jobJson), waitingJobs: waitingJobs.map(jobJson) },
    text: () => parts.join('\n\n'),
    raw: () => rawLines(STATS.map((stat) => `${stat} ${stats[stat]}`)),
    note: truncationNote(details),
  };
});

export const find: Command = namedCommand(queues, async ({ name }, scope, { args: [, id = ''] }) => {
  const { job, gap } = await findJob(await readJobSource(scope, name), id);
  if (job === undefined) {
    const missing = `no job ${JSON.stringify(id)} was found in the queue ${JSON.stringify(name)}`;
    throw gap === undefined ? new Failure('notFound', missing) : new Failure('failed', `${missing}, but ${gap}`);
  }
  const facts = pairs([
    ['id', id],
    ['state', job.state],
    ['age', ageOf(job)],
    ['attempt', job.attempt?.toString()],
    ['consumer', job.consumer],
    ['lease', job.lease],
    [job.state === 'dead' ? 'error' : 'reason', job.reason],
    ['due', job.dueAt],
    ['rerun', job.hasRerun ? 'pending' : undefined],
    ['payload', payloadText(job)],
  ]);
  return doneView(facts, jobJson(job), job.state);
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
  const command = namedCommand(queues, async ({ name }, scope, { args: [, id], opts, output, signal }) => {
    let done = '0 dead letters';
    const onProgress = (count: number): void => {
      output.progress(`${verb} ${(done = pluralize(count, 'dead letter'))}`);
      if (id === undefined) signal.throwIfAborted();
    };
    const repaired = repairDeadLetters(scope, name, repair, { id, error: opts.text('error') }, onProgress);
    const { count, skipped } = await repaired.catch((error: unknown) => {
      if (id === undefined) output.note(`${verb} at least ${done}`);
      throw error;
    });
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
    if (call.opts.has('error') && !call.opts.has('all')) throw usageError('--error needs --all');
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
