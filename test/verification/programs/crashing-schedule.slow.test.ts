/** `schedule-failing` for lost runs, across a restart of the member. */
import { expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../client/index.ts';
import type { VirtualCluster } from '../../../testing/cluster.ts';
import { addWorkChecks, loadCheckedProduct } from './findings/cluster.ts';

const product = await loadCheckedProduct('.');
const MINUTE = 60_000;

it.each([
  { instances: 1, end: 'crashes', expected: ['schedule-failing'] },
  { instances: 3, end: 'crashes', expected: ['schedule-failing'] },
  { instances: 1, end: 'closes', expected: ['run-interrupted'] },
])(
  'a restart keeps $expected if one of $instances instances $end in each run',
  async ({ instances, end, expected }) => {
    const cluster = (await product.testCluster({ members: 1, seed: 1, startsAt: new Date(0) })) as VirtualCluster;
    onTestFinished(() => cluster.close());
    const members = addWorkChecks(product, cluster);
    const codes = async () => (await members.at(-1)?.stuck())?.map(({ code }) => code);
    const running: Client[] = [];
    const join = async (): Promise<void> => {
      const client = await cluster.connect(`app-${running.length}-${cluster.now}`);
      await client.cron('sync', { rule: '* * * * *', timezone: 'UTC' }, () => new Promise(() => running.push(client)));
    };
    for (let started = 0; started < instances; started += 1) await join();
    await cluster.advance(MINUTE / 2);
    while (running.length < Math.max(3, instances + 1)) {
      await cluster.advance(MINUTE / 2 + 2_000);
      const client = running.at(-1) as Client;
      if (end === 'crashes') cluster.kill(client);
      else await cluster.advanceUntil(client.close({ timeout: 1_000 }));
      await join();
      await cluster.advance(MINUTE / 2 - 2_000);
    }
    expect(await codes()).toEqual(expected);
    for (const member of cluster.members) cluster.kill(member);
    for (const member of cluster.members) cluster.restart(member);
    await cluster.advance(5_000);
    expect([members.length, await codes()]).toEqual([2, expected]);
  },
);
