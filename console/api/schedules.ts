/** The screens of cron schedules. */
import type { PastRun, ScheduleInfo } from '../../client/index.ts';
import {
  displayedState,
  Failure,
  isUnattended,
  type ListedSchedule,
  openSchedule,
  pendingText,
  readCurrentRun,
  readSchedulePage,
  timingText,
} from '../../ctl/inspect/index.ts';
import type { Action, Cell, Notice, Tone } from '../protocol.ts';
import {
  code,
  duration,
  facts,
  gapNotice,
  LIST_REFRESH_MS,
  NAMESPACE_FILTER,
  notice,
  PAGE_ROWS,
  paged,
  pageLinks,
  state,
  table,
} from './blocks.ts';
import type { Act, Request, View } from './request.ts';
import { matchesListed } from './search.ts';

const TONES: Readonly<Record<PastRun['state'] | 'waiting', Tone>> = {
  succeeded: 'good',
  running: 'neutral',
  waiting: 'neutral',
  overlapped: 'warning',
  missed: 'warning',
  failed: 'critical',
  lost: 'critical',
};
/** A run counts as overdue after this time. It exceeds the time for which the list may be out of date. */
const OVERDUE_MS = 15_000;

const runState = (name: keyof typeof TONES | undefined): Cell | undefined => name && state(TONES[name], name);

function timingCell(info: ScheduleInfo): Cell | undefined {
  const text = timingText(info);
  return text && code(text);
}

export function nextRun(next: Date | undefined): Cell | undefined {
  if (next === undefined) return undefined;
  const lateMs = Date.now() - next.getTime();
  return lateMs > OVERDUE_MS ? state('warning', `overdue for ${duration(lateMs)}`) : { at: next.getTime() };
}

function pendingCell(info: ListedSchedule): Cell | undefined {
  const text = pendingText(info);
  return text && state(isUnattended(info) ? 'warning' : 'neutral', text);
}

function pendingNotice(info: ListedSchedule): readonly Notice[] {
  const text = pendingText(info);
  if (text === undefined) return [];
  const title = `The requested run is ${text}.`;
  const advice = 'The next instance starts the run, unless its option missed or startWithin skips it.';
  return [isUnattended(info) ? notice('warning', title, advice) : notice('neutral', title)];
}

export const schedules: View = async (request) => {
  const offset = request.number('from', 0);
  const page = await readSchedulePage(request.cluster, {
    matches: (one) => matchesListed(request.text('search'), one),
    offset,
    limit: PAGE_ROWS,
  });
  const rows = table({
    title: 'Schedules',
    rows: page.schedules,
    pages: pageLinks(request, page.more ? offset + PAGE_ROWS : undefined),
    id: ({ name }) => name,
    empty: 'No schedule matches. A schedule appears here when a client registers it.',
    example: "quoratectl cron run demo --rule '* * * * *' --timezone UTC -- date",
    columns: {
      Name: ({ name }) => code(name, request.to('schedule', { name })),
      Rule: (info) => timingCell(info) ?? 'set by node-cron',
      'Time zone': ({ timezone }) => timezone,
      'Next run': ({ next }) => nextRun(next),
      'Last run': ({ currentRun, lastRun }) => runState((currentRun ?? lastRun)?.state),
      By: ({ currentRun, lastRun }) => lastRun && code((currentRun ?? lastRun).by),
      'Recent failures': ({ failures }) => failures,
      ...(page.schedules.some(({ pendingRun }) => pendingRun !== undefined) && { 'Requested run': pendingCell }),
    },
  });
  const filters = [{ name: 'search', label: 'Search' }, NAMESPACE_FILTER];
  return { title: 'Schedules', filters, blocks: [rows, ...gapNotice(page.gap)], refreshMs: LIST_REFRESH_MS };
};

async function open(request: Request) {
  const fullName = request.required('name');
  const { client, namespace, name } = await openSchedule(request.cluster, fullName);
  const [info] = await client.schedules.list({ names: [name] });
  if (info === undefined) throw new Failure('notFound', `there is no schedule ${JSON.stringify(fullName)}`);
  return { fullName, namespace, info, schedules: client.schedules };
}

export const schedule: View = async (request) => {
  const { fullName, namespace, info, schedules: api } = await open(request);
  const { rows, pages } = paged(request, await api.history(info.name));
  const current = await readCurrentRun(request.cluster, namespace, info.name);
  const args = { name: fullName, namespace: request.cluster.namespace };
  const run: Action = {
    name: 'run-schedule',
    label: 'Run now',
    args,
    question: `Run ${fullName} now?`,
    consequence: 'One instance of the schedule starts an extra run. The regular runs stay as they are.',
  };
  const remove: Action = {
    name: 'remove-schedule',
    label: 'Remove',
    args,
    question: `Remove ${fullName}?`,
    typed: fullName,
    consequence: 'The schedule and its history are deleted. An instance that still runs it registers it again.',
  };
  const spans = rows.toReversed().map((one) => {
    const from = (one.startedAt ?? one.scheduledAt).getTime();
    return {
      lane: displayedState(one, current),
      from,
      to: one.endedAt?.getTime() ?? (one.state === 'running' ? Date.now() : from),
      tone: TONES[one.state],
    };
  });
  return {
    title: fullName,
    parents: [{ text: 'Schedules', to: request.to('schedules') }],
    actions: timingText(info) === undefined ? [remove] : [run, remove],
    refreshMs: LIST_REFRESH_MS,
    blocks: [
      ...pendingNotice({ ...info, currentRun: current }),
      facts({
        Rule: timingCell(info),
        'Time zone': info.timezone,
        'Next run': nextRun(info.next),
        'Recent failures': info.failures,
      }),
      ...(spans.length === 0 ? [] : [{ kind: 'timeline', title: 'Timeline', spans } as const]),
      table({
        title: 'Runs, newest first',
        rows,
        pages,
        id: ({ scheduledAt }) => scheduledAt.getTime(),
        empty: 'The schedule has not run yet.',
        columns: {
          Scheduled: ({ scheduledAt }) => ({ at: scheduledAt.getTime() }),
          State: (one) => runState(displayedState(one, current)),
          Attempt: ({ attempt }) => attempt,
          By: ({ by }) => code(by),
          Delay: ({ lateMs }) => duration(lateMs),
          Duration: ({ startedAt, endedAt }) =>
            startedAt && endedAt && duration(endedAt.getTime() - startedAt.getTime()),
          Error: ({ error }) => error,
        },
      }),
    ],
  };
};

export const runSchedule: Act = async (request) => {
  const { info, schedules: api } = await open(request);
  const scheduledAt = await api.trigger(info.name);
  return { done: `A run was requested for ${scheduledAt.toISOString()}.` };
};

export const removeSchedule: Act = async (request) => {
  const { fullName, info, schedules: api } = await open(request);
  await api.remove(info.name);
  return { done: `The schedule ${fullName} was removed.`, to: request.to('schedules') };
};
