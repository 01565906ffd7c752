/** Counts the Raft log entries until workers that start together have equal shares. Each worker has its own client. */
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type Partition } from 'quorate';
import { spreadOf } from '../../integration/e2e/figures.ts';
import { MemberClient } from '../../harness/cluster-client.ts';
import { until } from '../../harness/cluster.ts';
import type { Contender } from './contender.ts';
import { spreadText, verdictLine } from './recipes.ts';

const PARTITIONS_PER_WORKER = 32;
const ENTRIES_MAX = 5;
/** The shares must stay equal for this long. The log entries of this period are counted too. */
const STABLE_MS = 500;
const TIMEOUT_MS = 120_000;

export async function runPartitions(quorate: Contender, workers: number, rounds: number): Promise<string> {
  const count = workers * PARTITIONS_PER_WORKER;
  const results = [];
  while (results.length < rounds) results.push(await settle(quorate, `round-${results.length}`, workers));
  await quorate.assertSameLeader();
  const entries = spreadOf(results.map((result) => result.entries / count));
  const owners = spreadOf(results.map((result) => result.assignments / count));
  return [
    `${count} partitions on ${workers} workers; successive owners per partition: ${spreadText(owners)}`,
    verdictLine(
      entries.max <= ENTRIES_MAX,
      `log entries per partition: at most ${ENTRIES_MAX} in every round`,
      entries,
    ),
  ].join('\n');
}

/** The count of entries includes the workers' leases and sessions, and requests whose comparison failed. */
async function settle(
  { target }: Contender,
  name: string,
  workers: number,
): Promise<{ readonly entries: number; readonly assignments: number }> {
  const leader = new MemberClient(target.endpoint);
  const before = await leader.status(TIMEOUT_MS);
  const clients = await Promise.all(
    Array.from({ length: workers }, () => connect(target.endpoint, { timeout: TIMEOUT_MS })),
  );
  const count = workers * PARTITIONS_PER_WORKER;
  let assignments = 0;
  const shares = clients.map((client) => {
    const owned = new Set<Partition>();
    const own = (partition: Partition): void => {
      assignments += 1;
      owned.add(partition);
      partition.signal.addEventListener('abort', () => owned.delete(partition));
    };
    return { owned, running: client.partitions(name, { count }).run(own) };
  });
  const isBalanced = (): boolean =>
    shares.every(({ owned }) => owned.size === PARTITIONS_PER_WORKER) &&
    new Set(shares.flatMap(({ owned }) => [...owned].map(({ index }) => index))).size === count;
  await until('equal shares', TIMEOUT_MS, async () => {
    if (!isBalanced()) return undefined;
    const assignmentsBefore = assignments;
    await delay(STABLE_MS);
    return (isBalanced() && assignments === assignmentsBefore) || undefined;
  });
  const result = { entries: (await leader.status(TIMEOUT_MS)).raftIndex - before.raftIndex, assignments };
  leader.close();
  await Promise.all([...clients.map((client) => client.close()), ...shares.map(({ running }) => running)]);
  return result;
}
