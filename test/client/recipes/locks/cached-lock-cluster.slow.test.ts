/** Tests cached and held locks on three members in virtual time, with late writes, silent connections and elections. */
import { expect, it } from 'vitest';
import { type Grant, put } from '../../../../client/index.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

async function started(seed: number) {
  const cluster = new SdkCluster(3, { seed });
  await cluster.startAll();
  const client = await cluster.connect();
  const pause = (ms: number): Promise<void> => new Promise((resolve) => void cluster.clock.setTimer(resolve, ms));
  return { cluster, client, pause };
}

it.each([true, false])(
  'a timed-out write under a client-cached lock never lands in the next critical section (awaited: %s)',
  async (isAwaited) => {
    const { cluster, client, pause } = await started(3);
    const mutex = client.mutex('m', { keepFor: 60_000 });
    await cluster.run(mutex.run(() => undefined));
    for (const id of cluster.nodes.ids) {
      cluster.nodes.probe(id).beforeWrite = (isSynced) => (isSynced ? pause(40) : undefined);
    }
    let unknown = 0;
    for (let use = 0; use < 10; use += 1) {
      const late = (lock: Grant): Promise<void> =>
        client
          .txn()
          .require(lock)
          .then(put(`k${use}`, 'late'))
          .commit({ timeout: 10 })
          .then(
            () => undefined,
            () => void (unknown += 1),
          );
      await cluster.run(mutex.run((lock) => (isAwaited ? late(lock) : void late(lock))));
      const seen = await cluster.run(
        mutex.run(async () => {
          const before = await client.kv.get(`k${use}`);
          await pause(300);
          return [before?.text(), (await client.kv.get(`k${use}`))?.text()];
        }),
      );
      expect(seen[0]).toBe(seen[1]);
    }
    expect(unknown).toBe(10);
    await cluster.run(client.close());
  },
);

it('a client with locks keeps its idle connection, and its writes do not stall in a Raft leader transfer', {
  tags: 'expensive',
}, async () => {
  const { cluster, client } = await started(5);
  const held = await cluster.run(client.mutex('held').acquire());
  await cluster.run(client.mutex('kept', { keepFor: 600_000 }).run(() => undefined));
  const { reconnects } = client.stats();
  await cluster.clock.advance(60_000);
  expect(client.stats().reconnects).toBe(reconnects);
  const leader = cluster.nodes.leader();
  leader?.node.transferLeadership(cluster.nodes.ids.find((id) => id !== leader.node.id) ?? 0n);
  let longest = 0;
  for (let count = 0; count < 400; count += 1) {
    const sentAt = cluster.clock.now();
    await cluster.run(client.kv.put('x', `${count}`));
    longest = Math.max(longest, cluster.clock.now() - sentAt);
  }
  expect(cluster.nodes.leader()?.node.id).not.toBe(leader?.node.id);
  expect(longest).toBeLessThan(500);
  expect(held.state).toBe('held');
  await cluster.run(client.close());
});
