/** The SDK, `quoratectl` and the console with the endpoints of two real clusters. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, type ConnectOptions, createAdmin, createClient } from '../../client/index.ts';
import { silentLogger } from '../../client/lib/logger.ts';
import { createConfig, startServer } from '../../server/index.ts';
import { runCtl } from '../ctl/fake-host.ts';
import { requirePeer, startMembers } from '../harness/etcd.ts';
import { freePort } from '../harness/ports.ts';

const AUTH = { user: 'root', password: 'secret' };
const REFUSED = { code: 'MULTIPLE_CLUSTERS', outcome: 'notApplied' };

async function plan(name: string) {
  return { name, address: `127.0.0.1:${await freePort()}`, peer: `http://127.0.0.1:${await freePort()}` };
}
type Place = Awaited<ReturnType<typeof plan>>;

async function start(place: Place, cluster = [place]) {
  const { name, address, peer } = place;
  const config = createConfig({
    name,
    'data-dir': ':memory:',
    'listen-client-urls': `http://${address}`,
    'advertise-client-urls': `http://${address}`,
    'listen-peer-urls': peer,
    'initial-advertise-peer-urls': peer,
    'initial-cluster': cluster.map((one) => `${one.name}=${one.peer}`).join(),
  });
  const server = await startServer(config);
  onTestFinished(() => server.stop());
  const admin = createAdmin(server);
  const { header } = await admin.maintenance.status().finally(() => admin.close());
  return {
    server,
    address,
    id: header.clusterId,
    memberId: header.memberId,
    label: `cluster ${header.clusterId} at ${address}`,
  };
}

async function enableAuth(address: string, password: string): Promise<void> {
  const admin = createAdmin(address, { timeout: 60_000 });
  onTestFinished(() => admin.close());
  await admin.users.add('root', password);
  await admin.users.grantRole('root', 'root');
  await admin.auth.enable();
}

async function connected(addresses: readonly string[], options: ConnectOptions = {}): Promise<Client> {
  const client = await connect(addresses, { logger: silentLogger, connectTimeout: 60_000, ...options });
  onTestFinished(() => client.close({ timeout: 0 }));
  return client;
}

const errorOf = (work: Promise<unknown>): Promise<unknown> =>
  work.then(
    () => undefined,
    (error: unknown) => error,
  );

/** Polls, because on a busy machine the second cluster can respond after `connect` has stopped waiting. */
async function expectRefusal(addresses: readonly string[], options: ConnectOptions, text = ''): Promise<void> {
  for (const order of [addresses, addresses.toReversed()]) {
    await expect
      .poll(() => errorOf(connected(order, { ...options, random: { below: () => 0 } })))
      .toMatchObject({ ...REFUSED, detail: expect.stringContaining(text) });
  }
}

it.each([
  ['without authentication', undefined],
  ['with the same password', 'secret'],
  ['with different passwords', 'other'],
])(
  'the SDK, `quoratectl status` and `quoratectl doctor` detect endpoints that belong to two clusters %s',
  async (_, password) => {
    const [a, b] = [await start(await plan('a')), await start(await plan('b'))];
    if (password !== undefined) await Promise.all([enableAuth(a.address, 'secret'), enableAuth(b.address, password)]);
    await expectRefusal([a.address, b.address], password === undefined ? {} : { auth: AUTH }, b.label);
    const login = password === undefined ? [] : ['--user=root:secret'];
    for (const command of ['status', 'doctor']) {
      const { code, output } = await runCtl([
        command,
        `--endpoints=${a.address},${b.address}`,
        '--timeout=60s',
        ...login,
      ]);
      expect(output).toContain(`critical: the endpoints belong to 2 different clusters: ${a.label}; ${b.label}`);
      expect(code).toBe(1);
    }
  },
);

