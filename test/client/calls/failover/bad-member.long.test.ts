/** Tests what an application sees while one member fails without closing its connections. */
import { describe, expect, it } from 'vitest';
import { EXCHANGE } from '../../../../client/calls/session/exchange.ts';
import { HEARTBEATS_HEADER } from '../../../../common/heartbeats.ts';
import type { ConnectOptions } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { never } from '../../fixture.ts';
import { SdkCluster } from '../../sdk-cluster.ts';
import { BALANCER, Gateway, type Route, ROUTES } from './gateway.ts';

const ROOT = { user: 'root', password: 'secret' };

/** Starts a client whose streams all begin on one member. It holds a lock, watches a key and observes an election. */
async function start(
  route: Route,
  role: string,
  { hasHeartbeats = true, hasAuth = false, isSingleCluster = true } = {},
) {
  const cluster = new SdkCluster(3);
  await cluster.startAll();
  const { nodes, clock } = cluster;
  const { id } = (role === 'leader' ? nodes.leader() : nodes.followers()[0])?.node ?? expect.unreachable();
  const bad = `m${id}:1`;
  const healthy = cluster.addresses.filter((address) => address !== bad);
  if (hasAuth) {
    const setup = await cluster.connect();
    await cluster.run(setup.admin.users.add(ROOT.user, ROOT.password));
    await cluster.run(setup.admin.users.grantRole(ROOT.user, 'root'));
    await cluster.run(setup.admin.auth.enable());
    await cluster.run(setup.close());
  }
  const login: ConnectOptions = hasAuth ? { auth: ROOT } : {};
  const gateway = Object.assign(new Gateway(cluster, route, bad), { hasHeartbeats, isSingleCluster });
  const jitter = seededRandom(1);
  const random = { below: (bound: number) => (bound === 3 ? 0 : jitter.below(bound)) };
  const endpoints = route === 'list' ? [bad, ...healthy] : [BALANCER];
  const client = await cluster.connect({ ...login, transport: gateway, random }, endpoints);
  const other = await cluster.connect({ ...login, transport: cluster.quiet }, healthy);
  const lock = await cluster.run(client.mutex('held').acquire());
  const contended = await cluster.run(other.mutex('contended').acquire());
  const waiting = client.mutex('contended').acquire();
  waiting.catch(() => undefined);
  const watched = (async () => {
    for await (const batch of client.watch('key')) if (batch.kind === 'events') return;
  })();
  const observed = (async () => {
    for await (const leader of client.election('election').observe()) if (leader !== null) return;
  })();
  await clock.advance(hasAuth ? 301_000 : 6_000);
  // The balancer keeps the bad member, and even prefers it.
  gateway.rotate([bad, bad, ...healthy]);
  const faults = {
    frozen: () => {
      gateway.silent.add(bad);
      nodes.pause(id);
    },
    'cut from its peers': () => nodes.isolate(id),
    'stuck on its disk': () => Object.assign(nodes.probe(id), { beforeSync: never }),
  };
  /** Returns how much longer the client takes for all its work than a client of the healthy members. */
  async function extraMs(): Promise<number> {
    const finished = (work: readonly Promise<unknown>[]) => Promise.all(work).then(() => clock.now());
    const reads = [0, 1, 2].map(() => client.kv.get('key', { consistency: 'serializable' }));
    const elected = new Promise((resolve) => void other.election('election').lead((term) => (resolve(term), never())));
    const [recoveredAt, doneAt] = await cluster.run(
      Promise.all([
        finished([other.kv.put('key', 'value'), contended.release(), elected]),
        finished([client.kv.put('own', 'value'), watched, observed, waiting, ...reads]),
      ]),
    );
    return doneAt - recoveredAt;
  }
  return { cluster, nodes, clock, gateway, client, lock, faults, extraMs, bad };
}

