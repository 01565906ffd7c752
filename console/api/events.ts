/** The Events screen. It shows what `quoratectl events` shows. */
import {
  collectedMembers,
  eventGaps,
  eventText,
  isLeaderFailure,
  type MemberView,
  type MergedEvent,
  mergeEvents,
} from '../../ctl/inspect/index.ts';
import type { Block, Cell, Tone } from '../protocol.ts';
import { clientLink, code, notice, paged, state, table } from './blocks.ts';
import { encodeName, type View } from './request.ts';

const EVENT_TONES: Readonly<Record<string, Tone>> = {
  'leader-slow': 'warning',
  'election-failed': 'warning',
  'peer-lost': 'warning',
  'snapshot-failed': 'warning',
  'grant-expired': 'warning',
  'grant-revoked': 'warning',
  'grant-forced': 'warning',
  'grant-stalled': 'warning',
  'grants-lost': 'warning',
  'items-failing': 'warning',
  'lease-revoked': 'warning',
  'leases-expired': 'warning',
  'leases-waiting': 'warning',
  warning: 'warning',
  'alarm-raised': 'critical',
  'leader-known': 'good',
  'peer-found': 'good',
  'alarm-cleared': 'good',
};

const LOSSES_MAX = 5;
const HOUR_MS = 3_600_000;
const LOSS_CAUSES: Readonly<Record<string, string>> = {
  'grant-expired': 'lease expired',
  'grant-revoked': 'lease revoked',
  'grant-forced': 'forced',
  'grant-stalled': 'stalled',
};

export const events: View = async (request) => {
  const { members: all } = await collectedMembers(request.cluster);
  const search = request.text('search').toLowerCase();
  const member = request.text('member');
  const found = mergeEvents(all)
    .filter(({ members }) => member === '' || members.includes(member))
    .filter((event) =>
      `${event.kind} ${eventText(event)} ${Buffer.from(event.lock).toString()}`.toLowerCase().includes(search),
    )
    .toReversed();
  return {
    title: 'Events',
    filters: [
      { name: 'search', label: 'Search', placeholder: 'leader, a lock, a lease or a client' },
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
          Kind: (event) =>
            state(isLeaderFailure(event) ? 'warning' : (EVENT_TONES[event.kind] ?? 'neutral'), event.kind),
          Event: (event) =>
            event.kind === 'items-failing' ? { text: eventText(event), isLong: true } : eventText(event),
          Lock: lockCell,
          'Seen by': ({ members }) => code(members.toSorted().join(', ')),
        },
      }),
    ],
  };
};

/** Returns a table of the latest locks that were lost within an hour and that the user may read, if there are any. */
export function recentLosses(members: readonly MemberView[]): readonly Block[] {
  const losses = mergeEvents(members).filter(
    ({ kind, lock, wallTimeMs }) => kind.startsWith('grant') && lock.length > 0 && wallTimeMs > Date.now() - HOUR_MS,
  );
  if (losses.length === 0) return [];
  return [
    table({
      title: 'Locks lost in the last hour',
      rows: losses.slice(-LOSSES_MAX).toReversed(),
      id: ({ id }) => id,
      empty: '',
      pages: losses.length > LOSSES_MAX ? [{ text: 'All lost locks', to: { screen: 'events', search: 'grant' } }] : [],
      columns: {
        Lock: lockCell,
        Client: ({ client }) => clientLink(client),
        Cause: ({ kind }) => state('warning', LOSS_CAUSES[kind] ?? kind),
        Time: ({ wallTimeMs: at }) => ({ at }),
      },
    }),
  ];
}

function lockCell({ lock, subject }: MergedEvent): Cell {
  if (lock.length === 0) return null;
  if (subject === 'queue' || subject === 'partition-set' || subject === 'work-set')
    return code(lock, { screen: subject, name: Buffer.from(lock).toString() });
  return code(lock, { screen: 'lock', name: encodeName(lock) });
}
