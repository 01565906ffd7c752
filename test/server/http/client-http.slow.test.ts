/** Plain HTTP/1.1 and HTTP/2 on the client port, alongside gRPC. */
import { once } from 'node:events';
import { Agent, get, type IncomingMessage } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { get as getSecurely, request as requestSecurely } from 'node:https';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { systemClock } from '../../../server/lib/clock.ts';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { QuorateError } from '../../../server/lib/quorate-error.ts';
import { Certificates } from '../../../server/tls/certificates.ts';
import { Authority } from '../../harness/certificates.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { type ServedMember, serveMember } from '../rpc/served-member.ts';

let member: ServedMember;

beforeEach(async () => {
  member = await serveMember();
});

describe('HTTP on the client port', () => {
  it('serves /, /version and /livez, and returns 404 or 405 for other paths and methods', async () => {
    const { status, headers, body } = await member.http('/');
    expect([status, headers['content-type'], headers['x-content-type-options']]).toEqual([
      200,
      'text/plain; charset=utf-8',
      'nosniff',
    ]);
    expect(body).toContain('/version');
    expect(JSON.parse((await member.http('/version')).body)).toHaveProperty('etcdcluster');
    expect((await member.http('/livez')).status).toBe(200);
    expect((await member.http('/nothing')).status).toBe(404);
    expect((await member.http('/version', { method: 'POST' })).status).toBe(405);
  });

  it('parses an HTTP/1.1 request that arrives byte by byte', async () => {
    const request = 'GET /livez HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n';
    expect(await member.raw(...request.split(''))).toMatch(/^HTTP\/1\.1 200 [^]*livez check passed\n$/);
    // The request starts like the HTTP/2 preface.
    expect(await member.raw('P', 'R', 'OPFIND / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n')).toMatch(
      /^HTTP\/1\.1 405 /,
    );
  });

  it('coexists with gRPC, even if the HTTP/2 preface arrives byte by byte', async () => {
    const client = new RawClient(`127.0.0.1:${member.port}`);
    await client.call('/etcdserverpb.KV/Range', Buffer.from('\x0a\x01k', 'latin1'));
    client.close();
    const socket = connect(member.port, '127.0.0.1').setNoDelay(true);
    for (const letter of 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0') {
      await new Promise((resolve) => socket.write(Buffer.from(letter, 'latin1'), resolve));
      await new Promise((resolve) => setImmediate(resolve));
    }
    const [settings] = (await once(socket, 'data')) as [Buffer];
    expect(settings[3]).toBe(4);
    socket.destroy();
  });

  it('serves HTTP/2 requests, with the same Origin and Host checks', async () => {
    const session = connectHttp2(member.url);
    const send = async (headers: Record<string, string>): Promise<readonly [unknown, string]> => {
      const stream = session.request(headers);
      stream.end();
      const [response] = (await once(stream, 'response')) as [Record<string, unknown>];
      return [response[':status'], await text(stream)];
    };
    expect(await send({ ':path': '/livez' })).toEqual([200, expect.stringContaining('passed')]);
    expect(await send({ ':path': '/livez', ':method': 'HEAD' })).toEqual([200, '']);
    expect(await send({ ':path': '/', origin: 'http://elsewhere.example' })).toEqual([403, expect.anything()]);
    expect(await send({ ':path': '/', ':authority': 'elsewhere.example' })).toEqual([421, expect.anything()]);
    session.close();
  });

  it('returns 431 for headers above 64 KiB', async () => {
    expect((await member.http('/livez', { headers: { x: 'x'.repeat(60_000) } })).status).toBe(200);
    expect((await member.http('/livez', { headers: { x: 'x'.repeat(66_000) } })).status).toBe(431);
  });

  it('closes idle keep-alive connections at shutdown', async () => {
    const agent = new Agent({ keepAlive: true });
    const idle = await new Promise<{ readonly destroyed: boolean }>((resolve, reject) => {
      get(`${member.url}/livez`, { agent }, (response) => {
        const { socket } = response;
        response.resume();
        response.on('end', () => resolve(socket));
      }).on('error', reject);
    });
    expect(idle.destroyed).toBe(false);
    const startedAt = performance.now();
    await member.server.stop(60_000);
    await expect.poll(() => idle.destroyed).toBe(true);
    expect(performance.now() - startedAt).toBeLessThan(30_000);
    agent.destroy();
  });
});

