/** Tests the client with TLS: client certificates, certificate rotation, and error messages. */
import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, type ConnectOptions, createClient, type QuorateError } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { GrpcTransport } from '../../../client/transport/grpc-transport.ts';
import { createConfig, startServer } from '../../../server/index.ts';
import { Authority, type Issued } from '../../harness/certificates.ts';

let authority: Authority;
let member: Issued;
let alice: Issued;
const ends: (() => unknown)[] = [];

beforeAll(() => {
  authority = new Authority();
  [member, alice] = [authority.issue('member'), authority.issue('alice')];
});
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

/** Starts a member and returns its URL. */
async function serve(options: object = {}, scheme = 'https'): Promise<string> {
  const server = await startServer(
    createConfig({
      'data-dir': ':memory:',
      'heartbeat-interval': 20,
      'election-timeout': 200,
      'listen-client-urls': `${scheme}://127.0.0.1:0`,
      'listen-peer-urls': 'http://127.0.0.1:0',
      'cert-file': member.certFile,
      'key-file': member.keyFile,
      'trusted-ca-file': scheme === 'https' ? authority.certFile : '',
      ...options,
    }),
  );
  ends.push(() => server.stop());
  return server.clientUrls[0] ?? '';
}

/** Returns the error of `connect`. Retries with a longer timeout if the TLS handshake was too slow to yield a cause. */
async function failureOf(url: string, options: ConnectOptions): Promise<string> {
  let failure = '';
  for (const connectTimeout of [500, 3_000, 20_000]) {
    failure = await connect(url, { connectTimeout, ...options }).then(
      () => expect.unreachable('it connected'),
      (error: QuorateError) => `${error.code}: ${error.detail}`,
    );
    if (!failure.endsWith(': no answer')) break;
  }
  return failure;
}

it('the client writes, watches and renews leases over mutual TLS', async () => {
  const url = await serve();
  const { cert, key } = alice;
  const client = await connect(url, { tls: { ca: authority.cert, cert, key }, timeout: 60_000 });
  ends.push(() => client.close());
  const lease = await client.lease.grant({ ttl: 6_000 });
  await client.kv.put('k', 'v', { lease });
  for await (const batch of client.watch('k', { initial: true })) {
    expect(batch).toMatchObject({ kind: 'initial', entries: [{ key: 'k' }] });
    break;
  }
  await expect.poll(() => lease.remainingMs, { interval: 50 }).toBeLessThan(4_500);
  await expect.poll(() => lease.remainingMs, { interval: 50 }).toBeGreaterThan(5_400);
});

it('the client rereads its certificate files for each new connection', async () => {
  const url = await serve({ 'client-cert-allowed-cn': 'alice' });
  const [certFile, keyFile] = ['own.pem', 'own.key'].map((file) => join(authority.folder, file)) as [string, string];
  const use = (issued: Issued): void => {
    copyFileSync(issued.certFile, certFile);
    copyFileSync(issued.keyFile, keyFile);
  };
  use(member);
  const tls = { caFile: authority.certFile, certFile, keyFile };
  expect(await failureOf(url, { tls })).toContain('has the common name "member", which is not allowed here');
  const client = createClient({ endpoints: url, tls, logger: silentLogger });
  for await (const { kind } of client.status()) if (kind === 'connectFailed') break;
  use(alice);
  await expect.poll(() => client.state).toBe('connected');
  await client.close();
  rmSync(keyFile);
  expect(await failureOf(url, { tls })).toContain(`cannot read tls.keyFile: Error: ENOENT`);
});

it('the client warns and keeps its previous certificate while the new files are unusable', async () => {
  const url = await serve({ 'client-cert-allowed-cn': 'alice' });
  const [certFile, keyFile] = ['new.pem', 'new.key'].map((file) => join(authority.folder, file)) as [string, string];
  copyFileSync(alice.certFile, certFile);
  copyFileSync(alice.keyFile, keyFile);
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string) => warnings.push(message) };
  const transport = new GrpcTransport({ caFile: authority.certFile, certFile, keyFile }, undefined, logger);
  const connectAgain = async (): Promise<void> => (await connect(url, { transport, connectTimeout: 60_000 })).close();
  await connectAgain();
  expect(warnings).toEqual([]);
  copyFileSync(member.keyFile, keyFile);
  await connectAgain();
  rmSync(keyFile);
  await connectAgain();
  expect(warnings).toEqual([
    expect.stringMatching(/^new certificate files cannot be used, the former ones stay in use: .*key values mismatch/),
    expect.stringMatching(/^new certificate files cannot be used, the former ones stay in use: .*ENOENT/),
  ]);
  copyFileSync(member.certFile, certFile);
  copyFileSync(member.keyFile, keyFile);
  expect(await failureOf(url, { transport })).toContain('has the common name "member"');
});

