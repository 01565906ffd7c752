/** The screens of leases and of clients. */
import { LeaseDefinition } from '@quorate/proto/etcd/lease.js';
import { Failure, formatLeaseId, formatSize, parseLeaseId, pluralize } from '../../ctl/inspect/index.js';
import type { LeaseFacts } from '../../server/http/console/console-port.js';
import type { Action, Cell } from '../protocol.js';
import {
  buttons,
  code,
  duration,
  facts,
  LIST_REFRESH_MS,
  notice,
  PAGE_ROWS,
  paged,
  pageLinks,
  state,
  table,
} from './blocks.js';
import { type Act, encodeName, type Request, type View } from './request.js';

/** How long to wait for the leader, which alone knows the time left. Without a response, the rest is still shown. */
const LEADER_MS = 1_000;

interface Lease extends LeaseFacts {
  readonly id: string;
  readonly left: string | undefined;
  readonly renewedBy: Cell | undefined;
  readonly renewed: Cell | undefined;
}

/** Reads leases, and omits those that have ended meanwhile. */
async function readLeases({ access, cluster }: Request, ids: readonly bigint[]): Promise<readonly Lease[]> {
  const known = ids.flatMap((id) => {
    const found = access.lease(id);
    return found === undefined ? [] : [{ ...found, ID: id }];
  });
  const secondsLeft = async (ID: bigint): Promise<bigint | undefined> => {
    if (!access.hasLeader) return undefined;
    const call = cluster.admin.rpc.read(LeaseDefinition, 'leaseTimeToLive', { ID }, { timeout: LEADER_MS });
    return (await call.catch(() => undefined))?.response.TTL;
  };
  const [renewals, times] = await Promise.all([
    access.isRoot && ids.length > 0 ? access.renewals(ids).catch(() => []) : [],
    Promise.all(known.map(({ ID }) => secondsLeft(ID))),
  ]);
  return known.map(({ ID, ...lease }, place) => {
    const renewal = renewals.find((one) => one.lease === ID);
    const left = times[place];
    return {
      ...lease,
      id: formatLeaseId(ID),
      left: left === undefined ? undefined : duration(Number(left) * 1_000),
      renewedBy: renewal && code(renewal.caller),
      renewed: renewal && { at: Date.now() - renewal.ageMs },
    };
  });
}

export const leases: View = async (request) => {
  const { response } = await request.cluster.admin.rpc.read(LeaseDefinition, 'leaseLeases', {});
  const search = request.text('search').toLowerCase();
  const all = search === '' ? response.leases : response.leases.filter(({ ID }) => formatLeaseId(ID).includes(search));
  const { rows, pages } = paged(request, all);
  const list = table({
    title: `${pluralize(all.length, 'lease')}, the earliest expiry first`,
    rows: await readLeases(
      request,
      rows.map(({ ID }) => ID),
    ),
    pages,
    id: ({ id }) => id,
    empty: 'No lease matches. Locks, registrations and keys with a TTL all use leases.',
    example: 'quoratectl leases grant 60',
    columns: {
      Lease: ({ id }) => code(id, { screen: 'lease', lease: id }),
      'Time left': ({ left }) => left,
      TTL: ({ ttlMs }) => duration(ttlMs),
      Keys: ({ keyCount }) => keyCount,
      Locks: ({ locks }) => locks.length,
      Renewed: ({ renewed }) => renewed,
      'Renewed by': ({ renewedBy }) => renewedBy,
      Actions: (one) => buttons(revokeAction(one)),
    },
  });
  return {
    title: 'Leases',
    filters: [{ name: 'search', label: 'Lease ID' }],
    blocks: [list],
    refreshMs: LIST_REFRESH_MS,
  };
};

export const lease: View = async (request) => {
  const id = parseLeaseId('lease', request.required('lease'));
  const [found] = await readLeases(request, [id]);
  if (found === undefined) throw new Failure('notFound', `the lease ${formatLeaseId(id)} does not exist, or has ended`);
  const names = (title: string, all: readonly string[], screen: 'key' | 'lock') =>
    table({
      ...{ title, ...paged(request, all, `${screen}s`), id: String, empty: `The lease has no ${screen}s.` },
      columns: {
        Name: (name) => {
          const bytes = Buffer.from(name, 'latin1');
          return code(bytes, { screen, [screen === 'key' ? 'key' : 'name']: encodeName(bytes) });
        },
      },
    });
  return {
    title: `Lease ${found.id}`,
    parents: [{ text: 'Leases', to: { screen: 'leases' } }],
    actions: [revokeAction(found)],
    refreshMs: LIST_REFRESH_MS,
    blocks: [
      facts({
        'Time left': found.left ?? 'unknown',
        TTL: duration(found.ttlMs),
        Renewed: found.renewed,
        'Renewed by': found.renewedBy,
      }),
      names('Keys', found.keys(), 'key'),
      names('Locks that it holds or awaits', found.locks, 'lock'),
    ],
  };
};

function revokeAction({ id, keyCount, locks }: Lease): Action {
  return {
    name: 'revoke-lease',
    label: 'Revoke',
    args: { lease: id },
    question: `Revoke the lease ${id}?`,
    consequence: `This deletes ${pluralize(keyCount, 'key')} and releases ${pluralize(locks.length, 'lock')}. The client that owns the lease may keep running until it is notified.`,
  };
}

export const revokeLease: Act = async (request) => {
  const ID = parseLeaseId('lease', request.required('lease'));
  await request.cluster.admin.rpc.write(LeaseDefinition, 'leaseRevoke', { ID });
  return { done: `The lease ${formatLeaseId(ID)} was revoked.`, to: { screen: 'leases' } };
};

export const clients: View = async (request) => {
  const { access } = request;
  const sessions = access.sessions(request.number('from', 0), PAGE_ROWS + 1);
  const members = await access.watches();
  const streams = members
    .flatMap(({ member, streams: own }) => own.map((stream, place) => ({ ...stream, member, place })))
    .toSorted((a, b) => b.lag - a.lag || b.queuedBytes - a.queuedBytes);
  return {
    title: 'Clients',
    blocks: [
      table({
        title: 'Sessions',
        rows: sessions.slice(0, PAGE_ROWS),
        id: ({ id }) => id,
        pages: pageLinks(request, sessions[PAGE_ROWS]?.id),
        empty: "No session is open. Each client of Quorate's SDK has one; etcd clients have none.",
        example: "const client = await connect('127.0.0.1:2379', { name: 'billing' })",
        columns: {
          Client: ({ clientName }) => code(clientName),
          Session: ({ id }) => String(id),
          User: ({ user }) => (user === '' ? undefined : code(user)),
          'Last write': ({ idleMs }) => (idleMs < 10_000 ? 'within 10s' : `${duration(idleMs)} ago`),
        },
      }),
      table({
        title: 'Watch streams, the highest lag first',
        ...paged(request, streams, 'streams'),
        id: ({ member, place }) => `${member} ${place}`,
        empty: 'No client is watching.',
        example: "quoratectl watch --prefix ''",
        columns: {
          Client: ({ caller }) => code(caller),
          Member: ({ member }) => code(member),
          Watchers: ({ watchers }) => watchers,
          'Lag in revisions': ({ lag }) => (lag === 0 ? 0 : state('warning', lag.toLocaleString('en'))),
          Buffered: ({ queuedBytes }) => formatSize(queuedBytes),
        },
      }),
      ...members.flatMap(({ member, problem }) =>
        problem === undefined ? [] : [notice('warning', `The watch streams of ${member} are missing.`, problem)],
      ),
    ],
  };
};
