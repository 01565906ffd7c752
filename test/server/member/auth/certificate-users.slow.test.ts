/** Tests authentication by client certificate, whose common name is the user name, on all of a member's APIs. */
import { ChannelCredentials, Client as GrpcClient } from '@grpc/grpc-js';
import { rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { createConfig, startServer } from '../../../../server/index.ts';
import type { RunningServer } from '../../../../server/host/running-server.ts';
import { AuthDefinition } from '../../../../proto/gen/etcd/auth.ts';
import { Permission_Type } from '../../../../proto/gen/etcd/permission.ts';
import { Authority } from '../../../harness/certificates.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { callOn } from '../../rpc/call-on.ts';

const authority = new Authority();
let server: RunningServer;
let root: GrpcClient;
const clients: Client[] = [];

beforeAll(async () => {
  const { certFile, keyFile } = authority.issue('member');
  const tls = { 'cert-file': certFile, 'key-file': keyFile, 'trusted-ca-file': authority.certFile };
  const urls = { 'listen-client-urls': 'https://127.0.0.1:0', 'listen-peer-urls': 'http://127.0.0.1:0' };
  server = await startServer(createConfig({ 'data-dir': ':memory:', ...tls, ...urls }));
  const { cert, key } = authority.issue('root');
  const means = ChannelCredentials.createSsl(Buffer.from(authority.cert), Buffer.from(key), Buffer.from(cert));
  // grpc-js sends the host as the TLS server name, which Node.js 26 rejects for an IP address.
  root = new GrpcClient((server.clientUrls[0] ?? '').replace('https://127.0.0.1', 'localhost'), means);
  const { userAdd, userGrantRole, roleAdd, roleGrantPermission, authEnable } = AuthDefinition.methods;
  const options = { noPassword: true };
  const add = (name: string) =>
    callOn(root, AuthDefinition, userAdd, { name, password: '', options, hashedPassword: '' });
  await add('root');
  await add('alice');
  await callOn(root, AuthDefinition, userGrantRole, { user: 'root', role: 'root' });
  await callOn(root, AuthDefinition, roleAdd, { name: 'as' });
  const perm = { permType: Permission_Type.READWRITE, key: Buffer.from('a'), rangeEnd: Buffer.from('b') };
  await callOn(root, AuthDefinition, roleGrantPermission, { name: 'as', perm });
  await callOn(root, AuthDefinition, userGrantRole, { user: 'alice', role: 'as' });
  await callOn(root, AuthDefinition, authEnable, {});
});
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  root.close();
  await server.stop();
  rmSync(authority.folder, { recursive: true });
});

async function as(name: string): Promise<Client> {
  const { cert, key } = authority.issue(name);
  const client = await connect(server.clientUrls[0] ?? '', {
    tls: { ca: authority.cert, cert, key },
    connectTimeout: 60_000,
  });
  clients.push(client);
  return client;
}

it('a client certificate authenticates the user in its common name', async () => {
  const alice = await as('alice');
  expect(await codeOf(alice.kv.put('a1', 'v'))).toBe('ok');
  expect(await codeOf(alice.kv.put('b1', 'v'))).toBe('PERMISSION_DENIED');
  const lease = await alice.lease.grant({ ttl: 60_000 });
  expect(await codeOf(alice.kv.put('a2', 'v', { lease }))).toBe('ok');
  for await (const { kind } of alice.watch({ prefix: 'a' }, { initial: true })) {
    expect(kind).toBe('initial');
    break;
  }
  await lease.revoke();
});

it('connect rejects a client certificate whose common name is not a user', async () => {
  await expect(as('mallory')).rejects.toMatchObject({
    code: 'AUTHENTICATION_FAILED',
    detail: expect.stringMatching(/client certificate.*common name/),
  });
});

it('connect reads its endpoints and credentials from QUORATE_* environment variables', async () => {
  const { certFile, keyFile } = authority.issue('alice');
  const [QUORATE_ENDPOINTS = ''] = server.clientUrls;
  vi.stubEnv('QUORATE_ENDPOINTS', QUORATE_ENDPOINTS);
  vi.stubEnv('QUORATE_CACERT', authority.certFile);
  vi.stubEnv('QUORATE_CERT', certFile);
  vi.stubEnv('QUORATE_KEY', keyFile);
  const alice = await connect();
  clients.push(alice);
  expect(await codeOf(alice.kv.put('a3', 'v'))).toBe('ok');
  vi.stubEnv('QUORATE_USER', 'alice');
  vi.stubEnv('QUORATE_PASSWORD_FILE', '/nowhere');
  expect(await codeOf(connect())).toBe('INVALID_ARGUMENT');
  vi.unstubAllEnvs();
});
