/** The screens of locks and elections. */
import { CoordinationDefinition, GrantOrder } from '../../proto/gen/quorate/v1/coordination.ts';
import {
  ageText,
  type Deadlock,
  deadlockText,
  delayLeftText,
  describeClient,
  failuresText,
  findDeadlocks,
  formatBytes,
  hasLease,
  isExpiring,
  isListed,
  pluralize,
  prefixRange,
  type Queue,
  type QueueEntry,
  readContendedQueues,
  readFailingElections,
  readGrantPage,
  remainingText,
  usageError,
} from '../../ctl/inspect/index.ts';
import type { FormerHolder } from '../../server/http/console/console-port.ts';
import type { Action, Block, Cell, Notice, Table } from '../protocol.ts';
import {
  buttons,
  clientLink,
  code,
  duration,
  NAMESPACE_FILTER,
  notice,
  PAGE_ROWS,
  paged,
  pageLinks,
  state,
  table,
} from './blocks.ts';
import { type Act, bytesOfId, encodeName, type Request, type View } from './request.ts';

const ORDERS = { name: GrantOrder.NAME, waiters: GrantOrder.MOST_AWAITED, oldest: GrantOrder.OLDEST } as const;
const MATCHES_MAX = 200;
/** The most names of a `multiLock` in a dialog. The lock's screen lists all of them. */
const DIALOG_NAMES_MAX = 10;
const DEADLOCKS_MAX = 10;
const FAILING_ELECTIONS_MAX = 10;
const ENDS: Readonly<Record<FormerHolder['end'], Cell>> = {
  released: state('neutral', 'released'),
  durationOver: state('neutral', 'duration over'),
  expired: state('warning', 'lease expired'),
  revoked: state('warning', 'lease revoked'),
  forced: state('warning', 'forced'),
};

export const locks: View = async (request) => {
  const order = request.oneOf('order', ['name', 'waiters', 'oldest']);
  const isSearch = request.text('search') !== '';
  const { notices, ...page } = await (isSearch ? searchPage : listPage)(request, order);
  const failing = await failingElectionNotices(request, (name) => name.includes(request.text('search')));
  const rows = table({
    title: request.access.isRoot ? 'Locks and elections' : 'Locks and elections that you may read',
    ...page,
    id: ({ fullName }) => encodeName(fullName),
    empty:
      order === 'waiters'
        ? 'No matching lock has waiters.'
        : 'No matching lock is held. A lock or election appears here while it has a holder or a waiter.',
    example: 'quoratectl locks run demo -- sleep 60',
    columns: {
      Name: ({ name, fullName }) => code(name, request.to('lock', { name: encodeName(fullName) })),
      Kind: ({ kind }) => kind,
      Holder: ({ granted }) => holdersCell(granted),
      Token: ({ granted }) => granted[0]?.token,
      'Held for': ({ granted: [holder] }) => holder && ageText(holder),
      Waiters: ({ waitingCount }) => waitingCount,
      ...(page.rows.some(({ granted }) => granted.some(isExpiring)) && {
        Owner: ({ granted: [holder] }: Queue) => holder && ownerCell(holder),
        'Expires in': ({ granted: [holder] }: Queue) => holder && remainingText(holder),
      }),
    },
  });
  return {
    title: 'Locks and elections',
    filters: [
      { name: 'search', label: 'Name contains' },
      {
        name: 'order',
        label: 'Order',
        options: [
          ['', 'by name'],
          ['waiters', 'most waiters'],
          ['oldest', 'held longest'],
        ],
      },
      NAMESPACE_FILTER,
    ],
    blocks: [...(await deadlockNotices(request, () => true)), ...failing, ...notices, rows],
  };
};

interface LockPage {
  readonly rows: readonly Queue[];
  readonly pages: Table['pages'];
  readonly notices: readonly Notice[];
}

async function listPage(request: Request, order: keyof typeof ORDERS): Promise<LockPage> {
  const { admin, namespace } = request.cluster;
  const { key, rangeEnd } = prefixRange(Buffer.from(namespace));
  const from = bytesOfId(request.text('from'));
  const page = order === 'name' ? { name: from.compare(key) > 0 ? from : key } : { name: key, after: from };
  const query = { ...page, rangeEnd, order: ORDERS[order], limit: PAGE_ROWS, skipDenied: true };
  const { queues, next } = await readGrantPage(admin, query, namespace);
  return { rows: queues.filter(isListed), pages: pageLinks(request, next && encodeName(next)), notices: [] };
}

