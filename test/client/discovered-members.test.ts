/** Tests that a client with one configured endpoint fails over to the advertised members, for all its features. */
import { expect, it } from 'vitest';
import type { Client } from '../../client/client.js';
import { SdkCluster } from './sdk-cluster.js';

async function withoutItsMember(prepare: (client: Client, cluster: SdkCluster) => Promise<void>): Promise<SdkCluster> {
  const cluster = new SdkCluster(3, { seed: 3 });
  await cluster.startAll();
  const [named = 0n] = cluster.nodes.ids;
  await prepare(await cluster.connect({}, [`m${named}:1`]), cluster);
  await cluster.clock.advance(1_000);
  cluster.crash(named);
  await cluster.clock.advance(20_000);
  return cluster;
}

it('a client keeps its locks through discovered members when its only endpoint crashes', async () => {
  const states: string[] = [];
  await withoutItsMember(async (client, cluster) => {
    const lock = await cluster.run(client.mutex('m').acquire());
    cluster.clock.setTimer(() => states.push(lock.state), 20_000);
  });
  expect(states).toEqual(['held']);
});

it('a client resumes its watches on discovered members when its only endpoint crashes', async () => {
  const seen: string[] = [];
  let writer: Client | undefined;
  const cluster = await withoutItsMember(async (client) => {
    writer = client;
    void (async () => {
      for await (const batch of client.watch('k')) {
        if (batch.kind === 'events') seen.push(...batch.events.map(({ kind }) => kind));
      }
    })();
  });
  await cluster.run(writer?.kv.put('k', 'v') ?? Promise.reject(new Error('no client')));
  await cluster.clock.advance(5_000);
  expect(seen).toEqual(['put']);
});