describe('the Origin and Host check', () => {
  const origin = 'https://elsewhere.example';

  it('returns 403 for a cross-origin request, for any method and path', async () => {
    for (const method of ['GET', 'POST', 'OPTIONS'])
      for (const path of ['/', '/version', '/v3/kv/put'])
        expect((await member.http(path, { method, headers: { origin } })).status).toBe(403);
    expect((await member.http('/', { headers: { origin: 'null' } })).status).toBe(403);
    expect((await member.http('/', { headers: { origin: member.url } })).status).toBe(200);
  });

  it('returns 421 for an unknown Host (DNS rebinding), except on /livez', async () => {
    const host = 'elsewhere.example:2379';
    const refused = await member.http('/', { headers: { host, origin: `http://${host}` } });
    expect([refused.status, refused.body]).toEqual([
      421,
      expect.stringContaining('--host-whitelist=elsewhere.example'),
    ]);
    // Health probes expose no data, so they accept any Host.
    expect((await member.http('/livez', { headers: { host } })).status).toBe(200);
  });

  it.each([
    'localhost:1',
    '127.0.0.1',
    '[::1]:2379',
    '[::1]',
    'etcd:2379',
    'q-0.q.default.svc.cluster.local.',
    'Q.svc',
  ])('accepts the local or cluster-internal Host %s', async (host) => {
    expect((await member.http('/', { headers: { host } })).status).toBe(200);
  });

  it('accepts allowlisted CORS origins and Host headers', async () => {
    const open = await serveMember({ originCheck: { origins: [origin], hosts: ['Etcd.Example'] } });
    const { status, headers } = await open.http('/v3/kv/put', { method: 'OPTIONS', headers: { origin } });
    expect(status).toBe(200);
    expect(headers).toMatchObject({
      'access-control-allow-origin': origin,
      'access-control-allow-methods': 'POST, GET, OPTIONS, PUT, DELETE',
      vary: 'origin',
    });
    expect((await open.http('/', { headers: { origin: 'https://third.example' } })).status).toBe(403);
    expect((await open.http('/', { headers: { host: 'etcd.example:2379' } })).status).toBe(200);
    expect((await open.http('/')).headers).not.toHaveProperty('access-control-allow-origin');
  });

  it('accepts any origin and host if the allowlists contain *', async () => {
    const open = await serveMember({ originCheck: { origins: ['*'], hosts: ['*'] } });
    const { status, headers } = await open.http('/', { headers: { origin, host: 'elsewhere.example' } });
    expect([status, headers['access-control-allow-origin']]).toEqual([200, '*']);
  });

  it('does not echo a malformed Origin in the response', async () => {
    const refused = await member.http('/', { headers: { origin: 'http://a;reboot' } });
    expect([refused.status, refused.body]).toEqual([403, expect.not.stringContaining('reboot')]);
    expect(refused.headers['x-content-type-options']).toBe('nosniff');
  });

  it('logs a rejected origin once, with the --cors flag that would allow it', async () => {
    const logged: unknown[] = [];
    const ignore = (): void => undefined;
    const warn = (message: string, fields?: object): void => void logged.push({ message, ...fields });
    const open = await serveMember({ logger: { debug: ignore, info: ignore, error: ignore, warn } });
    for (let time = 0; time < 3; time += 1) await open.http('/', { headers: { origin } });
    expect(logged).toEqual([
      { message: 'caller refused', caller: '127.0.0.1', reason: expect.stringContaining(`--cors=${origin}`) },
    ]);
  });
});

