/** The `events` command. */
import { formatDuration } from '../core/duration.ts';
import { Failure } from '../core/failure.ts';
import { queryMembers } from '../inspect/doctor/query-members.ts';
import { eventGaps, eventText, type MergedEvent, mergeEvents } from '../inspect/events.ts';
import { oneLine } from '../../common/control-characters.ts';
import { jsonBytes } from '../output/text.ts';
import { listView } from '../output/view.ts';
import type { Command } from './command.ts';

export const events: Command = async ({ opts, cluster, output }) => {
  const periodMs = opts.duration('since');
  const sinceMs = Date.now() - (periodMs ?? Infinity);
  const { members } = await queryMembers(await cluster());
  if (members.every(({ report }) => report === undefined))
    throw new Failure('failed', 'no member keeps events: the cluster runs etcd');
  for (const gap of eventGaps(members, sinceMs)) output.note(gap);
  const upMs = members.reduce((max, { report }) => Math.max(max, report?.upMs ?? 0), 0);
  if (periodMs !== undefined && upMs < periodMs)
    output.note(`The events begin ${formatDuration(upMs)} ago: no member has been running for longer.`);
  return listView({
    rows: mergeEvents(members).filter(({ wallTimeMs }) => wallTimeMs >= sinceMs),
    columns: [
      { title: 'TIME (UTC)', of: timeOf },
      { title: 'KIND', of: ({ kind }) => kind },
      { title: 'SEEN BY', of: (event) => event.members.toSorted().join() },
      { title: 'EVENT', of: eventText },
    ],
    raw: (event) => oneLine(`${timeOf(event)} ${event.kind} ${eventText(event)}`),
    json: (event) => ({
      time: timeOf(event),
      kind: event.kind,
      text: event.text,
      members: event.members.toSorted(),
      names: event.names || undefined,
      lock: event.lock.length === 0 ? undefined : jsonBytes(event.lock),
      item: event.item,
      client: event.client || undefined,
      user: event.user || undefined,
    }),
    none: 'no events',
  });
};

function timeOf({ wallTimeMs }: MergedEvent): string {
  return new Date(wallTimeMs).toISOString();
}
