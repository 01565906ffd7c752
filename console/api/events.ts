/** The Events screen. It shows what `quoratectl events` shows. */
import { collectedMembers, isReachable } from '../../ctl/inspect/index.js';
import type { Tone } from '../protocol.js';
import { code, notice, paged, state, table } from './blocks.js';
import type { View } from './request.js';

const EVENT_TONES: Readonly<Record<string, Tone>> = {
  'leader-lost': 'warning',
  'election-failed': 'warning',
  'peer-lost': 'warning',
  'snapshot-failed': 'warning',
  'grant-forced': 'warning',
  'leases-expired': 'warning',
  warning: 'warning',
  'alarm-raised': 'critical',
  'leader-known': 'good',
  'peer-found': 'good',
  'alarm-cleared': 'good',
};

export const events: View = async (request) => {
  const { members: all } = await collectedMembers(request.cluster);
  const search = request.text('search').toLowerCase();
  const member = request.text('member');
  const found = all
    .filter(({ name }) => member === '' || name === member)
    .flatMap(({ name, events: own }) => own.map((event) => ({ ...event, member: name })))
    .filter(({ kind, text, names }) => `${kind} ${text} ${names}`.toLowerCase().includes(search))
    .toSorted((a, b) => b.wallTimeMs - a.wallTimeMs || b.number - a.number);
  const absent = all.filter((one) => !isReachable(one)).map(({ name }) => name);
  return {
    title: 'Events',
    filters: [
      { name: 'search', label: 'Search', placeholder: 'leader, alarm, forced' },
      { name: 'member', label: 'Member', options: [['', 'all'], ...all.map(({ name }) => [name, name] as const)] },
    ],
    blocks: [
      ...(absent.length === 0
        ? []
        : [notice('warning', `The events of ${absent.join(', ')} are missing: no response.`)]),
      table({
        title: 'Events, newest first',
        ...paged(request, found),
        id: ({ member: name, number }) => `${name} ${number}`,
        empty: 'No event matches. Each member keeps its events until it restarts.',
        columns: {
          Time: ({ wallTimeMs: at }) => ({ at }),
          Member: ({ member: name }) => code(name),
          Kind: ({ kind }) => state(EVENT_TONES[kind] ?? 'neutral', kind),
          Event: ({ text, names }) => (names === '' ? text : `${text}: ${names}`),
        },
      }),
    ],
  };
};