describe('the TLS error of connect', () => {
  const own = (): object => ({ ca: authority.cert, cert: alice.cert, key: alice.key });

  it.each<[name: string, server: () => object, tls: () => object, reason: string]>([
    ['no certificate', () => ({}), () => ({ ca: authority.cert }), 'the client certificate is missing'],
    ['an untrusted CA', () => ({}), () => ({ ...own(), ca: new Authority().cert }), 'was refused'],
    [
      'an expired server certificate',
      () => {
        const { certFile, keyFile } = authority.issue('old', { fromDays: -9, toDays: -1 });
        return { 'cert-file': certFile, 'key-file': keyFile };
      },
      own,
      'certificate has expired',
    ],
    [
      'a host name mismatch',
      () => {
        const { certFile, keyFile } = authority.issue('else', { san: 'DNS:else.test' });
        return { 'cert-file': certFile, 'key-file': keyFile };
      },
      own,
      "127.0.0.1 is not in the cert's list",
    ],
  ])('names the cause for %s', async (_, server, tls, reason) => {
    const url = await serve(server());
    const failure = await failureOf(url, { tls: tls() });
    expect(failure).toMatch(/^UNAVAILABLE: no member answered within (500|3000|20000) ms: 127\.0\.0\.1:/);
    expect(failure).toContain(reason);
  });

  it('suggests the right scheme when http and https are confused', async () => {
    const secure = await serve();
    expect(await failureOf(secure.replace('https', 'http'), {})).toContain('use https://');
    const plain = await serve({}, 'http');
    expect(await failureOf(plain.replace('http', 'https'), { tls: own() })).toContain('use http://');
  });
});

it('tls.serverName overrides the host name that the server certificate must match', async () => {
  const { certFile, keyFile } = authority.issue('else', { san: 'DNS:else.test' });
  const url = await serve({ 'cert-file': certFile, 'key-file': keyFile });
  const { cert, key } = alice;
  const client = await connect(url, { tls: { ca: authority.cert, cert, key, serverName: 'else.test' } });
  await client.close();
});

describe('a TLS error of a client from createClient', () => {
  const own = (): object => ({ ca: authority.cert, cert: alice.cert, key: alice.key });
  let errors: string[];

  function create(endpoints: string, options: ConnectOptions): Client {
    errors = [];
    const logger = { ...silentLogger, error: (message: string) => errors.push(message) };
    const client = createClient({ endpoints, logger, timeout: 60_000, ...options });
    ends.push(() => client.close());
    return client;
  }

  it.each<[name: string, server: object, options: () => ConnectOptions, reason: string]>([
    ['no certificate', {}, () => ({ tls: { ca: authority.cert } }), 'the client certificate is missing'],
    ['a name that is not allowed', { 'client-cert-allowed-cn': 'bob' }, () => ({ tls: own() }), 'common name "alice"'],
    ['an untrusted CA', {}, () => ({ tls: { ...own(), ca: new Authority().cert } }), 'was refused'],
    ['an untrusted CA in a login', {}, () => ({ auth: { user: 'u', password: 'p' } }), 'was refused'],
    ['a missing file', {}, () => ({ tls: { caFile: join(authority.folder, 'none') } }), 'cannot read tls.caFile'],
  ])('fails calls with TLS_FAILED and is logged, for %s', async (_, server, options, reason) => {
    const client = create(await serve(server), options());
    const detail = expect.stringContaining(reason);
    await expect(client.kv.put('k', 'v')).rejects.toMatchObject({ code: 'TLS_FAILED', outcome: 'notApplied', detail });
    expect(errors).toEqual([detail]);
  });

  it('ends when the file is corrected, and a waiting lock is then acquired', async () => {
    const caFile = join(authority.folder, 'late-ca.pem');
    copyFileSync(new Authority().certFile, caFile);
    const client = create(await serve(), { tls: { caFile, cert: alice.cert, key: alice.key } });
    const locked = client.mutex('m').run(() => 'locked');
    await expect(client.kv.get('k')).rejects.toMatchObject({ code: 'TLS_FAILED' });
    copyFileSync(authority.certFile, caFile);
    expect(await locked).toBe('locked');
  });

  it('fails no call if another endpoint accepts the client', async () => {
    const { certFile, keyFile } = authority.issue('expired', { fromDays: -9, toDays: -1 });
    const endpoints = [await serve({ 'cert-file': certFile, 'key-file': keyFile }), await serve()].join();
    await create(endpoints, { tls: own(), random: { below: () => 0 } }).kv.put('k', 'v');
    expect(errors).toEqual([]);
  });
});