describe('HTTPS on the client port', () => {
  async function open(options: object, hasUsers = false): Promise<ServedMember> {
    const own = authority.issue('own');
    const { clientTls: settings } = createConfig({
      'listen-client-urls': 'https://127.0.0.1:0',
      'cert-file': own.certFile,
      'key-file': own.keyFile,
      ...options,
    });
    const certificates = new Certificates({ settings, clock: systemClock, logger: silentLogger });
    onTestFinished(() => certificates.close());
    return serveMember({ hasUsers, certificates, listen: [endpointUrl('127.0.0.1', 0, 'https')] });
  }

  /** Returns the status and body of GET /livez over the given HTTP version. */
  async function getLivez(port: number, version: 'h2' | 'http/1.1'): Promise<readonly [unknown, string]> {
    const url = `https://127.0.0.1:${port}`;
    if (version === 'http/1.1') {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        getSecurely(`${url}/livez`, { ca: authority.cert, agent: false }, resolve).on('error', reject);
      });
      return [response.statusCode, await text(response)];
    }
    const session = connectHttp2(url, { ca: authority.cert });
    const stream = session.request({ ':path': '/livez' });
    const [response] = (await once(stream, 'response')) as [Record<string, unknown>];
    const body = await text(stream);
    session.destroy();
    return [response[':status'], body];
  }

  const authority = new Authority();

  it('serves HTTP/1.1 and HTTP/2', async () => {
    const secure = await open({});
    for (const version of ['http/1.1', 'h2'] as const)
      expect(await getLivez(secure.port, version)).toEqual([200, expect.stringContaining('passed')]);
  });

  it('explains in the response that a required client certificate is missing', async () => {
    const secure = await open({ 'trusted-ca-file': authority.certFile });
    const refusal = expect.stringContaining('the client certificate is missing');
    expect(await getLivez(secure.port, 'http/1.1')).toEqual([400, refusal]);
    expect(await getLivez(secure.port, 'h2')).toEqual([403, refusal]);
  });

  it('authenticates the user by the common name of the client certificate', async () => {
    const secure = await open({ 'trusted-ca-file': authority.certFile }, true);
    const send = async (name: string, path: string, body: object): Promise<readonly [unknown, string]> => {
      const { cert, key } = authority.issue(name);
      const outgoing = requestSecurely(`https://127.0.0.1:${secure.port}${path}`, {
        method: 'POST',
        agent: false,
        ca: authority.cert,
        cert,
        key,
      });
      outgoing.end(JSON.stringify(body));
      const [response] = (await once(outgoing, 'response')) as [IncomingMessage];
      return [response.statusCode, await text(response)];
    };
    await send('root', '/v3/auth/user/add', { name: 'root', password: 'r' });
    await send('root', '/v3/auth/role/add', { name: 'root' });
    await send('root', '/v3/auth/user/grant', { user: 'root', role: 'root' });
    expect(await send('root', '/v3/auth/enable', {})).toEqual([200, expect.any(String)]);
    expect((await send('root', '/v3/auth/user/list', {}))[0]).toBe(200);
    expect(await send('alice', '/v3/auth/user/list', {})).toEqual([400, expect.stringContaining('user name is empty')]);
  });
});

it('a write with an unknown outcome returns 504 from the REST API, but 503 from the JSON gateway, as in etcd', async () => {
  member.kv.put = () => Promise.reject(new QuorateError('OUTCOME_UNKNOWN', 'not decided in time'));
  const gateway = await member.http('/v3/kv/put', { method: 'POST', body: '{"key": "YQ=="}' });
  const plain = await member.http('/kv/a', { method: 'PUT', body: 'x' });
  expect([gateway.status, plain.status]).toEqual([503, 504]);
  expect(JSON.parse(gateway.body)).toMatchObject({ error: 'etcdserver: request timed out', code: 14 });
});
