/**
 * Benchmarks the work queue. Each of 64 callers adds a job and then completes one, so the depth of the queue stays
 * constant. All clients run in this process, and the loads take turns in every round.
 */
import { connect, type Job } from 'quorate';
import { z } from 'zod';
import type { Schedule } from './compare.ts';
import type { BenchQueue, Contender } from './contender.ts';
import { invalidResult } from './lineup.ts';
import {
  CALLERS,
  loadOf,
  measureInTurns,
  ratioLine,
  ratioOf,
  type RecipeLoad,
  spreadText,
  VALUE,
  verdictLine,
} from './recipes.ts';
import { openZooKeeperQueue } from './zookeeper-client.ts';

const SHALLOW_DEPTH = 1_000;
const DEPTH_FACTOR_MAX = 1.5;
const TIMEOUT_MS = 60_000;

/** Compares the queue with plain puts, and with ZooKeeper's queue recipe. */
export async function runQueue(quorate: Contender, zookeeper: Contender, schedule: Schedule): Promise<string> {
  const client = await connect(quorate.target.endpoint, { timeout: TIMEOUT_MS });
  const ours = await openQueue(quorate, 0);
  const recipe = await openZooKeeperQueue(zookeeper.target, Buffer.from(VALUE), false);
  const sharing = await openZooKeeperQueue(zookeeper.target, Buffer.from(VALUE), true);
  const loads = {
    put: loadOf((caller) => client.kv.put(`plain/${caller}`, VALUE)),
    job: jobsOf(ours),
    // This load runs before the slow recipe, because it warms up the JVM with many more requests.
    'ZooKeeper, shared list': jobsOf(sharing),
    'ZooKeeper, recipe': jobsOf(recipe),
  };
  const table = await measureInTurns(loads, schedule, warmUpSecondsOf(schedule));
  await Promise.all([finish(quorate, ours, 0), finish(zookeeper, recipe, 0), finish(zookeeper, sharing, 0)]);
  await client.close();
  return [
    table,
    ratioLine('job / put', loads.job, loads.put, 0.15),
    ratioLine("job / job in ZooKeeper's queue recipe", loads.job, loads['ZooKeeper, recipe'], 1),
    `no target  job / job in ZooKeeper with a shared list: ${spreadText(ratioOf(loads.job, loads['ZooKeeper, shared list']))}`,
  ].join('\n');
}

/** Compares two depths. Each has its own cluster, so that the jobs of the deep queue cannot slow down the shallow one. */
export async function runQueueDepths(
  shallow: Contender,
  deep: Contender,
  depth: number,
  schedule: Schedule,
): Promise<string> {
  const [shallowQueue, deepQueue] = [await openQueue(shallow, SHALLOW_DEPTH), await openQueue(deep, depth)];
  const loads = { 'job, shallow queue': jobsOf(shallowQueue), 'job, deep queue': jobsOf(deepQueue) };
  const table = await measureInTurns(loads, schedule, warmUpSecondsOf(schedule));
  await Promise.all([finish(shallow, shallowQueue, SHALLOW_DEPTH), finish(deep, deepQueue, depth)]);
  const ratio = ratioOf(loads['job, shallow queue'], loads['job, deep queue']);
  const target = `job at depth ${SHALLOW_DEPTH} / at depth ${depth}: within a factor of ${DEPTH_FACTOR_MAX}`;
  return `${table}\n${verdictLine(Math.max(ratio.median, 1 / ratio.median) <= DEPTH_FACTOR_MAX, target, ratio)}`;
}

function jobsOf(queue: BenchQueue): RecipeLoad {
  return loadOf(() => queue.add().then(() => queue.take()));
}

function warmUpSecondsOf({ rounds, seconds }: Schedule): number {
  return 2 * rounds * seconds;
}

/** Closes the queue. Rejects if its depth or the cluster's leader has changed, which would invalidate the results. */
async function finish(contender: Contender, queue: BenchQueue, depth: number): Promise<void> {
  const found = await queue.depth();
  await Promise.all([queue.close(), contender.assertSameLeader()]);
  if (found !== depth) throw invalidResult(contender.name, `the queue has ${found} jobs instead of ${depth}`);
}

/** Opens a queue with `depth` jobs. Its consumer holds each job that it receives until a caller takes that job. */
async function openQueue({ target }: Contender, depth: number): Promise<BenchQueue> {
  const producer = await connect(target.endpoint, { timeout: TIMEOUT_MS });
  const consumer = await connect(target.endpoint, { timeout: TIMEOUT_MS });
  const options = { value: z.number(), maxDepth: depth + CALLERS };
  const queue = producer.queue('bench', options);
  const add = (): Promise<unknown> => queue.add(Number(VALUE));
  for (let left = depth; left > 0; left -= SHALLOW_DEPTH) {
    await Promise.all(Array.from({ length: Math.min(left, SHALLOW_DEPTH) }, add));
  }

  const held: (() => Promise<void>)[] = [];
  const takers: (() => void)[] = [];
  // The acknowledgement is the transaction that `process` would send. Sending it here lets the caller wait for it.
  const hold = (job: Job<number>): Promise<void> =>
    new Promise((release) => {
      held.push(async () => {
        await consumer.txn().then(job.ackOp()).commit();
        release();
      });
      takers.shift()?.();
    });
  const settings = { concurrency: CALLERS, ttl: TIMEOUT_MS, stopTimeout: 1 };
  const processing = consumer.queue('bench', options).process(hold, settings);
  return {
    add,
    async take() {
      while (held.length === 0) await new Promise<void>((resolve) => takers.push(resolve));
      await held.shift()?.();
    },
    async depth() {
      const { ready, delayed, active, dead } = await queue.stats();
      return ready + delayed + active + dead;
    },
    async close() {
      await Promise.all([producer.close(), consumer.close(), processing]);
    },
  };
}
