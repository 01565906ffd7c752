/** The `elections` commands. */
import type { Observation } from '../../client/index.ts';
import type { Cluster } from '../inspect/cluster.ts';
import {
  ageText,
  emptyQueue,
  findQueues,
  type Queue,
  queueJson,
  splitFullName,
  describeClient,
} from '../inspect/grants.ts';
import { allAddresses, localReadNote } from '../inspect/members.ts';
import { readRenewals, type Renewal } from '../inspect/leases.ts';
import { failuresText, readFailingElections, type StuckWork } from '../inspect/stuck.ts';
import { Failure, ignore, ignoreUnimplemented } from '../core/failure.ts';
import type { Column } from '../output/grid.ts';
import { oneLine } from '../../common/control-characters.ts';
import { jsonBytes, formatBytes } from '../output/text.ts';
import { listView, rawLines, type View } from '../output/view.ts';
import type { Command } from './command.ts';
import { forceRelease, queuesInUse, queueText, showEtcdQueue } from './locks.ts';
import { warnOfConflict, warnOfFullName } from './name-warnings.ts';

/** An election, with its failures if its recent terms ended with an error. */
type Election = Queue & { readonly failing?: StuckWork | undefined };

/** Returns the failing elections. They have no candidates while all of those wait in their backoff. */
async function failingElections({ admin, namespace }: Cluster): Promise<readonly Election[]> {
  const failures = await readFailingElections(admin, namespace);
  return failures.map((failing) => ({ ...emptyQueue(failing.fullName, namespace), failing }));
}

function withFailures(queue: Queue, failing: readonly Election[]): Election {
  return { ...queue, failing: failing.find(({ fullName }) => fullName.equals(queue.fullName))?.failing };
}

function electionJson({ failing, ...queue }: Election): object {
  if (failing === undefined) return queueJson(queue);
  const { count: terms, client, error } = failing;
  return { ...queueJson(queue), failing: { terms, client, error } };
}

const FAILING: Column<Election> = { title: 'FAILING', of: ({ failing }) => failing && failuresText(failing) };

export const ls: Command = async (call) => {
  const { queues, note } = await queuesInUse(call);
  const failing = await failingElections(await call.cluster());
  const inUse = queues.filter(({ kind }) => kind === 'election').map((queue) => withFailures(queue, failing));
  const prefix = call.args[0] ?? '';
  const isInUse = ({ fullName }: Election): boolean => inUse.some((election) => election.fullName.equals(fullName));
  const inBackoff = failing.filter((election) => election.name.startsWith(prefix) && !isInUse(election));
  const rows = [...inUse, ...inBackoff].sort((a, b) => a.fullName.compare(b.fullName));
  const view = listView<Election>({
    rows,
    columns: [
      { title: 'NAME', of: ({ name }) => name },
      { title: 'LEADER', of: ({ granted: [leader] }) => leader && describeClient(leader) },
      { title: 'VALUE', of: ({ granted: [leader] }) => leader && formatBytes(leader.value) },
      { title: 'TERM', of: ({ granted: [leader] }) => leader?.token },
      { title: 'LEADS', of: ({ granted: [leader] }) => leader && ageText(leader) },
      { title: 'CANDIDATES', of: ({ waitingCount }) => waitingCount },
      ...(rows.some((row) => row.failing !== undefined) ? [FAILING] : []),
    ],
    raw: ({ name }) => name,
    json: electionJson,
    none: 'no elections',
    note,
  });
  // Scripts take a bare name as proof that the election is in use.
  return { ...view, raw: () => rawLines(inUse.map(({ name }) => name)) };
};

export const show: Command = async (call) => {
  const [name = ''] = call.args;
  const isLocal = call.opts.has('local');
  const { admin } = await call.cluster();
  const found = await findQueues(await call.cluster(), name, ['election'], isLocal).catch(ignoreUnimplemented);
  if (found !== undefined) await warnOfConflict(call);
  const failing = found === undefined ? [] : await failingElections(await call.cluster());
  const [inUse] = found?.queues ?? [];
  if (inUse === undefined) {
    return showEtcdQueue(call, name, 'election').catch(async (error: unknown) => {
      // The failures explain why the election is not in use, but scripts rely on the exit code.
      const failed = failing.find((one) => one.name === name);
      if (failed !== undefined) await call.output.show(electionView(failed, new Map()));
      throw error;
    });
  }
  const leases = inUse.granted.map(({ lease }) => lease);
  const renewals = await readRenewals(admin, leases, await allAddresses(await call.cluster()));
  const note = isLocal && found !== undefined ? await localReadNote(admin, found.member) : undefined;
  return { ...electionView(withFailures(inUse, failing), renewals), note };
};

function electionView(election: Election, renewals: ReadonlyMap<string, Renewal>): View {
  return {
    json: { ...electionJson(election), renewals: Object.fromEntries(renewals) },
    text: () => queueText(election, renewals) + failingLine(election),
    raw: () => rawLines(election.granted.map(({ value }) => value)),
  };
}

function failingLine({ failing }: Election): string {
  return failing === undefined ? '' : `\n\nFailing: ${oneLine(failuresText(failing))}`;
}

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
