/** Tests which writes a watch delivers if they happen between `client.watch()` and the creation of its watcher. */
import { describe, expect, it } from 'vitest';
import { type Client, cmp, del, put, type Watch } from '../../../client/index.ts';
import type { TestCluster } from '../../../testing/index.ts';
import { errorOf, startWithClients } from '../fixture.ts';

/** Returns the kinds of the batches and the values of the events, up to the value `last`. */
async function collect(watch: Watch): Promise<string[]> {
  const seen: string[] = [];
  for await (const batch of watch) {
    if (batch.kind !== 'events') seen.push(batch.kind);
    else seen.push(...batch.events.map((event) => (event.kind === 'put' ? event.kv.text() : 'deleted')));
    if (seen.includes('last')) break;
  }
  return seen;
}

async function finish(cluster: TestCluster, writer: Client, collecting: Promise<string[]>): Promise<string[]> {
  await cluster.advance(1_000);
  await cluster.advanceUntil(writer.kv.put('k', 'last'));
  return cluster.advanceUntil(collecting);
}

describe('a watch without from and initial', () => {
  it.each<[string, (client: Client) => Promise<unknown>]>([
    ['put', (client) => client.kv.put('request', '')],
    ['read', (client) => client.kv.get('request')],
    ['delete of no key', (client) => client.kv.delete('request')],
    ['failed transaction', (client) => client.txn().if(cmp('request').exists()).then(del('k')).commit()],
    ['lease grant', (client) => client.lease.grant({ ttl: 60_000 })],
    ['lock request', (client) => client.mutex('m').acquire()],
  ])('delivers a write that follows a %s, and no write from before the watch', async (_name, request) => {
    const { cluster, client, other } = await startWithClients();
    await other.kv.put('k', 'before');
    const watch = client.watch('k');
    await request(client);
    await other.kv.put('k', 'reply');
    await client.kv.get('k');
    expect(await finish(cluster, other, collect(watch))).toEqual(['synced', 'reply', 'last']);
  });

  it.each(['before', 'after'])('delivers own writes that are sent just %s the loop begins', async (when) => {
    const { cluster, client, other } = await startWithClients({ members: 3 });
    const watch = client.watch('k');
    const early = when === 'after' ? collect(watch) : undefined;
    const writes = [client.txn().then(put('k', 'one')).commit(), client.kv.delete('k')];
    expect(await finish(cluster, other, early ?? collect(watch))).toEqual(['synced', 'one', 'deleted', 'last']);
    await Promise.all(writes);
  });

  it('delivers the deletion of a lease that the client revokes', async () => {
    const { cluster, client, other } = await startWithClients();
    const lease = await client.lease.grant({ ttl: 60_000 });
    await client.kv.put('k', 'before', { lease });
    const watch = client.watch('k');
    await lease.revoke();
    expect(await finish(cluster, other, collect(watch))).toEqual(['synced', 'deleted', 'last']);
  });

  it('delivers an own write whose response arrives after the watcher is created', async () => {
    const { cluster, client, other } = await startWithClients();
    const watch = client.watch('k');
    cluster.dropNextReply(client);
    const writing = client.kv.put('k', 'own');
    await cluster.advance(1);
    expect(await finish(cluster, other, collect(watch))).toEqual(['synced', 'own', 'last']);
    await writing;
  });

  it('delivers an own write whose outcome is unknown', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.kv.put('k', 'before');
    const watch = client.watch('k');
    cluster.dropNextReply(client, { isolateFor: 2_000 });
    expect(await errorOf(cluster, client.kv.put('k', 'own', { timeout: 500 }))).toMatchObject({ outcome: 'unknown' });
    expect(await finish(cluster, other, collect(watch))).toEqual(['synced', 'own', 'last']);
  });

  it('does not wait for a pending lock request', async () => {
    const { cluster, client, other } = await startWithClients();
    const held = await other.mutex('m').acquire();
    const watch = client.watch('k');
    const waiting = client.mutex('m').acquire();
    expect(await finish(cluster, other, collect(watch))).toEqual(['synced', 'last']);
    await cluster.advanceUntil(Promise.all([held.release(), waiting]));
  });

  it('yields resync if its start is compacted before the loop begins', async () => {
    const { cluster, client, other } = await startWithClients();
    const watch = client.watch('k');
    await client.kv.put('k', 'lost');
    await other.kv.put('k', 'lost too');
    await other.kv.compact((await other.kv.put('unwatched', '')).revision);
    expect((await finish(cluster, other, collect(watch))).toSorted()).toEqual(['last', 'resync', 'synced']);
  });

  it('is not registered and sends nothing until it is iterated', async () => {
    const { client } = await startWithClients();
    const { sent } = client.stats();
    client.watch('k');
    await client.kv.put('k', 'v');
    expect(client.stats()).toMatchObject({ watches: 0, sent: sent + 1 });
  });
});
