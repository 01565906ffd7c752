/** `queues schedules`, `queues trigger` and `queues unschedule`. */
import { oneLine } from '../../common/control-characters.ts';
import {
  NO_CONSUMER_TEXT,
  type QueueScheduleInfo,
  readQueueSchedules,
  removeQueueSchedule,
  triggerQueueSchedule,
} from '../inspect/queue-schedules.ts';
import { queues } from '../inspect/queues.ts';
import { timingText } from '../inspect/schedules.ts';
import type { Column } from '../output/grid.ts';
import { doneView, listView } from '../output/view.ts';
import type { Command } from './command.ts';
import { namedCommand } from './recipes.ts';

const DEFAULT_LIMIT = 100;
const pendingColumn: Column<QueueScheduleInfo> = { title: 'WAITS FOR A CONSUMER', of: ({ pendingJob }) => pendingJob };

export const list: Command = namedCommand(queues, async (queue, scope, { opts, output }) => {
  const limit = opts.number('limit', 1) ?? DEFAULT_LIMIT;
  const { schedules, next } = await readQueueSchedules(scope, queue, limit, opts.text('from'));
  if (next !== undefined)
    output.note(`showing ${limit} of ${queue.schedules} schedules: continue with --from ${JSON.stringify(next)}`);
  return listView({
    rows: schedules,
    columns: [
      { title: 'ID', of: ({ id }) => id },
      { title: 'RULE', of: timingText },
      { title: 'ZONE', of: ({ timezone }) => timezone },
      { title: 'GROUP', of: ({ group }) => group },
      { title: 'NEXT', of: (schedule) => schedule.next?.toISOString() ?? 'never' },
      { title: 'POSTPONED', of: ({ reason }) => reason },
      ...(schedules.some(({ pendingJob }) => pendingJob !== undefined) ? [pendingColumn] : []),
    ],
    raw: ({ id }) => id,
    none: 'no schedules',
  });
});

export const trigger: Command = namedCommand(queues, async ({ name, stats }, scope, { args: [, id = ''] }) => {
  const job = await triggerQueueSchedule(scope, name, id);
  const note = stats.consumers === 0 ? NO_CONSUMER_TEXT : undefined;
  return { ...doneView(oneLine(`added the job ${job} to ${name}`), { job }, job), note };
});

export const remove: Command = namedCommand(queues, async ({ name }, scope, { args: [, id = ''] }) => {
  await removeQueueSchedule(scope, name, id);
  return doneView(oneLine(`removed the schedule ${id} of ${name}`), { removed: id });
});