/** A program spells a lock without its namespace and kind, so the search matches any part of the full name. */
async function searchPage(request: Request, order: keyof typeof ORDERS): Promise<LockPage> {
  const { admin, namespace } = request.cluster;
  const latin1 = (text: string): string => Buffer.from(text).toString('latin1');
  const search = { prefix: latin1(namespace), part: latin1(request.text('search')), limit: MATCHES_MAX };
  const names = await request.access.searchLocks(search);
  const found: Queue[] = [];
  for (const name of names)
    for (const queue of (await readGrantPage(admin, { name: Buffer.from(name, 'latin1') }, namespace)).queues)
      found.push(queue);
  const weightOf = ({ waitingCount, granted }: Queue): number =>
    ({ name: 0, waiters: waitingCount, oldest: granted[0]?.ageMs ?? 0 })[order];
  const matches = found.filter((one) => isListed(one) && (order !== 'waiters' || one.waitingCount > 0));
  return {
    ...paged(
      request,
      matches.toSorted((a, b) => weightOf(b) - weightOf(a)),
    ),
    notices: names.length < MATCHES_MAX ? [] : [notice('neutral', `Only the first ${MATCHES_MAX} matches are listed.`)],
  };
}

/** Links to the client's screen, unless the client has no name. */
function clientCell(entry: QueueEntry): Cell {
  return clientLink(entry.metadata) ?? code(describeClient(entry));
}

function ownerCell(holder: QueueEntry): Cell {
  return hasLease(holder) ? null : code(holder.owner);
}

function delayText(holder: QueueEntry): string {
  const left = delayLeftText(holder);
  return left === undefined ? 'lock-delay' : `lock-delay, ${left} left`;
}

/** The lock-delay of an expiring lock also follows its normal end, which is no loss. */
function stateCell(holder: QueueEntry): Cell {
  if (!holder.isInLockDelay) return state('good', holder.isShared ? 'shared' : 'exclusive');
  return hasLease(holder)
    ? state('warning', `lost, in ${delayText(holder)}`)
    : state('neutral', `ended, in ${delayText(holder)}`);
}

function holdersCell([first, ...others]: readonly QueueEntry[]): Cell {
  if (first === undefined) return null;
  if (first.isInLockDelay) return state(hasLease(first) ? 'warning' : 'neutral', delayText(first));
  return others.length === 0 ? clientCell(first) : code(`${describeClient(first)} and ${others.length} more`);
}

/** A cycle is found only if the user may read all its locks. */
async function deadlockNotices(
  { cluster }: Request,
  isWanted: (cycle: Deadlock) => boolean,
): Promise<readonly Notice[]> {
  const contended = await readContendedQueues(cluster.admin);
  return findDeadlocks(contended)
    .filter(isWanted)
    .slice(0, DEADLOCKS_MAX)
    .map((cycle) => notice('warning', 'Possible deadlock', deadlockText(cycle)));
}

/** A failing election is mostly absent from the table, because its candidates wait in their backoff. */
async function failingElectionNotices(
  request: Request,
  isWanted: (fullName: Buffer) => boolean,
): Promise<readonly Notice[]> {
  const { admin, namespace } = request.cluster;
  return (await readFailingElections(admin, namespace))
    .filter(({ fullName }) => isWanted(fullName))
    .slice(0, FAILING_ELECTIONS_MAX)
    .map((election) => {
      const link = code(election.fullName, request.to('lock', { name: encodeName(election.fullName) }));
      return notice('warning', 'Failing election', link, failuresText(election));
    });
}

export const lock: View = async (request) => {
  const fullName = bytesOfId(request.required('name'));
  const { queues } = await readGrantPage(request.cluster.admin, { name: fullName });
  const { granted = [], waiting = [], waitingCount = 0 } = queues[0] ?? {};
  const isInCycle = (cycle: Deadlock): boolean => cycle.some(({ token }) => granted.some((one) => one.token === token));
  const leaseOf = ({ lease }: QueueEntry): Cell => code(lease, request.to('lease', { lease }));
  const holders = table({
    title: 'Holders',
    ...paged(request, granted, 'holders'),
    id: ({ token }) => token,
    empty: 'The lock is free.',
    columns: {
      Holder: clientCell,
      State: stateCell,
      Token: ({ token }) => token,
      'Held for': ageText,
      ...(queues[0]?.kind === 'election' && { Value: ({ value }: QueueEntry) => code(value) }),
      ...(granted.every(hasLease) ? { Lease: leaseOf } : { Owner: ownerCell, 'Expires in': remainingText }),
      Actions: (holder) => buttons(!holder.isInLockDelay && forceAction(fullName, holder)),
    },
  });
  const waiters = table({
    title: waitingCount > waiting.length ? `Waiters: the first ${waiting.length} of ${waitingCount}` : 'Waiters',
    ...paged(request, waiting, 'waiters'),
    id: ({ attempt }) => attempt,
    empty: 'No client is waiting.',
    columns: {
      Waiter: clientCell,
      'Waiting for': ageText,
      Priority: ({ priority }) => priority,
      Lease: leaseOf,
    },
  });
  return {
    title: formatBytes(fullName),
    parents: [{ text: 'Locks and elections', to: request.to('locks') }],
    blocks: [
      ...(await deadlockNotices(request, isInCycle)),
      ...(await failingElectionNotices(request, (name) => name.equals(fullName))),
      holders,
      ...multiLockTables(request, granted),
      waiters,
      ...historyOf(request, fullName, granted),
    ],
  };
};

