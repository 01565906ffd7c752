/** `cron ls`, `cron history`, `cron trigger` and `cron rm`. */
import type { PastRun } from '../../client/index.ts';
import {
  type CurrentRun,
  displayedState,
  type ListedSchedule,
  listSchedules,
  openSchedule,
  pendingText,
  readCurrentRun,
  timingText,
} from '../inspect/schedules.ts';
import { formatDuration } from '../core/duration.ts';
import { Failure } from '../core/failure.ts';
import type { Column } from '../output/grid.ts';
import { oneLine } from '../../common/control-characters.ts';
import { pluralize } from '../output/text.ts';
import { doneView, listView } from '../output/view.ts';
import type { Command } from './command.ts';

const columns: readonly Column<ListedSchedule>[] = [
  { title: 'NAME', of: ({ name }) => name },
  { title: 'RULE', of: (schedule) => timingText(schedule) ?? '(of node-cron)' },
  { title: 'ZONE', of: ({ timezone }) => timezone },
  { title: 'NEXT', of: ({ next }) => nextText(next) },
  { title: 'LAST RUN', of: ({ currentRun, lastRun }) => runText(currentRun ?? lastRun) },
  { title: 'BY', of: ({ currentRun, lastRun }) => (currentRun ?? lastRun)?.by },
  { title: 'FAILURES', of: ({ failures }) => failures },
];

/** Formats the time until the next run. A run is overdue while no instance is available to start it. */
function nextText(next: Date | undefined): string {
  if (next === undefined) return '';
  const ms = next.getTime() - Date.now();
  return ms < -1_000 ? `overdue for ${formatDuration(-ms)}` : `in ${formatDuration(Math.max(0, ms))}`;
}

function runText(run: CurrentRun | undefined): string {
  if (run === undefined) return 'none yet';
  return `${run.state} ${formatDuration(Math.max(0, Date.now() - run.scheduledAt.getTime()))} ago`;
}

export const ls: Command = async ({ output, cluster }) => {
  const { schedules, gap } = await listSchedules(await cluster(), (count) =>
    output.progress(`read ${pluralize(count, 'schedule')}`),
  );
  if (gap !== undefined) output.note(`other namespaces may have more schedules (${gap}): select one with --namespace`);
  const hasPending = schedules.some(({ pendingRun }) => pendingRun !== undefined);
  return listView({
    rows: schedules,
    columns: hasPending ? [...columns, { title: 'TRIGGERED RUN', of: pendingText }] : columns,
    raw: ({ name }) => name,
    none: 'no schedules',
  });
};

export const history: Command = async ({ args, cluster }) => {
  const { client, namespace, name } = await openSchedule(await cluster(), args[0] ?? '');
  const rows = await client.schedules.history(name);
  const current = await readCurrentRun(await cluster(), namespace, name);
  const [info] = await client.schedules.list({ names: [name] });
  const pending = info && pendingText({ ...info, currentRun: current });
  const note = pending && `a triggered run is ${pending}`;
  if (rows.length === 0)
    throw new Failure('notFound', `no runs found for the schedule ${JSON.stringify(name)}`, { hint: note });
  return listView({
    rows,
    note,
    columns: [
      { title: 'SCHEDULED FOR', of: ({ scheduledAt }) => scheduledAt.toISOString() },
      { title: 'STATE', of: (run) => displayedState(run, current) },
      { title: 'ATTEMPT', of: ({ attempt }) => attempt },
      { title: 'BY', of: ({ by }) => by },
      { title: 'LATE', of: ({ lateMs }) => (lateMs === undefined ? '' : formatDuration(lateMs)) },
      { title: 'TOOK', of: tookText },
      { title: 'ERROR', of: ({ error, wasInterrupted }) => (wasInterrupted ? `(interrupted) ${error}` : error) },
    ],
    raw: ({ scheduledAt }) => scheduledAt.toISOString(),
  });
};

/** Requests one extra run, which one of the schedule's instances performs. */
export const trigger: Command = async ({ args, cluster }) => {
  const { client, name } = await openSchedule(await cluster(), args[0] ?? '');
  const scheduledAt = await client.schedules.trigger(name);
  const when = scheduledAt.toISOString();
  return doneView(
    oneLine(`triggered ${name}: \`cron history\` will list the run as ${when}, once an instance starts it`),
    { scheduledAt },
    when,
  );
};

export const remove: Command = async ({ args, cluster }) => {
  const { client, name } = await openSchedule(await cluster(), args[0] ?? '');
  const { schedules } = client;
  if ((await schedules.list({ names: [name] })).length === 0) {
    throw new Failure('notFound', `there is no schedule ${JSON.stringify(name)}`);
  }
  await schedules.remove(name);
  return doneView(oneLine(`removed the schedule ${name} and its history`), { removed: name });
};

function tookText({ startedAt, endedAt }: PastRun): string {
  if (startedAt === undefined || endedAt === undefined) return '';
  return formatDuration(Math.max(0, endedAt.getTime() - startedAt.getTime()));
}
