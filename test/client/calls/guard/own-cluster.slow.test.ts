/** A connected client beside other clusters, in virtual time. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { TokenMonitor } from '../../../../client/core/token-monitor.ts';
import { type ConnectOptions, connect, createAdmin, createClient, type Transport } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { successorId } from '../../../../common/cluster-lineage.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { withSeededIds } from '../../../../testing/virtual/draws.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';
import { asEtcd } from '../../etcd-transport.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

const OWN = 5n;
const MEMBERS = ['m1:1', 'm2:1', 'm3:1'];
const EXTRA = 'extra:1';
const ROOT = { user: 'root', password: 'secret' };
const NO_ANSWER = { name: 'DEADLINE_EXCEEDED', text: 'no answer in time', wasSent: true } as const;
const SILENT_STREAM = { send() {}, pause() {}, resume() {}, cancel() {} };

async function start(otherId = 6n, hasAuth = false) {
  const clock = new VirtualClock();
  const own = new SdkCluster(3, { clock, clusterId: OWN });
  const other = new SdkCluster(1, { clock, clusterId: otherId, seed: 2 });
  for (const [name, cluster] of Object.entries({ own, other })) {
    await cluster.startAll();
    const { kv, admin } = await cluster.connect({ transport: cluster.quiet });
    await own.run(kv.put('name', name));
    if (!hasAuth) continue;
    await own.run(admin.users.add('root', cluster === own ? ROOT.password : 'another'));
    await own.run(admin.users.grantRole('root', 'root'));
    await own.run(admin.auth.enable());
  }
  /** The clusters that an address leads to instead of its own member. New connections take turns. */
  const routes = new Map<string, readonly SdkCluster[]>();
  let dials = 0;
  const transport: Transport = {
    connect(address) {
      const turn = address === EXTRA ? (dials += 1) : 0;
      const target = () => {
        const clusters = routes.get(address) ?? [];
        return clusters[turn % clusters.length]?.network.connect('m1:1') ?? own.network.connect(address);
      };
      return {
        unary: (...call) => target().unary(...call),
        stream: (...call) => target().stream(...call),
        close: () => undefined,
      };
    },
  };
  const [errors, warnings]: [string[], string[]] = [[], []];
  const logger = {
    ...silentLogger,
    warn: (text: string) => void warnings.push(text),
    error: (text: string) => void errors.push(text),
  };
  const options = { clock, transport, logger, ...(hasAuth && { auth: ROOT }) };
  const run = <T>(work: Promise<T>): Promise<T> => own.run(work, 60_000);
  const open = (endpoints = [...MEMBERS, EXTRA], more: ConnectOptions = {}) =>
    run(connect(endpoints, { ...options, random: withSeededIds(seededRandom(1)), ...more }));
  const crash = (ids = own.nodes.ids): void => ids.forEach((id) => own.crash(id));
  return { clock, own, other, routes, errors, warnings, options, run, open, crash };
}

