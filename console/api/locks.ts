/** The screens of locks and elections. */
import { CoordinationDefinition, GrantOrder } from '@quorate/proto/quorate/v1/coordination.js';
import {
  ageText,
  type Deadlock,
  deadlockText,
  describeClient,
  findDeadlocks,
  formatBytes,
  isInUse,
  prefixRange,
  type Queue,
  type QueueEntry,
  readContendedQueues,
  readGrantPage,
  usageError,
} from '../../ctl/inspect/index.js';
import type { FormerHolder } from '../../server/http/console/console-port.js';
import type { Action, Block, Cell, Notice } from '../protocol.js';
import {
  buttons,
  code,
  duration,
  NAMESPACE_FILTER,
  notice,
  PAGE_ROWS,
  paged,
  pageLinks,
  state,
  table,
} from './blocks.js';
import { type Act, bytesOfId, encodeName, type Request, type View } from './request.js';

const ORDERS = { name: GrantOrder.NAME, waiters: GrantOrder.MOST_AWAITED, oldest: GrantOrder.OLDEST } as const;
const DEADLOCKS_MAX = 10;
const ENDS: Readonly<Record<FormerHolder['end'], Cell>> = {
  released: state('neutral', 'released'),
  expired: state('warning', 'lease expired'),
  forced: state('warning', 'forced'),
};

export const locks: View = async (request) => {
  const { admin, namespace } = request.cluster;
  const order = request.oneOf('order', ['name', 'waiters', 'oldest']);
  const { key, rangeEnd } = prefixRange(Buffer.concat([Buffer.from(namespace), bytesOfId(request.text('search'))]));
  const from = bytesOfId(request.text('from'));
  const page = order === 'name' ? { name: from.compare(key) > 0 ? from : key } : { name: key, after: from };
  const { queues, next } = await readGrantPage(
    admin,
    { ...page, rangeEnd, order: ORDERS[order], limit: PAGE_ROWS },
    namespace,
  );
  const rows = table({
    title: 'Locks and elections',
    rows: queues.filter(isInUse),
    id: ({ fullName }) => encodeName(fullName),
    pages: pageLinks(request, next && encodeName(next)),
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
    },
  });
  return {
    title: 'Locks and elections',
    filters: [
      { name: 'search', label: 'Name starts with', placeholder: 'mutex/ or election/' },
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
    blocks: [...(await deadlockNotices(request, () => true)), rows],
  };
};

function holdersCell([first, ...others]: readonly QueueEntry[]): Cell {
  if (first === undefined) return null;
  if (first.isInLockDelay) return state('warning', 'lock-delay');
  return code(others.length === 0 ? describeClient(first) : `${describeClient(first)} and ${others.length} more`);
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
      Holder: (holder) => code(describeClient(holder)),
      State: ({ isInLockDelay, isShared }) =>
        isInLockDelay ? state('warning', 'lost, in lock-delay') : state('good', isShared ? 'shared' : 'exclusive'),
      Token: ({ token }) => token,
      'Held for': ageText,
      ...(queues[0]?.kind === 'election' && { Value: ({ value }: QueueEntry) => code(value) }),
      Lease: leaseOf,
      Actions: (holder) => buttons(!holder.isInLockDelay && forceAction(fullName, holder)),
    },
  });
  const waiters = table({
    title: waitingCount > waiting.length ? `Waiters: the first ${waiting.length} of ${waitingCount}` : 'Waiters',
    ...paged(request, waiting, 'waiters'),
    id: ({ attempt }) => attempt,
    empty: 'No client is waiting.',
    columns: {
      Waiter: (one) => code(describeClient(one)),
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
      holders,
      waiters,
      ...historyOf(request, fullName, granted),
    ],
  };
};

function historyOf(request: Request, fullName: Buffer, granted: Queue['granted']): readonly Block[] {
  const all = request.access.formerHolders(fullName.toString('latin1'));
  const { rows, pages } = paged(request, all.toReversed(), 'former');
  const nameOf = ({ metadata }: FormerHolder): string =>
    formatBytes(Buffer.from(metadata, 'latin1')) || 'unnamed client';
  const now = Date.now();
  const spans = [
    ...rows
      .toReversed()
      .map((one) => ({ ...one, lane: nameOf(one), tone: one.end === 'released' ? 'neutral' : 'warning' }) as const),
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
      ...{ title: 'Former holders', rows, pages },
      id: ({ token }) => token,
      empty: 'None. A member remembers the last 1,000 holders of all locks since it started.',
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

function forceAction(fullName: Buffer, holder: QueueEntry): Action {
  return {
    name: 'force-release',
    label: 'Force release',
    args: { name: encodeName(fullName), token: String(holder.token) },
    question: `Take the lock from ${describeClient(holder)}?`,
    consequence: `The holder may keep running until it is notified. The cluster rejects writes that are fenced with its token ${holder.token}.`,
    typed: formatBytes(fullName),
    needsRoot: true,
  };
}

export const forceRelease: Act = async (request) => {
  const name = bytesOfId(request.required('name'));
  const token = request.number('token');
  if (token === 0) throw usageError('token must be at least 1');
  const reason = `web console, ${request.access.user ?? 'no login'}`;
  await request.cluster.admin.rpc.write(CoordinationDefinition, 'force', { name, token: BigInt(token), reason });
  return { done: `The lock was taken from the holder with token ${token}.` };
};