it.each([
  ['without authentication', undefined],
  ['with different passwords', AUTH],
])('a client from createClient reports two clusters %s, and connects when one has stopped', async (_, auth) => {
  const [a, b] = [await start(await plan('a')), await start(await plan('b'))];
  if (auth !== undefined) await Promise.all([enableAuth(a.address, 'other'), enableAuth(b.address, auth.password)]);
  const options = { logger: silentLogger, random: { below: () => 0 }, timeout: 60_000, ...(auth && { auth }) };
  const client = createClient({ endpoints: [a.address, b.address], ...options });
  onTestFinished(() => client.close({ timeout: 0 }));
  await expect.poll(() => errorOf(client.kv.get('k'))).toMatchObject(REFUSED);
  const locked = client.mutex('m').run(() => 'locked');
  await a.server.stop();
  expect(await locked).toBe('locked');
});

for (const program of ['etcd', 'etcd 3.4'] as const) {
  describe.runIf(requirePeer(program))(`the SDK against ${program}`, () => {
    it('connect() rejects endpoints of two different clusters, with and without authentication', async () => {
      const clusters = await Promise.all([startMembers(program, 1), startMembers(program, 1)]);
      for (const cluster of clusters) onTestFinished(() => cluster.stop());
      const addresses = clusters.flatMap(({ endpoints }) => endpoints);
      await expectRefusal(addresses, {});
      for (const address of addresses) await enableAuth(address, 'secret');
      await expectRefusal(addresses, { auth: AUTH });
      await clusters[0].stop();
      expect(await (await connected(addresses, { auth: AUTH })).kv.get('k')).toBeNull();
    });
  });
}

describe.runIf(requirePeer('quorate'))('a second cluster that appears among the endpoints of a client', () => {
  it.each(['loop', 'worker'] as const)(
    "is skipped, and followed only at the address of the client's stopped cluster (keepalive mode: %s)",
    async (leaseRenewer) => {
      const [home, retired] = [await plan('a'), await plan('b')];
      const first = await start(home);
      const errors: string[] = [];
      const logger = { ...silentLogger, error: (text: string) => void errors.push(text) };
      const client = await connected([home.address, retired.address], { leaseRenewer, logger, timeout: 60_000 });
      const second = await start(retired);
      // Such a lease is renewed at once, and on two streams.
      const bound = { ttl: 600_000, releaseOnDisconnect: { grace: 60_000 } };
      const lease = await client.lease.grant(bound);
      await expect
        .poll(() => errors.join())
        .toContain(`skipping ${retired.address}: it belongs to cluster ${second.id}`);
      await client.kv.put('k', 'v', { lease });
      expect(lease.signal.aborted).toBe(false);

      await first.server.stop();
      const third = await start({ ...(await plan('c')), address: home.address });
      expect([await client.kv.get('k'), lease.signal.aborted]).toEqual([null, true]);
      expect((await client.admin.maintenance.status()).header.clusterId).toBe(third.id);
      await client.lease.grant({ ...bound, ttl: 300_000 });
      await expect.poll(() => client.stats().leaseMarginMsMin).toBeLessThan(300_000);
    },
  );

  it("is reported by the CLI diagnostics and the web console if it has taken over a member's address", async () => {
    const places = [await plan('a'), await plan('b'), await plan('c')] as const;
    const [a, , c] = await Promise.all(places.map((place) => start(place, [...places])));
    const place = { ...(await plan('c')), address: places[2].address };
    const { admin } = await connected([places[0].address], { timeout: 60_000 });
    const moveTo = (url: string) => errorOf(admin.members.update(c?.memberId ?? '', [url]));
    // The first update raises the feature level, which needs every member.
    await expect.poll(() => moveTo(places[2].peer)).toBeUndefined();
    await c?.server.stop();
    const other = await start(place);
    await expect.poll(() => moveTo(place.peer)).toBeUndefined();
    for (const screen of ['overview', 'members']) {
      const request = { method: 'POST', headers: { 'quorate-console': '1' }, body: '{}' };
      await expect
        .poll(async () => (await fetch(`http://${a?.address}/console/api/view/${screen}`, request)).text())
        .toContain(`cluster ${a?.id} at member a, member b; cluster ${other.id} at the peer URL of c`);
    }
    const outcome = await runCtl(['doctor', `--endpoints=${a?.address}`, '--timeout=60s']);
    expect(outcome).toMatchObject({ code: 1, output: expect.stringContaining(other.label) });
  });
});
