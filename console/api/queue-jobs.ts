/** The screens of one job and of one group of a work queue, and the cells that show a job. */
import {
  escapeMultiline,
  findJob,
  jobIdOfKey,
  type JobInfo,
  oneLine,
  payloadText,
  type QueueInfo,
  queueKeys,
  readGroup,
  readJobSource,
  type Scope,
} from '../../ctl/inspect/index.ts';
import type { Block, Cell, Screen } from '../protocol.ts';
import { buttons, code, duration, facts, LIST_REFRESH_MS, notice, pageLinks, state, table } from './blocks.ts';
import { cancelGroupAction, jobActions } from './queue-actions.ts';
import type { Request } from './request.ts';
import { keyUnder } from './search.ts';
import { problems } from './work.ts';

const PAYLOAD_CELL_LENGTH = 120;
/** Each refresh lists the groups, so a queue with many of them is refreshed less often. */
export const MANY_GROUPS = { count: 1_000, refreshMs: 15_000 } as const;
/** If the member has no memory for an index of the queue, each refresh of a search reads the queue's jobs again. */
const SEARCH_REFRESH_MS = { perJob: 2, max: 60_000 } as const;

export async function jobScreen(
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
  const inGroup = group === undefined ? undefined : await findJob(source, id, group);
  const { job, gap } = inGroup?.job === undefined ? await findJob(source, id) : inGroup;
  if (job === undefined) return { refreshMs, blocks: [notFound(id, gap)] };
  const isElsewhere = group !== undefined && job.group !== group;
  const notices = isElsewhere ? [notice('neutral', `The job is not in the group ${JSON.stringify(group)}.`)] : [];
  return { refreshMs, blocks: [...notices, ...jobBlocks(request, job)] };
}

export async function groupScreen(
  request: Request,
  scope: Scope,
  { name, revision }: { readonly name: string; readonly revision: number },
  group: string,
): Promise<Pick<Screen, 'blocks' | 'actions' | 'refreshMs'>> {
  const source = await readJobSource(scope, name);
  const details = await readGroup(source, group, request.number('waiting', 0));
  if (details === undefined)
    return { blocks: [notice('neutral', 'The group has no jobs.', 'A group exists only while it has a job.')] };
  const { stats, head, waitingJobs, next } = details;
  const { ready, delayed, active, dead } = stats;
  const jobs = head === undefined ? waitingJobs : [head, ...waitingJobs];
  const jobTable = table({
    title: 'The head and the next jobs',
    rows: jobs,
    pages: pageLinks(request, next, 'waiting'),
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
    actions: [cancelGroupAction(request, revision, group)],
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

/** With its group, a job is found even behind many waiting jobs of other groups. */
export function jobLink(request: Request, id: string | undefined, group?: string): Cell {
  if (id === undefined) return 'not a job';
  return code(
    id,
    request.to('queue', { name: request.text('name'), search: id, ...(group !== undefined && { group }) }),
  );
}

export function groupLink(request: Request, group: string | undefined): Cell | undefined {
  if (group === undefined) return undefined;
  return code(oneLine(group), request.to('queue', { name: request.text('name'), group }));
}

type Grouped = { readonly group?: string | undefined };

/** Returns no column if no row has a group. */
export function groupColumn(
  request: Request,
  rows: readonly Grouped[],
): Record<string, (row: Grouped) => Cell | undefined> {
  return rows.some(({ group }) => group !== undefined) ? { Group: ({ group }) => groupLink(request, group) } : {};
}

export function stateCell(job: JobInfo): Cell {
  if (job.blocksGroup) return state('warning', `${job.state}, and blocks its group`);
  return job.isClaimedAhead ? 'claimed ahead: may not have started' : job.state;
}

export const payloadCell = (job: JobInfo): Cell => code(payloadText(job, PAYLOAD_CELL_LENGTH));
export const dueCell = ({ dueAt }: JobInfo): Cell | undefined =>
  dueAt === undefined ? undefined : { at: Date.parse(dueAt) };
export const rerunCell = ({ hasRerun }: JobInfo): Cell | undefined => (hasRerun ? 'pending' : undefined);

export function consumerCell({ consumer, lease, reason }: JobInfo): Cell | undefined {
  if (lease === undefined) return undefined;
  return reason === undefined ? code(consumer ?? lease, { screen: 'lease', lease }) : state('warning', reason);
}
