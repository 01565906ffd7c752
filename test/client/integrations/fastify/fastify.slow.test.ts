/** Tests `quorate/fastify` with real Fastify applications, against an in-process cluster on a virtual clock. */
import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import { Readable } from 'node:stream';
import {
  fastify,
  type FastifyInstance,
  type FastifyRequest,
  type FastifyServerOptions,
  type InjectOptions,
  type LightMyRequestResponse as Response,
  type RouteHandlerMethod,
} from 'fastify';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import {
  fastifyQuorate,
  type FastifyQuorateOptions,
  type QuorateRouteConfig,
} from '../../../../client/integrations/fastify/index.ts';
import { type Client, isReady } from '../../../../client/index.ts';
import { startServer } from '../../../../server/index.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { startWithClients, waitFor } from '../../fixture.ts';
import { connectSettings } from '../../fixture-internals.ts';
import { driveCluster } from '../frameworks/drive.ts';

let cluster: TestCluster;
let client: Client;
let other: Client;
let sleep: (ms: number) => Promise<void>;
let logged: string[];
let runs: number;

beforeEach(async () => {
  ({ cluster, client, other, sleep } = await startWithClients());
  logged = [];
  runs = 0;
});

const scope = ({ headers }: FastifyRequest): string => headers['user'] as string;
const count: RouteHandlerMethod = async () => ({ run: runs });

async function create(options: FastifyQuorateOptions, server: FastifyServerOptions = {}): Promise<FastifyInstance> {
  const stream = { write: (line: string): void => void logged.push(JSON.parse(line).msg) };
  const app = fastify({ logger: { level: 'warn', stream }, ...server });
  await app.register(fastifyQuorate, options);
  return app;
}

/** Adds the route `POST /orders/:id`, whose calls `runs` counts. */
function addRoute(app: FastifyInstance, quorate: QuorateRouteConfig, handler = count): FastifyInstance {
  return app.post('/orders/:id', { config: { quorate } }, function (request, reply) {
    runs += 1;
    return handler.call(this, request, reply);
  });
}

function inject(app: FastifyInstance, { headers, ...options }: InjectOptions = {}): Promise<Response> {
  const all = Object.entries({ user: 'ann', 'idempotency-key': 'k', ...headers }).filter(
    ([, value]) => value !== undefined,
  );
  return app.inject({ method: 'POST', url: '/orders/1', headers: Object.fromEntries(all), ...options });
}

const drive = <Result>(work: Promise<Result>, timeLimit?: number): Promise<Result> =>
  driveCluster(cluster, work, timeLimit);
const send = (app: FastifyInstance, options?: InjectOptions): Promise<Response> => drive(inject(app, options));
const refusalOf = (response: Response): unknown => [
  response.statusCode,
  response.json().code,
  response.headers['retry-after'],
];