describe('a client with an endpoint of another cluster', () => {
  it.each(['connect', 'releaseOnDisconnect', 'createClient', 'another password', 'a load balancer for both'])(
    'keeps its session, lock, watch and calls through broken connections: %s',
    async (variant) => {
      const { clock, own, other, routes, errors, options, run, open } = await start(6n, variant === 'another password');
      const isBalanced = variant === 'a load balancer for both';
      if (isBalanced) routes.set(EXTRA, [own]);
      const endpoints = isBalanced ? [EXTRA] : [...MEMBERS, EXTRA];
      const client =
        variant === 'createClient'
          ? createClient({ ...options, endpoints, random: withSeededIds(seededRandom(1)) })
          : await open(endpoints);
      const lock = await run(client.mutex('m').acquire({ releaseOnDisconnect: variant === 'releaseOnDisconnect' }));
      const watch = client.watch('count')[Symbol.asyncIterator]();
      await run(watch.next());
      const statuses = client.status();
      routes.set(EXTRA, isBalanced ? [own, other] : [other]);
      for (let round = 0; round < 10; round += 1) {
        for (const address of MEMBERS) own.network.cut(address);
        await run(client.kv.put('count', String(round)));
        expect((await run(watch.next())).value).toMatchObject({ kind: 'events' });
        const reads = Array.from({ length: 8 }, () => client.kv.get('name', { consistency: 'serializable' }));
        expect(new Set((await run(Promise.all(reads))).map((entry) => entry?.text()))).toEqual(new Set(['own']));
        expect((await run(client.admin.maintenance.status())).header.clusterId).toBe('0000000000000005');
        await clock.advance(2_000);
      }
      expect(lock.state).toBe('held');
      expect(errors).toEqual([expect.stringContaining('skipping extra:1: it belongs to cluster 0000000000000006')]);
      await run(client.close());
      for await (const { kind } of statuses) expect(kind).not.toMatch(/sessionExpired|historyReplaced|leaseLost/);
    },
  );

  const restored = successorId(OWN, 'restored', 9n);
  describe.each([
    ['sessions', false, false],
    ['sessions and a login', false, true],
    ["etcd's protocol", true, false],
  ])('with %s', (_, isEtcd, hasAuth) => {
    it.each([
      ['is down', 6n, [1n, 2n, 3n], [EXTRA]],
      ['is down and has lost one of three addresses', 6n, [1n, 2n, 3n], ['m1:1']],
      ['has one member left beside its restored copy', restored, [1n, 2n], ['m1:1', 'm2:1', EXTRA]],
    ])('waits for its cluster while that %s', async (_state, otherId, crashed, taken) => {
      const { clock, own, other, routes, errors, warnings, options, run, open, crash } = await start(otherId, hasAuth);
      const client = await open(undefined, isEtcd ? { transport: asEtcd(options.transport) } : {});
      const lease = await run(client.lease.grant({ ttl: 60_000 }));
      crash(crashed);
      for (const address of taken) routes.set(address, [other]);
      await clock.advance(20_000);
      const outage = { code: expect.stringMatching(/UNAVAILABLE|DEADLINE_EXCEEDED|NO_LEADER|TIMEOUT/) };
      await expect(run(client.kv.put('k', 'v'))).rejects.toMatchObject(outage);
      await expect(run(client.admin.roles.add('role'))).rejects.toMatchObject(outage);
      // The client would still follow the other cluster, so it must not advise a restart of the application.
      expect(errors).toEqual([]);
      expect(warnings).toContainEqual(expect.stringMatching(/^skipping .*follows the new cluster by itself/));
      routes.clear();
      for (const id of crashed) await own.start(id);
      await clock.advance(35_000);
      expect([(await run(client.kv.get('name')))?.text(), lease.signal.aborted]).toEqual(['own', false]);
      const witness = await other.connect(hasAuth ? { auth: { ...ROOT, password: 'another' } } : {});
      expect(await run(witness.kv.get('k'))).toBeNull();
      expect(await run(witness.admin.roles.list())).not.toContain('role');
    });
  });

  it.each([
    ['was restored from it', restored, [...MEMBERS, EXTRA], [EXTRA]],
    ['was forced from it', successorId(OWN, 'forced', 9n), MEMBERS, ['m2:1']],
    ['serves at most of its addresses', 6n, MEMBERS, ['m1:1', 'm3:1']],
    ['serves behind the sole endpoint', 6n, ['m1:1'], ['m1:1']],
  ])('loses its locks, and then follows a cluster that %s', async (_, otherId, endpoints, taken) => {
    const { other, routes, errors, run, open, crash } = await start(otherId);
    const client = await open(endpoints);
    const lock = await run(client.mutex('m').acquire({ ttl: 600_000 }));
    const watch = client.watch('k')[Symbol.asyncIterator]();
    await run(watch.next());
    crash();
    for (const address of taken) routes.set(address, [other]);
    const read = client.kv.get('name').then((entry) => [entry?.text(), lock.state]);
    expect(await run(read)).toEqual(['other', 'lost']);
    expect((await run(watch.next())).value).toMatchObject({ kind: 'resync' });
    expect(errors).toEqual([]);
  });

  it('probes a slow member of a restored cluster once before it follows that cluster', async () => {
    const { clock, own, other, routes, options, run, open, crash } = await start(restored);
    const transport: Transport = {
      connect(address) {
        const inner = options.transport.connect(address);
        const unary: typeof inner.unary = (method, request, call, done) =>
          inner.unary(method, request, call, (...result) => {
            clock.setTimer(() => done(...result), address === 'm2:1' && routes.has(address) ? 900 : 0);
          });
        return { ...inner, unary };
      },
    };
    routes.set(EXTRA, [own]);
    const client = await open([EXTRA], { transport });
    crash();
    for (const address of [EXTRA, 'm2:1']) routes.set(address, [other]);
    const startedAt = clock.now();
    expect((await run(client.kv.get('name', { timeout: 20_000 })))?.text()).toBe('other');
    expect(clock.now() - startedAt).toBeLessThan(2_500);
  });

  it('stays with its cluster while a load balancer that the members advertise still leads to it', async () => {
    const { clock, own, other, routes, run, open } = await start(restored);
    for (const { node, kv } of own.nodes.running) await run(kv.admin.publish(`m${node.id}`, [`http://${EXTRA}`]));
    const client = await open(['m1:1']);
    routes.set('m1:1', [other]);
    routes.set(EXTRA, [own, ...Array.from({ length: 7 }, () => other)]);
    own.network.cut('m1:1');
    await clock.advance(10_000);
    expect((await run(client.kv.get('name')))?.text()).toBe('own');
  });

  it('does not count the address of a removed member among those of its cluster', async () => {
    const { clock, other, routes, run, open, crash } = await start();
    const client = await open(MEMBERS);
    await run(client.admin.members.remove('3'));
    crash([3n]);
    await clock.advance(5_000);
    crash([1n, 2n]);
    for (const address of ['m2:1', 'm3:1']) routes.set(address, [other]);
    await expect(run(client.kv.get('name'))).rejects.toThrow('the member belongs to another cluster');
  });

  it('never returns to the members that a forced recovery has removed', async () => {
    const { other, routes, run, open } = await start(successorId(OWN, 'forced', 9n));
    routes.set('m1:1', [other]);
    const client = await open(['m1:1']);
    other.crash(1n);
    routes.clear();
    await expect(run(client.kv.get('name'))).rejects.toThrow('the member belongs to another cluster');
  });

  it('sends no write to an unknown endpoint whose probe times out', async () => {
    const { clock, other, routes, options, run, crash } = await start();
    const transport: Transport = {
      connect(address) {
        const inner = options.transport.connect(address);
        const unary: typeof inner.unary = (method, request, call, done) => {
          if (!routes.has(address) || !method.endsWith('/Status')) return inner.unary(method, request, call, done);
          const timer = clock.setTimer(() => done(NO_ANSWER, undefined), call.timeoutMs);
          return () => timer.cancel();
        };
        return { ...inner, unary };
      },
    };
    const admin = createAdmin([...MEMBERS, EXTRA], { ...options, transport });
    onTestFinished(() => admin.close());
    await run(admin.maintenance.status());
    crash();
    routes.set(EXTRA, [other]);
    await expect(run(admin.roles.add('role'))).rejects.toMatchObject({ outcome: 'notApplied' });
    expect(await run((await other.connect()).admin.roles.list())).not.toContain('role');
  });

  it('sends a call of createAdmin to the other cluster only if the call names the endpoint', async () => {
    const { other, routes, options, run, crash } = await start();
    const admin = createAdmin([...MEMBERS, EXTRA], options);
    onTestFinished(() => admin.close());
    await run(admin.maintenance.status());
    crash();
    routes.set(EXTRA, [other]);
    await expect(run(admin.roles.add('role'))).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'notApplied' });
    expect((await run(admin.maintenance.status({ endpoint: EXTRA }))).header.clusterId).toBe('0000000000000006');
  });
});