describe.each(ROUTES)('a client that connects through a %s', (route) => {
  const limitMs = route === 'list' ? 1_000 : 2_000;

  describe.each(['leader', 'follower'])('to a %s', (role) => {
    it.each(['frozen', 'cut from its peers', 'stuck on its disk'] as const)(
      'continues and keeps its lock when the member is %s',
      async (fault) => {
        const { clock, gateway, client, lock, faults, extraMs } = await start(route, role);
        faults[fault]();
        expect(await extraMs()).toBeLessThan(limitMs);
        await clock.advance(15_000);
        expect([lock.state, client.state]).toEqual(['held', 'connected']);
        expect(gateway.openConnections).toBeLessThanOrEqual(route === 'list' ? 3 : 4);
      },
    );

    it('logs in at a healthy member if its token has expired', async () => {
      const { clock, lock, faults, extraMs } = await start(route, role, { hasAuth: true });
      faults.frozen();
      expect(await extraMs()).toBeLessThan(2 * limitMs);
      await clock.advance(15_000);
      expect(lock.state).toBe('held');
    });

    it('keeps its lock and writes again when a member without heartbeats is cut off', async () => {
      const { cluster, clock, client, lock, faults } = await start(route, role, { hasHeartbeats: false });
      faults['cut from its peers']();
      await clock.advance(15_000);
      await cluster.run(client.kv.put('own', 'value'), 100);
      expect([lock.state, client.state]).toEqual(['held', 'connected']);
    });
  });

  it('backs off without a quorum, and continues within a second of its return', async () => {
    const { cluster, nodes, clock, gateway, client } = await start(route, 'follower');
    gateway.rotate(cluster.addresses);
    for (const id of nodes.ids) nodes.isolate(id);
    await clock.advance(20_000);
    const before = gateway.dials;
    await clock.advance(60_000);
    expect(client.state).toBe('leaderless');
    expect(gateway.dials - before).toBeLessThan(45);
    nodes.heal();
    await nodes.untilLeader();
    await nodes.until(() => client.state === 'connected', 1_200);
  });

  it.each([3_000, 4_500, 9_000])('continues as soon as two members elect a leader after %i ms', async (outageMs) => {
    const { nodes, clock, client, faults } = await start(route, 'leader');
    for (const id of nodes.ids) nodes.isolate(id);
    await clock.advance(outageMs);
    nodes.heal();
    faults['cut from its peers']();
    await nodes.untilLeader();
    await clock.advance(300);
    expect(client.state).toBe('connected');
  });

  it('opens no connection while the cluster is healthy', async () => {
    const { clock, gateway } = await start(route, 'follower');
    const before = gateway.dials;
    await clock.advance(60_000);
    expect(gateway.dials).toBe(before);
  });
});

it('a client keeps trying its balancer if one connection is refused while its member is silent', async () => {
  const { cluster, gateway, client, faults, bad } = await start('TCP balancer', 'follower');
  gateway.rotate(['down:1', 'down:1', ...cluster.addresses.filter((address) => address !== bad)]);
  faults.frozen();
  await cluster.run(client.kv.put('own', 'value'), 1_500);
});

it.each(['leaderless', 'down'])(
  'after a long outage, a client on a leaderless member finds the majority behind an endpoint that is %s',
  async (neighbor) => {
    const cluster = new SdkCluster(5);
    await cluster.startAll();
    const { nodes, clock } = cluster;
    const jitter = seededRandom(1);
    const client = await cluster.connect({ random: { below: (bound) => (bound === 5 ? 0 : jitter.below(bound)) } });
    const watched = (async () => {
      for await (const batch of client.watch('key')) if (batch.kind === 'events') return batch.events;
      return [];
    })();
    await clock.advance(1_000);
    for (const id of [1n, 2n]) nodes.isolate(id);
    for (const id of [3n, 4n, 5n]) cluster.crash(id);
    if (neighbor === 'down') cluster.crash(2n);
    await clock.advance(60_000);
    for (const id of [3n, 4n, 5n]) await cluster.start(id);
    await clock.advance(25_000);
    expect(client.state).toBe('connected');
    await cluster.run(client.kv.put('key', 'value'));
    expect(await cluster.run(watched)).toHaveLength(1);
  },
);

it.each([true, false])(
  'a client relaxes the checks of its transport only with heartbeats (%s)',
  async (hasHeartbeats) => {
    const { gateway } = await start('TCP balancer', 'leader', { hasHeartbeats });
    expect(gateway.expectsHeartbeats).toBe(hasHeartbeats);
  },
);

it('a client leaves a stream that delivers heartbeats but drops its requests', async () => {
  const { cluster, gateway, client } = await start('HTTP/2 balancer', 'leader');
  for (const stream of gateway.streams) stream.dropsRequests = true;
  const outcome = client.kv.put('own', 'value').then(() => 'written', String);
  expect(await cluster.run(outcome)).toBe('written');
});

it.each([1n, 2n, 3n])(
  'the spare stream keeps a bound lease if member %s crashes and no election is possible',
  async (id) => {
    const { cluster, nodes, clock, client } = await start('list', 'leader');
    const lease = await cluster.run(client.lease.grant({ ttl: 10_000, releaseOnDisconnect: { grace: 100 } }));
    await clock.advance(1_000);
    for (const member of nodes.ids) nodes.isolate(member);
    cluster.crash(id);
    await clock.advance(2_000);
    expect(lease.signal.aborted).toBe(false);
  },
);

