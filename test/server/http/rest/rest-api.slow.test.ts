/** The REST API for keys, watches and locks, on a real member. */
import { once } from 'node:events';
import { type ClientRequest, get, type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { beforeEach, describe, expect, it } from 'vitest';
import { connect as connectClient } from '../../../../client/index.ts';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../../../../server/state/session/session-limits.ts';
import { acquire } from '../../state/grant-commands.ts';
import { type HttpResponse, type ServedMember, serveMember } from '../../rpc/served-member.ts';

let member: ServedMember;

beforeEach(async () => {
  member = await serveMember({ hasUsers: true });
});

function put(path: string, body: string | Buffer, headers = {}): Promise<HttpResponse> {
  return member.http(path, { method: 'PUT', body, headers });
}

const ACCEPT_JSON = { accept: 'application/json' };

async function json(path: string, method = 'GET'): Promise<unknown> {
  const { status, body } = await member.http(path, { method, headers: ACCEPT_JSON });
  expect([status, body]).toEqual([200, expect.any(String)]);
  return JSON.parse(body);
}

describe('POST /kv/{key}', () => {
  const post = (path: string, body = '', headers = {}): Promise<HttpResponse> =>
    member.http(path, { method: 'POST', body, headers });

  it('?add increments a counter within bounds, and applies ?ttl only to a new key', async () => {
    expect(await post('/kv/n?add=5&ttl=600')).toMatchObject({ status: 200, body: '5\n', headers: { etag: '"2"' } });
    const { lease } = (await json('/kv/n')) as { lease: string };
    expect(await post('/kv/n?add=-7&ttl=5')).toMatchObject({ status: 200, body: '-2\n' });
    expect(await post('/kv/n?add=-1&min=-2')).toMatchObject({
      status: 412,
      headers: { 'quorate-code': 'OUT_OF_BOUNDS' },
    });
    expect([lease, await json('/kv/n')]).toMatchObject([expect.any(String), { value: '-2', lease }]);
  });

  it('states the reason only once in the error when ?add would take a counter out of bounds', async () => {
    const { body } = await post('/kv/n?add=-777&min=0');
    expect(body.match(/-777/g)).toHaveLength(1);
  });

  it('?append stores the body under a new sequential key', async () => {
    const { status, body } = await post('/kv/log/?append', 'line');
    expect([status, JSON.parse(body)]).toEqual([201, { key: 'log/0000000000000002-000000' }]);
    expect((await member.http('/kv/log/0000000000000002-000000')).body).toBe('line');
  });

  it.each([
    ['/kv/n'],
    ['/kv/n?add=1.5'],
    ['/kv/n?add'],
    ['/kv/n?add=1&append'],
    ['/kv/n?append=no'],
    ['/kv/n?add=1&lease=1'],
    ['/kv/n?add=1', 'body'],
    ['/kv/n?add=1', '', { 'if-match': '"2"' }],
  ] as [string, string?, object?][])(
    'returns 400 and writes nothing for an invalid request (URL %s, body %s, headers %o)',
    async (...request) => {
      expect((await post(...request)).status).toBe(400);
      expect((await member.http('/kv/n')).headers['quorate-revision']).toBe('1');
    },
  );
});

describe('the REST API at /kv/{key}', () => {
  it('writes, reads and deletes a raw value, with the revision as ETag', async () => {
    const written = await put('/kv/app%2Fname', 'a value\n');
    expect([written.status, written.headers.etag]).toEqual([204, '"2"']);
    const { status, headers, body } = await member.http('/kv/app/name');
    expect([status, body, headers.etag, headers['quorate-revision']]).toEqual([200, 'a value\n', '"2"', '2']);
    expect([headers['content-type'], headers['x-content-type-options']]).toEqual([
      'application/octet-stream',
      'nosniff',
    ]);
    expect((await member.http('/kv/app/name', { headers: { 'if-none-match': '"2"' } })).status).toBe(304);
    expect((await member.http('/kv/app/name', { method: 'HEAD' })).headers['content-length']).toBe('8');
    expect((await member.http('/kv/app/name', { method: 'DELETE' })).status).toBe(204);
    expect((await member.http('/kv/app/name', { method: 'DELETE' })).status).toBe(404);
    expect((await member.http('/kv/app/name')).status).toBe(404);
    expect((await member.http('/kv/app/name?rev=2')).body).toBe('a value\n');
  });

  it('returns 413 for an oversized body, even if the client reads only after sending all of it', async () => {
    const socket = connect(member.port, '127.0.0.1').pause();
    const half = Buffer.alloc(2_500_000);
    const write = (bytes: string | Buffer): Promise<unknown> => new Promise((done) => socket.write(bytes, done));
    await write(
      `PUT /kv/a HTTP/1.1\r\nhost: ${new URL(member.url).host}\r\ncontent-length: ${2 * half.length}\r\n\r\n`,
    );
    await write(half);
    await new Promise((done) => setTimeout(done, 200));
    await write(half);
    const [response] = await once(socket.resume(), 'data');
    expect(String(response)).toMatch(/^HTTP\/1.1 413 /);
    socket.destroy();
  });

  it('reports the size and the limit for a value above --max-request-bytes', async () => {
    const { status, body } = await member.http('/kv/a', { method: 'PUT', body: Buffer.alloc(1_600_000) });
    expect(status).toBe(400);
    expect(body).toMatch(/^etcdserver: request is too large: 16\d{5} bytes, at most 1572864\n$/);
  });

  it('rejects a PUT with Content-Range', async () => {
    await put('/kv/a', 'whole');
    const { status, body } = await put('/kv/a', 'le', { 'content-range': 'bytes 3-4/5' });
    expect([status, body]).toEqual([400, 'Content-Range: a value is written as a whole, not in parts\n']);
    expect((await member.http('/kv/a')).body).toBe('whole');
  });

  it('accepts binary keys and values, and returns them as base64 in JSON', async () => {
    await put('/kv/%2F%2fslash%00%ff', Buffer.of(0xff, 0));
    expect(await json('/kv///slash%00%FF')).toEqual({
      key_base64: Buffer.from('//slash\0\xff', 'latin1').toString('base64'),
      value_base64: '/wA=',
      create_revision: 2,
      mod_revision: 2,
      version: 1,
    });
    await put('/kv/grün?ttl=60', 'ä');
    expect(await json('/kv/gr%C3%BCn')).toMatchObject({
      key: 'grün',
      value: 'ä',
      lease: expect.stringMatching(/^[0-9a-f]+$/),
    });
  });

  it('applies If-Match and If-None-Match to writes, and returns 412 on a mismatch', async () => {
    const absent = { 'if-none-match': '*' };
    expect((await put('/kv/a', '1', absent)).headers.etag).toBe('"2"');
    const refused = await put('/kv/a', '2', absent);
    expect([refused.status, refused.headers.etag]).toEqual([412, '"2"']);
    expect((await put('/kv/a', '2', { 'if-match': '"2"' })).headers.etag).toBe('"3"');
    for (const tag of ['"2"', 'W/"2"', '2']) expect((await put('/kv/a', '3', { 'if-match': tag })).status).toBe(412);
    expect((await put('/kv/b', '3', { 'if-match': '*' })).status).toBe(412);
    expect((await member.http('/kv/a', { method: 'DELETE', headers: { 'if-match': '"2"' } })).status).toBe(412);
    expect((await member.http('/kv/a', { method: 'DELETE', headers: { 'if-match': 'W/"3"' } })).status).toBe(204);
  });

  it('executes pipelined requests in order', async () => {
    const head = `HTTP/1.1\r\nhost: ${new URL(member.url).host}\r\n`;
    const puts = Array.from({ length: 300 }, (_, at) => `PUT /kv/a?ttl=60 ${head}content-length: 3\r\n\r\n${100 + at}`);
    const responses = await member.raw(`${puts.join('')}GET /kv/a ${head}connection: close\r\n\r\n`);
    expect(responses.match(/^HTTP\/1.1 204/gm)).toHaveLength(300);
    expect(responses).toMatch(/\r\n\r\n399$/);
  });

  it('revokes the lease that it created for a PUT with ?ttl if the write fails', async () => {
    await put('/kv/a', '1');
    expect((await put('/kv/a?ttl=60', '1', { 'if-none-match': '*' })).status).toBe(412);
    expect((await put('/kv/a?ttl=3600', 'x'.repeat(1_600_000))).status).toBe(400);
    await expect.poll(async () => (await member.leases.leases()).ids).toEqual([]);
  });

  it.each([
    ['GET', '/kv/', 'name a key'],
    ['GET', '/kv/a?revision=5', 'the parameter "revision" is unknown: the valid parameters are rev'],
    ['GET', '/kv/a?rev=x', 'rev: "x" is not an integer from 1 to'],
    ['GET', '/kv/a%2', 'not a valid percent-encoding'],
    ['PUT', '/kv/a?ttl=0', 'ttl: "0" is not an integer'],
    ['PUT', '/kv/a?lease=xyz', 'is not a hexadecimal lease ID'],
    ['PUT', '/kv/a?lease=5&ttl=5', 'not both'],
    ['GET', '/watch/', 'name a key'],
    ['GET', '/kv/a?list&delimiter=', 'delimiter: must not be empty'],
    ['GET', '/kv/a?list&after=b', 'after: must begin with the prefix'],
    ['DELETE', '/locks/a', 'lease: required'],
    ['POST', '/locks/a?wait=-1', 'wait: "-1" is not an integer'],
  ])('returns 400 with an explanation for the invalid request %s %s', async (method, path, why) => {
    const { status, body } = await member.http(path, { method });
    expect([status, body]).toEqual([400, expect.stringContaining(why)]);
  });

  it('maps an unknown lease, a future revision and other errors to HTTP responses', async () => {
    expect((await put('/kv/a?lease=5', '1')).status).toBe(404);
    const future = await member.http('/kv/a?rev=99');
    expect([future.status, future.headers['quorate-code']]).toEqual([400, 'FUTURE_REVISION']);
    expect((await member.http('/kv/a', { method: 'PATCH' })).headers.allow).toBe('GET, HEAD, PUT, POST, DELETE');
    expect((await put('/kv/a', 'x'.repeat(1_600_000))).status).toBe(400);
  });
});

describe('GET /kv/{prefix}?list', () => {
  beforeEach(async () => {
    for (const key of ['a', 'b/1', 'b/2', 'b/3/x', 'c/1', 'd']) await put(`/kv/${key}`, `of ${key}`);
  });

  it('returns the keys with the prefix, one per line', async () => {
    const { body } = await member.http('/kv/b/?list&keys=only');
    expect(body.split('\n')).toEqual([
      '{"revision":7,"entries":[',
      '{"key":"b/1","create_revision":3,"mod_revision":3,"version":1},',
      '{"key":"b/2","create_revision":4,"mod_revision":4,"version":1},',
      '{"key":"b/3/x","create_revision":5,"mod_revision":5,"version":1}',
      ']}',
      '',
    ]);
    expect(await json('/kv/none?list')).toEqual({ revision: 7, entries: [] });
  });

  it.each(['', '&delimiter=/'])('returns every entry once when paginated with ?limit&after%s', async (more) => {
    const whole = (await json(`/kv/?list${more}`)) as { readonly entries: unknown[] };
    const entries: unknown[] = [];
    let after = '';
    for (let pages = 0; pages < 10; pages += 1) {
      const page = (await json(`/kv/?list&limit=1${more}${after}`)) as { entries: unknown[]; next?: string };
      entries.push(...page.entries);
      if (page.next === undefined) break;
      after = `&after=${page.next}`;
    }
    expect(entries).toEqual(whole.entries);
    expect(entries).toHaveLength(more === '' ? 6 : 4);
  });

  it('groups keys into folders with ?delimiter, and counts the keys in each', async () => {
    expect(await json('/kv/?list&delimiter=/')).toMatchObject({
      entries: [{ key: 'a', value: 'of a' }, { folder: 'b/', count: 3 }, { folder: 'c/', count: 1 }, { key: 'd' }],
    });
    // The folder gets more keys than one internal range read returns.
    for (let first = 0; first < 1_200; first += 100) {
      const success = Array.from({ length: 100 }, (_, at) => ({
        request_put: { key: Buffer.from(`b/3/${first + at}`).toString('base64') },
      }));
      await member.http('/v3/kv/txn', { method: 'POST', body: JSON.stringify({ success }) });
    }
    expect(await json('/kv/b/?list&delimiter=/&limit=3&keys=only')).toMatchObject({
      entries: [{ key: 'b/1' }, { key: 'b/2' }, { folder: 'b/3/', count: 1_201 }],
    });
  });
});

/** A client that records server-sent events. */
class Events {
  readonly response: Promise<IncomingMessage>;
  readonly #outgoing: ClientRequest;
  #text = '';

  constructor(path: string, headers = {}) {
    this.#outgoing = get(member.url + path, { headers, agent: false });
    this.#outgoing.on('error', () => undefined);
    this.response = once(this.#outgoing, 'response').then(([response]: unknown[]) => {
      const incoming = response as IncomingMessage;
      incoming.on('data', (chunk: Buffer) => {
        this.#text += chunk.toString();
      });
      incoming.on('error', () => undefined);
      return incoming;
    });
  }

  /** Each event as one line: its SSE fields, key, value and compact revision. */
  get summaries(): readonly string[] {
    return this.#text
      .split('\n\n')
      .slice(0, -1)
      .map((block) => {
        const [, data = '{}'] = /^data: (.*)$/m.exec(block) ?? [];
        const { key, value, compact_revision: compacted } = JSON.parse(data) as Record<string, string | undefined>;
        return [
          ...block
            .replace(/^data: .*$/m, '')
            .trim()
            .split('\n'),
          key,
          value,
          compacted,
        ]
          .filter((part) => part !== undefined)
          .join(' ');
      });
  }

  end(): void {
    this.#outgoing.destroy();
  }
}

