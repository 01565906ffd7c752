/** The `elections` commands. */
import type { Observation } from '@quorate/client';
import type { Cluster } from '../inspect/cluster.js';
import { ageText, findQueues, queueJson, splitFullName, describeClient } from '../inspect/grants.js';
import { allAddresses, localReadNote } from '../inspect/members.js';
import { readRenewals } from '../inspect/leases.js';
import { Failure, ignore, ignoreUnimplemented } from '../core/failure.js';
import { jsonBytes, oneLine, formatBytes } from '../output/text.js';
import { listView, rawLines, type View } from '../output/view.js';
import type { Command } from './command.js';
import { forceRelease, queuesInUse, queueText, showEtcdQueue } from './locks.js';
import { warnOfConflict, warnOfFullName } from './name-warnings.js';

export const ls: Command = async (call) => {
  const { queues, note } = await queuesInUse(call);
  return listView({
    rows: queues.filter(({ kind }) => kind === 'election'),
    columns: [
      { title: 'NAME', of: ({ name }) => name },
      { title: 'LEADER', of: ({ granted: [leader] }) => leader && describeClient(leader) },
      { title: 'VALUE', of: ({ granted: [leader] }) => leader && formatBytes(leader.value) },
      { title: 'TERM', of: ({ granted: [leader] }) => leader?.token },
      { title: 'LEADS', of: ({ granted: [leader] }) => leader && ageText(leader) },
      { title: 'CANDIDATES', of: ({ waitingCount }) => waitingCount },
    ],
    raw: ({ name }) => name,
    json: queueJson,
    none: 'no elections',
    note,
  });
};

export const show: Command = async (call) => {
  const [name = ''] = call.args;
  const isLocal = call.opts.has('local');
  const { admin } = await call.cluster();
  const found = await findQueues(await call.cluster(), name, ['election'], isLocal).catch(ignoreUnimplemented);
  if (found !== undefined) await warnOfConflict(call);
  const [queue] = found?.queues ?? [];
  if (queue === undefined) return showEtcdQueue(call, name, 'election');
  const leases = queue.granted.map(({ lease }) => lease);
  const renewals = await readRenewals(admin, leases, await allAddresses(await call.cluster()));
  return {
    json: { ...queueJson(queue), renewals: Object.fromEntries(renewals) },
    text: () => queueText(queue, renewals),
    raw: () => rawLines(queue.granted.map(({ value }) => value)),
    note: isLocal && found !== undefined ? await localReadNote(admin, found.member) : undefined,
  };
};

export const observe: Command = async (call) => {
  const { args, opts, output, cluster, signal } = call;
  const eventsMax = opts.number('events', 1) ?? Infinity;
  const { namespace, name } = await locateElection(await cluster(), args[0] ?? '');
  if (name === args[0]) warnOfFullName(call, 'election');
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
  const found = await findQueues(cluster, text, ['election']).catch(ignore('PERMISSION_DENIED'));
  const isFullName = found?.queues[0]?.fullName.toString() === cluster.namespace + text;
  return isFullName ? { namespace: cluster.namespace + full.namespace, name: full.name } : plain;
}

function observationView(observation: Observation): View {
  if (observation === null) return { json: null, text: () => 'no leader', raw: () => '\n' };
  const { leader, term } = observation;
  return {
    json: { leader: { value: jsonBytes(leader.value), attempt: leader.attempt }, term },
    text: () => oneLine(`${formatBytes(leader.value) || `attempt ${leader.attempt}`} leads, term ${term}`),
    raw: () => rawLines([leader.value]),
  };
}

export const resign: Command = async (call) => {
  const [name = ''] = call.args;
  const { queues } = await findQueues(await call.cluster(), name, ['election']);
  const token = call.opts.number('token', 1) ?? queues[0]?.granted[0]?.token;
  if (token === undefined) throw new Failure('notFound', `the election ${JSON.stringify(name)} has no leader`);
  return forceRelease(call, name, queues, token);
};
