/** The `events` command. */
import { formatDuration } from '../core/duration.js';
import { Failure } from '../core/failure.js';
import { queryMembers } from '../inspect/doctor/query-members.js';
import { eventGaps, eventText, type MergedEvent, mergeEvents } from '../inspect/events.js';
import { oneLine } from '#common/control-characters.js';
import { jsonBytes } from '../output/text.js';
import { listView } from '../output/view.js';
import type { Command } from './command.js';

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
