/** The `queues` commands, which show work queues and change their jobs. */
import type { DeadLetter } from '../../client/index.ts';
import {
  type ErrorGroup,
  findJob,
  type JobInfo,
  payloadText,
  type QueueConsumer,
  queueOf,
  readJobSource,
} from '../inspect/jobs.ts';
import { cancelGroup, countJobs, type GroupInfo, readGroup } from '../inspect/queue-groups.ts';
import {
  type DeadLetterRepair,
  type QueueInfo,
  queues,
  readDeadLetters,
  readQueueDetails,
  REPAIRABLE,
  removeQueue,
  repairDeadLetters,
} from '../inspect/queues.ts';
import { formatDuration } from '../core/duration.ts';
import { Failure, usageError } from '../core/failure.ts';
import { type Column, grid, pairs } from '../output/grid.ts';
import { JOB_STATES } from '../../common/recipes/queue.ts';
import { oneLine } from '../../common/control-characters.ts';
import { jsonBytes, pluralize } from '../output/text.ts';
import { doneView, listView, rawLines } from '../output/view.ts';
import type { Command } from './command.ts';
import { listCommand, namedCommand, truncationNote } from './recipes.ts';

const STATS = ['ready', 'delayed', 'active', 'dead', 'consumers'] as const;
const DEFAULT_LIMIT = 100;
const PAYLOAD_COLUMN_LENGTH = 60;

export const list: Command = listCommand(queues, [
  ...STATS.map((stat) => ({ title: stat.toUpperCase(), of: ({ stats }: QueueInfo) => stats[stat] })),
  { title: 'SCHEDULES', of: ({ schedules }) => schedules },
]);

/** An optional column is omitted if all its cells are empty. */
type QueueColumn<Row> = Column<Row> & { readonly isOptional?: true };

const optional = <Row>(title: string, of: Column<Row>['of']): QueueColumn<Row> => ({ title, of, isOptional: true });

const consumerColumns: readonly Column<QueueConsumer>[] = [
  { title: 'CONSUMER', of: ({ name }) => name },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'CONCURRENCY', of: ({ concurrency }) => concurrency },
];

const idOf = ({ id }: JobInfo): string => id ?? '(not a job)';
const ageOf = ({ ageMs }: JobInfo): string | undefined => (ageMs === undefined ? undefined : formatDuration(ageMs));
const payloadColumn: Column<JobInfo> = { title: 'PAYLOAD', of: (one) => payloadText(one, PAYLOAD_COLUMN_LENGTH) };
const groupColumn = optional<JobInfo>('GROUP', (job) => job.group);
const aheadNote = (job: JobInfo): string | undefined => job.isClaimedAhead && 'claimed ahead: may not have started';
const jobJson = (one: JobInfo): object => ({ ...one, payload: jsonBytes(one.payload) });
const groupJson = (one: GroupInfo): object => ({ ...one, head: one.head && jobJson(one.head) });

const activeColumns: readonly Column<JobInfo>[] = [
  { title: 'ACTIVE JOB', of: idOf },
  groupColumn,
  { title: 'AGE', of: ageOf },
  { title: 'CONSUMER', of: ({ consumer, reason }) => consumer ?? reason },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'ATTEMPT', of: ({ attempt }) => attempt },
  { title: 'TOKEN', of: ({ token }) => token },
  optional('NOTE', aheadNote),
  payloadColumn,
];

const waitingColumns: readonly Column<JobInfo>[] = [
  { title: 'WAITING JOB', of: idOf },
  groupColumn,
  { title: 'AGE', of: ageOf },
  { title: 'REASON', of: ({ reason }) => reason },
  { title: 'DUE', of: ({ dueAt }) => dueAt },
  payloadColumn,
];

const errorColumns: readonly Column<ErrorGroup>[] = [
  { title: 'DEAD LETTERS', of: ({ count }) => count },
  { title: 'ERROR', of: ({ error }) => error },
];

