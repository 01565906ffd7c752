/** The `elections` commands. */
import type { Observation } from '@quorate/client';
import type { Cluster } from '../cluster/cluster.js';
import { ageText, findQueues, listQueues, queueJson, splitFullName, describeClient } from '../cluster/grants.js';
import { allAddresses, localReadNote } from '../cluster/members.js';
import { readRenewals } from '../cluster/renewals.js';
import { Failure, ifDenied, ignoreUnimplemented } from '../core/failure.js';
import { jsonBytes, oneLine, formatBytes } from '../output/text.js';
import { listView, rawLines, type View } from '../output/view.js';
import type { Command } from './command.js';
import { forceRelease, queueText, showEtcdQueue } from './locks.js';

export const ls: Command = async ({ args, opts, cluster }) => {
  const { admin } = await cluster();
  const [prefix = ''] = args;
  const isLocal = opts.has('local');
  const { queues, member } = await listQueues(await cluster(), isLocal);
  return listView({
    rows: queues.filter(({ kind, name, granted, waitingCount }) => {
      return kind === 'election' && name.startsWith(prefix) && granted.length + waitingCount > 0;
    }),
    columns: [
      { title: 'NAME', of: ({ name }) => name },
      { title: 'LEADER', of: ({ granted: [leader] }) => (leader === undefined ? '' : describeClient(leader)) },
      { title: 'VALUE', of: ({ granted: [leader] }) => (leader === undefined ? '' : formatBytes(leader.value)) },
      { title: 'TERM', of: ({ granted: [leader] }) => `${leader?.token ?? ''}` },
      { title: 'LEADS', of: ({ granted: [leader] }) => (leader === undefined ? '' : ageText(leader)) },
      { title: 'CANDIDATES', of: ({ waitingCount }) => `${waitingCount}` },
    ],
    raw: ({ name }) => name,
    json: queueJson,
    none: 'no elections',
    note: isLocal ? await localReadNote(admin, member) : undefined,
  });
};

export const show: Command = async (call) => {
  const [name = ''] = call.args;
  const isLocal = call.opts.has('local');
  const { admin } = await call.cluster();
  const found = await findQueues(await call.cluster(), name, ['election'], isLocal).catch(ignoreUnimplemented);
  const [queue] = found?.queues ?? [];
  if (queue === undefined) return showEtcdQueue(call, name, 'election');
  const leases = queue.granted.map(({ lease }) => lease);
  const renewals = await readRenewals(admin, leases, await allAddresses(admin));
  return {
    json: { ...queueJson(queue), renewals: Object.fromEntries(renewals) },
    text: () => queueText(queue, renewals),
    raw: () => rawLines(queue.granted.map(({ value }) => value)),
    note: isLocal && found !== undefined ? await localReadNote(admin, found.member) : undefined,
  };
};

export const observe: Command = async ({ args, opts, output, cluster, signal }) => {
  const eventsMax = opts.number('events', 1) ?? Infinity;
  const { namespace, name } = await locateElection(await cluster(), args[0] ?? '');
  const client = await (await cluster()).client({ namespace });
  let printed = 0;
  for await (const observation of client.election(name).observe({ signal })) {
    await output.event(observationView(observation));
    printed += 1;
    if (printed >= eventsMax) return 'done';
  }
  signal.throwIfAborted();
  return 'done';
};

/** Resolves a full name from `elections ls`. Any other text names an election of the selected namespace. */
async function locateElection(cluster: Cluster, text: string): Promise<{ namespace: string; name: string }> {
  const plain = { namespace: cluster.namespace, name: text };
  const full = splitFullName(text, ['election']);
  if (full === undefined || full.namespace === '') return plain;
  const found = await findQueues(cluster, text, ['election']).catch(ifDenied);
  const isFullName = found?.queues[0]?.fullName.toString() === cluster.namespace + text;
  return isFullName ? { namespace: cluster.namespace + full.namespace, name: full.name } : plain;
}

function observationView(observation: Observation): View {
  if (observation === null) return { json: null, text: () => 'no leader', raw: () => '\n' };
  const { leader, term } = observation;
  return {
    json: { leader: { value: jsonBytes(leader.value), attempt: leader.attempt }, term },
    text: () => oneLine(`${formatBytes(leader.value) || `attempt ${leader.attempt}`} leads, term ${term}`),
    raw: () => Buffer.concat([leader.value, Buffer.from('\n')]),
  };
}

export const resign: Command = async (call) => {
  const [name = ''] = call.args;
  const { queues } = await findQueues(await call.cluster(), name, ['election']);
  const token = call.opts.number('token', 1) ?? queues[0]?.granted[0]?.token;
  if (token === undefined) throw new Failure('notFound', `the election ${JSON.stringify(name)} has no leader`);
  return forceRelease(call, name, queues, token);
};
