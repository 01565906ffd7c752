/** `cron rm`: deletes a schedule and its history. */
import { openSchedule } from '../cluster/schedules.js';
import { Failure } from '../core/failure.js';
import { oneLine } from '../output/text.js';
import { doneView } from '../output/view.js';
import type { Command } from './command.js';

export const remove: Command = async ({ args, output, cluster }) => {
  const { client, name } = await openSchedule(await cluster(), args[0] ?? '');
  const { schedules } = client;
  if (!(await schedules.list()).some((schedule) => schedule.name === name)) {
    throw new Failure('notFound', `there is no schedule ${JSON.stringify(name)}`);
  }
  await schedules.remove(name);
  await output.show(doneView(oneLine(`removed the schedule ${name} and its history`), { removed: name }));
  return 'done';
};
