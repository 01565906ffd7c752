/** The JSON gateway on a real member: unary calls, streams, errors and cancellation. */
import { once } from 'node:events';
import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import type { DescMessage } from '@bufbuild/protobuf';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { connect as connectClient } from '../../../../client/index.ts';
import { JsonText } from '../../../../server/http/gateway/json-text.ts';
import { gatewayMethods } from '../../../../server/http/gateway/methods.ts';
import { CallStats } from '../../../../server/stats/call-stats.ts';
import { type HttpResponse, type ServedMember, serveMember } from '../../rpc/served-member.ts';

let member: ServedMember;

beforeEach(async () => {
  member = await serveMember({ hasUsers: true });
});

const base64 = (plain: string): string => Buffer.from(plain).toString('base64');

async function call(
  path: string,
  body: unknown = {},
  headers = {},
): Promise<HttpResponse & { readonly json: unknown }> {
  const response = await member.http(path, { method: 'POST', body: JSON.stringify(body), headers });
  return { ...response, json: JSON.parse(response.body) };
}

function put(key: string, value: string): Promise<{ readonly json: unknown }> {
  return call('/v3/kv/put', { key: base64(key), value: base64(value) });
}

it("POST /v3/kv/txn returns the results of Quorate's add (counter) and append (sequential key) operations", async () => {
  const success = [{ request_add: { key: base64('n'), delta: '-5' } }, { request_append: { prefix: base64('p/') } }];
  expect((await call('/v3/kv/txn', { success })).json).toMatchObject({
    responses: [
      { response_add: { value: '-5', applied: true } },
      { response_append: { key: base64('p/0000000000000002-000001') } },
    ],
  });
});

it('POST /v3/kv/txn releases a lock in a transaction, and rejects a second release', async () => {
  const client = await connectClient(`127.0.0.1:${member.port}`);
  try {
    const { attempt } = await client.mutex('x').acquire();
    const success = [{ request_release: { name: base64('mutex/x'), attempt } }];
    expect((await call('/v3/kv/txn', { success })).json).toMatchObject({ responses: [{ response_put: {} }] });
    expect((await call('/v3/kv/txn', { success })).json).toMatchObject({ code: 9 });
  } finally {
    await client.close();
  }
});

