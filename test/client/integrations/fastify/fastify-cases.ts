/** The ways in which a Fastify handler can reply or fail, and the hooks that can surround it. */
import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { Readable } from 'node:stream';
import { createGzip, type Gzip } from 'node:zlib';
import { fastifyCompress } from '@fastify/compress';
import { fastifyEtag } from '@fastify/etag';
import type { FastifyInstance, FastifyReply, RouteHandlerMethod, RouteShorthandOptions } from 'fastify';

export const CARD = '1111222233334444';
const data = { card: CARD, text: 'ü' };
const declined = (): Error =>
  Object.assign(new Error('declined'), { statusCode: 402, headers: { 'x-reason': 'funds' } });
const later = (work: () => unknown): void => void setImmediate(work);
function fail(error: unknown): never {
  throw error;
}

export const handlers: Record<string, RouteHandlerMethod> = {
  'returns JSON': () => data,
  'resolves with JSON': async () => data,
  'returns text': () => CARD,
  'returns empty text': () => '',
  'returns null': () => null,
  'returns zero': async () => 0,
  'returns a Buffer': () => Buffer.from([255, 0]),
  'returns a typed array': async () => new Uint16Array([1, 2]),
  'returns 40 KB': () => ({ text: 'x'.repeat(40_000) }),
  'returns a stream': async () => Readable.from(['a', 'ü']),
  'returns a web stream': async () => new Blob(['web']).stream(),
  'returns a Response': async () => new Response('made', { status: 201, headers: { 'x-made': '1' } }),
  'returns a Response with 503': async () => new Response('busy', { status: 503 }),
  'resolves with nothing': async () => undefined,
  'only sets 204': async (_, reply) => void reply.code(204),
  'uses this'() {
    return this.version;
  },
  sends: (_, reply) => void reply.code(201).send(data),
  'sends nothing': (_, reply) => void reply.send(),
  'sends and returns reply': async (_, reply) => reply.send(data),
  'sends 500 and returns reply': async (_, reply) => reply.code(500).send(data),
  'sends from a callback': (_, reply) => later(() => reply.send(data)),
  'awaits reply': async (_, reply) => {
    later(() => reply.send(data));
    await reply;
  },
  redirects: (_, reply) => reply.redirect('/next', 303),
  'calls the 404 handler': (_, reply) => reply.callNotFound(),
  'sets headers': (_, reply) => reply.headers({ etag: '"v1"', link: ['<a>', '<b>'], 'x-count': 3 }).send(data),
  'sets cookies': (_, reply) => reply.header('set-cookie', 'a=1').header('set-cookie', 'b=2').send(data),
  'removes a header': (_, reply) => reply.removeHeader('x-early').send(data),
  'sets a trailer': (_, reply) => reply.trailer('x-sum', async () => 'abc').send(data),
  'sets a serializer': (_, reply) =>
    reply
      .type('text/x-keys')
      .serializer((value) => Object.keys(value).join())
      .send(data),
  'sends early hints': (_, reply) => {
    reply.writeEarlyHints({ link: '</a.css>; rel=preload; as=style' });
    return data;
  },
  hijacks: async (_, reply) => {
    void reply.hijack();
    later(() => reply.raw.setHeader('x-raw', '1').end('6869', 'hex'));
  },
  'writes to reply.raw': (_, { raw }) => {
    raw.writeHead(201, ['X-Raw', '1', 'X-Raw', '2']).write('a');
    later(() => raw.end('b'));
  },
  throws: () => fail(declined()),
  rejects: async () => fail(declined()),
  'rejects with a server error': async () => fail(new Error('no database')),
  'throws an object': () => fail({ statusCode: 418, message: 'teapot' }),
  'rejects with an object': async () => fail({ statusCode: 418, message: 'teapot' }),
  'rejects with a string': async () => fail('text'),
  'rejects with undefined': async () => fail(undefined),
  'returns an error': async () => declined(),
  'sends an error': (_, reply) => void reply.code(403).send(new Error('forbidden')),
  'returns unserializable data': async () => ({ text: 1n }),
  'returns a stream that fails at once': async () => new Readable({ read: () => fail(declined()) }),
};

/** Handlers that continue after `reply.send`. Fastify defines their response only if all hooks are synchronous. */
export const continuingHandlers: Record<string, RouteHandlerMethod> = {
  'sends without returning reply': async (_, reply) => void reply.send(data),
  'sends twice': (_, reply) => void reply.send('first').send('second'),
  'sends and returns a value': async (_, reply) => String(reply.send('first').sent),
  'sends and throws': async (_, reply) => fail(new Error(String(reply.send('first').sent))),
  'sends and changes the status': (_, reply) => void reply.send('first').code(500).header('x-late', '1'),
};

