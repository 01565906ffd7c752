/** The screen of one work queue or of one of its groups, and the actions on their jobs. */
import {
  cancelGroup,
  type DeadLetterRepair,
  escapeMultiline,
  Failure,
  findJob,
  type GroupInfo,
  jobIdOfKey,
  type JobInfo,
  oneLine,
  payloadText,
  pluralize,
  type QueueDetails,
  type QueueInfo,
  queueKeys,
  queueOf,
  queues,
  readDeadLetters,
  readGroup,
  readJobSource,
  readQueueDetails,
  REPAIRABLE,
  repairDeadLetters,
  type Scope,
  withRecipe,
} from '../../ctl/inspect/index.ts';
import type { Action, Block, Cell, Screen } from '../protocol.ts';
import {
  buttons,
  code,
  duration,
  facts,
  LIST_REFRESH_MS,
  notice,
  PAGE_ROWS,
  paged,
  pageLinks,
  state,
  table,
} from './blocks.ts';
import { scheduleScreen, schedulesLink } from './queue-schedules.ts';
import type { Act, Request, View } from './request.ts';
import { keyUnder } from './search.ts';
import { leaseLink, problems, truncation } from './work.ts';

/** The most dead letters that one action retries or discards, so that it ends within the time limit of a request. */
const REPAIRS_MAX = 500;
const PAYLOAD_CELL_LENGTH = 120;
/** Each refresh lists the groups, so a queue with many of them is refreshed less often. */
const MANY_GROUPS = { count: 1_000, refreshMs: 15_000 } as const;
/** If the member has no memory for an index of the queue, each refresh of a search reads the queue's jobs again. */
const SEARCH_REFRESH_MS = { perJob: 2, max: 60_000 } as const;

export const queue: View = (request) =>
  withRecipe(request.cluster, queues, request.required('name'), async (info, scope) => {
    if (request.text('view') === 'schedules') return scheduleScreen(request, scope, info);
    const screen = {
      title: request.text('name'),
      parents: [{ text: 'Queues', to: request.to('queues') }],
      filters: [
        { name: 'search', label: 'Job ID' },
        { name: 'group', label: 'Group' },
      ],
    };
    const group = request.text('group') || undefined;
    if (request.text('search') !== '') return { ...screen, ...(await jobScreen(request, scope, info, group)) };
    if (group !== undefined) return { ...screen, ...(await groupScreen(request, scope, info.name, group)) };
    const { ready, delayed, active, dead, consumers } = info.stats;
    const from = request.number('from', 0);
    const [details, letters] = await Promise.all([
      readQueueDetails(scope, info),
      readDeadLetters(scope, info.name, PAGE_ROWS, from),
    ]);
    const { groups } = details;
    const deadLetters = table({
      title: 'Dead letters',
      rows: letters,
      id: (letter) => letter.id,
      pages: pageLinks(request, from + PAGE_ROWS < dead ? from + PAGE_ROWS : undefined),
      empty: 'No job has used up its attempts.',
      columns: {
        Job: (letter) => jobLink(request, letter.id),
        ...groupColumn(request, letters),
        Attempts: ({ attempts }) => attempts,
        Error: ({ error }) => error,
        Actions: (letter) => buttons(...jobActions(request, { ...letter, state: 'dead' })),
      },
    });
    return {
      ...screen,
      ...(groups.count > MANY_GROUPS.count && { refreshMs: MANY_GROUPS.refreshMs }),
      actions: queueActions(request, dead, groups.blockedCount),
      blocks: [
        facts({
          Active: active,
          Ready: ready,
          Delayed: delayed,
          'Dead letters': problems(dead),
          Consumers: consumers === 0 && ready + active > 0 ? state('warning', 'none') : consumers,
          ...(info.schedules > 0 && { Schedules: schedulesLink(request, request.text('name'), info.schedules) }),
          'Limit (globalConcurrency)': details.globalConcurrency,
          ...(groups.count > 0 && { Groups: groups.count, 'Blocked groups': problems(groups.blockedCount) }),
        }),
        ...groupTables(request, details),
        activeTable(request, details),
        ...errorTables(request, details),
        waitingTable(request, details),
        ...rerunTables(request, details),
        consumerTable(request, details),
        deadLetters,
        ...truncation(details),
      ],
    };
  });