describe('a client whose sole endpoint refuses connections while the advertised addresses are silent', () => {
  const SERVICE = 'service:1';

  /** As on Kubernetes: the Service has no ready pod, and DNS still returns the addresses of the deleted pods. */
  async function startOutage(outageMs: number) {
    const fixture = await start(successorId(OWN, 'restored', 9n));
    const { clock, own, routes, options, open } = fixture;
    let isSilent = false;
    const transport: Transport = {
      connect(address) {
        const inner = options.transport.connect(address);
        const isDropped = () => isSilent && MEMBERS.includes(address) && !routes.has(address);
        return {
          ...inner,
          stream: (...call) => (isDropped() ? SILENT_STREAM : inner.stream(...call)),
          unary: (method, request, call, done) => {
            if (!isDropped()) return inner.unary(method, request, call, done);
            const timer = clock.setTimer(() => done(NO_ANSWER, undefined), call.timeoutMs);
            return () => timer.cancel();
          },
        };
      },
    };
    routes.set(SERVICE, [own]);
    const client = await open([SERVICE], { transport });
    isSilent = true;
    routes.clear();
    for (const address of MEMBERS) own.network.cut(address);
    await clock.advance(outageMs);
    const msUntilRead = async () => {
      const startedAt = clock.now();
      await fixture.run(client.kv.get('name', { timeout: 50_000 }));
      return clock.now() - startedAt;
    };
    return { ...fixture, client, msUntilRead };
  }
  const OUTAGES_MS = [10_000, 20_700, 31_400, 42_100];

  it.each(OUTAGES_MS)('works within 1.5 s when its cluster returns after %i ms', async (outageMs) => {
    const { own, routes, msUntilRead } = await startOutage(outageMs);
    routes.set(SERVICE, [own]);
    expect(await msUntilRead()).toBeLessThan(1_500);
  });

  it.each(OUTAGES_MS)('works within 4.5 s when a restored cluster serves after %i ms', async (outageMs) => {
    const { other, routes, msUntilRead } = await startOutage(outageMs);
    routes.set(SERVICE, [other]);
    expect(await msUntilRead()).toBeLessThan(4_500);
  });

  it.each(OUTAGES_MS)('replaces at once a session whose ID a restored cluster knows after %i ms', async (outageMs) => {
    const { other, routes, client, run, msUntilRead } = await startOutage(outageMs);
    // Session IDs are sequential, so this session gets the client's ID. Any client can resume a session without a name.
    await run(other.nodes.member(1n).sessions.register(''));
    routes.set(SERVICE, [other]);
    const untilExpired = async () => {
      for await (const { kind } of client.status()) if (kind === 'sessionExpired') return;
    };
    await run(untilExpired());
    expect(await msUntilRead()).toBeLessThan(50);
  });
});

