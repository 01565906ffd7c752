/** The invariant of the connection policy: before a deadline, the client tries a fresh connection in time. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type ConnectOptions, createAdmin, createClient } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { between, pick, withSeededIds } from '../../../../testing/virtual/draws.ts';
import { firstSeed, runs } from '../../../harness/seed.ts';
import { SdkCluster } from '../../sdk-cluster.ts';
import { BALANCER } from './gateway.ts';
import { type Fate, HoldingBalancer } from './holding-balancer.ts';

const SEEDS = Array.from({ length: runs({ always: 12, nightly: 300 }) }, (_, index) => firstSeed() + index);
const CALLS = 20;
const LARGE_FLEET_MS = 3_000;

const held = (count: number): readonly Fate[] => Array<Fate>(count).fill('held');

async function start(seed: number, intervalMs?: number) {
  const random = seededRandom(seed);
  const cluster = new SdkCluster(1);
  await cluster.startAll();
  const { clock } = cluster;
  const balancer = new HoldingBalancer(cluster, intervalMs ?? pick(random, [250, 500, 1_000, LARGE_FLEET_MS]));
  const timeout = pick(random, [600, 900, 2_000, 5_000, 12_000]);
  const fates: readonly Fate[] = timeout >= 5_000 && random.below(2) === 0 ? ['reset', 'held'] : ['held'];
  const options = { clock, timeout, transport: balancer, logger: silentLogger };
  const connect = (more: ConnectOptions = {}) => cluster.connect({ ...options, random, ...more }, [BALANCER]);
  /** Resolves at a random point between two renewals. */
  async function holdLock(ttl: number) {
    const lock = await cluster.run((await connect()).mutex('held').acquire({ ttl }));
    await clock.advance(between(random, ttl / 2, ttl));
    return lock;
  }
  const many = (call: (name: string) => Promise<unknown>) =>
    cluster.run(Promise.all(Array.from({ length: CALLS }, (_, index) => call(`name${index}`))));
  return { random, cluster, clock, balancer, timeout, fates, options, connect, holdLock, many };
}

describe.each(SEEDS)('a client whose load balancer holds a connection, with seed %i', (seed) => {
  it('keeps its lock with one further dial', async () => {
    const { random, clock, balancer, fates, holdLock } = await start(seed);
    const ttl = pick(random, [2_000, 3_000, 5_000, 10_000, 20_000]);
    const lock = await holdLock(ttl);
    balancer.disconnect(fates);
    await clock.advance(ttl);
    expect([lock.state, balancer.dials]).toEqual(['held', fates.length + 1]);
  });

  it('keeps a lock with a TTL of 5 s if up to six dials reach the crashed member', async () => {
    const { random, clock, balancer, holdLock } = await start(seed);
    const lock = await holdLock(5_000);
    balancer.disconnect(held(2 + random.below(5)));
    await clock.advance(5_000);
    expect(lock.state).toBe('held');
  });

  it.each(['before', 'after'])('finishes the calls from %s the disconnect with one further dial', async (when) => {
    const { random, clock, balancer, fates, connect, many } = await start(seed);
    const client = await connect();
    await clock.advance(500);
    const early = when === 'before' ? client.kv.put('early', '') : undefined;
    balancer.disconnect(fates);
    if (early === undefined) await clock.advance(random.below(2_000));
    await many((name) => early ?? client.kv.put(name, ''));
    expect(balancer.dials).toBe(fates.length + 1);
  });

  it.each([{}, { auth: { user: 'root', password: 'secret' } }])('connects in time with %j', async (login) => {
    const { cluster, balancer, fates, timeout, connect } = await start(seed);
    if (login.auth !== undefined && seed % 4 === 0) {
      const { admin } = await cluster.connect();
      await cluster.run(admin.users.add(login.auth.user, login.auth.password));
      await cluster.run(admin.users.grantRole(login.auth.user, 'root'));
      await cluster.run(admin.auth.enable());
    }
    balancer.disconnect(fates);
    expect((await connect({ ...login, connectTimeout: timeout })).state).toBe('connected');
  });

  it('finishes the first calls of createClient with one further dial', async () => {
    const { random, balancer, fates, options, many } = await start(seed);
    balancer.disconnect(fates);
    const client = createClient({ ...options, endpoints: BALANCER, random: withSeededIds(random) });
    await many((name) => client.kv.put(name, ''));
    expect(balancer.dials).toBe(fates.length + 1);
  });

  it('sends each admin write once, with one further dial', async () => {
    const { balancer, fates, options, many } = await start(seed);
    balancer.disconnect(fates);
    const admin = createAdmin(BALANCER, options);
    await many((name) => admin.roles.add(name));
    expect(balancer.dials).toBe(fates.length + 1);
  });
});

it('the dial for a lease is published with its reason', async () => {
  const { clock, balancer, holdLock } = await start(1, LARGE_FLEET_MS);
  await holdLock(10_000);
  const steps: unknown[] = [];
  const listener = (step: unknown): void => void steps.push(step);
  subscribe('quorate:connection', listener);
  onTestFinished(() => void unsubscribe('quorate:connection', listener));
  balancer.disconnect(held(1));
  await clock.advance(10_000);
  expect(steps).toContainEqual({ kind: 'dial', address: BALANCER, reason: 'lease-deadline' });
});

describe('a client of a large fleet, whose handshakes are queued for 19 s', () => {
  it.each([
    ['a restart', ['reset'], 2],
    ['a disconnect', [], 4],
  ] as const)('opens few connections for its lock after %s', async (_, refusals, connections) => {
    const { clock, balancer, holdLock } = await start(1, LARGE_FLEET_MS);
    await holdLock(10_000);
    balancer.disconnect([...refusals, ...held(100)]);
    await clock.advance(19_000);
    expect(balancer.dials - refusals.length).toBe(connections);
  });

  it('dials once per 4 s for a steady flow of calls', async () => {
    const { clock, balancer, connect } = await start(1, LARGE_FLEET_MS);
    const client = await connect({ timeout: 500 });
    await clock.advance(500);
    balancer.disconnect(held(100));
    for (let step = 0; step < 190; step += 1) {
      client.kv.get('key').catch(() => undefined);
      await clock.advance(100);
    }
    expect(balancer.dials).toBe(6);
  });
});