async function jobScreen(
  request: Request,
  scope: Scope,
  { name, stats }: QueueInfo,
  group: string | undefined,
): Promise<Pick<Screen, 'blocks' | 'refreshMs'>> {
  const costMs = (stats.ready + stats.delayed + stats.active) * SEARCH_REFRESH_MS.perJob;
  const refreshMs = Math.min(Math.max(LIST_REFRESH_MS, costMs), SEARCH_REFRESH_MS.max);
  const source = await readJobSource(scope, name);
  const search = request.text('search');
  const key = keyUnder(search, scope.namespace, queueKeys(name).prefix);
  const id = key === undefined ? search : await jobIdOfKey(source, key);
  if (id === undefined)
    return { refreshMs, blocks: [notice('neutral', 'No job has this key.', "A job's key changes with its state.")] };
  const { job, gap } = await findJob(source, id, group);
  return { refreshMs, blocks: job === undefined ? [notFound(id, gap)] : jobBlocks(request, job) };
}

async function groupScreen(
  request: Request,
  scope: Scope,
  name: string,
  group: string,
): Promise<Pick<Screen, 'blocks' | 'actions' | 'refreshMs'>> {
  const source = await readJobSource(scope, name);
  const { stats, head, waitingJobs } = await readGroup(source, group);
  const { ready, delayed, active, dead } = stats;
  const jobs = head === undefined ? waitingJobs : [head, ...waitingJobs];
  const jobTable = table({
    title: 'The head and the next jobs',
    rows: jobs,
    id: ({ token, id }) => `${token} ${id}`,
    empty: 'The group has only jobs with a delay, or skipped dead letters.',
    columns: {
      Job: (job) => jobLink(request, job.id, group),
      State: stateCell,
      Age: ({ ageMs }) => duration(ageMs),
      Reason: ({ reason, lastError }) => lastError ?? reason,
      Payload: payloadCell,
      Actions: (job) => buttons(...jobActions(request, job)),
    },
  });
  return {
    ...(source.groupCount > MANY_GROUPS.count && { refreshMs: MANY_GROUPS.refreshMs }),
    actions: [cancelGroupAction(request, group)],
    blocks: [
      facts({
        Group: code(oneLine(group)),
        Active: active,
        Ready: ready,
        Delayed: delayed,
        'Dead letters': problems(dead),
      }),
      jobTable,
    ],
  };
}

/** With its group, a job is found even behind many waiting jobs of other groups. */
function jobLink(request: Request, id: string | undefined, group?: string): Cell {
  if (id === undefined) return 'not a job';
  return code(
    id,
    request.to('queue', { name: request.text('name'), search: id, ...(group !== undefined && { group }) }),
  );
}

function groupLink(request: Request, group: string | undefined): Cell | undefined {
  if (group === undefined) return undefined;
  return code(oneLine(group), request.to('queue', { name: request.text('name'), group }));
}

type Grouped = { readonly group?: string | undefined };

/** Returns no column if no row has a group. */
function groupColumn(request: Request, rows: readonly Grouped[]): Record<string, (row: Grouped) => Cell | undefined> {
  return rows.some(({ group }) => group !== undefined) ? { Group: ({ group }) => groupLink(request, group) } : {};
}

function stateCell(job: JobInfo): Cell {
  if (job.blocksGroup) return state('warning', `${job.state}, and blocks its group`);
  return job.isClaimedAhead ? 'claimed ahead: may not have started' : job.state;
}