describe('GET /watch/{key}', () => {
  it('streams changes as server-sent events, and resumes from Last-Event-ID', async () => {
    await put('/kv/a', '1');
    const events = new Events('/watch/a?prefix');
    expect((await events.response).headers['content-type']).toBe('text/event-stream');
    await put('/kv/a', '2');
    await put('/kv/ab', '3');
    await member.http('/kv/a', { method: 'DELETE' });
    await expect
      .poll(() => events.summaries)
      .toEqual(['id: 2', 'event: put id: 3 a 2', 'event: put id: 4 ab 3', 'event: delete id: 5 a']);
    events.end();
    const again = new Events('/watch/a', { 'last-event-id': '2' });
    await expect.poll(() => again.summaries).toEqual(['id: 2', 'event: put id: 3 a 2', 'event: delete id: 5 a']);
    again.end();
  });

  it('sends the SSE id only with the last event of a revision', async () => {
    const puts = ['x', 'y'].map((key) => ({ request_put: { key: Buffer.from(key).toString('base64') } }));
    await member.http('/v3/kv/txn', { method: 'POST', body: JSON.stringify({ success: puts }) });
    const events = new Events('/watch/?prefix&rev=1');
    await expect.poll(() => events.summaries).toEqual(['id: 0', 'event: put x ', 'event: put id: 2 y ']);
    events.end();
  });

  it('sends a compacted event if the start revision is compacted, and then continues', async () => {
    for (const value of ['1', '2', '3']) await put('/kv/a', value);
    await member.http('/v3/kv/compaction', { method: 'POST', body: '{"revision":4}' });
    const events = new Events('/watch/a', { 'last-event-id': '1' });
    await expect.poll(() => events.summaries.slice(-2)).toEqual(['event: compacted id: 3 4', 'event: put id: 4 a 3']);
    events.end();
  });

  it('reports a future start revision with a `compacted` event, unless ?future requests to wait for it', async () => {
    const watches = ['rev=3', 'rev=3&future', 'rev=2'].map((query) => new Events(`/watch/a?${query}`));
    for (const { response } of watches) await response;
    for (const value of ['1', '2']) await put('/kv/a', value);
    const [first, second] = ['event: put id: 2 a 1', 'event: put id: 3 a 2'];
    const expected = [
      ['event: compacted id: 1 2', first, second],
      ['id: 2', second],
      ['id: 1', first, second],
    ];
    await expect.poll(() => watches.map(({ summaries }) => summaries)).toEqual(expected);
    for (const watch of watches) watch.end();
  });

  it('accepts a watch without a leader, and ends it and its connection if none is elected', async () => {
    const cutOff = await serveMember({ voters: 3, electionMs: 20 });
    const { status, headers, body } = await cutOff.http('/watch/a', { headers: { connection: 'keep-alive' } });
    expect([status, headers.connection]).toEqual([200, 'close']);
    expect(body).toBe('id: 1\n\nevent: failed\ndata: {"message":"etcdserver: no leader"}\n\n');
  });
});

