/** `locks ls`, `locks show` and `locks force`. */
import { hostname, userInfo } from 'node:os';
import { CoordinationDefinition } from '../../proto/gen/quorate/v1/coordination.ts';
import { findDeadlocks, deadlockText } from '../inspect/deadlocks.ts';
import type { Cluster } from '../inspect/cluster.ts';
import {
  ageText,
  attemptJson,
  delayLeftText,
  describeClient,
  findQueues,
  hasLease,
  isExpiring,
  listQueues,
  lockKinds,
  type Queue,
  type QueueEntry,
  queueJson,
  readEtcdQueue,
  readGrants,
  remainingText,
} from '../inspect/grants.ts';
import { allAddresses, localReadNote } from '../inspect/members.ts';
import { readRenewals, type Renewal, renewalText } from '../inspect/leases.ts';
import { singleKey } from '../inspect/ranges.ts';
import { formatDuration } from '../core/duration.ts';
import { Failure, ignoreUnimplemented, usageError } from '../core/failure.ts';
import { type Column, grid, pairs } from '../output/grid.ts';
import { suggest } from '../output/suggestion.ts';
import { oneLine } from '../../common/control-characters.ts';
import { jsonBytes, pluralize, formatBytes } from '../output/text.ts';
import { doneView, listView, type View } from '../output/view.ts';
import type { Call, Command } from './command.ts';
import { warnOfConflict } from './name-warnings.ts';

/** Lists the queues that have a holder or a waiter, and whose name starts with the command's PREFIX argument. */
export async function queuesInUse({ args: [prefix = ''], opts, cluster }: Call) {
  const target = await cluster();
  const isLocal = opts.has('local');
  const { queues, member } = await listQueues(target, isLocal);
  return {
    queues: queues.filter((queue) => queue.name.startsWith(prefix)),
    note: isLocal ? await localReadNote(target.admin, member) : undefined,
  };
}

const expiryColumns: readonly Column<Queue>[] = [
  { title: 'OWNER', of: ({ granted }) => granted.find(isExpiring)?.owner },
  { title: 'EXPIRES IN', of: ({ granted: [first] }) => first && remainingText(first) },
];

export const ls: Command = async (call) => {
  const olderMs = call.opts.duration('older') ?? 0;
  const { queues, note } = await queuesInUse(call);
  const rows = queues
    .filter(({ kind, granted }) => kind !== 'election' && granted.some(({ ageMs }) => ageMs >= olderMs))
    .filter(({ waitingCount }) => waitingCount > 0 || !call.opts.has('waiting'));
  return listView({
    rows,
    columns: [
      { title: 'NAME', of: ({ name }) => name },
      { title: 'KIND', of: ({ kind }) => kind },
      { title: 'HOLDER', of: ({ granted }) => holdersText(granted) },
      { title: 'TOKEN', of: ({ granted }) => granted[0]?.token },
      { title: 'HELD', of: ({ granted: [first] }) => first && ageText(first) },
      { title: 'WAITING', of: ({ waitingCount }) => waitingCount },
      ...(rows.some(({ granted }) => granted.some(isExpiring)) ? expiryColumns : []),
    ],
    raw: ({ name }) => name,
    json: queueJson,
    none: 'no matching locks',
    note,
  });
};

function holdersText([first, ...others]: readonly QueueEntry[]): string {
  if (first === undefined) return '';
  if (first.isInLockDelay) return 'none (lock-delay in progress)';
  return others.length === 0 ? describeClient(first) : `${describeClient(first)} and ${others.length} more`;
}