it('a client reuses its spare connection for consecutive leases with releaseOnDisconnect', async () => {
  const { cluster, clock, bad } = await start('list', 'leader');
  const gateway = new Gateway(cluster, 'TCP balancer', bad);
  gateway.rotate(cluster.addresses);
  const client = await cluster.connect({ transport: gateway }, [BALANCER]);
  for (let count = 0; count < 30; count += 1) {
    const lease = await cluster.run(client.lease.grant({ ttl: 10_000, releaseOnDisconnect: true }));
    await clock.advance(50);
    await cluster.run(lease.revoke());
  }
  expect(gateway.dials).toBeLessThan(8);
});

it('a member ends a session stream that requests heartbeats without a login', async () => {
  const { cluster, bad } = await start('list', 'leader', { hasAuth: true });
  const status = new Promise((onEnd) => {
    cluster.network
      .connect(bad)
      .stream(EXCHANGE, { [HEARTBEATS_HEADER]: 'true' }, { onMessage: () => undefined, onEnd });
  });
  expect(await cluster.run(status, 100)).toMatchObject({ quorateCode: 'USER_EMPTY' });
});

it('a new client logs in although its balancer chooses a frozen member twice', async () => {
  const { cluster, gateway, client, faults } = await start('TCP balancer', 'follower', { hasAuth: true });
  await cluster.run(client.close({ timeout: 0 }));
  faults.frozen();
  const connecting = cluster.connect({ auth: ROOT, transport: gateway }, [BALANCER]);
  expect(await connecting.then(({ state }) => state, String)).toBe('connected');
});

describe('the load that a failover adds', () => {
  /** Opens so many streams that the heartbeat interval of `member` grows to one second. */
  async function addStreams(cluster: SdkCluster, member: string): Promise<void> {
    const ignoring = { onMessage: () => undefined, onEnd: () => undefined };
    for (let count = 0; count < 900; count += 1)
      cluster.quiet.connect(member).stream(EXCHANGE, { [HEARTBEATS_HEADER]: 'true' }, ignoring);
    await cluster.clock.advance(1_000);
  }

  it.each([
    ['unaryCalls', 'leader'],
    ['dials', 'follower'],
  ] as const)('includes no %s if a %s freezes and the client knows all members', async (counter, role) => {
    const { clock, gateway, client, lock, faults } = await start('list', role, { isSingleCluster: false });
    const before = gateway[counter];
    faults.frozen();
    await clock.advance(15_000);
    expect([lock.state, client.state, gateway[counter]]).toEqual(['held', 'connected', before]);
  });

  it('includes no immediate dial when a member with many streams loses its leader', async () => {
    const { cluster, nodes, clock, gateway, client, faults, bad } = await start('TCP balancer', 'follower');
    await addStreams(cluster, bad);
    const before = gateway.dials;
    faults['cut from its peers']();
    await nodes.until(() => client.state === 'leaderless');
    await clock.advance(700);
    expect(gateway.dials).toBe(before);
    await clock.advance(900);
    expect(gateway.dials).toBeGreaterThan(before);
  });

  it('includes no immediate move to the new leader from a member with many streams', async () => {
    const { cluster, nodes, clock, gateway, client, bad } = await start('list', 'leader');
    await addStreams(cluster, bad);
    await cluster.run(nodes.leader()?.node.handOver() ?? expect.unreachable());
    const sessions = () => [...gateway.streams].filter(({ method }) => method === EXCHANGE).map(({ member }) => member);
    await clock.advance(2_500);
    await cluster.run(client.kv.put('own', 'early'));
    await clock.advance(7_000);
    expect(sessions()).toEqual([bad]);
    await cluster.run(client.kv.put('own', 'late'));
    await clock.advance(100);
    expect(sessions()).toEqual([`m${nodes.leader()?.node.id}:1`]);
  });
});

describe('client.state', () => {
  it('shows a stale watch although the session is on a healthy member', async () => {
    const { cluster, clock, gateway, client, faults, bad } = await start('HTTP/2 balancer', 'follower');
    const healthy = cluster.addresses.find((address) => address !== bad) as string;
    gateway.pick = (method) => (method.endsWith('/Watch') ? bad : healthy);
    faults.frozen();
    await cluster.run(client.kv.put('own', 'value'));
    await clock.advance(300);
    expect(client.state).toBe('reconnecting');
  });
});