const blockedColumns: readonly Column<GroupInfo>[] = [
  { title: 'BLOCKED GROUP', of: ({ name }) => name },
  { title: 'WAITING', of: ({ waiting }) => waiting },
  { title: 'JOB', of: ({ head }) => head && idOf(head) },
  { title: 'AGE', of: ({ head }) => head && ageOf(head) },
  optional('NEXT ATTEMPT', ({ head }) => (head?.state === 'dead' ? undefined : (head?.dueAt ?? head?.state))),
  { title: 'ERROR', of: ({ head }) => head?.lastError ?? head?.reason },
];

const deepestColumns: readonly Column<GroupInfo>[] = [
  { title: 'DEEPEST GROUP', of: ({ name }) => name },
  { title: 'WAITING', of: ({ waiting }) => waiting },
  optional('HEAD', ({ head }) => head && `${idOf(head)}: ${head.reason}`),
];

function gridOf<Row>(columns: readonly QueueColumn<Row>[], rows: readonly Row[]): readonly string[] {
  const shown = columns.filter(({ isOptional, of }) => !isOptional || rows.some((row) => of(row) !== undefined));
  return rows.length === 0 ? [] : [grid(shown, rows)];
}

function jobFacts(job: JobInfo): string {
  return pairs([
    ['id', idOf(job)],
    ['state', job.state],
    ['group', job.group],
    ['age', ageOf(job)],
    ['attempt', job.attempt?.toString()],
    ['consumer', job.consumer],
    ['lease', job.lease],
    [job.state === 'dead' ? 'error' : 'reason', job.reason],
    ['last error', job.lastError],
    ['note', job.blocksGroup ? 'blocks its group' : aheadNote(job)],
    ['due', job.dueAt],
    ['rerun', job.hasRerun ? 'pending' : undefined],
    ['payload', payloadText(job)],
  ]);
}

export const show: Command = namedCommand(queues, async (info, scope, { output }) => {
  const { next: _, ...details } = await readQueueDetails(scope, info);
  const { name, stats, globalConcurrency, groups, consumers, activeJobs, waitingJobs, errors, reruns } = details;
  const grouped = errors.reduce((sum, { count }) => sum + count, 0);
  if (grouped > 0 && grouped < stats.dead)
    output.note(`the errors are those of ${grouped} of ${stats.dead} dead letters`);
  if (groups.gap !== undefined) output.note(groups.gap);
  if (groups.blocked.length < groups.blockedCount)
    output.note(`showing the deepest ${groups.blocked.length} of ${groups.blockedCount} blocked groups`);
  const parts = [
    pairs([
      ['name', name],
      ...STATS.map((stat) => [stat, `${stats[stat]}`] as const),
      ['schedules', info.schedules === 0 ? undefined : `${info.schedules}`],
      ['limit', globalConcurrency === undefined ? undefined : `${globalConcurrency} (globalConcurrency)`],
      ['groups', groups.count === 0 ? undefined : `${groups.count} (${groups.blockedCount} blocked)`],
    ]),
    ...gridOf(blockedColumns, groups.blocked),
    ...gridOf(deepestColumns, groups.deepest),
    ...gridOf(activeColumns, activeJobs),
    ...gridOf(errorColumns, errors),
    ...gridOf(waitingColumns, waitingJobs),
    ...gridOf([{ title: 'PENDING RERUN', of: (id: string) => id }], reruns),
    ...gridOf(consumerColumns, consumers),
  ];
  return {
    json: {
      ...details,
      groups: { ...groups, blocked: groups.blocked.map(groupJson), deepest: groups.deepest.map(groupJson) },
      activeJobs: activeJobs.map(jobJson),
      waitingJobs: waitingJobs.map(jobJson),
    },
    text: () => parts.join('\n\n'),
    raw: () => rawLines(STATS.map((stat) => `${stat} ${stats[stat]}`)),
    note: truncationNote(details),
  };
});