export const show: Command = async (call) => {
  const [name = ''] = call.args;
  const isLocal = call.opts.has('local');
  const { admin } = await call.cluster();
  const found = await findQueues(await call.cluster(), name, lockKinds, isLocal).catch(ignoreUnimplemented);
  if (found !== undefined) await warnOfConflict(call);
  if (found === undefined || found.queues.length === 0) return showEtcdQueue(call, name, 'lock');
  const { queues } = found;
  const leases = queues.flatMap(({ granted }) => granted.filter(hasLease).map(({ lease }) => lease));
  const renewals = await readRenewals(admin, leases, await allAddresses(await call.cluster()));
  // A deadlock involves other locks too, so detecting one needs all queues.
  const isWaitedFor = queues.some(({ waitingCount }) => waitingCount > 0);
  const all = isWaitedFor ? (await listQueues(await call.cluster(), isLocal)).queues : queues;
  const deadlocks = findDeadlocks(all).filter((deadlock) =>
    deadlock.some(({ waitsFor }) => queues.some((queue) => waitsFor === `${queue.kind} ${queue.name}`)),
  );
  const json = queues.map((queue) => ({
    ...queueJson(queue),
    renewals: Object.fromEntries(renewals),
    circles: deadlocks,
  }));
  const warnings = deadlocks.map((deadlock) => `possible deadlock: ${deadlockText(deadlock)}`);
  // Only the text omits the alias of a REST lock, because the number of queues decides the shape of the JSON.
  const shown = queues.length === 1 ? queues : queues.filter(({ isAlias }) => !isAlias);
  return {
    json: json.length === 1 ? json[0] : json,
    items: json,
    text: () => [...shown.map((queue) => queueText(queue, renewals)), ...warnings.map(oneLine)].join('\n\n'),
    raw: () => queues.flatMap(({ granted }) => granted.map(({ token }) => `${token}\n`)).join(''),
    note: isLocal ? await localReadNote(admin, found.member) : undefined,
  };
};

const waiterColumns: readonly Column<QueueEntry>[] = [
  { title: 'WHO', of: describeClient },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'WAITS', of: ageText },
  { title: 'PRIORITY', of: ({ priority }) => priority },
];

export function queueText(queue: Queue, renewals: ReadonlyMap<string, Renewal>): string {
  const { kind, name, granted, waiting, waitingCount } = queue;
  const holders = granted.map((holder) =>
    pairs([
      [holderLabel(holder), describeClient(holder)],
      ['token', `${holder.token}`],
      ['for', ageText(holder)],
      ['together with', holder.otherNames.length === 0 ? undefined : otherNamesText(holder)],
      ['value', holder.value.length === 0 ? undefined : formatBytes(holder.value)],
      hasLease(holder) ? ['lease', holder.lease] : ['owner', holder.owner],
      ['expires in', remainingText(holder)],
      ['delay ends in', delayLeftText(holder)],
      ['renewed', renewalText(renewals.get(holder.lease))],
    ]),
  );
  const queued = waitingCount === 0 ? 'no waiters' : `${pluralize(waitingCount, 'waiter')}:`;
  const parts = [oneLine(`${kind} ${name}`), ...(holders.length === 0 ? ['not held'] : holders), queued];
  return [...parts, ...(waiting.length === 0 ? [] : [grid(waiterColumns, waiting)])].join('\n');
}

function otherNamesText({ otherNames }: QueueEntry): string {
  return otherNames.map((name) => formatBytes(name)).join(', ');
}

/** The lock-delay of an expiring lock also follows its normal end, which is no loss. */
function holderLabel(holder: QueueEntry): string {
  if (!holder.isInLockDelay) return 'held by';
  return hasLease(holder) ? 'lost by' : 'last held by';
}

/** Shows a lock or election of etcd's concurrency API. Throws Failure if there is none with this name. */
export async function showEtcdQueue(call: Call, name: string, what: 'lock' | 'election'): Promise<View> {
  const { admin, namespace } = await call.cluster();
  const queue = await readEtcdQueue(admin, namespace + name, { serializable: call.opts.has('local') });
  const [holder, ...waiting] = queue;
  if (holder === undefined) {
    const hint = `\`quoratectl ${what}s ls\` lists the existing ${what}s`;
    throw new Failure('notFound', `the ${what} ${JSON.stringify(name)} has no holder and no waiters`, { hint });
  }
  const renewals = await readRenewals(admin, [holder.lease], await allAddresses(await call.cluster()));
  return {
    json: { kind: `etcd ${what}`, name, queue },
    text: () =>
      [
        oneLine(`${what} ${name} of etcd's API`),
        pairs([
          ['held by', `lease ${holder.lease}`],
          ['value', holder.value.length === 0 ? undefined : formatBytes(holder.value)],
          ['renewed', renewalText(renewals.get(holder.lease))],
        ]),
        waiting.length === 0 ? 'no waiters' : `${pluralize(waiting.length, 'waiter')}:`,
        ...waiting.map(({ lease }) => `lease ${lease}`),
      ].join('\n'),
    raw: () => `${holder.lease}\n`,
  };
}