describe('GET /elections/{name}', () => {
  it("returns the value and token of an SDK election's leader, and 404 without a leader", async () => {
    const client = await connectClient(member.url, { namespace: 'orders/' });
    const path = '/elections/a/b?namespace=orders/';
    await client.election('a/b').lead(
      async (term) => {
        expect(await json(path)).toEqual({ name: 'a/b', value: 'host:80', token: term.token });
        expect((await member.http('/elections/a/b')).status).toBe(404);
        await term.proclaim(Buffer.of(255));
        expect(await json(path)).toEqual({ name: 'a/b', value_base64: '/w==', token: term.token });
      },
      { value: 'host:80' },
    );
    expect(await member.http(path)).toMatchObject({ status: 404, body: 'the election has no leader\n' });
    await client.close();
  });

  it('does not return a former leader during its lock-delay', async () => {
    const { id } = await member.leases.grant({ id: 0n, ttl: 60n });
    const { token } = await member.grants.acquire(acquire('x', id, { names: ['election/a'], lockDelayMs: 60_000 }));
    expect(await json('/elections/a')).toMatchObject({ token });
    await member.grants.force({ kind: 'grantForce', name: 'election/a', token });
    expect((await member.http('/elections/a')).status).toBe(404);
  });

  it('rejects a missing name, an unknown parameter and a write', async () => {
    for (const path of ['/elections/', '/elections/a?wait=1']) expect((await member.http(path)).status).toBe(400);
    expect((await put('/elections/a', '')).status).toBe(405);
  });
});