it('the JSON gateway can encode every response message type', () => {
  const seen = new Set<DescMessage>();
  const visit = (type: DescMessage): void => {
    if (seen.has(type)) return;
    seen.add(type);
    expect(new JsonText(type, new Uint8Array()).next(1)).toMatch(/^\{/);
    for (const { message } of type.fields) if (message !== undefined) visit(message);
  };
  for (const { response } of gatewayMethods().values()) visit(response);
  expect(seen.size).toBeGreaterThan(40);
});

/** A streaming gateway call that records each response chunk. */
class StreamingCall {
  readonly #received: Buffer[] = [];
  readonly #outgoing: ClientRequest;
  readonly response: Promise<IncomingMessage>;

  constructor(path: string, headers = {}) {
    this.#outgoing = request(member.url + path, { method: 'POST', agent: false, headers });
    this.#outgoing.on('error', () => undefined);
    this.#outgoing.on('socket', (socket) => socket.on('data', (bytes: Buffer) => this.#received.push(bytes)));
    this.response = once(this.#outgoing, 'response').then(([response]: unknown[]) => {
      const incoming = response as IncomingMessage;
      incoming.resume();
      incoming.on('error', () => undefined);
      return incoming;
    });
    // Some tests disconnect before the response arrives.
    this.response.catch(() => undefined);
  }

  send(body: unknown): this {
    this.#outgoing.write(typeof body === 'string' ? body : JSON.stringify(body));
    return this;
  }

  end(): this {
    this.#outgoing.end();
    return this;
  }

  disconnect(): void {
    this.#outgoing.destroy();
  }

  /** The complete HTTP chunks on the socket. The `data` events of Node.js 26.15 merge chunks that arrive together. */
  get chunks(): readonly string[] {
    const text = Buffer.concat(this.#received).toString();
    return text.match(/(?<=\r\n[\da-f]+\r\n)[^\r]+(?=\r\n)/g) ?? [];
  }

  get results(): readonly unknown[] {
    return this.chunks.map((chunk) => JSON.parse(chunk) as unknown);
  }
}

describe('a unary call through the JSON gateway', () => {
  it('returns the gRPC response as JSON', async () => {
    expect((await put('a', '1')).json).toEqual({
      header: { cluster_id: '193', member_id: '1', revision: '2', raft_term: expect.any(String) },
    });
    const { status, headers, json } = await call('/v3beta/kv/range', { key: base64('a') });
    expect([status, headers['content-type'], headers['grpc-metadata-content-type']]).toEqual([
      200,
      'application/json',
      'application/grpc',
    ]);
    expect(json).toMatchObject({
      kvs: [{ key: base64('a'), create_revision: '2', mod_revision: '2', version: '1', value: base64('1') }],
      count: '1',
    });
  });

  it('passes the traceparent header on to the slow-request log', async () => {
    const stats = new CallStats();
    const traces: unknown[] = [];
    stats.onSlow(0, ({ name, origin }) => traces.push([name, origin.traceparent?.()]));
    const traced = await serveMember({ stats });
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
    await traced.http('/v3/kv/range', { method: 'POST', headers: { traceparent }, body: '{"key":"aw=="}' });
    expect(traces).toContainEqual(['/etcdserverpb.KV/Range', traceparent]);
  });

  it("reports an error with etcd's message, the gRPC code and the matching HTTP status", async () => {
    const missing = await call('/v3/lease/revoke', { ID: 5 });
    const error = 'etcdserver: requested lease not found';
    expect([missing.status, missing.json]).toEqual([404, { error, message: error, code: 5 }]);
    expect(missing.headers['grpc-metadata-quorate-code']).toBe('LEASE_NOT_FOUND');
    expect((await call('/v3/kv/range')).status).toBe(400);
    expect((await call('/v3/auth/authenticate', { name: 'a', password: 'b' })).status).toBe(412);
    expect((await call('/v3/kv/range', { key: 7 })).json).toMatchObject({ code: 3 });
  });

  it.each([16, 100, 1_000, 50_000])(
    'rejects a transaction nested %i levels deep, and states the limit',
    async (depth) => {
      const body = `${'{"success":[{"request_txn":'.repeat(depth)}{}${'}]}'.repeat(depth)}`;
      const refused = await member.http('/v3/kv/txn', { method: 'POST', body });
      expect(refused.headers['grpc-metadata-quorate-code']).toBe('TXN_TOO_DEEP');
      expect(refused.body).toContain('deeper than 16 levels');
    },
  );

  it('rejects GET, unknown paths and bodies above 4 MiB', async () => {
    expect((await member.http('/v3/kv/range')).status).toBe(405);
    expect((await member.http('/v3/kv/ranges', { method: 'POST' })).status).toBe(404);
    const long = await member.http('/v3/kv/put', { method: 'POST', body: `{"value":"${'A'.repeat(5_000_000)}"}` });
    expect([long.status, long.body]).toEqual([429, expect.stringContaining('4194304')]);
  });

  it('enforces the same message size limits as gRPC', async () => {
    const put = (bytes: number): Promise<unknown> =>
      call('/v3/kv/put', { key: base64('a'), value: base64('x'.repeat(bytes - 7)) }).then(({ status, json }) => [
        status,
        (json as { readonly message: string }).message,
      ]);
    expect(await put(2_097_152)).toEqual([400, 'etcdserver: request is too large']);
    expect(await put(2_097_153)).toEqual([429, 'Received message larger than max (2097153 vs 2097152)']);
  });

  it('honors the grpc-timeout header, and rejects a malformed one', async () => {
    await call('/v3/lock/lock', { name: base64('l') });
    const late = await call('/v3/lock/lock', { name: base64('l') }, { 'grpc-timeout': '50m' });
    expect([late.status, late.json]).toMatchObject([504, { code: 4 }]);
    expect((await call('/v3/kv/range', { key: base64('a') }, { 'grpc-timeout': 'soon' })).status).toBe(400);
  });

  it('ignores an h2c Upgrade header and responds over HTTP/1.1', async () => {
    const body = JSON.stringify({ key: base64('a') });
    const headers = `Host: a\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n`;
    const socket = connect(member.port, '127.0.0.1');
    socket.write(`POST /v3/kv/range HTTP/1.1\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body.slice(0, 5)}`);
    socket.write(body.slice(5));
    const [response] = (await once(socket, 'data')) as [Buffer];
    expect(response.toString()).toMatch(/^HTTP\/1\.1 200 [^]*"revision":"1"/);
    socket.destroy();
  });

  it('sends a large response with chunked transfer encoding', async () => {
    const value = 'x'.repeat(100_000);
    for (let key = 0; key < 20; key += 1) await put(`big${key}`, value);
    const { json, headers } = await call('/v3/kv/range', { key: base64('big'), range_end: base64('bih') });
    expect(headers['transfer-encoding']).toBe('chunked');
    const { kvs } = json as { readonly kvs: readonly { readonly value: string }[] };
    expect(kvs).toHaveLength(20);
    expect(kvs.every((kv) => kv.value === base64(value))).toBe(true);
  });

  it('accepts an auth token with or without the Bearer prefix, and rejects a missing or invalid one', async () => {
    await call('/v3/auth/user/add', { name: 'root', password: 'r' });
    await call('/v3/auth/role/add', { name: 'root' });
    await call('/v3/auth/user/grant', { user: 'root', role: 'root' });
    await call('/v3/auth/enable');
    const refused = await call('/v3/kv/range', { key: base64('a') });
    expect([refused.status, refused.json]).toMatchObject([400, { error: 'etcdserver: user name is empty' }]);
    const { token } = (await call('/v3/auth/authenticate', { name: 'root', password: 'r' })).json as { token: string };
    for (const authorization of [token, `Bearer ${token}`])
      expect((await call('/v3/kv/range', { key: base64('a') }, { authorization })).status).toBe(200);
    expect((await call('/v3/kv/range', { key: base64('a') }, { authorization: 'wrong' })).status).toBe(401);
  });
});

describe('a streaming call through the JSON gateway', () => {
  it('sends one HTTP chunk per message, and continues after the request body ends', async () => {
    const watch = new StreamingCall('/v3/watch').send({ create_request: { key: base64('a') } }).end();
    await watch.response;
    await put('a', '1');
    await put('a', '2');
    await expect.poll(() => watch.chunks.length).toBe(3);
    expect(watch.chunks.every((chunk) => chunk.endsWith('}\n'))).toBe(true);
    expect(watch.results).toMatchObject([
      { result: { created: true } },
      { result: { events: [{ kv: { value: base64('1') } }] } },
      { result: { events: [{ kv: { value: base64('2') } }] } },
    ]);
    watch.disconnect();
  });

  it('accepts further request messages while it streams responses', async () => {
    const watch = new StreamingCall('/v3/watch').send({ create_request: { key: base64('a') } });
    await watch.response;
    watch.send('{"create_request":{"key":"').send('Yg=="}} {"cancel_request":{"watch_id":0}}');
    await expect
      .poll(() => watch.results)
      .toMatchObject([
        { result: { created: true } },
        { result: { created: true, watch_id: '1' } },
        { result: { canceled: true } },
      ]);
    watch.disconnect();
  });

  it('ends a lease keepalive stream after the response to the last request', async () => {
    await call('/v3/lease/grant', { ID: 5, TTL: 60 });
    const { status, body } = await member.http('/v3/lease/keepalive', { method: 'POST', body: '{"ID":5}{"ID":"6"}' });
    expect(status).toBe(200);
    const [held, lost] = body
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as { readonly result: unknown });
    expect(held?.result).toMatchObject({ ID: '5', TTL: '60' });
    expect(lost?.result).toMatchObject({ ID: '6' });
    expect(lost?.result).not.toHaveProperty('TTL');
  });

  it('serves the server-streaming RPCs Snapshot and Observe', async () => {
    const backup = await member.http('/v3/maintenance/snapshot', { method: 'POST', body: '' });
    const blobs = backup.body
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { result: { blob: string } }).result.blob);
    expect(Buffer.concat(blobs.map((blob) => Buffer.from(blob, 'base64'))).length).toBeGreaterThan(4_096);
    const observer = new StreamingCall('/v3/election/observe').send({ name: base64('e') }).end();
    await call('/v3/election/campaign', { name: base64('e'), value: base64('me') });
    await observer.response;
    await expect.poll(() => observer.results).toMatchObject([{ result: { kv: { value: base64('me') } } }]);
    observer.disconnect();
  });

  it('reports malformed JSON and a missing leader as errors', async () => {
    expect((await member.http('/v3/watch', { method: 'POST', body: 'x' })).status).toBe(400);
    expect((await member.http('/v3/watch', { method: 'POST', body: '{"create_request":' })).status).toBe(400);
    const watch = new StreamingCall('/v3/watch').send({ create_request: { key: base64('a') } });
    await watch.response;
    watch.send('nonsense');
    await expect
      .poll(() => watch.results.at(-1))
      .toEqual({
        error: { grpc_code: 3, code: 3, http_code: 400, http_status: 'Bad Request', message: expect.any(String) },
      });
    const leaderless = await serveMember({ voters: 3 });
    const headers = { 'grpc-metadata-hasleader': 'true' };
    const { status, body } = await leaderless.http('/v3/watch', { method: 'POST', body: '{}', headers });
    expect([status, JSON.parse(body)]).toMatchObject([503, { error: { code: 14, message: 'etcdserver: no leader' } }]);
  });

  it('removes a lock waiter when its client disconnects', async () => {
    const lock = { name: base64('l') };
    await call('/v3/lock/lock', lock);
    const waiting = new StreamingCall('/v3/lock/lock').send(lock).end();
    const keys = async (): Promise<unknown> =>
      ((await call('/v3/kv/range', { key: base64('l/'), range_end: base64('l0') })).json as { count: string }).count;
    await expect.poll(keys).toBe('2');
    waiting.disconnect();
    await expect.poll(keys).toBe('1');
  });

  it('ends with UNAVAILABLE when the member shuts down', async () => {
    const watch = new StreamingCall('/v3/watch').send({ create_request: { key: base64('a') } }).end();
    await watch.response;
    await member.server.stop(5_000);
    expect(watch.results.at(-1)).toMatchObject({ error: { code: 14, http_code: 503 } });
  });
});

