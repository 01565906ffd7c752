/** Fastify instances with the plugin of the previous release and with the current one share their idempotency records. */
import { resolve } from 'node:path';
import { fastifyCompress } from '@fastify/compress';
import { fastifyEtag } from '@fastify/etag';
import { fastify, type FastifyInstance } from 'fastify';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as currentPlugin from '../../../client/integrations/fastify/index.ts';
import { CARD, mask } from '../../client/integrations/fastify/fastify-cases.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE, releasedSdk } from './old-release.ts';

const ROUTES = ['/json', '/bytes', '/empty', '/compressed', '/masked'];

describe.runIf(requirePeer('quorate') && needsHistory())('idempotency records during a deploy', () => {
  const cluster = useMembers('quorate', 1);
  let old: FastifyInstance;
  let current: FastifyInstance;

  async function create({ fastifyQuorate }: typeof currentPlugin): Promise<FastifyInstance> {
    const app = fastify({ pluginTimeout: 0 });
    await app.register(fastifyQuorate, { endpoints: cluster().endpoints, connectTimeout: 60_000 });
    await app.register(fastifyEtag).register(fastifyCompress);
    const config = { quorate: { idempotency: { scope: () => 'ann', timeout: 60_000 } } };
    app.post('/json', { config }, (_, reply) => reply.code(201).header('location', '/a').send({ text: 'ü' }));
    app.post('/bytes', { config }, () => Buffer.from([255, 0]));
    app.post('/empty', { config }, (_, reply) => reply.code(204).send());
    app.post('/compressed', { config }, () => 'x'.repeat(2_000));
    app.post('/masked', { config, onSend: mask }, () => ({ card: CARD }));
    return app;
  }

  async function post(app: FastifyInstance, url: string, key: string) {
    const request = { headers: { 'idempotency-key': key, 'accept-encoding': 'gzip' }, body: { b: 1, a: 2 } };
    const { statusCode, headers, rawPayload } = await app.inject({ method: 'POST', url, ...request });
    return { ...headers, date: undefined, statusCode, rawPayload };
  }

  beforeAll(async () => {
    await releasedSdk();
    old = await create(
      await import(resolve(await buildRelease(PREVIOUS_RELEASE), '../../../client/dist/integrations/fastify/index.js')),
    );
    current = await create(currentPlugin);
  }, 600_000);
  afterAll(() => Promise.all([old.close(), current.close()]));

  it.each(ROUTES)('the current plugin replays an old record for %s', async (url) => {
    const first = await post(old, url, 'old');
    expect(await post(current, url, 'old')).toEqual({ ...first, 'idempotent-replayed': 'true' });
  });

  it.each(ROUTES)('the old plugin replays a current record for %s', async (url) => {
    const first = await post(current, url, 'new');
    expect(await post(old, url, 'new')).toMatchObject({ ...first, 'idempotent-replayed': 'true' });
  });
});
