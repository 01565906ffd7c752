import { describe, expect, it } from 'vitest';
import { Bottleneck } from '../../bottleneck.ts';
import { errorOf, startCluster } from '../../fixture.ts';

const nothing = (): undefined => undefined;

async function start() {
  const cluster = await startCluster();
  const bottleneck = new Bottleneck(cluster, 1_200);
  return { cluster, bottleneck, client: await bottleneck.connect('client') };
}

describe('a canceled lock call', () => {
  it('costs two log entries if it was sent, and does not disturb later writes', async () => {
    const { cluster, bottleneck, client } = await start();
    await cluster.advanceUntil(client.locks.request('first', nothing));
    bottleneck.latencyMs = 20;
    bottleneck.requests.length = 0;
    const request = (index: number) =>
      client.locks.request(`lock/${index}`, { timeout: index % 10 === 0 ? 5 : 5_000 }, nothing).catch(nothing);
    await cluster.advanceUntil(Promise.all(Array.from({ length: 100 }, (_, index) => request(index))));
    await cluster.advance(500);
    expect(bottleneck.requests).toHaveLength(200);
    expect(await cluster.advanceUntil(client.locks.query())).toMatchObject({ held: [], pending: [] });
  });

  it('costs no request if it was not sent', async () => {
    const { cluster, bottleneck, client } = await start();
    await cluster.advanceUntil(client.locks.request('first', nothing));
    bottleneck.requests.length = 0;
    const puts = Promise.all(Array.from({ length: 1_024 }, (_, index) => client.kv.put(`key/${index}`, '')));
    const error = await errorOf(cluster, client.mutex('late').acquire({ timeout: 100 }));
    expect(error).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied' });
    await cluster.advanceUntil(puts);
    await cluster.advance(1_000);
    expect([...new Set(bottleneck.requests)]).toEqual(['put']);
  });
});
