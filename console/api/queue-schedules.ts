/** The screen of a work queue's schedules, and the actions on them. */
import {
  oneLine,
  type QueueInfo,
  type QueueScheduleInfo,
  queueKeys,
  queues,
  readQueueSchedules,
  removeQueueSchedule,
  type Scope,
  timingText,
  triggerQueueSchedule,
  withRecipe,
} from '../../ctl/inspect/index.ts';
import type { Action, Cell, Screen } from '../protocol.ts';
import { buttons, code, LIST_REFRESH_MS, notice, PAGE_ROWS, pageLinks, state, table } from './blocks.ts';
import type { Act, Request } from './request.ts';
import { nextRun } from './schedules.ts';
import { formatSearch, keyUnder, parseSearch } from './search.ts';

const NO_CONSUMER = notice('warning', 'The queue has no consumer.', 'No job runs until a consumer starts.');

/** Links the number of a queue's schedules to their screen. */
export function schedulesLink(request: Request, name: string, count: number): Cell {
  return { text: count.toLocaleString('en'), to: request.to('queue', { name, view: 'schedules' }) };
}

export async function scheduleScreen(request: Request, scope: Scope, queue: QueueInfo): Promise<Screen> {
  const name = request.text('name');
  const search = parseSearch(request.text('from'));
  const from = keyUnder(search, scope.namespace, queueKeys(queue.name).schedules)?.split('/')[0] ?? search;
  const { schedules, next } = await readQueueSchedules(scope, queue, PAGE_ROWS, from);
  const rows = table({
    title: 'Schedules',
    rows: schedules,
    id: ({ id }) => id,
    pages: pageLinks(request, next && formatSearch(next)),
    empty: 'The queue has no schedules.',
    example: "await queue.schedule('report', { every: 3_600_000 }, job)",
    columns: {
      ID: ({ id }) => code(id),
      Rule: (schedule) => code(timingText(schedule) ?? ''),
      'Time zone': ({ timezone }) => timezone,
      Group: ({ group }) => group && code(oneLine(group), request.to('queue', { name, group })),
      'Next due time': dueCell,
      Postponed: ({ delay, reason }) => reason && state(delay === 'earlier-job' ? 'neutral' : 'warning', reason),
      ...(schedules.some(({ pendingJob }) => pendingJob !== undefined) && {
        'Pending job': ({ pendingJob: job }: QueueScheduleInfo) =>
          job && code(job, request.to('queue', { name, search: job })),
      }),
      Actions: (schedule) => buttons(...actionsOf(request, schedule)),
    },
  });
  return {
    title: `Schedules of ${name}`,
    parents: [{ text: 'Queues', to: request.to('queues') }, code(name, request.to('queue', { name }))],
    filters: [{ name: 'from', label: 'Start at ID' }],
    refreshMs: LIST_REFRESH_MS,
    blocks: [...(queue.stats.consumers === 0 ? [NO_CONSUMER] : []), rows],
  };
}

/** A schedule that only waits for its own job is healthy, and so not overdue. */
function dueCell({ next, delay }: QueueScheduleInfo): Cell {
  if (next !== undefined && delay === 'earlier-job') return { at: next.getTime() };
  return nextRun(next) ?? 'never';
}

function actionsOf(request: Request, { id }: QueueScheduleInfo): readonly Action[] {
  const args = { name: request.text('name'), namespace: request.cluster.namespace, schedule: id };
  return [
    {
      name: 'trigger-queue-schedule',
      label: 'Run now',
      args,
      question: `Add a job of the schedule ${id} now?`,
      consequence: 'The job goes to the end of the queue. The due times stay as they are.',
    },
    {
      name: 'remove-queue-schedule',
      label: 'Remove',
      args,
      question: `Remove the schedule ${id}?`,
      consequence: 'The schedule and its value are deleted. A job that it has already added stays.',
      typed: formatSearch(id),
    },
  ];
}

const trigger: Act = (request) =>
  withRecipe(request.cluster, queues, request.required('name'), async ({ name, stats }, scope) => {
    const job = await triggerQueueSchedule(scope, name, request.required('schedule'));
    return {
      done: `The job ${job} was added${stats.consumers === 0 ? ', but the queue had no consumer to run it' : ''}.`,
    };
  });

const remove: Act = (request) =>
  withRecipe(request.cluster, queues, request.required('name'), async ({ name }, scope) => {
    const id = request.required('schedule');
    await removeQueueSchedule(scope, name, id);
    return { done: `The schedule ${id} was removed.` };
  });

export const QUEUE_SCHEDULE_ACTIONS: readonly (readonly [name: string, act: Act])[] = [
  ['trigger-queue-schedule', trigger],
  ['remove-queue-schedule', remove],
];