export const force: Command = async (call) => {
  const [name = ''] = call.args;
  const token = call.opts.number('token', 1);
  if (token === undefined) {
    throw usageError(
      '--token is missing: it identifies the holder',
      `${suggest('locks show', [name])} shows the token`,
    );
  }
  const { queues } = await findQueues(await call.cluster(), name, lockKinds);
  return forceRelease(call, name, queues, token);
};

/** Forcibly releases the lock holder with this fencing token. A newer holder has another token and is not affected. */
export async function forceRelease(call: Call, name: string, queues: readonly Queue[], token: number): Promise<View> {
  const { opts, cluster } = call;
  const queue = queues.find(({ granted }) => granted.some((holder) => holder.token === token));
  const holder = queue?.granted.find((one) => one.token === token);
  if (queue === undefined || holder === undefined) {
    const tokens = queues.flatMap(({ granted }) => granted.map((one) => one.token));
    const shown = JSON.stringify(name);
    const text = `the holder of ${shown} has token ${tokens.join(', ')}, not ${token}`;
    throw new Failure('notFound', tokens.length === 0 ? `${shown} has no holder` : text);
  }
  const reason = opts.text('reason') ?? `quoratectl, ${userInfo().username} on ${hostname()}`;
  const { admin } = await cluster();
  await admin.rpc.write(CoordinationDefinition, 'force', { name: queue.fullName, token: BigInt(token), reason });
  const now = await queueNow(await cluster(), queue);
  const next = now?.granted.find(({ attempt }) => queue.granted.every((before) => before.attempt !== attempt));
  const isMultiLock = holder.otherNames.length > 0;
  return doneView(
    [
      oneLine(`${queue.kind} ${queue.name} was forcibly released from ${describeClient(holder)}.`),
      ...(isMultiLock
        ? [oneLine(`The other names of its multiLock were released too: ${otherNamesText(holder)}.`)]
        : []),
      'The former holder may keep running until it is notified. The cluster rejects writes fenced with its token.',
      ...(holder.lockDelayMs === undefined
        ? []
        : [`Its lock-delay of ${formatDuration(holder.lockDelayMs)} has begun.`]),
      ...(now === undefined
        ? []
        : [oneLine(next === undefined ? waitText(now) : `${describeClient(next)} holds it now.`)]),
    ].join('\n'),
    {
      kind: queue.kind,
      name: queue.name,
      taken: attemptJson(holder),
      next: next && attemptJson(next),
      ...(isMultiLock && { alsoReleased: holder.otherNames.map((one) => jsonBytes(one)) }),
    },
  );
}

/** Reads the queue again after a forced release. Returns undefined if that read fails. */
function queueNow({ admin, namespace }: Cluster, queue: Queue): Promise<Queue | undefined> {
  const empty = { ...queue, granted: [], waiting: [], waitingCount: 0 };
  return readGrants(admin, singleKey(queue.fullName), false, namespace).then(
    ({ queues: [now = empty] }) => now,
    () => undefined,
  );
}

/** Describes the lock's state when a forced release gave it no new holder. */
function waitText({ granted, waitingCount }: Queue): string {
  if (waitingCount === 0) return 'There are no waiters.';
  const isHeld = granted.some(({ isInLockDelay }) => !isInLockDelay);
  return `${pluralize(waitingCount, 'waiter')}; ${isHeld ? 'other clients still hold the lock' : 'the lock has no new holder yet'}.`;
}