describe('the check of fencing tokens', () => {
  it.each([6n, OWN])(
    'logs one error for each kind of token after a wipe that leaves cluster ID %i',
    async (otherId) => {
      const { clock, other, routes, errors, run, open, crash } = await start(otherId);
      const client = await open(['m1:1']);
      const lockAll = () => run(Promise.all(['a', 'b', 'c'].map((name) => client.mutex(name).run(() => undefined))));
      await lockAll();
      const stop = new AbortController();
      await run(client.queue('q', { value: z.string() }).add('job'));
      await run(client.queue('q', { value: z.string() }).process(() => stop.abort(), { signal: stop.signal }));
      crash();
      routes.set('m1:1', [other]);
      await clock.advance(15_000);
      await lockAll();
      await lockAll();
      expect(errors).toEqual([
        expect.stringContaining('tokens of jobs and partitions went back'),
        expect.stringMatching(/tokens of locks went back from 3 to 1.*quorate restore/),
      ]);
    },
  );

  it('is silent when a cached lock reuses lower tokens, and when grants overtake each other', async () => {
    const { errors, run, open } = await start();
    const client = await open();
    const cached = client.mutex('cached', { keepFor: 60_000 });
    const tokens: number[] = [];
    for (const mutex of [cached, client.mutex('plain'), cached])
      await run(mutex.run(({ token }) => tokens.push(token)));
    expect(tokens).toEqual([1, 257, 2]);
    const monitor = new TokenMonitor({ error: (text) => void errors.push(text) });
    const [first, second] = [monitor.expectGrant(), monitor.expectGrant()];
    second(2);
    first(1);
    expect(errors).toEqual([]);
  });
});
