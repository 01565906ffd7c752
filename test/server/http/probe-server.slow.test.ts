import { request } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ProbeServer } from '../../../server/http/probe-server.ts';
import { endpointUrl, parseEndpointUrl } from '../../../server/lib/endpoint-url.ts';
import type { Check, Health } from '../../../server/member/health.ts';
import { ListenError } from '../../../server/rpc/listener/bind-all.ts';
import { freePort } from '../../harness/ports.ts';

let server: ProbeServer;
let url: string;
let diskCallMs: number;
let checks: readonly Check[];
let readProblem: Health['readProblem'];

beforeEach(async () => {
  diskCallMs = 0;
  server = new ProbeServer(() => diskCallMs);
  await server.listen([endpointUrl('127.0.0.1', 0)]);
  url = server.urls[0] ?? '';
  checks = [{ name: 'voter', problem: undefined }];
  readProblem = async () => undefined;
});
afterEach(() => server.close());

const serve = (): void => server.serve({ checks: () => checks, readProblem: (...args) => readProblem(...args) });

async function probe(path: string, method = 'GET'): Promise<readonly [status: number, body: string]> {
  const response = await fetch(url + path, { method });
  return [response.status, await response.text()];
}

/** Sends raw bytes, and resolves with the whole response. */
function raw(bytes: string): Promise<string> {
  const { host, port } = parseEndpointUrl(url);
  const socket = connect(port, host, () => socket.write(bytes));
  return text(socket);
}

describe('health probes during startup', () => {
  it('/livez passes, while /readyz and /health return 503', async () => {
    expect(await probe('/livez')).toEqual([200, '[+]process ok\n[+]disk ok\nlivez check passed\n']);
    expect(await probe('/readyz')).toEqual([
      503,
      expect.stringMatching(/^\[-\]start failed: .+\nreadyz check failed\n$/),
    ]);
    expect(await probe('/health')).toEqual([503, expect.stringContaining('"health":"false"')]);
  });

  it('/readyz/<check> returns 503, and ?exclude=start cannot skip the startup check', async () => {
    for (const path of ['/readyz/non_learner', '/readyz/data_corruption', '/readyz?exclude=start']) {
      expect(await probe(path)).toEqual([503, expect.stringContaining('[-]start failed')]);
    }
    expect(await probe('/livez/serializable_read')).toEqual([200, 'ok\n']);
  });
});

describe('health probes of a running member', () => {
  beforeEach(serve);

  it('/livez ignores a lost quorum, and fails if a disk operation hangs for a minute', async () => {
    checks = [{ name: 'quorum', problem: 'nobody is there' }];
    diskCallMs = 59_999;
    expect((await probe('/livez'))[0]).toBe(200);
    diskCallMs = 61_500;
    expect(await probe('/livez')).toEqual([
      503,
      '[+]process ok\n[-]disk failed: an operation has been pending for 61 s\nlivez check failed\n',
    ]);
  });

  it('/readyz passes only if all checks pass, and names the failing check', async () => {
    expect(await probe('/readyz')).toEqual([200, '[+]voter ok\nreadyz check passed\n']);
    checks = [...checks, { name: 'quorum', problem: 'nobody is there' }];
    expect(await probe('/readyz')).toEqual([
      503,
      '[+]voter ok\n[-]quorum failed: nobody is there\nreadyz check failed\n',
    ]);
    expect((await probe('/livez'))[0]).toBe(200);
  });

  it("/health returns etcd's JSON, and supports ?serializable and ?exclude", async () => {
    expect(await probe('/health')).toEqual([200, '{"health":"true","reason":""}']);
    readProblem = async (isSerializable) => (isSerializable ? undefined : 'RAFT NO LEADER');
    expect(await probe('/health')).toEqual([503, '{"health":"false","reason":"RAFT NO LEADER"}']);
    expect((await probe('/health?exclude=NOSPACE&serializable=true'))[0]).toBe(200);
    readProblem = async (_, excluded) => (excluded?.includes('NOSPACE') === true ? undefined : 'ALARM NOSPACE');
    expect(await probe('/health?exclude=CORRUPT')).toEqual([503, '{"health":"false","reason":"ALARM NOSPACE"}']);
    expect((await probe('/health?exclude=CORRUPT&exclude=NOSPACE'))[0]).toBe(200);
  });
});

