/** Tests `--initial-root-password-file` on real members. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { createConfig } from '../../../../server/config/config.ts';
import type { RunningServer } from '../../../../server/host/running-server.ts';
import { nodeSecrets } from '../../../../server/secrets/node-secrets.ts';
import { startServer } from '../../../../server/server.ts';
import { Authority } from '../../../harness/certificates.ts';
import { ANY_PORTS, freePort } from '../../../harness/ports.ts';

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

it('with an initial root password, a member rejects requests and is not ready until auth is enabled', {
  tags: 'expensive',
  timeout: 60_000,
}, async () => {
  const hashed = Promise.withResolvers<string>();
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
});

it.each(['builtin', 'grpc-js'])(
  'a member with a root password votes in a cluster without authentication, but rejects all clients (%s)',
  { tags: 'expensive', timeout: 60_000 },
  async (grpcServer) => {
    const urls = await Promise.all([0, 1].map(async () => `http://127.0.0.1:${await freePort()}`));
    const member = (place: number) => ({
      name: `m${place}`,
      'data-dir': join(folder, grpcServer, `m${place}`),
      'grpc-server': grpcServer,
      'listen-peer-urls': urls[place],
      'initial-cluster': `m0=${urls[0]},m1=${urls[1]}`,
    });
    const [open, former] = await Promise.all([
      start({ ...member(0), 'initial-root-password-file': undefined }),
      start({ ...member(1), 'initial-root-password-file': undefined }),
    ]);
    const client = await connect(open.clientUrls, { timeout: 30_000, connectTimeout: 30_000 });
    onTestFinished(() => client.close());
    await expect.poll(() => post(open, 'cluster/member/list', {}), { timeout: 20_000 }).toContain('clientURLs');
    const lock = await fetch(`${open.clientUrls[0]}/locks/held?owner=a&ttl=600`, { method: 'POST' });
    expect(lock.ok).toBe(true);
    await former.stop();

    const waiting = await start(member(1));
    const [url = ''] = waiting.clientUrls;
    await expect.poll(async () => (await fetch(`${url}/readyz`)).text(), { timeout: 20_000 }).toContain('auth enable');
    // Of two members, both must vote.
    await client.kv.put('k', 'v');
    for (const request of [
      'GET /kv/k',
      'GET /watch/k',
      'GET /elections/held',
      'GET /locks/held',
      'POST /locks/other',
      'POST /locks/other?owner=b&ttl=60',
      'PUT /locks/held/renew?owner=a',
      'PUT /locks/held/renew?owner=stranger',
      'PUT /locks/held/renew?lease=1',
      'DELETE /locks/held?owner=a',
      'DELETE /locks/held?lease=1',
      'POST /console/api/view/overview',
    ]) {
      const [method = '', path = ''] = request.split(' ');
      const ofConsole = { headers: { 'quorate-console': '1' }, body: '{}' };
      const { status } = await fetch(`${url}${path}`, { method, ...(path.startsWith('/console') && ofConsole) });
      expect([request, status]).toEqual([request, 503]);
    }
    expect(await post(waiting, 'kv/range', { key: 'aw==', serializable: true })).toContain('no leader');
    for (const target of [waiting, url]) {
      const options = { timeout: 300, connectTimeout: 300 };
      const read = connect(target, options).then((other) => other.kv.get('k').finally(() => void other.close()));
      await expect(read).rejects.toMatchObject({ code: expect.stringMatching(/UNAVAILABLE|TIMEOUT/) });
    }

    await post(open, 'auth/user/add', { name: 'root', password: 'other' });
    await post(open, 'auth/user/grant', { user: 'root', role: 'root' });
    await post(open, 'auth/enable', {});
    await expectNoAnonymousRead(waiting);
  },
);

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
