/** Tests numeric arguments: invalid ones are rejected with their value in the message, and very large ones work. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect } from '../../client/index.ts';
import type { RunningServer } from '../../server/host/running-server.ts';
import { startServer } from '../../server/server.ts';

let server: RunningServer;
let client: Client;

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
  client = await connect(server);
});
afterAll(async () => {
  await client.close();
  await server.stop();
});

type Call = (value: number) => Promise<unknown>;

const times: readonly (readonly [name: string, call: Call])[] = [
  ['timeout', (timeout) => client.kv.get('k', { timeout })],
  ['timeout', (timeout) => client.kv.update('k', () => 'v', { timeout })],
  ['timeout', (timeout) => client.mutex('m').run(() => undefined, { timeout })],
  [
    'timeout',
    (timeout) =>
      client
        .barrier('b')
        .enter({ count: 1, timeout })
        .then((entered) => entered.leave({ timeout })),
  ],
  ['timeout', (timeout) => client.latch('l', ['a']).countDown('a', { timeout })],
  ['timeout', async (timeout) => (await connect(server, { timeout })).close({ timeout })],
  ['connectTimeout', async (connectTimeout) => (await connect(server, { connectTimeout })).close()],
  ['keepFor', async (keepFor) => client.mutex('kept', { keepFor }).run(() => undefined)],
  ['stopTimeout', (stopTimeout) => client.election('e').lead(() => undefined, { stopTimeout })],
];

describe('duration options', () => {
  it.each(times)('%s accepts very large values, and rejects NaN, strings and null', async (name, call) => {
    for (const value of [2 ** 31, 2 ** 32 + 1, 2 ** 53, Infinity]) await call(value);
    for (const value of [NaN, '5000', null]) {
      const refusal = {
        code: 'INVALID_ARGUMENT',
        detail: expect.stringMatching(new RegExp(`^${name} must .*, not "?${value}"?$`)),
      };
      await expect((async () => call(value as number))()).rejects.toMatchObject(refusal);
    }
  });
});

describe('the ttl of a lease', () => {
  it.each([2 ** 31, 2 ** 33])('can exceed the signed 32-bit range: %d ms', async (ttl) => {
    const lease = await client.lease.grant({ ttl });
    expect(lease.ttlMs).toBe(Math.ceil(ttl / 1_000) * 1_000);
    await lease.revoke();
  });

  it.each([2 ** 53, 1e25, Infinity])('is rejected with LEASE_TTL_TOO_LARGE above the maximum: %d ms', async (ttl) => {
    await expect(client.lease.grant({ ttl })).rejects.toMatchObject({ code: 'LEASE_TTL_TOO_LARGE' });
    await expect(client.mutex('m').acquire({ ttl })).rejects.toMatchObject({ code: 'LEASE_TTL_TOO_LARGE' });
  });

  it.each([0, -1, NaN])('is rejected with INVALID_ARGUMENT if it is %d ms', async (ttl) => {
    const rule = Number.isNaN(ttl) ? 'a number of milliseconds' : 'at least 1000 ms';
    const refusal = { code: 'INVALID_ARGUMENT', detail: `ttl must be ${rule}, not ${ttl}` };
    await expect(client.lease.grant({ ttl })).rejects.toMatchObject(refusal);
    await expect(client.mutex('m').acquire({ ttl })).rejects.toMatchObject(refusal);
  });
});

const counts: readonly (readonly [name: string, call: Call, max: string])[] = [
  ['limit', (limit) => client.kv.list({ prefix: '' }, { limit }), ''],
  ['pageSize', (pageSize) => client.kv.scan({ prefix: '' }, { pageSize }).next(), ''],
  ['revision', (revision) => client.kv.get('k', { consistency: { revision: revision as never } }), ''],
  ['maxStalenessMs', (maxStalenessMs) => client.kv.get('k', { consistency: { maxStalenessMs } }), ''],
  ['permits', async (permits) => client.semaphore('s', { permits }).acquire(), ' to 4294967295'],
  ['weight', (weight) => client.semaphore('s', { permits: 2 }).acquire({ weight }), ' to 4294967295'],
  ['lockDelay', (lockDelay) => client.mutex('m').acquire({ lockDelay }), ' to 4294967295'],
  ['priority', (priority) => client.mutex('m').acquire({ priority }), ' to 2147483647'],
  ['count', (count) => client.barrier('b').enter({ count }), ''],
];

describe('integer options', () => {
  it.each(counts)('%s rejects non-integers and values out of range', async (name, call, max) => {
    const bad = [NaN, Infinity, 0.5, 2 ** 53, ...(max === '' ? [] : [2 ** 32 + 1])];
    for (const value of bad) {
      const range = `a whole number from -?\\d+${max}`;
      const rule = Number.isNaN(value) ? `(a number( of milliseconds)?|${range})` : range;
      const detail = expect.stringMatching(new RegExp(`^${name} must be ${rule}, not ${String(value)}$`));
      await expect((async () => call(value))()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', detail });
    }
  });

  it("lockDelay above the server's limit is rejected with an error that states the limit", async () => {
    const requested = client.mutex('m').acquire({ lockDelay: 3_600_001 });
    await expect(requested).rejects.toMatchObject({
      code: 'INVALID_GRANT',
      detail: expect.stringContaining('a lock-delay in ms of 3600001, from 0 to 3600000'),
    });
  });
});
