/** The etcd3 package from npm as a user with a password, over TLS. */
import { rmSync } from 'node:fs';
import { Etcd3, type IOptions } from 'etcd3';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createConfig, startServer } from '../../../server/index.ts';
import type { RunningServer } from '../../../server/host/running-server.ts';
import { Authority } from '../../harness/certificates.ts';

const authority = new Authority();
const { certFile, keyFile } = authority.issue('member');
const clients: Etcd3[] = [];
let server: RunningServer;

function as(username: string, password: string, more: Partial<IOptions> = {}): Etcd3 {
  const auth = { username, password };
  const client = new Etcd3({
    // grpc-js sends the host as the TLS server name, which Node.js 26 rejects for an IP address.
    hosts: (server.clientUrls[0] ?? '').replace('127.0.0.1', 'localhost'),
    credentials: { rootCertificate: Buffer.from(authority.cert) },
    ...(username !== '' && { auth }),
    ...more,
  });
  clients.push(client);
  return client;
}

beforeAll(async () => {
  const urls = { 'listen-client-urls': 'https://127.0.0.1:0', 'listen-peer-urls': 'http://127.0.0.1:0' };
  server = await startServer(
    createConfig({ 'data-dir': ':memory:', 'cert-file': certFile, 'key-file': keyFile, ...urls }),
  );
  const open = as('', '');
  await open.user('root').create('secret');
  await open.role('root').create();
  await open.user('root').addRole('root');
  await open.auth.authEnable();
  const root = as('root', 'secret');
  const shop = root.role('shop');
  await shop.create();
  await shop.grant({ permission: 'Readwrite', range: root.range({ prefix: 'shop/' }) });
  await root.user('alice').create('wonder:land');
  await root.user('alice').addRole('shop');
});
afterAll(async () => {
  for (const client of clients) client.close();
  await server.stop();
  rmSync(authority.folder, { recursive: true });
});

it('the npm client etcd3 reads, writes, watches and locks permitted keys over TLS', async () => {
  const alice = as('alice', 'wonder:land');
  const watcher = await alice.watch().prefix('shop/').create();
  const seen = new Promise((resolve) => watcher.once('put', ({ key }) => resolve(key.toString())));
  await alice.put('shop/a').value('1');
  expect(await seen).toBe('shop/a');
  expect(await alice.getAll().prefix('shop/').strings()).toEqual({ 'shop/a': '1' });
  const lease = alice.lease(10);
  await lease.put('shop/b').value('2');
  await lease.revoke();
  expect(await alice.lock('shop/lock').do(() => alice.get('shop/b').exists())).toBe(false);
  await watcher.cancel();
});

it("the npm client etcd3 gets etcd's errors for a forbidden key, a wrong password and no user", async () => {
  await expect(as('alice', 'wonder:land').put('bank').value('1')).rejects.toThrow('permission denied');
  await expect(as('alice', 'wonderland').get('shop/a')).rejects.toThrow('authentication failed');
  await expect(as('', '').get('shop/a')).rejects.toThrow('user name is empty');
});