describe('a WebSocket to the JSON gateway', () => {
  const opened: WebSocket[] = [];
  afterEach(() => {
    for (const socket of opened.splice(0)) socket.terminate();
  });

  function open(path: string, protocols: string[] = [], options = {}): { socket: WebSocket; received: unknown[] } {
    const socket = new WebSocket(`ws://127.0.0.1:${member.port}${path}`, protocols, options);
    opened.push(socket);
    const received: unknown[] = [];
    socket.on('message', (data: Buffer) => received.push(JSON.parse(data.toString())));
    socket.on('error', (error) => received.push(error.message));
    return { socket, received };
  }

  it('carries one JSON message per frame, and closes with 1007 on malformed JSON', async () => {
    const { socket, received } = open('/v3/watch');
    await once(socket, 'open');
    socket.send(JSON.stringify({ create_request: { key: base64('a') } }));
    await expect.poll(() => received.length).toBe(1);
    await put('a', '1');
    await expect.poll(() => received[1]).toMatchObject({ result: { events: [{ kv: { value: base64('1') } }] } });
    socket.send('nonsense');
    const [code] = (await once(socket, 'close')) as [number];
    expect(code).toBe(1_007);
    expect(received.at(-1)).toMatchObject({ error: { code: 3 } });
  });

  it('refuses a misspelled field, as an HTTP stream does', async () => {
    const body = JSON.stringify({ create_request: { key: base64('a'), start_revison: 1 } });
    const message = expect.stringContaining('write "start_revision"');
    const { socket, received } = open('/v3/watch');
    await once(socket, 'open');
    socket.send(body);
    await once(socket, 'close');
    expect(received).toMatchObject([{ error: { code: 3, message } }]);
    const response = await member.http('/v3/watch', { method: 'POST', body });
    expect([response.status, JSON.parse(response.body)]).toMatchObject([400, { code: 3, message }]);
  });

  it('accepts the Bearer subprotocol, which carries the auth token', async () => {
    const { socket } = open('/v3/lease/keepalive', ['Bearer', 'abc.1']);
    await once(socket, 'open');
    expect(socket.protocol).toBe('Bearer');
  });

  it('is rejected for non-streaming paths, foreign origins and unknown hosts', async () => {
    for (const [path, options, status] of [
      ['/v3/kv/put', {}, 404],
      ['/', {}, 404],
      ['/v3/watch', { origin: 'https://elsewhere.example' }, 403],
      ['/v3/watch', { headers: { host: 'elsewhere.example' } }, 421],
    ] as const) {
      const { received } = open(path, [], options);
      await expect.poll(() => received).toEqual([`Unexpected server response: ${status}`]);
    }
  });
});

it('the JSON gateway sends a 1 MB response completely before it honors Connection: close', async () => {
  const socket = connect(member.port, '127.0.0.1');
  await put('a', 'x'.repeat(1_000_000));
  const body = JSON.stringify({ key: base64('a') });
  socket.write(
    `POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
  expect(await text(socket)).toContain('"count":"1"');
});
