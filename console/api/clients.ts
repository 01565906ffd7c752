/** The screens of clients: their sessions and watches, and what one client holds and awaits. */
import { formatSize, lockKinds, shortClientName, splitFullName } from '../../ctl/inspect/index.ts';
import type { ClientLock, Connection, MemberWatches, SessionFacts } from '../../server/http/console/console-port.ts';
import type { Block, Table, Tone } from '../protocol.ts';
import { clientLink, code, duration, notice, PAGE_ROWS, paged, pageLinks, state, table } from './blocks.ts';
import { leaseTable } from './leases.ts';
import { encodeName, type Request, type View } from './request.ts';

/** The most locks, leases and sessions that the screen of one client reads. */
const OWNED_MAX = 1_000;
const TONES: Readonly<Record<Connection, Tone>> = { connected: 'good', disconnected: 'warning', unknown: 'neutral' };

export const clients: View = async (request) => {
  const sessions = request.access.sessions(request.number('from', 0), PAGE_ROWS + 1);
  const page = { rows: sessions.slice(0, PAGE_ROWS), pages: pageLinks(request, sessions[PAGE_ROWS]?.id) };
  const [list, watches] = await Promise.all([sessionTable(request, page), request.access.watches()]);
  return { title: 'Clients', blocks: [list, ...watchBlocks(request, watches)] };
};

export const client: View = async (request) => {
  const { access } = request;
  const name = shortClientName(request.required('name'));
  const locks = await access.locksOf(name, OWNED_MAX);
  const held = locks.filter(({ token }) => token > 0);
  const awaited = locks.filter(({ token }) => token === 0);
  return {
    title: request.text('name'),
    parents: access.isRoot ? [{ text: 'Clients', to: { screen: 'clients' } }] : [],
    blocks: [
      ...(locks.length < OWNED_MAX ? [] : [notice('neutral', `Only the first ${OWNED_MAX} locks are listed.`)]),
      lockTable(request, 'Holds', held, 'The client holds no lock and leads no election.'),
      lockTable(request, 'Awaits', awaited, 'The client waits for no lock and no election.'),
      ...(access.isRoot ? await connectionBlocks(request, name, locks) : []),
    ],
  };
};

function lockTable(request: Request, title: 'Holds' | 'Awaits', locks: readonly ClientLock[], empty: string): Table {
  return table({
    title,
    empty,
    ...paged(request, locks, title.toLowerCase()),
    id: ({ name, place }) => `${place} ${name}`,
    columns: {
      Name: ({ name }) => {
        const bytes = Buffer.from(name, 'latin1');
        return code(bytes, { screen: 'lock', name: encodeName(bytes) });
      },
      Kind: ({ name }) => splitFullName(name, [...lockKinds, 'election'])?.kind,
      ...(title === 'Holds' && { Token: ({ token }: ClientLock) => token }),
      For: ({ ageMs }) => coarseDuration(ageMs),
    },
  });
}

/** The leases lead to the client's keys, such as its jobs, partitions and registrations. */
async function connectionBlocks(
  request: Request,
  name: string,
  locks: readonly ClientLock[],
): Promise<readonly Block[]> {
  const { access } = request;
  const [granted, renewed, watches] = await Promise.all([
    access.searchLeases({ from: undefined, matches: (_, owner) => owner.client === name, limit: OWNED_MAX }),
    access.leasesOf(name).catch(() => []),
    access.watches(),
  ]);
  const { rows, pages } = paged(
    request,
    [...new Set([...locks.map(({ lease }) => lease), ...granted, ...renewed])].filter((lease) => lease !== 0n),
    'leases',
  );
  const empty = 'No lease of this client is known.';
  const own = watches.map((one) => ({ ...one, streams: one.streams.filter((stream) => stream.client === name) }));
  return [
    await leaseTable(request, rows, { title: 'Leases, with its jobs, partitions and registrations', pages, empty }),
    await sessionTable(request, paged(request, access.sessions(0, OWNED_MAX, name), 'sessions')),
    ...watchBlocks(request, own),
  ];
}

/** A session outlives a killed client by minutes, so that a client can resume it. Only its connection shows the difference. */
async function sessionTable(
  { access }: Request,
  page: { readonly rows: readonly SessionFacts[]; readonly pages: Table['pages'] },
): Promise<Table> {
  const connections = await access.connections(page.rows.map(({ id }) => id));
  return table({
    title: 'Sessions',
    rows: page.rows.map((session, place) => ({ ...session, connection: connections[place] ?? 'unknown' })),
    pages: page.pages,
    id: ({ id }) => id,
    empty: "No session is open. Each client of Quorate's SDK has one; etcd clients have none.",
    example: "const client = await connect('127.0.0.1:2379', { name: 'billing' })",
    columns: {
      Client: ({ clientName }) => clientLink(clientName),
      State: ({ connection }) => state(TONES[connection], connection),
      Session: ({ id }) => String(id),
      User: ({ user }) => (user === '' ? undefined : code(user)),
      'Last write': ({ idleMs, hasWritten }) =>
        hasWritten ? `${coarseDuration(idleMs)} ago` : `none in ${coarseDuration(idleMs)}`,
    },
  });
}

/** The cluster's replicated clock has a resolution of ten seconds. */
function coarseDuration(ms: number): string | undefined {
  return ms < 10_000 ? '<10s' : duration(ms);
}

function watchBlocks(request: Request, members: readonly MemberWatches[]): readonly Block[] {
  const streams = members
    .flatMap(({ member, streams: own }) => own.map((stream, place) => ({ ...stream, member, place })))
    .toSorted((a, b) => b.lag - a.lag || b.queuedBytes - a.queuedBytes);
  return [
    table({
      title: 'Watch streams, the highest lag first',
      ...paged(request, streams, 'streams'),
      id: ({ member, place }) => `${member} ${place}`,
      empty: 'No watch stream is open.',
      example: "quoratectl watch --prefix ''",
      columns: {
        Client: (stream) => clientLink(stream.client),
        Address: ({ caller }) => code(caller),
        Member: ({ member }) => code(member),
        Watchers: ({ watchers }) => watchers,
        'Lag in revisions': ({ lag }) => (lag === 0 ? 0 : state('warning', lag.toLocaleString('en'))),
        Buffered: ({ queuedBytes }) => formatSize(queuedBytes),
      },
    }),
    ...members.flatMap(({ member, problem }) =>
      problem === undefined ? [] : [notice('warning', `The watch streams of ${member} are missing.`, problem)],
    ),
  ];
}