export const mask = async (_request: unknown, _reply: unknown, payload: unknown): Promise<unknown> =>
  typeof payload === 'string' ? payload.replace(/\d{12}/, '****') : payload;
export const wrap = async (_request: unknown, reply: FastifyReply, payload: unknown): Promise<unknown> => {
  if (typeof payload !== 'string') return payload;
  void reply.header('x-length', payload.length);
  // JSON.parse throws if this hook receives its own output.
  return `(${String(reply.getHeader('content-type')).includes('json') ? JSON.stringify(JSON.parse(payload)) : payload})`;
};

export interface Setup {
  /** Runs before the plugin is registered. */
  readonly before?: (app: FastifyInstance) => unknown;
  readonly after?: (app: FastifyInstance) => unknown;
  readonly route?: RouteShorthandOptions;
  /** Matches the handlers for which Fastify sends no valid response even without the plugin. */
  readonly broken?: RegExp;
}

export const compress = (app: FastifyInstance): unknown => app.register(fastifyCompress, { threshold: 1 });

/** Runs `listener` just before the head is written, as the package on-headers does for Express middleware. */
function onHeaders(raw: ServerResponse, listener: () => unknown): void {
  const writeHead = raw.writeHead.bind(raw);
  const wrapped = (status: number, headers: OutgoingHttpHeaders = {}): unknown => {
    for (const [name, value = ''] of Object.entries(headers)) raw.setHeader(name, value);
    listener();
    return writeHead(status);
  };
  Object.assign(raw, { writeHead: wrapped });
}

/** Middleware that wraps the methods of the raw response. */
export const rawMiddleware: Record<string, (raw: ServerResponse, requestId: string) => void> = {
  'compresses the body': (raw) => {
    const [write, end] = [raw.write.bind(raw), raw.end.bind(raw)];
    let gzip: Gzip | undefined;
    onHeaders(raw, () => {
      if (raw.hasHeader('content-encoding')) return;
      raw.setHeader('content-encoding', 'gzip').removeHeader('content-length');
      gzip = createGzip().on('data', write).on('end', end);
    });
    Object.assign(raw, { end: (chunk: unknown) => gzip?.end(chunk) ?? end(chunk) });
  },
  'sets a missing header': (raw, id) => onHeaders(raw, () => raw.hasHeader('x-took') || raw.setHeader('x-took', id)),
  'appends a header': (raw, id) => onHeaders(raw, () => raw.appendHeader('via', id)),
  'renews a session': (raw, id) => onHeaders(raw, () => raw.appendHeader('set-cookie', `session=${id}`)),
  'edits the arguments of writeHead': (raw, id) => {
    const writeHead = raw.writeHead.bind(raw);
    const wrapped = (status: number, headers: object): unknown =>
      writeHead(status, Object.assign(headers, { via: id }));
    Object.assign(raw, { writeHead: wrapped });
  },
  'masks text': (raw) => {
    const end = raw.end.bind(raw);
    Object.assign(raw, {
      end: (chunk: unknown) => end(typeof chunk === 'string' ? chunk.replaceAll('1', '*') : chunk),
    });
  },
  'waits for its write': (raw) => {
    const end = raw.end.bind(raw);
    Object.assign(raw, { end: (chunk: unknown) => raw.write(chunk, () => end()) });
  },
};

export const setups: Record<string, Setup> = {
  'no hooks': {},
  'onSend before the plugin': { before: (app) => app.addHook('onSend', wrap) },
  'onSend after the plugin': { after: (app) => app.addHook('onSend', wrap) },
  'onSend on the route': { route: { onSend: [mask, wrap] } },
  'a failing onSend': { route: { onSend: async () => fail(declined()) }, broken: /an object|a string|undefined/ },
  'request and serialization hooks': {
    route: {
      onRequest: async (_, reply) => void reply.header('x-early', '1').header('set-cookie', 'early=1'),
      preParsing: async (_, reply) => void reply.header('x-parsing', '1'),
      preValidation: async (_, reply) => void reply.header('x-validation', '1'),
      preHandler: async (_, reply) => void reply.header('cache-control', 'no-store'),
      preSerialization: async (_request, _reply, payload) => ({ payload }),
    },
  },
  'a response schema and an error handler': {
    route: {
      schema: { response: { 201: { type: 'object', properties: { text: { type: 'string' } } } } },
      onError: async (_, reply) => void reply.header('x-failed', '1'),
      errorHandler: (error, _, reply) => void reply.code(400).send({ isError: error instanceof Error }),
    },
  },
  'compression before and ETag after the plugin': {
    before: compress,
    after: (app) => app.register(fastifyEtag),
    broken: /trailer/,
  },
  'ETag before and compression after the plugin': {
    before: (app) => app.register(fastifyEtag),
    after: compress,
    broken: /trailer/,
  },
};
