/** Tests that an oversized request fails with its size and the limit, without affecting other requests. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { createConfig, type RunningServer, startServer } from '../../../server/index.ts';

const LIMIT = 1_572_864;

let server: RunningServer;
beforeAll(async () => {
  const loopback = 'http://127.0.0.1:0';
  const quick = { 'heartbeat-interval': 20, 'election-timeout': 200 };
  const listen = { 'listen-client-urls': loopback, 'listen-peer-urls': loopback };
  server = await startServer(createConfig({ 'data-dir': ':memory:', ...listen, ...quick }));
});
afterAll(() => server.stop());

describe.each([
  ['over gRPC', () => server.clientUrls],
  ['in this process', () => server],
])('the request size limit for a client connected %s', (_, target) => {
  let client: Client;
  beforeAll(async () => {
    client = await connect(target(), { timeout: 60_000, connectTimeout: 60_000 });
  });
  afterAll(() => client.close());

  it.each([LIMIT, 5 * 2 ** 20, 40 * 2 ** 20])(
    'rejects a value of %d bytes with REQUEST_TOO_LARGE, without a reconnect',
    async (length) => {
      const value = Buffer.alloc(length);
      const detail = expect.stringMatching(new RegExp(`^${String(length).slice(0, 4)}\\d+ bytes, at most ${LIMIT}$`));
      await expect(client.kv.put('k', value)).rejects.toMatchObject({ code: 'REQUEST_TOO_LARGE', detail });
      await expect(client.txn().then().commit()).resolves.toMatchObject({ ok: true });
      expect(client.stats()).toMatchObject({ reconnects: 0 });
    },
  );

  it('allows concurrent requests that are each just below the limit', async () => {
    const value = Buffer.alloc(LIMIT - 100);
    await Promise.all(Array.from({ length: 8 }, (_unused, at) => client.kv.put(`k${at}`, value)));
    expect(client.stats()).toMatchObject({ reconnects: 0 });
  });
});
