/** Tests that a client with one configured endpoint fails over to the advertised members, for all its features. */
import { expect, it } from 'vitest';
import type { Client } from '../../../../client/client.ts';
import { connect } from '../../../../client/index.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { startCluster } from '../../fixture.ts';
import { connectSettings } from '../../fixture-internals.ts';

async function withoutItsMember(prepare: (client: Client) => Promise<void>): Promise<TestCluster> {
  const cluster = await startCluster({ members: 3, seed: 3 });
  const { endpoints, ...settings } = await connectSettings(cluster, 'client');
  await prepare(await connect(endpoints.slice(0, 1), settings));
  await cluster.advance(1_000);
  await cluster.members[0].crash();
  await cluster.advance(20_000);
  return cluster;
}

it('a client keeps its locks through discovered members when its only endpoint crashes', async () => {
  const states: string[] = [];
  await withoutItsMember(async (client) => {
    const lock = await client.mutex('m').acquire();
    client.clock.setTimer(() => states.push(lock.state), 20_000);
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
  await cluster.advanceUntil(writer?.kv.put('k', 'v') ?? Promise.reject(new Error('no client')));
  await cluster.advance(5_000);
  expect(seen).toEqual(['put']);
});