describe('the REST API at /locks/{name}', () => {
  interface Lock {
    readonly token: number;
    readonly lease: string;
  }
  const acquireLock = async (path: string): Promise<Lock> => (await json(path, 'POST')) as Lock;
  const send = (path: string, method: string): Promise<HttpResponse> => member.http(path, { method });

  it('grants a lock to one client at a time, with increasing fencing tokens', async () => {
    const first = await acquireLock('/locks/a%2Fjob?ttl=60');
    expect(first).toMatchObject({ name: 'a/job', ttl: 60 });
    expect((await send('/locks/a/job', 'POST')).status).toBe(409);
    expect(await json('/locks/a/job')).toMatchObject({
      holders: [{ token: first.token, lease: first.lease }],
      waiting: 0,
    });
    expect(await json(`/locks/a/job/renew?lease=${first.lease}`, 'PUT')).toEqual(first);
    const waiting = acquireLock('/locks/a/job?wait=60&ttl=5');
    await expect.poll(() => json('/locks/a/job')).toMatchObject({ waiting: 1 });
    expect((await send(`/locks/a/job?lease=${first.lease}`, 'DELETE')).status).toBe(204);
    expect((await waiting).token).toBeGreaterThan(first.token);
    for (const [method, path] of [
      ['DELETE', '/locks/a/job'],
      ['PUT', '/locks/a/job/renew'],
    ] as const)
      expect((await send(`${path}?lease=${first.lease}`, method)).status).toBe(404);
  });

  it('uses the same lock as an SDK mutex of that name, so each blocks the other', async () => {
    const client = await connectClient(member.url);
    const mutex = client.mutex('a/job');
    const { token, lease } = await acquireLock('/locks/a/job');
    expect(await mutex.tryAcquire()).toBeNull();
    await send(`/locks/a/job?lease=${lease}`, 'DELETE');
    const grant = await mutex.acquire();
    expect(grant.token).toBeGreaterThan(token);
    expect((await send('/locks/a/job', 'POST')).status).toBe(409);
    expect(await json('/locks/a/job')).toMatchObject({ holders: [{ token: grant.token }] });
    await client.close();
  });

  it('honors, renews and releases a lock that a member of 0.10.0 has acquired under two names', async () => {
    const { id } = await member.leases.grant({ id: 0n, ttl: 60n });
    await member.grants.acquire(acquire('rest-1', id, { names: ['a', 'mutex/a'] }));
    const lease = id.toString(16);
    expect((await send('/locks/a', 'POST')).status).toBe(409);
    expect(await json('/locks/a')).toMatchObject({ holders: [{ lease }] });
    expect(await json(`/locks/a/renew?lease=${lease}`, 'PUT')).toMatchObject({ lease });
    expect((await send(`/locks/a?lease=${lease}`, 'DELETE')).status).toBe(204);
    expect(member.node.machine.grants.queue('a')).toBeUndefined();
    expect((await send('/locks/a', 'POST')).status).toBe(200);
  });

  it('acquires one name, so the lock mutex/a does not block the lock a', async () => {
    await acquireLock('/locks/mutex%2Fa');
    expect((await send('/locks/a', 'POST')).status).toBe(200);
    expect(member.node.machine.grants.queue('a')).toBeUndefined();
  });

  it('returns 405 for a PUT without /renew', async () => {
    const { status, headers } = await member.http('/locks/a', { method: 'PUT' });
    expect([status, headers.allow]).toEqual([405, 'GET, HEAD, POST, DELETE']);
  });

  it('rejects parameters in a form body instead of the query string', async () => {
    const headers = { 'content-type': 'application/x-www-form-urlencoded' };
    const { status, body } = await member.http('/locks/a', { method: 'POST', headers, body: 'ttl=5' });
    expect([status, body]).toEqual([400, expect.stringContaining('?ttl=60')]);
    expect(await json('/locks/a')).toMatchObject({ holders: [] });
    expect((await member.http('/locks/a', { method: 'POST', headers, body: '' })).status).toBe(200);
  });

  it('queues 1,024 pipelined requests behind one that waits for a lock, and returns 503 for the next', async () => {
    await acquireLock('/locks/a');
    const head = `HTTP/1.1\r\nhost: ${new URL(member.url).host}\r\n\r\n`;
    const responses = await member.raw(`POST /locks/a?wait=1 ${head}${`GET /livez ${head}`.repeat(1_100)}`);
    const statuses = Array.from(responses.matchAll(/^HTTP\/1.1 (\d+)/gm), ([, status]) => status);
    expect(statuses).toEqual(['409', ...Array<string>(1_024).fill('200'), '503']);
    expect(responses).toMatch(/too many pipelined requests on this connection: the limit is 1024\n$/);
  });

  it('leaves no lease or waiter behind after a failed or abandoned acquisition', async () => {
    const { lease } = await acquireLock('/locks/a');
    expect((await send('/locks/a', 'POST')).status).toBe(409);
    expect((await send('/locks/a?wait=1', 'POST')).status).toBe(409);
    const abandoned = request(`${member.url}/locks/a?wait=60`, { method: 'POST', agent: false });
    abandoned.on('error', () => undefined);
    abandoned.end();
    await expect.poll(() => json('/locks/a')).toMatchObject({ waiting: 1 });
    abandoned.destroy();
    await expect.poll(() => json('/locks/a')).toMatchObject({ waiting: 0 });
    await expect.poll(async () => (await member.leases.leases()).ids.map((id) => id.toString(16))).toEqual([lease]);
  });

  /** Acquires the lock, and returns a second request that waits for it. */
  async function waitFor(name: string): Promise<ClientRequest> {
    await acquireLock(`/locks/${name}`);
    const waiting = request(`${member.url}/locks/${name}?wait=60&ttl=3600`, { method: 'POST', agent: false });
    waiting.on('error', () => undefined);
    waiting.end();
    await expect.poll(() => waitingFor(name)).toBe(1);
    return waiting;
  }
  const waitingFor = (name: string): number => member.node.machine.grants.queue(`mutex/${name}`)?.waiting.length ?? 0;

  const leaseOfWaiter = (): bigint => member.node.machine.grants.queue('mutex/a')?.waiting[0]?.lease ?? 0n;

  /** Holds the lock `a` and queues a request with a long TTL. The returned function releases it, and returns the response. */
  async function queueBehindHolder(): Promise<() => Promise<HttpResponse>> {
    const { lease } = await acquireLock('/locks/a');
    const waiting = send('/locks/a?wait=60&ttl=3600', 'POST');
    await expect.poll(() => waitingFor('a')).toBe(1);
    return () => send(`/locks/a?lease=${lease}`, 'DELETE').then(() => waiting);
  }

  /** Expects that the response describes the current holder, whose lease is the only one. */
  async function expectHeld({ body }: HttpResponse): Promise<void> {
    const lock = JSON.parse(body) as Lock;
    expect(await json(`/locks/a/renew?lease=${lock.lease}`, 'PUT')).toEqual({ ...lock, ttl: 3_600 });
    await expect.poll(() => member.node.machine.leases.size).toBe(1);
  }

  it('waits under a lease of 10 s, and gets the requested TTL ahead of later waiters', async () => {
    const release = await queueBehindHolder();
    expect(member.node.machine.leases.get(leaseOfWaiter())?.ttlMs).toBe(10_000);
    const { id } = await member.leases.grant({ id: 0n, ttl: 60n });
    await member.grants.acquire(acquire('later', id, { names: ['mutex/a'] }));
    const response = await release();
    await member.leases.revoke(id);
    await expectHeld(response);
  });

  it('queues a waiter again if its lease ends', async () => {
    const release = await queueBehindHolder();
    await member.leases.revoke(leaseOfWaiter());
    await expect.poll(() => waitingFor('a')).toBe(1);
    await expectHeld(await release());
  });

  it('acquires the lock again if it is lost while it moves to the requested TTL', async () => {
    const release = await queueBehindHolder();
    const [lease, handOver] = [leaseOfWaiter(), member.grants.release.bind(member.grants)];
    member.grants.release = async (...args) => {
      member.grants.release = handOver;
      await member.leases.revoke(lease);
      return handOver(...args);
    };
    await expectHeld(await release());
  });

  it('returns 503 and frees the lock if the move to the requested TTL fails', async () => {
    const release = await queueBehindHolder();
    member.grants.release = () => Promise.reject(new QuorateError('OUTCOME_UNKNOWN'));
    expect((await release()).status).toBe(503);
    await expect.poll(() => member.node.machine.leases.size).toBe(0);
  });

  it('frees the lock if the client disconnects while it moves to the requested TTL', async () => {
    const waiting = await waitFor('a');
    const handOver = member.grants.release.bind(member.grants);
    member.grants.release = async (...args) => {
      waiting.destroy();
      // The member handles the disconnect before this later request.
      await json('/locks/a');
      return handOver(...args);
    };
    await member.leases.revoke(member.node.machine.grants.queue('mutex/a')?.firstHolder?.lease ?? 0n);
    await expect.poll(() => member.node.machine.leases.size).toBe(0);
  });

  it('shares a lock with the SDK in the same namespace, and with no other namespace', async () => {
    const client = await connectClient(member.url, { namespace: 'orders/' });
    const { token } = await acquireLock('/locks/a?namespace=orders/');
    expect(await client.mutex('a').tryAcquire()).toBeNull();
    for (const path of ['/locks/a?namespace=other/', '/locks/a']) await acquireLock(path);
    expect((await send('/locks/a?namespace=', 'POST')).status).toBe(409);
    expect(await json('/locks/a?namespace=orders/')).toMatchObject({ holders: [{ token }] });
    await client.close();
  });

  it('removes a waiter when the member shuts down', async () => {
    await waitFor('a');
    await member.server.stop(1_000);
    await expect.poll(() => waitingFor('a')).toBe(0);
  });

  it('retries the removal of a disconnected waiter if revoking its lease times out', async () => {
    const waiting = await waitFor('a');
    const revoke = member.leases.revoke.bind(member.leases);
    let refusals = 2;
    member.leases.revoke = (...args) => {
      refusals -= 1;
      return refusals < 0 ? revoke(...args) : Promise.reject(new QuorateError('DEADLINE_EXCEEDED'));
    };
    waiting.destroy();
    await expect.poll(() => waitingFor('a'), { timeout: 10_000 }).toBe(0);
  });
});

