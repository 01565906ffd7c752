/** Compares idempotent routes with the same routes without the plugin, and replays with first responses, over HTTP. */
import { once } from 'node:events';
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { PassThrough, Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import {
  fastify,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  type RouteHandlerMethod,
} from 'fastify';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { fastifyQuorate, type IdempotencyOptions } from '../../../../client/integrations/fastify/index.ts';
import { startServer } from '../../../../server/index.ts';
import {
  CARD,
  compress,
  continuingHandlers,
  handlers,
  mask,
  rawMiddleware,
  type Setup,
  setups,
  wrap,
} from './fastify-cases.ts';

let member: Awaited<ReturnType<typeof startServer>>;
let client: Client;
let apps = 0;
let runs = 0;

beforeAll(async () => {
  member = await startServer({ dataDir: ':memory:' });
  client = await connect(member);
});
afterAll(() => client.close().then(() => member.stop()));

/** Serves a route for each handler. Without `options`, the application does not have the plugin. */
async function listen(
  setup: Setup,
  routes: Record<string, RouteHandlerMethod>,
  options?: Partial<IdempotencyOptions>,
  app: FastifyInstance = fastify({ forceCloseConnections: true }),
): Promise<FastifyInstance> {
  const caller = String((apps += 1));
  await setup.before?.(app);
  if (options !== undefined) await app.register(fastifyQuorate, { client });
  await setup.after?.(app);
  app.addHook('preHandler', async ({ headers, socket }) => {
    if (headers['x-disconnect'] !== undefined && !socket.destroyed) await once(socket.destroy(), 'close');
  });
  const config = { quorate: { idempotency: { scope: () => caller, timeout: 60_000, ...options } } };
  for (const [name, handler] of Object.entries(routes)) {
    app.post(toPath(name), { ...setup.route, config }, function (request, reply) {
      runs += 1;
      app.server.emit('handler');
      return handler.call(this, request, reply);
    });
  }
  await app.listen({ host: '127.0.0.1', port: 0 });
  return app;
}

const toPath = (name: string): string => `/${name.replaceAll(' ', '-')}`;

async function post(app: FastifyInstance, name = 'route', extra: Record<string, string> = {}) {
  const request = httpRequest(app.listeningOrigin + toPath(name), {
    method: 'POST',
    agent: false,
    headers: { 'idempotency-key': 'k', 'accept-encoding': 'gzip', ...extra },
  });
  const [response] = (await once(request.end(), 'response')) as [IncomingMessage];
  const body = (await buffer(response)).toString('latin1');
  const { date: _, 'content-length': length, 'transfer-encoding': chunked, ...rest } = response.headers;
  const { 'idempotent-replayed': replayed, ...headers } = rest;
  const content = { status: response.statusCode ?? 0, headers, body, trailers: response.trailers };
  return { content, framing: { length, chunked }, replayed };
}

/** Sends a request whose connection closes before the handler runs. */
async function abandon(app: FastifyInstance, name = 'route', key = 'k'): Promise<void> {
  const started = once(app.server, 'handler');
  await expect(post(app, name, { 'idempotency-key': key, 'x-disconnect': '1' })).rejects.toThrow(/hang up|ECONNRESET/);
  await started;
}

describe.each(Object.entries(setups))('an idempotent route with %s', (title, setup) => {
  const routes = { ...handlers, ...(title === 'no hooks' && continuingHandlers) };
  const names = Object.keys(routes).filter((name) => !setup.broken?.test(name));
  let plain: FastifyInstance;
  let idempotent: FastifyInstance;
  beforeAll(async () => {
    plain = await listen(setup, routes);
    idempotent = await listen(setup, routes, { replayCookies: true });
  });
  afterAll(() => Promise.all([plain.close(), idempotent.close()]));

  it.each(names)('responds and replays like a plain route if the handler %s', async (name) => {
    const expected = await post(plain, name);
    runs = 0;
    expect(await post(idempotent, name)).toEqual(expected);
    const { content, replayed } = await post(idempotent, name);
    expect(content).toEqual(expected.content);
    expect([runs, replayed]).toEqual(content.status >= 500 ? [2, undefined] : [1, 'true']);
  });

  // On a closed connection, Fastify produces no response in the excluded cases.
  const responding = names.filter(
    (name) => title !== 'a failing onSend' && !/resolves with nothing|fails at once/.test(name),
  );
  it.each(responding)('sends the plain response to a retry after a disconnect if the handler %s', async (name) => {
    const { content } = await post(plain, name);
    runs = 0;
    await abandon(idempotent, name, 'abandoned');
    expect((await post(idempotent, name, { 'idempotency-key': 'abandoned' })).content).toEqual(content);
    expect(runs).toBe(content.status >= 500 ? 2 : 1);
  });
});

describe('a repeated request', () => {
  async function start(setup: Setup, route: RouteHandlerMethod, options = {}): Promise<FastifyInstance> {
    const app = await listen(setup, { route }, options);
    onTestFinished(() => app.close());
    runs = 0;
    return app;
  }

  it('gets the masked body even if the hook depends on state that the handler sets', async () => {
    const secret = new WeakSet<object>();
    const onSend: typeof mask = async (request, reply, payload) =>
      secret.has(request as object) ? mask(request, reply, payload) : payload;
    const app = await start({ route: { onSend } }, (request) => {
      secret.add(request);
      return CARD;
    });
    expect([(await post(app)).content.body, (await post(app)).content.body]).toEqual(['****4444', '****4444']);
  });

  it("runs the hooks, and gets its own request ID and cookies but not the handler's cookies", async () => {
    const payloads: unknown[] = [];
    const route: Setup['route'] = {
      onRequest: async ({ id }, reply) => void reply.header('x-request-id', id),
      onSend: async ({ id }, reply, payload) => {
        payloads.push(payload);
        void reply.header('set-cookie', `seen=${id}`);
      },
      onResponse: async (_, reply) => void payloads.push(reply.statusCode),
    };
    const app = await start({ route, after: compress }, (_, reply) =>
      reply.code(201).header('set-cookie', 'a=1').send('text'),
    );
    await post(app);
    expect((await post(app)).content.headers).toMatchObject({ 'x-request-id': 'req-2', 'set-cookie': ['seen=req-2'] });
    expect(payloads).toEqual(['text', 201, 'text', 201]);
  });

  /** Returns two responses of an idempotent route, and two of a plain route. */
  async function sendTwice(setup: Setup): Promise<unknown[][]> {
    const route: RouteHandlerMethod = (_, reply) => reply.header('link', '<a>').send(CARD);
    const plain = await listen(setup, { route });
    onTestFinished(() => plain.close());
    const both = [await start(setup, route), plain];
    return Promise.all(both.map(async (app) => [(await post(app)).content, (await post(app)).content]));
  }

  describe.each(['onRequest', 'onSend'] as const)('with middleware that wraps the raw response in %s', (hook) => {
    it.each(Object.entries(rawMiddleware))('gets the plain response if the middleware %s', async (_, middleware) => {
      const run = async ({ id }: FastifyRequest, { raw }: FastifyReply): Promise<void> => middleware(raw, id);
      const [actual, expected] = await sendTwice({ route: { [hook]: run } });
      expect([actual, runs]).toEqual([expected, 3]);
    });
  });

  it.each<[string, string, Setup]>([
    ['x-signature', 'no other hook', {}],
    ['x-signature', 'compression', { after: compress }],
    ['x-signature', 'a masking hook', { route: { onSend: mask } }],
    ['x-request-id', 'a wrapping hook', { route: { onSend: wrap } }],
    ['authorization', 'a wrapping hook', { route: { onSend: wrap } }],
  ])('gets its own %s from an onSend hook, beside %s', async (name, _, setup) => {
    const before: Setup['before'] = (app) =>
      app.addHook('onSend', async ({ id }, reply) => {
        void reply.header(name, reply.getHeader(name) ?? id).header('link', `${String(reply.getHeader('link'))}, <b>`);
      });
    const [actual, expected] = await sendTwice({ ...setup, before });
    expect([actual, runs]).toEqual([expected, 3]);
  });

  it('gets the stored header if its hook depends on state that the handler sets', async () => {
    const orders = new WeakMap<object, number>();
    const route: Setup['route'] = {
      onSend: async (request, reply) =>
        void reply.header('x-order', orders.get(request)).header('link', `</orders/${orders.get(request)}>`),
    };
    const app = await start({ route }, (request) => String(orders.set(request, 17).has(request)));
    await post(app);
    expect((await post(app)).content.headers).toMatchObject({ 'x-order': '17', link: '</orders/17>' });
  });

  it.each([
    ['authorization', 'sample-1', false],
    ['x-auth-token', 'sample-2', false],
    ['x-csrftoken', 'sample-3', false],
    ['x-api-key', 'sample-4', false],
    ['x-session-id', 'sample-5', false],
    ['x-renewed', 'Bearer sample-6', false],
    ['x-login', 'eyJh.eyJz.sample-7', false],
    ['www-authenticate', 'Bearer realm=sample-8', true],
    ['x-next-page-token', 'sample-9', true],
    ['x-author', 'sample-0', true],
  ])("gets the handler's %s: %s with replayCookies (and without: %s)", async (name, value, isPublic) => {
    for (const replayCookies of [false, true]) {
      const handler: RouteHandlerMethod = (_, reply) =>
        reply
          .header(name, value)
          .trailer('x-token', async () => value)
          .send('text');
      const app = await start({}, handler, { replayCookies });
      await post(app);
      const isReplayed = (await post(app)).content.headers[name] === value;
      const isStored = (await client.kv.list({ prefix: 'once/' })).entries.some((entry) =>
        entry.text().includes(value),
      );
      expect([isReplayed, isStored]).toEqual([isPublic || replayCookies, isPublic || replayCookies]);
    }
  });

  it.each(['gzip', 'deflate', 'br'])('gets a decompressed body if it no longer accepts %s', async (encoding) => {
    const app = await start({ after: compress }, () => 'text');
    expect((await post(app, 'route', { 'accept-encoding': encoding })).content.headers['content-encoding']).toBe(
      encoding,
    );
    const { headers, body } = (await post(app, 'route', { 'accept-encoding': 'identity' })).content;
    expect([headers['content-encoding'], body, runs]).toEqual([undefined, 'text', 1]);
  });

  it('gets 409 if it does not accept the encoding of a body that is too large to decompress', async () => {
    const app = await start({ after: compress }, () => 'x'.repeat(5_000_000));
    const statuses: number[] = [];
    for (const accepted of ['gzip', 'identity', 'br, gzip;q=0', 'br, gzip;q=0.5', '*'])
      statuses.push((await post(app, 'route', { 'accept-encoding': accepted })).content.status);
    expect([statuses, runs]).toEqual([[200, 409, 409, 200, 200], 1]);
  });

  it('gets 422 if its fingerprint differs only in a Number object', async () => {
    const app = await listen(
      {},
      { route: () => 'text' },
      { fingerprint: ({ headers }) => Object(Number(headers['x-amount'])) },
    );
    onTestFinished(() => app.close());
    await post(app, 'route', { 'x-amount': '1' });
    expect((await post(app, 'route', { 'x-amount': '2' })).content.status).toBe(422);
  });

  it('gets the stream that an async handler sent without returning reply', async () => {
    const app = await start({}, async (_, reply) => void reply.send(Readable.from(['text'])));
    expect([(await post(app)).content.body, (await post(app)).content.body, runs]).toEqual(['text', 'text', 1]);
  });

  it('gets the stored response over HTTP/2', async () => {
    const server = fastify({ http2: true }) as unknown as FastifyInstance;
    const app = await listen({}, { route: ({ id }) => Readable.from([id]) }, {}, server);
    const session = connectHttp2(app.listeningOrigin);
    onTestFinished(async () => {
      session.destroy();
      await app.close();
    });
    const send = (): Promise<string> =>
      text(session.request({ ':method': 'POST', ':path': '/route', 'idempotency-key': 'k' }).end());
    expect([await send(), await send()]).toEqual(['req-1', 'req-1']);
  });

  const untilNoReplay = (app: FastifyInstance): Promise<void> =>
    expect.poll(async () => (await post(app)).content.body, { timeout: 30_000 }).toContain('IDEMPOTENCY_NO_REPLAY');

  it.each<[string, RouteHandlerMethod]>([
    ['resolves with nothing', async () => undefined],
    ['returns reply and never sends', async (_, reply) => reply],
    ['returns an endless stream', async () => new PassThrough()],
  ])('gets 409 after a disconnect if the handler %s', async (_, handler) => {
    const app = await start({}, handler, { timeout: 1_000 });
    await abandon(app);
    await untilNoReplay(app);
    expect(runs).toBe(1);
  });

  it('gets 409 instead of a truncated body if the first stream failed halfway', async () => {
    const stream = new PassThrough();
    stream.write('half');
    const app = await start(
      {},
      (_, reply) => {
        void reply.send(stream);
        stream.once('data', () => stream.destroy(new Error('disk error')));
      },
      { timeout: 1_000 },
    );
    await expect(post(app)).rejects.toThrow(/aborted|hang up|ECONNRESET/);
    await untilNoReplay(app);
    expect(runs).toBe(1);
  });
});
