/** `locks ls`, `locks show` and `locks force`. */
import { hostname, userInfo } from 'node:os';
import { CoordinationDefinition } from '@quorate/proto/quorate/v1/coordination.js';
import { circlesIn, circleText } from '../cluster/deadlocks.js';
import type { Cluster } from '../cluster/cluster.js';
import { readEtcdQueue } from '../cluster/etcd-queues.js';
import {
  type Attempt,
  ageText,
  attemptJson,
  findQueues,
  listQueues,
  lockKinds,
  type Queue,
  queueJson,
  readGrants,
  whoIs,
} from '../cluster/grants.js';
import { fromMember } from '../cluster/local-answer.js';
import { allAddresses } from '../cluster/members.js';
import { readRenewals, type Renewal } from '../cluster/renewals.js';
import { shownDuration } from '../core/duration.js';
import { Failure, misuse } from '../core/failure.js';
import { type Column, grid, pairs } from '../output/grid.js';
import { counted, oneLine, shellWord, shownBytes } from '../output/text.js';
import { doneView, listView } from '../output/view.js';
import type { Call, Command } from './command.js';

export const ls: Command = async ({ args, given, output, cluster }) => {
  const { admin } = await cluster();
  const [prefix = ''] = args;
  const isLocal = given.has('local');
  const olderMs = given.duration('older') ?? 0;
  const { queues, member } = await listQueues(await cluster(), isLocal);
  const rows = queues.filter(
    ({ kind, name, granted, waitingCount }) =>
      kind !== 'election' &&
      name.startsWith(prefix) &&
      granted.length + waitingCount > 0 &&
      (!given.has('waiting') || waitingCount > 0) &&
      granted.some(({ ageMs }) => ageMs >= olderMs),
  );
  await output.show(
    listView({
      rows,
      columns: [
        { title: 'NAME', of: ({ name }) => name },
        { title: 'KIND', of: ({ kind }) => kind },
        { title: 'HOLDER', of: ({ granted }) => holdersText(granted) },
        { title: 'TOKEN', of: ({ granted }) => `${granted[0]?.token ?? ''}` },
        { title: 'HELD', of: ({ granted: [first] }) => (first === undefined ? '' : ageText(first)) },
        { title: 'WAITING', of: ({ waitingCount }) => `${waitingCount}` },
      ],
      raw: ({ name }) => name,
      json: queueJson,
      none: 'no such locks',
      note: isLocal ? await fromMember(admin, member) : undefined,
    }),
  );
  return 'done';
};

function holdersText([first, ...others]: readonly Attempt[]): string {
  if (first === undefined) return '';
  if (first.isBar) return 'nobody yet: its lock-delay runs';
  return others.length === 0 ? whoIs(first) : `${whoIs(first)} and ${others.length} more`;
}

export const show: Command = async (call) => {
  const [name = ''] = call.args;
  const isLocal = call.given.has('local');
  const { admin } = await call.cluster();
  const found = await findQueues(await call.cluster(), name, lockKinds, isLocal).catch(ofEtcd);
  if (found === undefined || found.queues.length === 0) return showEtcdQueue(call, name, 'lock');
  const { queues } = found;
  const leases = queues.flatMap(({ granted }) => granted.map(({ lease }) => lease));
  const renewals = await readRenewals(admin, leases, await allAddresses(admin));
  // A deadlock involves other locks too, so detecting one needs all queues.
  const isWaitedFor = queues.some(({ waitingCount }) => waitingCount > 0);
  const all = isWaitedFor ? (await listQueues(await call.cluster(), isLocal)).queues : queues;
  const circles = circlesIn(all).filter((circle) =>
    circle.some(({ waitsFor }) => queues.some((queue) => waitsFor === `${queue.kind} ${queue.name}`)),
  );
  const json = queues.map((queue) => ({
    ...queueJson(queue),
    renewals: Object.fromEntries(renewals),
    circles,
  }));
  const warnings = circles.map((circle) => `a circle, unless one of them gives up: ${circleText(circle)}`);
  await call.output.show({
    json: json.length === 1 ? json[0] : json,
    items: json,
    text: () => [...queues.map((queue) => queueText(queue, renewals)), ...warnings.map(oneLine)].join('\n\n'),
    raw: () => queues.flatMap(({ granted }) => granted.map(({ token }) => `${token}\n`)).join(''),
    note: isLocal ? await fromMember(admin, found.member) : undefined,
  });
  return 'done';
};

const waiterColumns: readonly Column<Attempt>[] = [
  { title: 'WHO', of: whoIs },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'WAITS', of: ageText },
  { title: 'PRIORITY', of: ({ priority }) => `${priority}` },
];

export function queueText(queue: Queue, renewals: ReadonlyMap<string, Renewal>): string {
  const { kind, name, granted, waiting, waitingCount } = queue;
  const holders = granted.map((holder) => {
    const renewal = renewals.get(holder.lease);
    return pairs([
      [holder.isBar ? 'lost by' : 'held by', whoIs(holder)],
      ['token', `${holder.token}`],
      ['for', ageText(holder)],
      ['value', holder.value.length === 0 ? undefined : shownBytes(holder.value)],
      ['lease', holder.lease],
      ['renewed', renewal && `${shownDuration(renewal.ageMs)} ago, by ${renewal.caller}`],
    ]);
  });
  const queued = waitingCount === 0 ? 'nobody waits' : `${counted(waitingCount, 'waits', 'wait')}:`;
  const parts = [oneLine(`${kind} ${name}`), ...(holders.length === 0 ? ['nobody holds it'] : holders), queued];
  return [...parts, ...(waiting.length === 0 ? [] : [grid(waiterColumns, waiting)])].join('\n');
}

