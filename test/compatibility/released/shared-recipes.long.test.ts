/** A client of the previous release and a current one share recipes, while the members are upgraded one at a time. */
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, connect, type Job, type Partition } from '../../../client/index.ts';
import { withCluster } from '../../harness/cluster.ts';
import { quorateMain, requirePeer } from '../../harness/etcd.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE, releasedSdk } from './old-release.ts';

const PATIENT = { timeout: 60_000 };
const WORKER = { ttl: 60_000 };
const ignore = (): void => undefined;
const OPTIONS = { ...PATIENT, logger: { debug: ignore, info: ignore, warn: ignore, error: ignore } };

/** Starts a consumer on each client. The returned check adds jobs that fail once, and requires each to complete once. */
async function shareQueue(clients: readonly Client[]): Promise<() => Promise<void>> {
  const queues = clients.map((client) => client.queue('jobs', { value: z.string() }));
  const added: string[] = [];
  const completed: string[] = [];
  const consumers = new Set<number>();
  for (const [index, queue] of queues.entries()) {
    const run = async ({ value, attempt }: Job<string>): Promise<void> => {
      consumers.add(index);
      // The first job blocks its consumer until the other consumer has a job too.
      await expect.poll(() => consumers.size, PATIENT).toBe(queues.length);
      if (attempt === 1) throw new Error('the first attempt fails');
      completed.push(value);
    };
    void queue.process(run, { ...WORKER, backoff: 20 });
    await expect.poll(async () => (await queue.stats()).consumers, PATIENT).toBe(index + 1);
  }
  return async () => {
    consumers.clear();
    for (const delay of [0, 0, 50]) {
      for (const queue of queues) {
        const id = `job-${added.length}`;
        added.push(id);
        await queue.add(id, { id, delay });
      }
    }
    const empty = { ready: 0, delayed: 0, active: 0, dead: 0, consumers: 2 };
    for (const queue of queues) await expect.poll(() => queue.stats(), PATIENT).toEqual(empty);
    expect(completed.toSorted()).toEqual(added.toSorted());
  };
}

/** Starts a worker on each client. The returned check replaces each worker by a surge deploy, and requires even shares. */
function sharePartitions(clients: readonly Client[]): () => Promise<void> {
  const owners = new Map<number, AbortController>();
  const shared: number[] = [];
  const start = (client: Client): AbortController => {
    const worker = new AbortController();
    const own = async ({ index, signal }: Partition): Promise<void> => {
      if (owners.has(index)) shared.push(index);
      owners.set(index, worker);
      if (!signal.aborted) await once(signal, 'abort');
      owners.delete(index);
    };
    void client.partitions('shards', { count: 6, rebalanceDelay: 200 }).run(own, { ...WORKER, signal: worker.signal });
    return worker;
  };
  const workers = clients.map(start);
  const shares = (): number[] => workers.map((worker) => [...owners.values()].filter((one) => one === worker).length);
  return async () => {
    for (const client of clients) {
      workers.push(start(client));
      await expect.poll(shares, PATIENT).toEqual([2, 2, 2]);
      workers.shift()?.abort();
      await expect.poll(shares, PATIENT).toEqual([3, 3]);
    }
    expect(shared).toEqual([]);
  };
}

/** The clients alternate, and request more permits than one window has. */
async function checkLimiter(clients: readonly Client[], name: string): Promise<void> {
  const limiters = clients.map((client) => client.rateLimiter(name, { limit: 10, window: 366 * 86_400_000 }));
  const granted: boolean[] = [];
  for (let round = 0; round < 10; round += 1) for (const limiter of limiters) granted.push((await limiter.take()).ok);
  expect(granted).toEqual(Array.from({ length: 20 }, (_, at) => at < 10));
}

describe.runIf(requirePeer('quorate') && needsHistory())(
  'a client of the previous release and a current client',
  () => {
    it.each(['previous', 'current'])(
      'share a queue, a limiter and a partition set on old, mixed and new members (oldest consumer: %s)',
      { timeout: 600_000 },
      async (oldest) => {
        const sdk = await releasedSdk();
        await withCluster({ program: 'quorate', main: await buildRelease(PREVIOUS_RELEASE) }, async (cluster) => {
          const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
          const released = await sdk.connect(endpoints, OPTIONS);
          const current = await connect(endpoints, OPTIONS);
          const clients = oldest === 'current' ? [current, released] : [released, current];
          try {
            const checks = [await shareQueue(clients), sharePartitions(clients)];
            const checkAll = async (stage: string): Promise<void> => {
              for (const check of checks) await check();
              await checkLimiter(clients, stage);
            };
            await checkAll('old');
            for (const member of cluster.members) {
              await member.stop();
              await member.start(quorateMain);
              await cluster.untilSettled();
              await checkAll(member.spec.name);
            }
          } finally {
            await Promise.all(clients.map((client) => client.close()));
          }
        });
      },
    );
  },
);