const payloadCell = (job: JobInfo): Cell => code(payloadText(job, PAYLOAD_CELL_LENGTH));
const dueCell = ({ dueAt }: JobInfo): Cell | undefined => (dueAt === undefined ? undefined : { at: Date.parse(dueAt) });
const rerunCell = ({ hasRerun }: JobInfo): Cell | undefined => (hasRerun ? 'pending' : undefined);
const firstOf = (shown: number, all: number): string => (shown < all ? `: the first ${shown} of ${all}` : '');

function consumerCell({ consumer, lease, reason }: JobInfo): Cell | undefined {
  if (lease === undefined) return undefined;
  return reason === undefined ? code(consumer ?? lease, { screen: 'lease', lease }) : state('warning', reason);
}

function notFound(id: string, gap: string | undefined): Block {
  const detail = gap === undefined ? 'A job is deleted when it completes.' : `The job may exist: ${gap}.`;
  return notice('neutral', `No job with the ID ${JSON.stringify(id)} was found.`, detail);
}

function jobBlocks(request: Request, job: JobInfo): readonly Block[] {
  const actions = jobActions(request, job);
  return [
    facts({
      Job: code(job.id ?? ''),
      State: stateCell(job),
      Group: groupLink(request, job.group),
      Age: duration(job.ageMs),
      Attempt: job.attempt,
      Consumer: consumerCell(job),
      [job.state === 'dead' ? 'Error' : 'Reason']: job.state === 'active' ? undefined : job.reason,
      'Last error': job.lastError,
      Due: dueCell(job),
      Rerun: rerunCell(job),
      Actions: actions.length === 0 ? undefined : buttons(...actions),
    }),
    { kind: 'value', content: escapeMultiline(payloadText(job)) },
  ];
}

function groupTables(request: Request, { groups }: QueueDetails): readonly Block[] {
  const shared = {
    Group: ({ name }: GroupInfo) => groupLink(request, name),
    Waiting: ({ waiting }: GroupInfo) => waiting,
  };
  const blocked = table({
    title: `Blocked groups${firstOf(groups.blocked.length, groups.blockedCount)}`,
    rows: groups.blocked,
    id: ({ name }) => name,
    empty: 'No group is blocked.',
    columns: {
      ...shared,
      Job: ({ head }) => head && jobLink(request, head.id, head.group),
      Age: ({ head }) => duration(head?.ageMs),
      'Next attempt': ({ head }) => head && (head.state === 'dead' ? 'none' : (dueCell(head) ?? head.state)),
      Error: ({ head }) => head?.lastError ?? head?.reason,
      Actions: ({ name, head }) =>
        buttons(...(head ? jobActions(request, head) : []), cancelGroupAction(request, name)),
    },
  });
  const deepest = table({
    title: 'Deepest groups',
    rows: groups.deepest,
    id: ({ name }) => name,
    empty: 'No job waits for its group.',
    columns: {
      ...shared,
      Head: ({ head }) => head?.reason ?? 'active or ready',
      Actions: ({ name }) => buttons(cancelGroupAction(request, name)),
    },
  });
  return [
    ...(groups.blocked.length === 0 ? [] : [blocked]),
    ...(groups.deepest.length === 0 ? [] : [deepest]),
    ...(groups.gap === undefined ? [] : [notice('neutral', `Groups may be missing: ${groups.gap}.`)]),
  ];
}

function activeTable(request: Request, { activeJobs, stats }: QueueDetails): Block {
  return table({
    title: `Active jobs${firstOf(activeJobs.length, stats.active)}`,
    ...paged(request, activeJobs, 'jobs'),
    id: ({ token, id }) => `${token} ${id}`,
    empty: 'No job is running.',
    columns: {
      Job: ({ id }) => jobLink(request, id),
      ...groupColumn(request, activeJobs),
      ...(activeJobs.some(({ isClaimedAhead }) => isClaimedAhead) && { State: stateCell }),
      Age: ({ ageMs }) => duration(ageMs),
      Consumer: consumerCell,
      Attempt: ({ attempt }) => attempt,
      Token: ({ token }) => token,
      Rerun: rerunCell,
      Payload: payloadCell,
      Actions: (job) => buttons(...jobActions(request, job)),
    },
  });
}