/** A `catch` handler that turns UNIMPLEMENTED into undefined, for etcd members, which lack Quorate's lock service. */
export function ofEtcd(error: unknown): undefined {
  if (error instanceof Error && 'code' in error && error.code === 'UNIMPLEMENTED') return undefined;
  throw error;
}

export async function showEtcdQueue(call: Call, name: string, what: 'lock' | 'election'): Promise<'done'> {
  const { admin, namespace } = await call.cluster();
  const queue = await readEtcdQueue(admin, namespace + name, call.given.has('local'));
  if (queue.length === 0) {
    const hint = `\`quoratectl ${what}s ls\` lists those that there are`;
    throw new Failure('notFound', `nobody holds or waits for the ${what} ${JSON.stringify(name)}`, { hint });
  }
  const renewals = await readRenewals(admin, [queue[0]?.lease ?? ''], await allAddresses(admin));
  const [holder, ...waiting] = queue;
  const renewal = renewals.get(holder?.lease ?? '');
  await call.output.show({
    json: { kind: `etcd ${what}`, name, queue },
    text: () =>
      [
        oneLine(`${what} ${name} of etcd's API`),
        pairs([
          ['held by', `lease ${holder?.lease}`],
          ['value', holder?.value.length === 0 ? undefined : shownBytes(holder?.value ?? Buffer.alloc(0))],
          ['renewed', renewal && `${shownDuration(renewal.ageMs)} ago, by ${renewal.caller}`],
        ]),
        waiting.length === 0 ? 'nobody waits' : `${counted(waiting.length, 'waits', 'wait')}:`,
        ...waiting.map(({ lease }) => `lease ${lease}`),
      ].join('\n'),
    raw: () => `${holder?.lease}\n`,
  });
  return 'done';
}

export const force: Command = async (call) => {
  const [name = ''] = call.args;
  const token = call.given.number('token', 1);
  if (token === undefined) {
    throw misuse(
      '--token is missing: it says which holder is meant',
      `\`quoratectl locks show ${shellWord(name)}\` says it`,
    );
  }
  const { queues } = await findQueues(await call.cluster(), name, lockKinds);
  return takeAway(call, name, queues, token);
};

/** Forcibly releases the grant with this fencing token. A newer holder has a different token and is not affected. */
export async function takeAway(call: Call, name: string, queues: readonly Queue[], token: number): Promise<'done'> {
  const { given, output, cluster } = call;
  const queue = queues.find(({ granted }) => granted.some((holder) => holder.token === token));
  const holder = queue?.granted.find((one) => one.token === token);
  if (queue === undefined || holder === undefined) {
    const tokens = queues.flatMap(({ granted }) => granted.map((one) => one.token));
    const shown = JSON.stringify(name);
    const text = `the holder of ${shown} has token ${tokens.join(', ')}, not ${token}`;
    throw new Failure('notFound', tokens.length === 0 ? `nobody holds ${shown}` : text);
  }
  const reason = given.text('reason') ?? `quoratectl, ${userInfo().username} on ${hostname()}`;
  const { admin } = await cluster();
  await admin.rpc.write(CoordinationDefinition, 'force', { name: queue.fullName, token: BigInt(token), reason });
  const now = await queueNow(await cluster(), queue);
  const next = now?.granted.find(({ attempt }) => queue.granted.every((before) => before.attempt !== attempt));
  await output.show(
    doneView(
      [
        oneLine(`${queue.kind} ${queue.name} was taken away from ${whoIs(holder)}.`),
        'It is told as soon as it can be reached, and may go on until then. The cluster refuses what it does with its token.',
        ...(now === undefined ? [] : [oneLine(next === undefined ? waitText(now) : `${whoIs(next)} holds it now.`)]),
      ].join('\n'),
      { kind: queue.kind, name: queue.name, taken: attemptJson(holder), next: next && attemptJson(next) },
    ),
  );
  return 'done';
}

/** Reads the queue again after a forced release. Returns undefined if that read fails. */
function queueNow({ admin, namespace }: Cluster, queue: Queue): Promise<Queue | undefined> {
  const range = { key: queue.fullName, rangeEnd: Buffer.alloc(0) };
  const empty = { ...queue, granted: [], waiting: [], waitingCount: 0 };
  return readGrants(admin, range, false, namespace).then(
    ({ queues: [now = empty] }) => now,
    () => undefined,
  );
}

/** Explains why no waiter got the lock: a lock-delay is running, or other holders still share the lock. */
function waitText({ granted, waitingCount }: Queue): string {
  if (waitingCount === 0) return 'Nobody waits.';
  const isHeld = granted.some(({ isBar }) => !isBar);
  return `${counted(waitingCount, 'waits', 'wait')}, and ${isHeld ? 'others still hold it' : 'nobody holds it yet'}.`;
}
