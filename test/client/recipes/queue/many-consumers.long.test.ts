import { expect, it } from 'vitest';
import { z } from 'zod';
import type { Job } from '../../../../client/index.ts';
import { startWithClients } from '../../fixture.ts';
import { countCommands } from '../../fixture-internals.ts';

const CLIENTS = 10;
const CONSUMERS = 1_000;
const LIMIT = 5;
const JOBS = 200;
const GROUPS = 20;
const JOB_MS = 50;
const QUEUE = { value: z.number() };

it('many consumers fill globalConcurrency, never exceed it, and write only for their own jobs', async () => {
  const { cluster, other, sleep } = await startWithClients();
  const queue = other.queue('jobs', QUEUE);
  const finished: number[] = [];
  let [running, runningMax] = [0, 0];
  const run = async ({ value }: Job<number>): Promise<void> => {
    runningMax = Math.max(runningMax, (running += 1));
    await sleep(JOB_MS);
    running -= 1;
    finished.push(value);
  };
  for (let pod = 0; pod < CLIENTS; pod += 1) {
    const client = await cluster.connect(`pod${pod}`, { namespace: 'app/' });
    for (let consumer = 0; consumer < CONSUMERS / CLIENTS; consumer += 1)
      void client.queue('jobs', QUEUE).process(run, { globalConcurrency: LIMIT, ttl: 60_000 });
  }
  await cluster.advance(2_000);
  expect(await queue.stats()).toMatchObject({ consumers: CONSUMERS });

  const jobs = Array.from({ length: JOBS }, (_, job) => job);
  const addAll = () => Promise.all(jobs.map((job) => queue.add(job, { group: `g${job % GROUPS}` })));
  const commands = await countCommands(cluster, (1.2 * JOBS * JOB_MS) / LIMIT, addAll);
  const byGroup = (values: readonly number[]) => values.toSorted((a, b) => (a % GROUPS) - (b % GROUPS));
  expect(byGroup(finished)).toEqual(byGroup(jobs));
  expect(runningMax).toBe(LIMIT);
  expect(commands).toBeLessThan(2 * JOBS);
});
