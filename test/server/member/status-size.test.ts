import { expect, it } from 'vitest';
import { NodeCluster } from '../node/node-cluster.ts';

it('a burst of Status requests shares the size of the data directory, until a defragmentation or the next second', async () => {
  const cluster = new NodeCluster(1);
  await cluster.startAll();
  const { store, kv } = await cluster.untilLeader();
  let listings = 0;
  store.allocatedBytes = async () => (listings += 1);
  const burst = async (): Promise<number> => {
    for (let client = 0; client < 100; client += 1) await kv.admin.status();
    return (await kv.admin.status()).allocatedBytes;
  };
  expect(await burst()).toBe(5);
  await cluster.run(kv.admin.defragment());
  expect(await burst()).toBe(10);
  await cluster.clock.advance(1_000);
  expect(await burst()).toBe(15);
});