function waitingTable(request: Request, { waitingJobs, stats }: QueueDetails): Block {
  return table({
    title: `Waiting jobs${firstOf(waitingJobs.length, stats.ready + stats.delayed)}`,
    rows: waitingJobs,
    id: ({ token, id }) => `${token} ${id}`,
    empty: 'No job is waiting.',
    columns: {
      Job: ({ id, group }) => jobLink(request, id, group),
      ...groupColumn(request, waitingJobs),
      Age: ({ ageMs }) => duration(ageMs),
      Reason: ({ reason }) => reason,
      Due: dueCell,
      Rerun: rerunCell,
      Payload: payloadCell,
    },
  });
}

function errorTables(request: Request, { errors, stats }: QueueDetails): readonly Block[] {
  const grouped = errors.reduce((sum, { count }) => sum + count, 0);
  const groups = table({
    title: `Dead letters by error${firstOf(grouped, stats.dead)}`,
    ...paged(request, errors, 'errors'),
    id: ({ error }) => error,
    empty: 'This page has no errors.',
    columns: {
      Error: ({ error }) => error,
      Jobs: ({ count }) => count,
      Actions: ({ error, count }) => buttons(...bulkActions(request, grouped < stats.dead ? undefined : count, error)),
    },
  });
  return errors.length === 0 ? [] : [groups];
}

function rerunTables(request: Request, { reruns }: QueueDetails): readonly Block[] {
  const ids = table({
    title: 'Pending reruns',
    ...paged(request, reruns, 'reruns'),
    id: (id) => id,
    empty: 'This page has no reruns.',
    columns: { 'Runs after the job': (id) => jobLink(request, id) },
  });
  return reruns.length === 0 ? [] : [ids];
}

function consumerTable(request: Request, { consumers }: QueueDetails): Block {
  return table({
    title: 'Consumers',
    ...paged(request, consumers, 'consumers'),
    id: ({ lease }) => lease,
    empty: 'The queue has no consumer.',
    columns: {
      Consumer: ({ name = '' }) => code(name),
      State: ({ isStopping }) => (isStopping ? 'stopping' : 'running'),
      Concurrency: ({ concurrency }) => concurrency,
      Lease: ({ lease }) => leaseLink(lease),
    },
  });
}

function argsOf(request: Request, more: Action['args']): Action['args'] {
  return { name: request.text('name'), namespace: request.cluster.namespace, ...more };
}

function jobActions(
  request: Request,
  job: Pick<JobInfo, 'id' | 'state'> & Partial<Pick<JobInfo, 'blocksGroup' | 'group'>>,
): readonly Action[] {
  if (job.id === undefined) return [];
  const action = (name: string, label: string, consequence: string): Action => ({
    name,
    label,
    consequence,
    question: `${label} the job ${job.id}?`,
    args: argsOf(request, { job: job.id ?? '' }),
  });
  const ifBlocking = (effect: string): string => (job.group === undefined ? '' : ` If it blocks its group, ${effect}.`);
  const released = 'The attempt is fenced and does not count. The job returns to the front of the queue.';
  const retried = `The job goes to the end of the queue, with all its attempts restored.${ifBlocking("it runs before the group's other jobs")}`;
  const discarded = `The job and its payload are deleted.${ifBlocking('the group continues without it')}`;
  const hasFailed = job.state === 'dead' || job.blocksGroup === true;
  const isResting = job.state === 'dead' || job.state === 'delayed';
  return [
    ...(job.state === 'active' ? [action('release-job', 'Release', released)] : []),
    ...(hasFailed && isResting ? [action('retry-dead-letter', 'Retry', retried)] : []),
    ...(hasFailed ? [action('discard-dead-letter', 'Discard', discarded)] : []),
  ];
}

function cancelGroupAction(request: Request, group: string): Action {
  return {
    name: 'cancel-group',
    label: 'Empty group',
    args: argsOf(request, { group }),
    question: `Delete all jobs of the group ${oneLine(JSON.stringify(group))}?`,
    consequence: 'The jobs and dead letters of the group are deleted, and a running attempt is fenced.',
    typed: request.text('name'),
  };
}