describe('the Fastify plugin', () => {
  let ownClient: FastifyQuorateOptions;
  beforeEach(async () => {
    ownClient = await connectSettings(cluster, 'app');
  });

  it('closes its own client after the onClose hooks of later plugins, and leaves a user-supplied client open', async () => {
    const app = await drive(create(ownClient));
    app.addHook('onClose', () => app.quorate.kv.put('app/last', 'words'));
    await drive(app.close());
    expect(app.quorate.state).toBe('closed');
    await (await create({ client })).close();
    expect((await client.kv.get('last'))?.text()).toBe('words');
  });

  it.each([
    ['returns a job to its queue', 'await', 1],
    ['records a job as done', 'void', 0],
  ])('%s if the job calls app.close() with %s', async (_, call, jobsLeft) => {
    const app = await drive(create({ ...ownClient, namespace: 'app/' }));
    const closed = Promise.withResolvers<void>();
    await other.queue('q').add(1);
    const consumer = app.quorate.queue('q').process(async () => {
      const closing = app.close();
      if (call === 'await') await closing;
      void closing.then(() => closed.resolve());
    });
    await drive(Promise.all([consumer, closed.promise]));
    const { ready, active } = await drive(other.queue('q').stats());
    expect(ready + active).toBe(jobsLeft);
  });

  it('reports readiness, and serves other routes during an outage', async () => {
    const app = (await create({ client, readiness: '/ready' })).get('/plain', () => 'ok');
    const probe = async (): Promise<unknown> => {
      const response = await app.inject('/ready');
      return [response.statusCode, response.json()];
    };
    expect(await probe()).toEqual([200, { state: 'connected' }]);
    cluster.kill('m1');
    await cluster.advance(100);
    expect(await probe()).toEqual([503, { state: 'reconnecting' }]);
    expect((await app.inject('/plain')).body).toBe('ok');
  });

  it('is ready from the first connection until the client closes, with readyInOutage', async () => {
    cluster.kill('m1');
    const app = await create({ ...ownClient, connectInBackground: true, readiness: '/ready', readyInOutage: true });
    const probe = async (): Promise<unknown> => {
      await cluster.advance(5_000);
      const response = await app.inject('/ready');
      return [response.statusCode, response.json().state, isReady(app.quorate)];
    };
    expect(await probe()).toEqual([503, 'connecting', false]);
    cluster.restart('m1');
    expect(await probe()).toEqual([200, 'connected', true]);
    cluster.kill('m1');
    expect(await probe()).toEqual([200, 'reconnecting', true]);
    await drive(app.quorate.close());
    expect(await probe()).toEqual([503, 'closed', false]);
  });

  it("passes the client's messages to Fastify's logger as plain text", async () => {
    const app = await drive(create(ownClient));
    await app.quorate.cron('100%s', { rule: '* * * * * *', timezone: 'UTC' }, () => Promise.reject(new Error('%o')));
    await waitFor(cluster, () => logged.length > 0);
    expect(logged[0]).toMatch(/^schedule "100%s", .*: the job failed: Error: %o$/);
  });

  it('fails the startup while the cluster is down', async () => {
    cluster.kill('m1');
    await expect(drive(create(ownClient))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });

  it('starts a minute before the cluster with connectInBackground, and becomes ready by itself', async () => {
    cluster.kill('m1');
    const app = await create({ ...ownClient, connectInBackground: true, readiness: '/ready' });
    addRoute(app, { idempotency: { scope }, rateLimit: { scope, limit: 10, window: 1_000 } });
    expect(refusalOf(await send(app))).toEqual([503, 'QUORATE_UNAVAILABLE', '1']);
    await cluster.advance(60_000);
    expect(await app.inject('/ready')).toMatchObject({ statusCode: 503, body: '{"state":"connecting"}' });
    expect(logged.at(-1)).toMatch(/^cannot connect, and keeps trying: UNAVAILABLE/);
    cluster.restart('m1');
    await cluster.advance(5_000);
    expect([(await app.inject('/ready')).statusCode, (await send(app)).statusCode, runs]).toEqual([200, 200, 1]);
    await drive(app.close());
    expect(app.quorate.state).toBe('closed');
  });

  it('refuses to serve a route that was declared before the plugin was loaded', async () => {
    const app = fastify();
    void app.register(fastifyQuorate, { client });
    const response = await send(addRoute(app, { idempotency: { scope } }));
    expect([response.statusCode, runs]).toEqual([500, 0]);
    expect(response.body).toContain('await app.register(fastifyQuorate) first');
  });

  it.each([
    [{ endpoint: 'a:1' }, 'fastifyQuorate has no option "endpoint"'],
    [{ connectInBackground: 'yes' }, 'connectInBackground must be true or false, not "yes"'],
    [{ connectInBackground: true, connectTimeout: 1 }, 'has no option "connectTimeout"'],
    [{ readiness: '/ready', readyInOutage: 1 }, 'readyInOutage must be true or false, not 1'],
    [{ readyInOutage: true }, 'readyInOutage needs a readiness path'],
    [{ readiness: true }, "readiness must be a path such as '/ready', not true"],
    [{ connectTimeout: 60_000 }, "connectTimeout must be below Fastify's pluginTimeout of 10000 ms, not 60000"],
  ])('rejects the invalid options %o', async (options, message) => {
    await expect(create(options as FastifyQuorateOptions)).rejects.toThrow(message);
  });

  it.each([
    [{ idempotent: true }, 'config.quorate has no option "idempotent"'],
    [{ idempotency: true }, 'the options of idempotency must be an object'],
    [{ idempotency: {} }, 'idempotency.scope must be a function'],
    [{ idempotency: { scope: String, ttl: 600 } }, 'ttl must be at least 1000 ms'],
    [{ idempotency: { scope, ttl: -1 } }, 'ttl must be above 0'],
    [{ idempotency: { scope, replayCookies: 1 } }, 'replayCookies must be true or false'],
    [{ rateLimit: { limit: 1, window: 100, hook: 'onSend' } }, "hook must be 'onRequest' or 'preHandler'"],
    [{ rateLimit: { max: 1 } }, 'rateLimit has no option "max"'],
    [{ rateLimit: { limit: 1, window: '1 minute' } }, 'window must be a number'],
    [{ rateLimit: { limit: 1, window: 100, whenUnavailable: 'skip' } }, "whenUnavailable must be 'reject' or 'allow'"],
  ])('rejects the invalid route option %o', async (quorate, message) => {
    const app = await create({ client });
    expect(() => addRoute(app, quorate as QuorateRouteConfig)).toThrow(`POST /orders/:id: ${message}`);
  });
});

describe('a Fastify route with idempotency keys', () => {
  const idempotent = async (handler = count, options = {}, own = client): Promise<FastifyInstance> =>
    addRoute(await create({ client: own }), { idempotency: { scope, ...options } }, handler);
  const visible = ({ statusCode, headers, rawPayload }: Response): unknown => ({
    statusCode,
    type: headers['content-type'],
    location: headers['location'],
    rawPayload,
  });

  it.each<[string, number, RouteHandlerMethod]>([
    ['returned JSON', 200, async () => ({ text: 'ü' })],
    ['text of a synchronous handler', 200, () => 'text'],
    [
      'bytes',
      201,
      (_, reply) =>
        reply
          .code(201)
          .type('image/png')
          .header('location', '/a')
          .send(Buffer.from([255, 0])),
    ],
    ['an empty response', 202, async (_, reply) => void reply.code(202)],
    ['a response that an async handler sends but does not return', 200, async (_, reply) => void reply.send('sent')],
    ['a response from a callback', 200, (_, reply) => void sleep(50).then(() => void reply.send('late'))],
    ['a thrown client error', 402, () => Promise.reject(Object.assign(new Error('no funds'), { statusCode: 402 }))],
  ])('replays the stored response to a retry on another instance: %s', async (_, status, handler) => {
    const first = await send(await idempotent(handler));
    const second = await send(await idempotent(handler, {}, other));
    expect(visible(second)).toEqual(visible(first));
    expect([first, second].map(({ headers }) => headers['idempotent-replayed'])).toEqual([undefined, 'true']);
    expect([first.statusCode, runs, logged]).toEqual([status, 1, []]);
  });

  it('makes a concurrent duplicate wait for the response, or get 409 after the timeout', async () => {
    const app = await idempotent(() => sleep(15_000).then(() => 'done'));
    const [first, second] = [inject(app), sleep(100).then(() => inject(app))];
    const third = sleep(12_000).then(() => inject(app));
    expect(refusalOf(await drive(second))).toEqual([409, 'QUORATE_IDEMPOTENCY_IN_PROGRESS', '1']);
    expect((await drive(Promise.all([first, third]))).map(({ body }) => body)).toEqual(['done', 'done']);
    expect(runs).toBe(1);
  });

  it('rejects the same key with another body or URL', async () => {
    const app = await idempotent();
    await send(app, { body: { cents: 1 } });
    for (const request of [{ body: { cents: 2 } }, { body: { cents: 1 }, url: '/orders/2' }]) {
      expect(refusalOf(await send(app, request))).toEqual([422, 'QUORATE_IDEMPOTENCY_KEY_REUSED', undefined]);
    }
    expect((await send(app, { body: { cents: 1 } })).json()).toEqual({ run: 1 });
  });

  it('ignores the order of JSON fields, but not of array elements', async () => {
    const app = await idempotent();
    await send(app, { body: { a: [1, { b: 2, c: 3 }], d: null } });
    expect((await send(app, { body: { d: null, a: [1, { c: 3, b: 2 }] } })).json()).toEqual({ run: 1 });
    expect((await send(app, { body: { a: [{ b: 2, c: 3 }, 1], d: null } })).statusCode).toBe(422);
  });

  it('gives the handler a lock whose fencing token grows with each attempt', async () => {
    const app = await idempotent(
      async ({ quorateLock }, reply) => {
        quorateLock?.assertHeld();
        return reply.code(503).send({ token: quorateLock?.token ?? null });
      },
      { required: false },
    );
    const first = (await send(app)).json().token;
    expect((await send(app)).json().token).toBeGreaterThan(first);
    expect((await send(app, { headers: { 'idempotency-key': undefined } })).json()).toEqual({ token: null });
  });

  it('accepts a retry with a different body if the custom `fingerprint` function returns the same value', async () => {
    const app = await idempotent(count, { fingerprint: () => 'same' });
    await send(app, { body: { sentAt: 1 } });
    expect((await send(app, { body: { sentAt: 2 } })).json()).toEqual({ run: 1 });
  });

  it('keeps the keys of different callers apart, whatever characters they contain, and stores them as hashes', async () => {
    const app = await idempotent();
    for (const [user, key] of [
      ['a', 'b/c'],
      ['a/b', 'c'],
      ['a","b', 'c'],
      ['a', 'b","c'],
      ['a', '%s'.padEnd(255, '.')],
    ]) {
      await send(app, { headers: { user, 'idempotency-key': key } });
    }
    const { entries } = await client.kv.list({ prefix: '' });
    expect(entries.map(({ key }) => key)).toEqual(Array(5).fill(expect.stringMatching(/^once\/http\/[\da-f]{64}$/)));
    expect((await send(app, { headers: { user: undefined } })).statusCode).toBe(500);
    expect(runs).toBe(5);
  });

  it('accepts keys of 1 to 255 characters, and a request without a key only if the key is optional', async () => {
    const app = await idempotent();
    for (const key of [undefined, '', 'k'.repeat(256)]) {
      const response = await send(app, { headers: { 'idempotency-key': key } });
      expect(refusalOf(response)).toEqual([400, 'QUORATE_IDEMPOTENCY_KEY_INVALID', undefined]);
    }
    const optional = await idempotent(count, { required: false });
    const without = { headers: { 'idempotency-key': undefined } };
    expect([(await send(optional, without)).json(), (await send(optional, without)).json()]).toEqual([
      { run: 1 },
      { run: 2 },
    ]);
  });

  it('forgets a key after its ttl', async () => {
    const app = await idempotent(count, { ttl: 5_000 });
    await send(app);
    await cluster.advance(30_000);
    expect((await send(app)).json()).toEqual({ run: 2 });
  });

  it('does not store a server error or a 429', async () => {
    const app = await idempotent(async (_, reply) => {
      if (runs === 1) throw new Error('no database');
      return reply.code([503, 429][runs - 2] ?? 200).send('text');
    });
    const statuses: number[] = [];
    for (let sent = 0; sent < 5; sent += 1) statuses.push((await send(app)).statusCode);
    expect([statuses, runs]).toEqual([[500, 503, 429, 200, 200], 4]);
  });

  it.each<[string, RouteHandlerMethod]>([
    ['a stream above 64 KiB', async () => Readable.from(['x'.repeat(65_536), 'x'])],
    ['a body above 64 KiB', async () => 'x'.repeat(65_537)],
    ['headers above 64 KiB', (_, reply) => reply.header('link', 'x'.repeat(65_537)).send('text')],
  ])(
    'responds with 409 to a retry if the original response could not be stored for replay (%s)',
    async (_, handler) => {
      const app = await idempotent(handler);
      expect((await send(app)).body).toMatch(/^(text|x{65537})$/);
      expect(refusalOf(await send(app))).toEqual([409, 'QUORATE_IDEMPOTENCY_NO_REPLAY', undefined]);
      expect(runs).toBe(1);
    },
  );

  it('runs the authentication and onSend hooks when it replays a stored response', async () => {
    const app = await create({ client });
    app.addHook('onSend', async (_request, _reply, payload) => `global(${String(payload)})`);
    app.post(
      '/orders/:id',
      {
        config: { quorate: { idempotency: { scope } } },
        preHandler: async ({ headers }) => {
          if (headers['password'] === 'wrong') throw Object.assign(new Error('who?'), { statusCode: 401 });
        },
        onSend: async (_request, _reply, payload) => `route(${String(payload)})`,
      },
      async () => 'text',
    );
    expect([(await send(app)).body, (await send(app)).body]).toEqual(Array(2).fill('route(global(text))'));
    expect((await send(app, { headers: { password: 'wrong' } })).statusCode).toBe(401);
  });

  it('responds with 503 during an outage, without running the handler', async () => {
    const app = await idempotent();
    cluster.kill('m1');
    const response = await send(app);
    expect([refusalOf(response), runs]).toEqual([[503, 'QUORATE_UNAVAILABLE', '1'], 0]);
    expect(response.body).not.toContain('m1');
  });

  it('sends the response if the cluster goes down during the handler, and logs that it may not be stored', async () => {
    const app = await idempotent(async () => {
      cluster.kill('m1');
      return 'charged';
    });
    const start = cluster.now;
    expect((await drive(inject(app), 11_000)).body).toBe('charged');
    expect(cluster.now - start, 'the response waits for the attempt to store it').toBeGreaterThan(5_000);
    await cluster.advance(60_000);
    expect(logged).toEqual(['the response may not be stored: a retry can run the handler again']);
  });

  describe('in real time', () => {
    async function blocked(server: FastifyServerOptions = {}) {
      const member = await startServer({ dataDir: ':memory:' });
      const app = await create({ endpoints: member }, server);
      const [entered, gate] = [Promise.withResolvers<FastifyRequest>(), Promise.withResolvers<void>()];
      onTestFinished(() => app.close().then(() => member.stop()));
      addRoute(app, { idempotency: { scope, timeout: 60_000 } }, async (request) => {
        entered.resolve(request);
        await gate.promise;
        return 'charged';
      });
      return { app, entered: entered.promise, finish: gate.resolve };
    }

    it('stores the response for a caller that disconnected', async () => {
      const { app, entered, finish } = await blocked();
      const url = await app.listen({ host: '127.0.0.1', port: 0 });
      const request = httpRequest(`${url}/orders/1`, {
        method: 'POST',
        headers: { user: 'ann', 'idempotency-key': 'k' },
      });
      request.on('error', () => undefined).end();
      const { socket } = await entered;
      request.destroy();
      await once(socket, 'close');
      const retry = inject(app);
      finish();
      expect([(await retry).body, runs]).toEqual(['charged', 1]);
    });

    it('does not run the handler for a retry while the timed-out original request is still running', async () => {
      const { app, entered, finish } = await blocked({ handlerTimeout: 500 });
      const first = inject(app);
      await entered;
      expect([(await first).statusCode, (await inject(app)).statusCode, runs]).toEqual([503, 503, 1]);
      finish();
      await expect.poll(async () => (await inject(app)).body).toBe('charged');
    });
  });
});

describe('a Fastify rate limit', () => {
  const rateLimit = { limit: 2, window: 60_000, scope };

  it("counts each caller's requests across all app instances, and resets when the time window ends", async () => {
    const one = addRoute(await create({ client }), { rateLimit });
    const two = addRoute(await create({ client: other }), { rateLimit });
    expect([(await send(one)).statusCode, (await send(two)).statusCode]).toEqual([200, 200]);
    const refused = await send(one);
    const seconds = Math.ceil((60_000 - cluster.now) / 1_000);
    expect(refusalOf(refused)).toEqual([429, 'QUORATE_RATE_LIMITED', String(seconds)]);
    expect((await send(one, { headers: { user: 'bob' } })).statusCode).toBe(200);
    await cluster.advance(1_000 * seconds);
    expect([(await send(one)).statusCode, runs]).toEqual([200, 4]);
  });

  it('is per IP address and route by default, counts HEAD as GET, and can be shared among routes by name', async () => {
    const app = await create({ client });
    const config = (name?: string) => ({ quorate: { rateLimit: { limit: 1, window: 60_000, ...(name && { name }) } } });
    for (const url of ['/a', '/b']) app.get(url, { config: config() }, count);
    for (const url of ['/c', '/d']) app.get(url, { config: config('shared') }, count);
    const status = async (url: string, options: InjectOptions = {}): Promise<number> =>
      (await send(app, { method: 'GET', url, ...options })).statusCode;
    expect([await status('/a'), await status('/a', { method: 'HEAD' }), await status('/a?x')]).toEqual([200, 429, 429]);
    expect([await status('/a', { remoteAddress: '127.0.0.2' }), await status('/b')]).toEqual([200, 200]);
    expect([await status('/c'), await status('/d')]).toEqual([200, 429]);
  });

  it.each([
    ['2001:db8::1', '2001:0DB8:0:0:ffff::2', 429],
    ['2001:db8::1', '2001:db8:0:1::1', 200],
    ['2001::1:2:3:4:5', '2001:0:0:1::', 429],
    ['fe80::1%eth0', 'fe80::2', 429],
    ['::ffff:192.0.2.1', '192.0.2.1', 429],
    ['::ffff:192.0.2.1', '::ffff:192.0.2.2', 200],
    ['64:ff9b::192.0.2.1', '64:ff9b::192.0.2.2', 200],
  ])('after %s has reached the limit, responds to %s with %i', async (first, second, status) => {
    const app = addRoute(await create({ client }), { rateLimit: { limit: 1, window: 60_000 } });
    expect((await send(app, { remoteAddress: first })).statusCode).toBe(200);
    expect((await send(app, { remoteAddress: second })).statusCode).toBe(status);
  });

  it.each([
    ['application', 'onRequest'],
    ['application', 'preHandler'],
    ['route', 'onRequest'],
    ['route', 'preHandler'],
  ])("with hook 'onRequest', limits the password checks in the %s's %s hook", async (owner, hook) => {
    const app = await create({ client });
    const authenticate = async (): Promise<void> => {
      runs += 1;
      throw Object.assign(new Error('wrong password'), { statusCode: 401 });
    };
    if (owner === 'application') app.addHook(hook as 'onRequest', authenticate);
    const quorate = { rateLimit: { limit: 2, window: 60_000, hook: 'onRequest' } } as const;
    app.post('/orders/:id', { config: { quorate }, ...(owner === 'route' && { [hook]: authenticate }) }, count);
    const responses = await drive(Promise.all(Array.from({ length: 50 }, () => inject(app))));
    expect([runs, responses.filter(({ statusCode }) => statusCode === 429).length]).toEqual([2, 48]);
  });

  it("with hook 'onRequest', warns once if a hook that precedes the plugin refuses logins", async () => {
    const stream = { write: (line: string): void => void logged.push(JSON.parse(line).msg) };
    const app = fastify({ logger: { level: 'warn', stream } });
    app.addHook('onRequest', async (_request, reply) => reply.code(401).send());
    await app.register(fastifyQuorate, { client });
    addRoute(app, { rateLimit: { limit: 2, window: 60_000, hook: 'onRequest' } });
    await drive(Promise.all([inject(app), inject(app)]));
    expect(logged.filter((line) => line.includes('did not count a refused login'))).toHaveLength(1);
  });

  it("responds with 503 during a cluster outage, unless whenUnavailable is 'allow'", async () => {
    const strict = addRoute(await create({ client }), { rateLimit });
    const lenient = addRoute(await create({ client }), { rateLimit: { ...rateLimit, whenUnavailable: 'allow' } });
    cluster.kill('m1');
    expect(refusalOf(await drive(inject(strict), 2_000))).toEqual([503, 'QUORATE_UNAVAILABLE', '1']);
    expect((await drive(inject(lenient), 2_000)).json()).toEqual({ run: 1 });
    expect(logged.at(-1)).toBe('the rate limit is unavailable, so the request is allowed');
  });
});
