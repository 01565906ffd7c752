/** The screens of leases. */
import { LeaseDefinition } from '../../proto/gen/etcd/lease.ts';
import { Failure, formatId, parseLeaseId, pluralize } from '../../ctl/inspect/index.ts';
import type { LeaseFacts } from '../../server/http/console/console-port.ts';
import type { Action, Cell, Table } from '../protocol.ts';
import {
  buttons,
  clientLink,
  code,
  duration,
  facts,
  LIST_REFRESH_MS,
  notice,
  PAGE_ROWS,
  paged,
  pageLinks,
  table,
  type TableSpec,
} from './blocks.ts';
import { type Act, Conflict, encodeName, type Request, type View } from './request.ts';

/** How long to wait for the leader, which alone knows the time left. Without a response, the rest is still shown. */
const LEADER_MS = 1_000;

interface Lease extends LeaseFacts {
  readonly id: string;
  readonly left: string | undefined;
  readonly renewedBy: Cell | undefined;
  readonly renewed: Cell | undefined;
  readonly isRenewedByOther: boolean;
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
      id: formatId(ID),
      left: left === undefined ? undefined : duration(Number(left) * 1_000),
      renewedBy: renewal && (clientLink(renewal.client) ?? code(renewal.caller)),
      renewed: renewal && { at: Date.now() - renewal.ageMs },
      isRenewedByOther: renewal !== undefined && (renewal.client === '' || renewal.client !== lease.owner?.client),
    };
  });
}

function clientCell({ owner }: Lease): Cell | undefined {
  return clientLink(owner?.client ?? '') ?? undefined;
}

function userCell({ owner }: Lease): Cell | undefined {
  return owner?.user ? code(owner.user) : undefined;
}

export async function leaseTable(
  request: Request,
  ids: readonly bigint[],
  texts: Omit<TableSpec<Lease>, 'rows' | 'id' | 'columns'>,
): Promise<Table> {
  const rows = await readLeases(request, ids);
  return table<Lease>({
    ...texts,
    rows,
    id: ({ id }) => id,
    columns: {
      Lease: ({ id }) => code(id, { screen: 'lease', lease: id }),
      Client: clientCell,
      ...(rows.some(userCell) && { User: userCell }),
      'Time left': ({ left }) => left,
      TTL: ({ ttlMs }) => duration(ttlMs),
      Keys: ({ keyCount }) => keyCount,
      Locks: ({ locks, hasHiddenLocks }) => (hasHiddenLocks ? `${locks.length} shown, others hidden` : locks.length),
      Renewed: ({ renewed }) => renewed,
      ...(rows.some((one) => one.isRenewedByOther) && { 'Renewed by': ({ renewedBy }: Lease) => renewedBy }),
      Actions: (one) => buttons(revokeAction(one.id, one)),
    },
  });
}

export const leases: View = async (request) => {
  const search = request.text('search').toLowerCase();
  // Only the leader could order the leases by the time left.
  const ids = await request.access.searchLeases({
    from: request.text('from') === '' ? undefined : parseLeaseId('from', request.text('from')),
    matches: (id, { client, user }) =>
      search === '' || [formatId(id), client, user].some((text) => text.toLowerCase().includes(search)),
    limit: PAGE_ROWS + 1,
  });
  const next = ids[PAGE_ROWS];
  const list = await leaseTable(request, ids.slice(0, PAGE_ROWS), {
    title: request.access.isRoot ? 'Leases by ID' : 'Your leases by ID',
    pages: pageLinks(request, next === undefined ? undefined : formatId(next)),
    empty: request.access.isRoot
      ? 'No lease matches. Locks, registrations and keys with a TTL all use leases.'
      : "None of your leases matches. Listing other users' leases needs the root role.",
    example: 'quoratectl leases grant 60',
  });
  return {
    title: 'Leases',
    filters: [{ name: 'search', label: 'Lease ID, client or user' }],
    blocks: [list],
    refreshMs: LIST_REFRESH_MS,
  };
};

export const lease: View = async (request) => {
  const id = parseLeaseId('lease', request.required('lease'));
  const [found] = await readLeases(request, [id]);
  if (found === undefined) throw new Failure('notFound', `the lease ${formatId(id)} does not exist, or has ended`);
  const names = (title: string, all: readonly string[], screen: 'key' | 'lock') =>
    table({
      title,
      ...paged(request, all, `${screen}s`),
      id: String,
      empty:
        screen === 'lock' && found.hasHiddenLocks ? 'You may read none of its locks.' : `The lease has no ${screen}s.`,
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
    actions: [revokeAction(found.id, found)],
    refreshMs: LIST_REFRESH_MS,
    blocks: [
      facts({
        Client: clientCell(found),
        User: userCell(found),
        'Time left': found.left ?? 'unknown',
        TTL: duration(found.ttlMs),
        Renewed: found.renewed,
        'Renewed by': found.renewedBy,
      }),
      names('Keys', found.keys(), 'key'),
      names('Locks that it holds or awaits', found.locks, 'lock'),
      ...(found.hasHiddenLocks ? [notice('neutral', 'The lease has locks that you have no permission to read.')] : []),
    ],
  };
};

/** A member cannot revoke a part of a lease. Unless `isGrowing`, the action asks again if the lease has more than it has named. */
function revokeAction(id: string, { keyCount, locks, hasHiddenLocks }: LeaseFacts, isGrowing = false): Action {
  const released = hasHiddenLocks
    ? 'all its locks, including those that you may not read'
    : pluralize(locks.length, 'lock');
  const later = isGrowing ? ' Keys and locks that are attached meanwhile end too.' : '';
  return {
    name: 'revoke-lease',
    label: 'Revoke',
    args: { lease: id, ...(!isGrowing && { keys: `${keyCount}`, locks: `${locks.length}` }) },
    question: `Revoke the lease ${id}?`,
    consequence: `This deletes ${pluralize(keyCount, 'key')} and releases ${released}.${later} The client that owns the lease may keep running until it is notified.`,
  };
}

export const revokeLease: Act = async (request) => {
  const ID = parseLeaseId('lease', request.required('lease'));
  const id = formatId(ID);
  const now = request.text('keys') === '' ? undefined : request.access.lease(ID);
  if (now !== undefined && (now.keyCount > request.number('keys') || now.locks.length > request.number('locks')))
    throw new Conflict('the lease has gained keys or locks, so it was not revoked', revokeAction(id, now, true));
  await request.cluster.admin.rpc.write(LeaseDefinition, 'leaseRevoke', { ID });
  return { done: `The lease ${id} was revoked.`, to: { screen: 'leases' } };
};