function multiLockTables(request: Request, [holder]: Queue['granted']): readonly Table[] {
  if (holder === undefined || holder.otherNames.length === 0) return [];
  return [
    table({
      title: 'Other names of this multiLock',
      ...paged(request, holder.otherNames, 'names'),
      id: encodeName,
      empty: 'This page has no names.',
      columns: { Name: (name) => code(name, request.to('lock', { name: encodeName(name) })) },
    }),
  ];
}

function isLoss({ end }: FormerHolder): boolean {
  return end !== 'released' && end !== 'durationOver';
}

function historyOf(request: Request, fullName: Buffer, granted: Queue['granted']): readonly Block[] {
  const all = request.access.formerHolders(fullName.toString('latin1'));
  const { rows, pages } = paged(request, all.toReversed(), 'former');
  const nameOf = ({ metadata }: FormerHolder): string =>
    formatBytes(Buffer.from(metadata, 'latin1')) || 'unnamed client';
  const now = Date.now();
  const spans = [
    ...rows
      .toReversed()
      .map((one) => ({ ...one, lane: nameOf(one), tone: isLoss(one) ? 'warning' : 'neutral' }) as const),
    ...granted
      .filter(({ isInLockDelay }) => !isInLockDelay)
      .slice(0, PAGE_ROWS)
      .map((one) => {
        // Ages have a resolution of ten seconds. An exclusive holder began at the earliest when its predecessor ended.
        const from = Math.max(now - one.ageMs - 10_000, one.isShared ? 0 : (all.at(-1)?.to ?? 0));
        return { lane: describeClient(one), from, to: now, tone: 'good' } as const;
      }),
  ].map(({ lane, from, to, tone }) => ({ lane, from, to, tone }));
  return [
    ...(rows.length === 0 ? [] : [{ kind: 'timeline', title: 'Recent holders', spans } as const]),
    table({
      title: 'Former holders',
      rows,
      pages,
      id: ({ token }) => token,
      empty: 'None. A member remembers up to 1,000 releases and 1,000 lost locks since it started.',
      columns: {
        Holder: (one) => code(nameOf(one)),
        Token: ({ token }) => token,
        'Held for': ({ from, to }) => duration(to - from),
        Ended: ({ to: at }) => ({ at }),
        Cause: ({ end }) => ENDS[end],
      },
    }),
  ];
}

/** Returns a sentence with a leading space, or an empty string for a single lock. */
function multiLockWarning({ otherNames }: QueueEntry): string {
  if (otherNames.length === 0) return '';
  const names = otherNames.slice(0, DIALOG_NAMES_MAX).map((name) => formatBytes(name));
  const rest = otherNames.length > names.length ? ` and ${otherNames.length - names.length} more` : '';
  return ` This also releases ${pluralize(otherNames.length, 'other name')} of its multiLock: ${names.join(', ')}${rest}.`;
}

function forceAction(fullName: Buffer, holder: QueueEntry): Action {
  const delay = duration(holder.lockDelayMs);
  const delayWarning = delay === undefined ? '' : ` Waiters succeed it only after its lock-delay of ${delay}.`;
  return {
    name: 'force-release',
    label: 'Force release',
    args: { name: encodeName(fullName), token: String(holder.token) },
    question: `Take the lock from ${describeClient(holder)}?`,
    consequence: `The holder may keep running until it is notified. The cluster rejects writes that are fenced with its token ${holder.token}.${delayWarning}${multiLockWarning(holder)}`,
    typed: formatBytes(fullName),
  };
}

export const forceRelease: Act = async (request) => {
  const name = bytesOfId(request.required('name'));
  const token = request.number('token');
  if (token === 0) throw usageError('token must be at least 1');
  const reason = `web console, ${request.access.user ?? 'no login'}`;
  const { admin } = request.cluster;
  const [queue] = (await readGrantPage(admin, { name })).queues;
  const delay = duration(queue?.granted.find((holder) => holder.token === token)?.lockDelayMs);
  await admin.rpc.write(CoordinationDefinition, 'force', { name, token: BigInt(token), reason });
  const delayNote = delay === undefined ? '' : ` That started its lock-delay of ${delay}.`;
  return { done: `The holder with token ${token} lost the lock.${delayNote}` };
};