describe('the REST API with authentication enabled', () => {
  beforeEach(async () => {
    for (const [path, body] of [
      ['user/add', { name: 'root', password: 'r' }],
      ['role/add', { name: 'root' }],
      ['user/grant', { user: 'root', role: 'root' }],
      ['enable', {}],
    ] as const)
      await member.http(`/v3/auth/${path}`, { method: 'POST', body: JSON.stringify(body) });
  });

  async function login(): Promise<{ readonly authorization: string }> {
    const { body } = await member.http('/v3/auth/authenticate', {
      method: 'POST',
      body: '{"name":"root","password":"r"}',
    });
    return { authorization: (JSON.parse(body) as { readonly token: string }).token };
  }

  /** Advances the replicated clock just past the TTL of an idle token. */
  async function passTokenTtl(): Promise<void> {
    const { node } = member;
    for (let elapsedMs = 0; elapsedMs <= 300_000; elapsedMs += CLUSTER_TIME_PERIOD_MS) {
      const ms = node.machine.sessions.timeMs + CLUSTER_TIME_PERIOD_MS;
      await new Promise((applied, failed) => {
        node.propose({ kind: 'clusterTime', term: node.core.term, ms }, Infinity, { applied, failed });
      });
    }
  }

  it('returns 401 without a token', async () => {
    const refused = await member.http('/kv/a');
    expect([refused.status, refused.body]).toEqual([401, expect.stringContaining('/v3/auth/authenticate')]);
    const watch = await member.http('/watch/a');
    expect([watch.status, watch.body]).toEqual([401, expect.any(String)]);
    expect((await member.http('/kv/a', { headers: await login() })).status).toBe(404);
  });

  it.each(['/kv/a', '/watch/a', '/locks/a', '/elections/a'])(
    'returns 403 for %s if the user lacks permission',
    async (path) => {
      const body = '{"name":"bob","password":"b"}';
      await member.http('/v3/auth/user/add', { method: 'POST', headers: await login(), body });
      const { token } = JSON.parse((await member.http('/v3/auth/authenticate', { method: 'POST', body })).body);
      const refused = await member.http(path, { headers: { authorization: token } });
      expect([refused.status, refused.body, refused.headers['quorate-code']]).toEqual([
        403,
        expect.stringMatching(/^etcdserver: permission denied: the user "bob"/),
        'PERMISSION_DENIED',
      ]);
    },
  );

  it.each(['', 'orders/'])('requires only write permission for a lock in the namespace %j', async (namespace) => {
    const headers = await login();
    const permission = {
      permType: 'WRITE',
      key: btoa(`${namespace}mutex/a/`),
      range_end: btoa(`${namespace}mutex/a0`),
    };
    for (const [path, body] of [
      ['user/add', { name: 'eve', password: 'e' }],
      ['role/add', { name: 'jobs' }],
      ['role/grant', { name: 'jobs', perm: permission }],
      ['user/grant', { user: 'eve', role: 'jobs' }],
    ] as const)
      expect(
        (await member.http(`/v3/auth/${path}`, { method: 'POST', headers, body: JSON.stringify(body) })).status,
      ).toBe(200);
    const loggedIn = await member.http('/v3/auth/authenticate', {
      method: 'POST',
      body: '{"name":"eve","password":"e"}',
    });
    const authorization = JSON.parse(loggedIn.body).token;
    const send = (method: string, path: string, query = '', as = { authorization }): Promise<HttpResponse> =>
      member.http(`/locks/${path}?namespace=${namespace}&${query}`, { method, headers: as });
    const renewAndRelease = async (name: string, { body }: HttpResponse): Promise<readonly number[]> => {
      const query = `lease=${JSON.parse(body).lease}`;
      return [(await send('PUT', `${name}/renew`, query)).status, (await send('DELETE', name, query)).status];
    };
    const taken = await send('POST', 'a');
    const waiting = send('POST', 'a', 'wait=60');
    await expect.poll(() => member.node.machine.grants.size).toBe(2);
    expect(await renewAndRelease('b', taken)).toEqual([403, 403]);
    expect(await renewAndRelease('a', taken)).toEqual([200, 204]);
    expect(await renewAndRelease('a', taken)).toEqual([404, 404]);
    expect(await renewAndRelease('a', await waiting)).toEqual([200, 204]);
    expect([(await send('POST', 'b')).status, (await send('GET', 'a')).status]).toEqual([403, 403]);
    expect(await renewAndRelease('b', await send('POST', 'b', '', headers))).toEqual([403, 403]);
    expect((await member.http('/locks/a?lease=1', { method: 'DELETE' })).status).toBe(401);
  });

  it('grants a lock, or removes a disconnected waiter, even if the auth token expired during the wait', async () => {
    const taken = await member.http('/locks/a?ttl=3600', { method: 'POST', headers: await login() });
    const { lease } = JSON.parse(taken.body) as { readonly lease: string };
    const path = '/locks/a?ttl=3600&wait=3600';
    const waiting = member.http(path, { method: 'POST', headers: await login() });
    const abandoned = request(member.url + path, { method: 'POST', agent: false, headers: await login() });
    abandoned.on('error', () => undefined);
    abandoned.end();
    const queue = async (): Promise<unknown> =>
      JSON.parse((await member.http('/locks/a', { headers: await login() })).body);
    await expect.poll(queue).toMatchObject({ waiting: 2 });
    await passTokenTtl();
    abandoned.destroy();
    await expect.poll(queue).toMatchObject({ waiting: 1 });
    await member.http(`/locks/a?lease=${lease}`, { method: 'DELETE', headers: await login() });
    expect((await waiting).status).toBe(200);
  });
});