function queueActions(request: Request, dead: number, blockedGroups: number): readonly Action[] {
  if (dead > 0) return bulkActions(request, dead);
  return blockedGroups > 0 ? [retryAllAction(request, 'the jobs that block a group', blockedGroups)] : [];
}

/** Returns the actions on all dead letters, or on those with one `error`. `count` is undefined if it is unknown. */
function bulkActions(request: Request, count: number | undefined, error?: string): readonly Action[] {
  const letters = count === undefined ? 'the dead letters' : pluralize(count, 'dead letter');
  const which = error === undefined ? letters : `${letters} with this error`;
  return [
    retryAllAction(request, which, count, error),
    {
      name: 'discard-dead-letters',
      label: 'Discard all',
      args: argsOf(request, error === undefined ? {} : { error }),
      question: `Discard ${which}?`,
      consequence: `The jobs and their payloads are deleted.${limitNote(count)}`,
      typed: request.text('name'),
    },
  ];
}

function retryAllAction(request: Request, which: string, count: number | undefined, error?: string): Action {
  return {
    name: 'retry-dead-letters',
    label: 'Retry all',
    args: argsOf(request, error === undefined ? {} : { error }),
    question: `Retry ${which}?`,
    consequence: `The jobs go to the end of the queue, with all their attempts restored. This includes failing jobs that block a group.${limitNote(count)}`,
  };
}

function limitNote(count = Infinity): string {
  return count > REPAIRS_MAX ? ` One action handles at most ${REPAIRS_MAX}.` : '';
}

function repairOne(repair: DeadLetterRepair, outcome: string): Act {
  return (request) =>
    withRecipe(request.cluster, queues, request.required('name'), async ({ name }, scope) => {
      const id = request.required('job');
      const { count } = await repairDeadLetters(scope, name, repair, { id });
      if (count === 0) throw new Failure('notFound', `the queue has no ${REPAIRABLE[repair]} ${JSON.stringify(id)}`);
      return { done: `The job ${id} ${outcome}.` };
    });
}

function repairAll(repair: DeadLetterRepair, verb: string): Act {
  return (request) =>
    withRecipe(request.cluster, queues, request.required('name'), async ({ name }, scope) => {
      const selection = { error: request.params['error'], limit: REPAIRS_MAX };
      const { count, skipped } = await repairDeadLetters(scope, name, repair, selection);
      const rest = count + skipped < REPAIRS_MAX ? '' : ' That is the limit of one action: repeat it for the rest.';
      return { done: `${verb} ${pluralize(count, 'job')}.${rest}` };
    });
}

const releaseJob: Act = (request) =>
  withRecipe(request.cluster, queues, request.required('name'), async ({ name }, scope) => {
    const id = request.required('job');
    if (!(await (await queueOf(scope, name)).release(id)))
      throw new Failure('notFound', `the queue has no active job ${JSON.stringify(id)}`);
    return { done: `The job ${id} was released.` };
  });

const emptyGroup: Act = (request) =>
  withRecipe(request.cluster, queues, request.required('name'), async ({ name }, scope) => {
    const count = await cancelGroup(scope, name, request.required('group'));
    return { done: `Deleted ${pluralize(count, 'job')}.`, to: request.to('queue', { name: request.text('name') }) };
  });

export const QUEUE_ACTIONS: readonly (readonly [name: string, act: Act])[] = [
  ['retry-dead-letter', repairOne('retryDeadLetter', 'was returned to the queue')],
  ['discard-dead-letter', repairOne('deleteDeadLetter', 'was discarded')],
  ['retry-dead-letters', repairAll('retryDeadLetter', 'Retried')],
  ['discard-dead-letters', repairAll('deleteDeadLetter', 'Discarded')],
  ['release-job', releaseJob],
  ['cancel-group', emptyGroup],
];
