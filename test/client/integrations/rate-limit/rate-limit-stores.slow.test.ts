/** Tests `quorate/rate-limit` with the real middleware packages, against a cluster on a virtual clock. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { fastifyRateLimit, type RateLimitPluginOptions } from '@fastify/rate-limit';
import { type Options, rateLimit } from 'express-rate-limit';
import { fastify, type FastifyInstance } from 'fastify';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import {
  expressRateLimitStore,
  fastifyRateLimitStore,
  type RateLimitStoreOptions,
} from '../../../../client/integrations/rate-limit/index.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { startWithClients } from '../../fixture.ts';
import { driveCluster } from '../frameworks/drive.ts';

const WINDOW = 60_000;
const LIMITS = ['2', ' 2 ', '0', '', 2.5, 0.5, -1, 2e9, Number.MAX_SAFE_INTEGER, Infinity, null] as number[];
const WINDOWS = ['60000', 60_000.5, 366 * 86_400_000] as number[];
const thrice = async (send: () => Promise<string>): Promise<string[]> => [await send(), await send(), await send()];
let cluster: TestCluster;
let client: Client;
let other: Client;

beforeEach(async () => {
  ({ cluster, client, other } = await startWithClients());
});

it.each([Number.NaN, 'many'])('the rate limit stores reject the limit %o, which would allow every request', (limit) => {
  const express = expressRateLimitStore(client, { name: 'api' });
  expect(() => express.init({ limit: limit as number, windowMs: WINDOW })).toThrow('limit must be a number');
  const Fastify = fastifyRateLimitStore(client, { name: 'api' });
  expect(() => new Fastify({ max: limit, timeWindow: WINDOW })).toThrow('limit must be a number');
});

it.each([367 * 86_400_000, Infinity])('the rate limit stores reject the window %o', (window) => {
  const express = expressRateLimitStore(client, { name: 'api' });
  expect(() => express.init({ limit: 2, windowMs: window })).toThrow('window must be at most');
  const Fastify = fastifyRateLimitStore(client, { name: 'api' });
  expect(() => new Fastify({ max: 2, timeWindow: window })).toThrow('window must be at most');
});

it('the rate limit stores reject the settings of express-rate-limit 6 and @fastify/rate-limit 8 and 9', () => {
  const express = expressRateLimitStore(client, { name: 'api' });
  expect(() => express.init({ max: 2, windowMs: WINDOW } as never)).toThrow('express-rate-limit before version 7');
  const Fastify = fastifyRateLimitStore(client, { name: 'api' });
  expect(() => new Fastify({ max: 2, timeWindow: WINDOW, ban: -1, onBanReach: null })).toThrow('version 10 or 11');
  expect(() => new Fastify({ max: 2, timeWindow: WINDOW, timeWindowInSeconds: 60 })).toThrow('version 10 or 11');
});

it.each([2, WINDOW])('the Fastify store fails if incr receives the limit %d and a ban instead', async (max) => {
  const store = new (fastifyRateLimitStore(client, { name: 'api' }))({ max, timeWindow: WINDOW });
  expect(await new Promise((done) => store.incr('a', done, max, -1))).toMatchObject({ code: 'UNSUPPORTED' });
});

it.each([
  [undefined, 'name must be a non-empty string'],
  [{ name: 'a', timeout: -1 }, 'timeout'],
  [{ name: 'a', prefix: 'b' }, 'has no option "prefix"'],
])('the rate limit stores reject the options %o', (options, message) => {
  for (const create of [expressRateLimitStore, fastifyRateLimitStore]) {
    expect(() => create(client, options as RateLimitStoreOptions)).toThrow(message);
  }
});

describe('the store for @fastify/rate-limit', () => {
  async function create(options: RateLimitPluginOptions = {}, own = client): Promise<FastifyInstance> {
    const app = fastify();
    const store = fastifyRateLimitStore(own, { name: 'api' });
    await app.register(fastifyRateLimit, { max: 2, timeWindow: WINDOW, store, ...options });
    return app.get('/', () => 'ok');
  }
  async function send(app: FastifyInstance, url = '/', remoteAddress = '127.0.0.1'): Promise<string> {
    const { statusCode, headers } = await driveCluster(cluster, app.inject({ url, remoteAddress }));
    return `${statusCode} ${String(headers['x-ratelimit-remaining'] ?? '-')}`;
  }

  it('counts each caller across instances, and reports when the window ends', async () => {
    const [one, two] = [await create(), await create({}, other)];
    expect([await send(one), await send(two), await send(one)]).toEqual(['200 1', '200 0', '429 0']);
    expect(await send(one, '/', '127.0.0.2')).toBe('200 1');
    const seconds = Number((await one.inject('/')).headers['retry-after']);
    expect(seconds).toBe(Math.ceil((WINDOW - cluster.now) / 1_000));
    await cluster.advance(1_000 * seconds);
    expect(await send(one)).toBe('200 1');
  });

  it('separates the limits of routes unless they have one groupId, and supports a dynamic max', async () => {
    const app = await create();
    const group = { groupId: 'otp' };
    const limits = { a: {}, b: {}, c: group, d: group, e: { max: () => 5 }, f: { max: 0 } };
    for (const [path, own] of Object.entries(limits)) app.get(`/${path}`, { config: { rateLimit: own } }, () => 'ok');
    const results: string[] = [];
    for (const path of ['', ...Object.keys(limits)]) results.push(await send(app, `/${path}`));
    expect(results).toEqual(['200 1', '200 1', '200 1', '200 1', '200 0', '200 4', '429 0']);
  });

  it.each(LIMITS)('responds like the built-in store to the limit %o', async (limit) => {
    const max = (): number => limit;
    const [ours, builtIn] = [await create({ max }), await create({ max, store: undefined as never })];
    expect(await thrice(() => send(ours))).toEqual(await thrice(() => send(builtIn)));
  });

  it.each(WINDOWS)('accepts the window %o', async (window) => {
    const app = await create({ timeWindow: () => window });
    expect(await thrice(() => send(app))).toEqual(['200 1', '200 0', '429 0']);
  });

  it('keeps the rate of a window below 100 ms', async () => {
    const store = new (fastifyRateLimitStore(client, { name: 'api' }))({});
    const hit = (): Promise<unknown> =>
      new Promise((resolve) => store.incr('a', (_, hits) => resolve(hits?.current), 50, 2));
    await cluster.advance(110 - (cluster.now % 100));
    expect(await driveCluster(cluster, Promise.all(Array.from({ length: 5 }, hit)))).toEqual([1, 1, 2, 2, 3]);
  });

  it('serves a caller without a limit during an outage', async () => {
    cluster.kill('m1');
    expect(await send(await create({ max: () => Infinity }))).toBe('200 Infinity');
  });

  it('responds with 503 during an outage, unless skipOnError is set', async () => {
    cluster.kill('m1');
    expect([await send(await create()), await send(await create({ skipOnError: true }))]).toEqual(['503 -', '200 2']);
  });

  it.each([
    [{ ban: 2 }, 'does not support ban'],
    [{ continueExceeding: true }, 'does not support continueExceeding'],
    [{ exponentialBackoff: true }, 'does not support exponentialBackoff'],
    [{ timeWindow: 'soon' }, 'window must be'],
  ])('rejects %o at startup', async (options, message) => {
    await expect(create(options)).rejects.toThrow(message);
    const app = await create();
    expect(() => app.get('/a', { config: { rateLimit: options } }, () => 'ok')).toThrow(message);
  });
});

describe('the store for express-rate-limit', () => {
  // Express ships no type declarations.
  const express = createRequire(import.meta.url)('express') as () => RequestListener & { use(handlers: unknown): void };
  let logged: string[];
  const log = (error: unknown): void => void logged.push(String(error));
  beforeEach(() => {
    logged = [];
  });

  const limiter = (options: Partial<Options> = {}, own = client, name = 'api') =>
    rateLimit({
      limit: 2,
      windowMs: WINDOW,
      store: expressRateLimitStore(own, { name }),
      logger: { error: log, warn: log },
      ...options,
    });

  async function send(...middleware: unknown[]): Promise<string> {
    const app = express();
    const handler: RequestListener = (_, response) => void response.end();
    app.use([...middleware, handler]);
    const server = createServer(app).listen(0, '127.0.0.1');
    onTestFinished(() => server.close().closeAllConnections());
    await once(server, 'listening');
    // Virtual time advances only while the server handles the request.
    const handled = new Promise<void>((resolve) => {
      server.prependOnceListener('request', (_, response) =>
        resolve(driveCluster(cluster, once(response, 'finish')).then(() => undefined)),
      );
    });
    const [{ status, headers }] = await Promise.all([
      fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`),
      handled,
    ]);
    return `${status} ${headers.get('x-ratelimit-remaining') ?? '-'}`;
  }

  it('counts a caller across instances until the window ends', async () => {
    const [one, two] = [limiter(), limiter({}, other)];
    expect([await send(one), await send(two), await send(one)]).toEqual(['200 1', '200 0', '429 0']);
    await cluster.advance(WINDOW);
    expect([await send(one), logged]).toEqual(['200 1', []]);
  });

  it.each([...LIMITS, () => 2, async () => 1])('responds like the built-in store to the limit %o', async (limit) => {
    const [ours, builtIn] = [limiter({ limit }), rateLimit({ limit, windowMs: 86_400_000, validate: false })];
    expect(await thrice(() => send(ours))).toEqual(await thrice(() => send(builtIn)));
  });

  it('counts to within 1 % across instances for a function as limit, without a write for each request', async () => {
    const stores = [client, other].map((own) => expressRateLimitStore(own, { name: 'api' }));
    for (const store of stores) store.init({ limit: () => 100, windowMs: 86_400_000 });
    const counts: number[] = [];
    const flood = async (): Promise<void> => {
      while (counts.length < 2_000) for (const store of stores) counts.push((await store.increment('a')).totalHits);
    };
    await driveCluster(cluster, flood());
    expect(new Set(counts).size).toBe(2_000);
    expect(counts.filter((count, index) => count > Math.ceil((index + 1) * 1.01))).toEqual([]);
    expect((await driveCluster(cluster, client.kv.list({ prefix: '' }))).revision).toBeLessThan(500);
  });

  it('keeps two limits on one request apart', async () => {
    expect([await send(limiter(), limiter({}, client, 'login')), logged]).toEqual(['200 1', []]);
  });

  it('responds with 503 during an outage, unless passOnStoreError is set', async () => {
    cluster.kill('m1');
    expect([await send(limiter()), await send(limiter({ passOnStoreError: true }))]).toEqual(['503 -', '200 -']);
  });

  it.each([{ skipFailedRequests: true }, { skipSuccessfulRequests: true }])(
    'reports %o at startup and fails requests',
    async (options) => {
      const middleware = limiter(options);
      expect(logged).toEqual([expect.stringContaining('does not support')]);
      expect(await send(middleware)).toBe('500 -');
    },
  );

  it('rejects resetKey, and a store that two middlewares share', async () => {
    const store = expressRateLimitStore(client, { name: 'api' });
    expect(() => limiter({ store }).resetKey('a')).toThrow('does not support resetKey');
    expect(await send(limiter({ store }))).toBe('500 -');
    expect(logged.at(-1)).toContain('a store belongs to 1 middleware, not to 2');
  });
});
