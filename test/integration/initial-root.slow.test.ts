/** Tests `--initial-root-password-file` on real members. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, it, vi } from 'vitest';
import { connect } from '../../client/index.js';
import { createConfig } from '../../server/config/config.js';
import type { RunningServer } from '../../server/host/running-server.js';
import { createDeferred } from '../../common/deferred.js';
import { nodeSecrets } from '../../server/secrets/node-secrets.js';
import { startServer } from '../../server/server.js';
import { Authority } from '../harness/certificates.js';
import { ANY_PORTS, freePort } from '../harness/ports.js';

const folder = mkdtempSync(join(tmpdir(), 'quorate-initial-root-'));
const passwordFile = join(folder, 'password');
writeFileSync(passwordFile, 'secret\n');
const ROOT = { auth: { user: 'root', password: 'secret' }, timeout: 30_000, connectTimeout: 30_000 };
const running: RunningServer[] = [];
afterEach(() => Promise.all(running.splice(0).map((server) => server.stop())));
afterAll(() => rmSync(folder, { recursive: true }));

async function start(options: object): Promise<RunningServer> {
  const config = createConfig({
    'data-dir': ':memory:',
    'heartbeat-interval': 50,
    'election-timeout': 500,
    ...ANY_PORTS,
    'initial-root-password-file': passwordFile,
    ...options,
  });
  const server = await startServer(config);
  running.push(server);
  return server;
}

async function post({ clientUrls }: RunningServer, path: string, body: object, token?: string): Promise<string> {
  const headers = token === undefined ? {} : { authorization: token };
  const response = await fetch(`${clientUrls[0]}/v3/${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
  return response.text();
}

async function isReady({ clientUrls }: RunningServer): Promise<boolean> {
  return (await (await fetch(`${clientUrls[0]}/readyz`)).text()).includes('check passed');
}

/** Sends anonymous local reads, which need no leader, from the start until the member is ready. None may succeed. */
async function expectNoAnonymousRead(server: RunningServer): Promise<void> {
  const read = (): Promise<string> => post(server, 'kv/range', { key: 'aw==', serializable: true });
  do expect(await read()).toMatch(/no leader|user name is empty/);
  while (!(await isReady(server)));
  expect(await read()).toContain('user name is empty');
}

it('with an initial root password, neither new members nor a joining learner serve anonymous requests', async () => {
  const urls = await Promise.all([0, 1, 2, 3].map(async () => `http://127.0.0.1:${await freePort()}`));
  const member = (place: number, size: number) => ({
    name: `m${place}`,
    'listen-peer-urls': urls[place],
    'initial-cluster': urls
      .slice(0, size)
      .map((url, each) => `m${each}=${url}`)
      .join(),
  });
  await Promise.all([0, 1, 2].map(async (place) => expectNoAnonymousRead(await start(member(place, 3)))));
  const first = running[0] as RunningServer;
  const login = await post(first, 'auth/authenticate', { name: 'root', password: 'secret' });
  const { token } = JSON.parse(login) as { token: string };
  const add = () => post(first, 'cluster/member/add', { peerURLs: [urls[3]], isLearner: true }, token);
  await expect.poll(add, { timeout: 20_000 }).toContain('"members"');

  const learner = await start({ ...member(3, 4), 'initial-cluster-state': 'existing' });
  const read = (): Promise<string> => post(learner, 'kv/range', { key: 'aw==', serializable: true });
  let response = await read();
  while (response.includes('no leader')) response = await read();
  expect(response).toContain('user name is empty');
}, 60_000);

it('with an initial root password, a member rejects requests and is not ready until auth is enabled', async () => {
  const hashed = createDeferred<string>();
  const hash = vi.spyOn(nodeSecrets, 'hash').mockReturnValueOnce(hashed.promise);
  const server = await start({});
  await expect.poll(() => hash.mock.calls.length, { timeout: 20_000 }).toBe(1);
  expect(await post(server, 'kv/put', { key: 'aw==' })).toContain('no leader');
  expect(await post(server, 'watch', { create_request: { key: 'aw==' } })).toContain('no leader');
  expect(await post(server, 'auth/authenticate', { name: 'root', password: 'secret' })).toContain('no leader');
  for (const probe of ['readyz', 'health']) {
    const response = await fetch(`${server.clientUrls[0]}/${probe}`);
    expect([response.status, await response.text()]).toEqual([503, expect.stringContaining('waiting for auth')]);
  }
  hash.mockRestore();
  hashed.resolve(await nodeSecrets.hash('secret'));
  await expectNoAnonymousRead(server);
  const root = await connect(server.clientUrls, ROOT);
  const events = await root.admin.diagnosis.events();
  await root.close();
  expect(JSON.stringify(events)).not.toContain('authentication is disabled');
}, 60_000);

it.each(['stranger', 'root'])(
  'a client that logs in with a password acts as that user, even if its certificate names the user %s',
  async (name) => {
    const authority = new Authority();
    const { certFile, keyFile } = authority.issue(name);
    const server = await start({
      'listen-client-urls': 'https://127.0.0.1:0',
      'cert-file': certFile,
      'key-file': keyFile,
      'trusted-ca-file': authority.certFile,
    });
    const tls = { caFile: authority.certFile, certFile, keyFile };
    const root = await connect(server.clientUrls.join(), { ...ROOT, tls });
    await root.kv.put('k', 'v');
    await root.admin.users.add('guest', 'pass');
    await root.close();
    const guest = await connect(server.clientUrls.join(), { ...ROOT, tls, auth: { user: 'guest', password: 'pass' } });
    await expect(guest.kv.put('k', 'w')).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
    await guest.close();
  },
  60_000,
);