export const group: Command = namedCommand(queues, async (queue, scope, { args: [, name = ''] }) => {
  const details = await readGroup(await readJobSource(scope, queue.name), name);
  if (details === undefined) throw noSuchGroup(queue.name, name);
  const { stats, head, waitingJobs } = details;
  const counts = JOB_STATES.map((stat) => [stat, `${stats[stat]}`] as const);
  const parts = [
    pairs([['group', name], ...counts]),
    ...(head === undefined ? [] : [`HEAD\n${jobFacts(head)}`]),
    ...gridOf(
      waitingColumns.filter((column) => column !== groupColumn),
      waitingJobs,
    ),
  ];
  return {
    json: { name, stats, head: head && jobJson(head), waitingJobs: waitingJobs.map(jobJson) },
    text: () => parts.join('\n\n'),
    raw: () => rawLines(counts.map((count) => count.join(' '))),
  };
});

function noSuchGroup(queue: string, name: string): Failure {
  return new Failure('notFound', `the queue ${JSON.stringify(queue)} has no job in the group ${JSON.stringify(name)}`);
}

export const find: Command = namedCommand(queues, async ({ name }, scope, { args: [, id = ''], opts }) => {
  const wanted = opts.text('group');
  const { job, gap } = await findJob(await readJobSource(scope, name), id, wanted);
  if (job === undefined) {
    const ofGroup = wanted === undefined ? '' : ` of the group ${JSON.stringify(wanted)}`;
    const missing = `no job ${JSON.stringify(id)}${ofGroup} was found in the queue ${JSON.stringify(name)}`;
    throw gap === undefined ? new Failure('notFound', missing) : new Failure('failed', `${missing}, but ${gap}`);
  }
  return doneView(jobFacts(job), jobJson(job), job.state);
});

export const dead: Command = namedCommand(queues, async ({ name, stats }, scope, { opts, output }) => {
  const limit = opts.number('limit', 1) ?? DEFAULT_LIMIT;
  const rows = await readDeadLetters(scope, name, limit);
  if (stats.dead > limit) output.note(`showing ${limit} of ${stats.dead} dead letters: increase --limit to see more`);
  return listView({
    rows,
    columns: [
      { title: 'ID', of: ({ id }) => id },
      ...(rows.some((row) => row.group !== undefined) ? [{ title: 'GROUP', of: (row: DeadLetter) => row.group }] : []),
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
    let done = '0 jobs';
    const onProgress = (count: number): void => {
      output.progress(`${verb} ${(done = pluralize(count, 'job'))}`);
      if (id === undefined) signal.throwIfAborted();
    };
    const repaired = repairDeadLetters(scope, name, repair, { id, error: opts.text('error') }, onProgress);
    const { count, skipped } = await repaired.catch((error: unknown) => {
      if (id === undefined) output.note(`${verb} at least ${done}`);
      throw error;
    });
    if (id !== undefined && count === 0) {
      throw new Failure(
        'notFound',
        `the queue ${JSON.stringify(name)} has no ${REPAIRABLE[repair]} ${JSON.stringify(id)}`,
      );
    }
    const rest = skipped === 0 ? '' : `, and skipped ${skipped} that changed meanwhile or that another program wrote`;
    return doneView(
      oneLine(`${verb} ${pluralize(count, 'job')} of ${name}${rest}`),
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

export const emptyGroup: Command = namedCommand(queues, async (queue, scope, { args: [, name = ''] }) => {
  const jobs = await cancelGroup(scope, queue.name, name);
  if (jobs === 0) throw noSuchGroup(queue.name, name);
  const text = `canceled ${pluralize(jobs, 'job')} of the group ${JSON.stringify(name)} of ${queue.name}`;
  return doneView(oneLine(text), { group: name, canceled: jobs }, `${jobs}`);
});

export const remove: Command = namedCommand(queues, async ({ name, stats }, scope) => {
  await removeQueue(scope, name);
  const jobs = countJobs(stats);
  return doneView(oneLine(`removed the queue ${name} with ${pluralize(jobs, 'job')}`), { removed: name, jobs });
});
