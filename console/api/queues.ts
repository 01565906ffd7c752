/** The screen of one work queue. */
import {
  type GroupInfo,
  pageStart,
  type QueueDetails,
  queuesWithRevision,
  readDeadLetters,
  readQueueDetails,
  withRecipe,
} from '../../ctl/inspect/index.ts';
import type { Block } from '../protocol.ts';
import { buttons, code, duration, facts, notice, PAGE_ROWS, paged, pageLinks, state, table } from './blocks.ts';
import { bulkActions, cancelGroupAction, jobActions, queueActions } from './queue-actions.ts';
import {
  consumerCell,
  dueCell,
  groupColumn,
  groupLink,
  groupScreen,
  jobLink,
  jobScreen,
  MANY_GROUPS,
  payloadCell,
  rerunCell,
  stateCell,
} from './queue-jobs.ts';
import { scheduleScreen, schedulesLink } from './queue-schedules.ts';
import type { Request, View } from './request.ts';
import { leaseLink, problems, truncation } from './work.ts';

export const queue: View = (request) =>
  withRecipe(request.cluster, queuesWithRevision, request.required('name'), async (info, scope) => {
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
    const parents = [...screen.parents, code(screen.title, request.to('queue', { name: screen.title }))];
    if (request.text('search') !== '') return { ...screen, parents, ...(await jobScreen(request, scope, info, group)) };
    if (group !== undefined) return { ...screen, parents, ...(await groupScreen(request, scope, info, group)) };
    const { revision, stats } = info;
    const { ready, delayed, active, dead, consumers } = stats;
    const from = pageStart(request.number('from', 0), dead, PAGE_ROWS);
    const offsets = Object.fromEntries(
      ['blocked', 'deepest', 'active', 'waiting'].map((list) => [list, request.number(list, 0)]),
    );
    const [details, letters] = await Promise.all([
      readQueueDetails(scope, info, offsets),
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
      actions: queueActions(request, revision, dead, groups.blockedCount),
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
        ...groupTables(request, details, revision),
        activeTable(request, details),
        ...errorTables(request, details, revision),
        waitingTable(request, details),
        ...rerunTables(request, details),
        consumerTable(request, details),
        deadLetters,
        ...truncation({ isTruncated: details.isTruncated && details.next.active === undefined }),
      ],
    };
  });

function groupTables(request: Request, { groups, next }: QueueDetails, revision: number): readonly Block[] {
  const shared = {
    Group: ({ name }: GroupInfo) => groupLink(request, name),
    Waiting: ({ waiting }: GroupInfo) => waiting,
  };
  const blocked = table({
    title: 'Blocked groups',
    rows: groups.blocked,
    pages: pageLinks(request, next.blocked, 'blocked'),
    id: ({ name }) => name,
    empty: 'No group is blocked.',
    columns: {
      ...shared,
      Job: ({ head }) => head && jobLink(request, head.id, head.group),
      Age: ({ head }) => duration(head?.ageMs),
      'Next attempt': ({ head }) => head && (head.state === 'dead' ? 'none' : (dueCell(head) ?? head.state)),
      Error: ({ head }) => head?.lastError ?? head?.reason,
      Actions: ({ name, head }) =>
        buttons(...(head ? jobActions(request, head) : []), cancelGroupAction(request, revision, name)),
    },
  });
  const deepest = table({
    title: 'Deepest groups',
    rows: groups.deepest,
    pages: pageLinks(request, next.deepest, 'deepest'),
    id: ({ name }) => name,
    empty: 'No job waits for its group.',
    columns: {
      ...shared,
      Head: ({ head }) => head?.reason ?? 'active or ready',
      Actions: ({ name }) => buttons(cancelGroupAction(request, revision, name)),
    },
  });
  return [
    ...(groups.blocked.length === 0 ? [] : [blocked]),
    ...(groups.deepest.length === 0 ? [] : [deepest]),
    ...(groups.gap === undefined ? [] : [notice('neutral', `Groups may be missing: ${groups.gap}.`)]),
  ];
}

function activeTable(request: Request, { activeJobs, next }: QueueDetails): Block {
  return table({
    title: 'Active jobs',
    rows: activeJobs,
    pages: pageLinks(request, next.active, 'active'),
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

function waitingTable(request: Request, { waitingJobs, next }: QueueDetails): Block {
  return table({
    title: 'Waiting jobs',
    rows: waitingJobs,
    pages: pageLinks(request, next.waiting, 'waiting'),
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

function errorTables(request: Request, { errors, stats }: QueueDetails, revision: number): readonly Block[] {
  const grouped = errors.reduce((sum, { count }) => sum + count, 0);
  const isPartial = grouped < stats.dead;
  const groups = table({
    title: `Dead letters by error${isPartial ? `: the first ${grouped} of ${stats.dead}` : ''}`,
    ...paged(request, errors, 'errors'),
    id: ({ error }) => error,
    empty: 'This page has no errors.',
    columns: {
      Error: ({ error }) => error,
      Jobs: ({ count }) => count,
      Actions: ({ error, count }) =>
        buttons(...bulkActions(request, { revision, error, count: isPartial ? undefined : count })),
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
