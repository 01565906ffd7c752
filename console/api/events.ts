/** The Events screen. It shows what `quoratectl events` shows. */
import { collectedMembers, eventGaps, eventText, mergeEvents } from '../../ctl/inspect/index.js';
import type { Tone } from '../protocol.js';
import { code, notice, paged, state, table } from './blocks.js';
import { encodeName, type View } from './request.js';

const EVENT_TONES: Readonly<Record<string, Tone>> = {
  'leader-lost': 'warning',
  'election-failed': 'warning',
  'peer-lost': 'warning',
  'snapshot-failed': 'warning',
  'grant-expired': 'warning',
  'grant-revoked': 'warning',
  'grant-forced': 'warning',
  'grants-lost': 'warning',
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
  const found = mergeEvents(all)
    .filter(({ members }) => member === '' || members.includes(member))
    .filter((event) => `${event.kind} ${eventText(event)}`.toLowerCase().includes(search))
    .toReversed();
  return {
    title: 'Events',
    filters: [
      { name: 'search', label: 'Search', placeholder: 'leader, alarm, a lock or a client' },
      { name: 'member', label: 'Member', options: [['', 'all'], ...all.map(({ name }) => [name, name] as const)] },
    ],
    blocks: [
      ...eventGaps(all, 0).map((gap) => notice('warning', gap)),
      table({
        title: 'Events, newest first',
        ...paged(request, found),
        id: ({ id }) => id,
        empty: 'No event matches. Each member keeps its events until it restarts.',
        columns: {
          Time: ({ wallTimeMs: at }) => ({ at }),
          Kind: ({ kind }) => state(EVENT_TONES[kind] ?? 'neutral', kind),
          Event: eventText,
          Lock: ({ lock }) => (lock.length === 0 ? null : code(lock, { screen: 'lock', name: encodeName(lock) })),
          'Seen by': ({ members }) => code(members.toSorted().join(', ')),
        },
      }),
    ],
  };
};
