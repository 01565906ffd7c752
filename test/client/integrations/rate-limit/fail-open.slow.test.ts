/** Tests how long each rate limit integration delays a request during an outage. */
import { fastifyRateLimit } from '@fastify/rate-limit';
import { rateLimit } from 'express-rate-limit';
import { fastify, type FastifyInstance } from 'fastify';
import { describe, expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { fastifyQuorate } from '../../../../client/integrations/fastify/index.ts';
import { expressRateLimitStore, fastifyRateLimitStore } from '../../../../client/integrations/rate-limit/index.ts';
import { startWithClients } from '../../fixture.ts';
import { driveCluster } from '../frameworks/drive.ts';

/** Sends a request from an IP address, and resolves with its status. */
type Send = (address: string) => Promise<number>;

const window = 3_600_000;
const senderOf =
  (app: FastifyInstance): Send =>
  async (remoteAddress) =>
    (await app.inject({ url: '/', remoteAddress })).statusCode;

const integrations: Readonly<Record<string, (client: Client, failsOpen: boolean) => Promise<Send>>> = {
  async 'the Fastify plugin'(client, failsOpen) {
    const app = fastify();
    await app.register(fastifyQuorate, { client });
    const quorate = { rateLimit: { limit: 1, window, whenUnavailable: failsOpen ? 'allow' : 'reject' } } as const;
    return senderOf(app.get('/', { config: { quorate } }, () => 'ok'));
  },
  async '@fastify/rate-limit'(client, skipOnError) {
    const app = fastify();
    const store = fastifyRateLimitStore(client, { name: 'api' });
    await app.register(fastifyRateLimit, { max: 1, timeWindow: window, store, skipOnError });
    return senderOf(app.get('/', () => 'ok'));
  },
  async 'a route of @fastify/rate-limit'(client, skipOnError) {
    const app = fastify();
    const store = fastifyRateLimitStore(client, { name: 'api' });
    await app.register(fastifyRateLimit, { max: 1, timeWindow: window, store, skipOnError: !skipOnError });
    return senderOf(app.get('/', { config: { rateLimit: { skipOnError } } }, () => 'ok'));
  },
  async 'express-rate-limit'(client, passOnStoreError) {
    const store = expressRateLimitStore(client, { name: 'api' });
    rateLimit({ limit: 1, windowMs: window, store, passOnStoreError });
    return (address) =>
      store.increment(address).then(
        ({ totalHits }) => (totalHits > 1 ? 429 : 200),
        () => (passOnStoreError ? 200 : 503),
      );
  },
};

describe.each(Object.entries(integrations))('the rate limit of %s', (_, create) => {
  async function start() {
    const { cluster, client } = await startWithClients();
    const timed = (send: Send) => async (host: number) => {
      const startedAt = cluster.now;
      const status = await driveCluster(cluster, send(`127.0.0.${host}`));
      return `${status} after ${Math.round((cluster.now - startedAt) / 1_000)} s`;
    };
    return { cluster, open: timed(await create(client, true)), closed: timed(await create(client, false)) };
  }

  it('waits once per outage if it fails open, and counts again afterwards', async () => {
    const { cluster, open } = await start();
    for (const _outage of [1, 2]) {
      cluster.kill('m1');
      expect([await open(1), await open(1), await open(2)]).toEqual([
        '200 after 1 s',
        '200 after 0 s',
        '200 after 0 s',
      ]);
      cluster.restart('m1');
      await cluster.advance(5_000);
    }
    expect([await open(3), await open(3)]).toEqual(['200 after 0 s', '429 after 0 s']);
  });

  it('still refuses a caller that has used up its window', async () => {
    const { cluster, open } = await start();
    await open(1);
    cluster.kill('m1');
    expect([await open(2), await open(1)]).toEqual(['200 after 1 s', '429 after 0 s']);
  });

  it('waits for every request if it fails closed', async () => {
    const { cluster, open, closed } = await start();
    cluster.kill('m1');
    await open(1);
    expect([await closed(1), await closed(1)]).toEqual(['503 after 1 s', '503 after 1 s']);
  });
});