describe("etcd's health check names", () => {
  beforeEach(() => {
    serve();
    checks = [
      { name: 'voter', problem: undefined },
      { name: 'state', problem: undefined },
      { name: 'quorum', problem: 'no majority' },
      { name: 'serializable_read', problem: undefined },
      { name: 'data_corruption', problem: 'alarm' },
    ];
  });

  it.each([
    ['/readyz/non_learner', 200, 'ok\n'],
    ['/readyz/non_learner?verbose', 200, '[+]non_learner ok\nok\n'],
    ['/readyz/serializable_read', 200, 'ok\n'],
    ['/readyz/linearizable_read', 503, '[-]linearizable_read failed: no majority\n'],
    ['/readyz/data_corruption', 503, '[-]data_corruption failed: alarm\n'],
    ['/readyz/quorum', 503, '[-]quorum failed: no majority\n'],
    ['/livez/serializable_read?verbose', 200, '[+]serializable_read ok\nok\n'],
    ['/readyz/other', 404, expect.stringContaining('not found')],
  ])('can be requested individually by path (%s returns status %i)', async (path, status, body) => {
    expect(await probe(path)).toEqual([status, body]);
  });

  it('are listed with ?verbose', async () => {
    expect((await probe('/readyz?verbose'))[1]).toContain(
      '[+]non_learner ok\n[-]linearizable_read failed: no majority\nreadyz check failed\n',
    );
    expect((await probe('/livez?verbose'))[1]).toContain('[+]serializable_read ok\n');
  });

  it('can be skipped with ?exclude', async () => {
    expect((await probe('/readyz?exclude=data_corruption'))[0]).toBe(503);
    expect((await probe('/readyz?exclude=data_corruption&exclude=quorum&verbose'))[0]).toBe(200);
    expect(await probe('/readyz?exclude=data_corruption&exclude=linearizable_read&verbose')).toEqual([
      200,
      '[+]voter ok\n[+]serializable_read ok\n[+]non_learner ok\nreadyz check passed\n',
    ]);
    diskCallMs = 61_000;
    expect((await probe('/livez/serializable_read'))[0]).toBe(503);
    expect((await probe('/livez?exclude=serializable_read'))[0]).toBe(200);
  });

  it('produce a warning, not a failed probe, if ?exclude names a check that does not exist', async () => {
    expect(await probe('/livez?exclude=NOSPACE')).toEqual([
      200,
      '[+]process ok\n[+]disk ok\nwarning: cannot exclude "NOSPACE": no such check\nlivez check passed\n',
    ]);
  });
});

it('GET /version reports the compatible etcd version even during startup', async () => {
  const [status, body] = await probe('/version');
  expect(status).toBe(200);
  expect(JSON.parse(body)).toEqual({
    etcdserver: expect.stringMatching(/^3\.6\.\d+$/),
    etcdcluster: '3.6.0',
    storage: '3.6.0',
  });
});

it('the health probe server serves routes that are added after it has started', async () => {
  server.routes.add('/more', (query) => ({ status: 200, type: 'text/plain', body: `more of ${query.get('what')}` }));
  expect(await probe('/more?what=this')).toEqual([200, 'more of this']);
});

describe('the health probe server', () => {
  beforeEach(serve);

  it.each(['/', '/livez/', '//livez', '/metrics', '/LIVEZ', '/constructor'])('returns 404 for %s', async (path) => {
    expect((await probe(path))[0]).toBe(404);
  });

  it('supports HEAD, and returns 405 for POST, PUT, DELETE and OPTIONS', async () => {
    const head = await fetch(`${url}/livez`, { method: 'HEAD' });
    expect([head.status, await head.text()]).toEqual([200, '']);
    expect(Number(head.headers.get('content-length'))).toBeGreaterThan(0);
    for (const method of ['POST', 'PUT', 'DELETE', 'OPTIONS']) expect((await probe('/readyz', method))[0]).toBe(405);
  });

  it('returns 400 for a malformed request and 431 for oversized headers', async () => {
    expect(await raw('what is this\r\n\r\n')).toMatch(/^HTTP\/1\.1 400 /);
    expect(await raw(`GET /livez HTTP/1.1\r\nHost: a\r\nX: ${'x'.repeat(9_000)}\r\n\r\n`)).toMatch(/^HTTP\/1\.1 431 /);
    expect((await probe('/livez'))[0]).toBe(200);
  });

  it('closes the connection after each response', async () => {
    const reply = await raw('GET /livez HTTP/1.1\r\nHost: a\r\nConnection: keep-alive\r\n\r\n');
    expect(reply).toMatch(/^HTTP\/1\.1 200 [^]*\r\nconnection: close\r\n/i);
  });

  it('keeps serving after a client disconnects during a health check', async () => {
    const checkCall = Promise.withResolvers<void>();
    const read = Promise.withResolvers<undefined>();
    readProblem = () => {
      checkCall.resolve();
      return read.promise;
    };
    const gone = request(`${url}/health`).on('error', () => undefined);
    gone.end();
    await checkCall.promise;
    gone.destroy();
    expect((await probe('/livez'))[0]).toBe(200);
    read.resolve(undefined);
    expect((await probe('/livez'))[0]).toBe(200);
  });
});

it('closing the health probe server does not wait for open connections', async () => {
  const silent = raw('GET /livez HTTP/1.1\r\n');
  expect((await probe('/livez'))[0]).toBe(200);
  await server.close();
  expect(await silent.catch(() => '')).toBe('');
  await expect(probe('/livez')).rejects.toThrow('fetch failed');
});

it('the health probe server throws ListenError if one of its ports is in use, and close() releases the others', async () => {
  const second = new ProbeServer(() => 0);
  const free = endpointUrl('127.0.0.1', await freePort());
  const both = [free, parseEndpointUrl(url)];
  await expect(second.listen(both)).rejects.toBeInstanceOf(ListenError);
  await second.close();
  await expect(fetch(`${free.url}/livez`)).rejects.toThrow('fetch failed');
});
