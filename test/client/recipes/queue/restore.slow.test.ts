/** A queue whose consumer keeps running while the cluster returns to an earlier state. */
import { expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import type { Client } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { backUp, restore, TICKS } from '../../restored-cluster.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

const CLUSTER_ID = 0x1234_5678_9abc_def0n;
const TIMING = { every: 10_000 };
const queueOf = (client: Client) => client.queue('jobs', { value: z.string() });

async function start() {
  const cluster = new SdkCluster(1, { clusterId: CLUSTER_ID, ...TICKS });
  onTestFinished(() => cluster.nodes.stopAll());
  await cluster.startAll();
  const sleep = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimer(resolve, ms));
  return { cluster, sleep, advanceTo: (ms: number) => cluster.run(sleep(ms - cluster.clock.now())) };
}

it('after a restore from a backup, groups keep their order, the limit holds, and schedules continue', async () => {
  const { cluster, sleep, advanceTo } = await start();
  let serving = cluster;
  const client = await cluster.connect({ transport: { connect: (address) => serving.network.connect(address) } });
  const queue = queueOf(client);
  const jobs = ['a1', 'b1', 'c1', 'a2', 'b2', 'c2', 'a3', 'b3', 'c3'];
  for (const id of jobs) await cluster.run(queue.add(id, { id, group: id.charAt(0) }));
  await cluster.run(queue.schedule('report', TIMING, 's', { group: 's' }));
  const started: string[] = [];
  let [running, runningMax] = [0, 0];
  void queue.process(
    async ({ value, scheduledAt }) => {
      started.push(scheduledAt === undefined ? value : `s${Number(scheduledAt) / 1_000}`);
      runningMax = Math.max(runningMax, (running += 1));
      await sleep(500);
      running -= 1;
    },
    { concurrency: 4, globalConcurrency: 2, ttl: 5_000 },
  );
  await cluster.nodes.until(() => started.length === 2);
  const backup = await cluster.run(backUp(cluster));
  await advanceTo(11_000);
  expect(started.splice(0).toSorted()).toEqual([...jobs.toSorted(), 's10']);
  await cluster.run(queue.unschedule('report'));

  cluster.crash(1n);
  await advanceTo(21_000);
  serving = await restore(cluster, backup);
  await advanceTo(41_000);
  const startedOf = (group: string): string => started.filter((value) => value.startsWith(group)).join();
  expect(['a', 'b', 'c', 's'].map(startedOf)).toEqual(['a1,a2,a3', 'b1,b2,b3', 'c1,c2,c3', 's20,s30,s40']);
  expect(runningMax).toBe(2);
  expect(await serving.run(queue.stats())).toEqual({ ready: 0, delayed: 0, active: 0, dead: 0, consumers: 1 });
});

it.each<[string, (client: Client) => Promise<unknown>]>([
  ['its deletion', (client) => queueOf(client).unschedule('report')],
  ['a later due time', (client) => queueOf(client).schedule('report', { every: 3_600_000 }, 's')],
])(
  'a schedule runs after a rollback of the disks has undone %s, although the revision has caught up',
  async (_, edit) => {
    const { cluster, advanceTo } = await start();
    const consumer = await cluster.connect();
    const other = await cluster.connect({ transport: cluster.quiet, random: seededRandom(9) });
    const started: number[] = [];
    await cluster.run(queueOf(other).schedule('report', TIMING, 's'));
    void queueOf(consumer).process(({ scheduledAt }) => started.push(Number(scheduledAt)));
    await advanceTo(3_000);
    const rollBack = cluster.nodes.copyDisk(1n);
    await cluster.run(edit(other));
    await advanceTo(3_500);
    cluster.crash(1n);
    rollBack();
    cluster.network.fault = () => 'cutBefore';
    await cluster.startAll();
    for (const value of 'abc') await cluster.run(other.kv.put('busy', value));
    cluster.network.fault = () => 'none';
    await advanceTo(21_000);
    expect(started).toEqual([10_000, 20_000]);
  },
);

it('a delayed job runs after a rollback of the disks has undone its deletion, although the revision has caught up', async () => {
  const { cluster, advanceTo } = await start();
  const consumer = await cluster.connect();
  const other = await cluster.connect({ transport: cluster.quiet, random: seededRandom(9) });
  const started: string[] = [];
  await cluster.run(queueOf(other).add('late', { id: 'late', delay: 3_000 }));
  void queueOf(consumer).process(({ id }) => started.push(id));
  await advanceTo(2_000);
  const rollBack = cluster.nodes.copyDisk(1n);
  await cluster.run(queueOf(other).cancel('late'));
  await advanceTo(6_000);
  cluster.crash(1n);
  rollBack();
  cluster.network.fault = () => 'cutBefore';
  await cluster.startAll();
  for (const value of 'abc') await cluster.run(other.kv.put('busy', value));
  cluster.network.fault = () => 'none';
  await advanceTo(21_000);
  expect(started).toEqual(['late']);
});
