/** Tests `releaseOnDisconnect` through the public API, on the test cluster. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import type { Client, DisconnectOptions, LeaseId } from '../../client/index.ts';
import { silentLogger } from '../../client/lib/logger.ts';
import { type TestCluster, testCluster } from '../../testing/index.ts';

const ON = { releaseOnDisconnect: true } as const;
const forever = (): Promise<never> => new Promise(() => undefined);

async function start(options = {}) {
  const cluster = await testCluster(options);
  onTestFinished(() => cluster.close());
  const holder = await cluster.connect('holder');
  const other = await cluster.connect('other');
  const isFree = async (name = 'a') => (await cluster.advanceUntil(other.mutex(name).tryRun(() => 0))).acquired;
  return { cluster, holder, other, isFree };
}

type Hold = (client: Client, work: () => Promise<never>, options: DisconnectOptions) => Promise<unknown>;
const RECIPES: Readonly<Record<string, Hold>> = {
  mutex: (client, work, options) => client.mutex('a').run(work, options),
  semaphore: (client, work, options) => client.semaphore('a', { permits: 1 }).run(work, options),
  'multi-lock': (client, work, options) => client.multiLock(['a', 'b']).run(work, options),
  election: (client, work, options) => client.election('a').lead(work, options),
  partition: (client, work, options) => client.partitions('a', { count: 1 }).run(work, options),
  job: (client, work, options) => client.queue('a', { value: z.string() }).process(work, options),
  feed: (client, work, options) => client.feed('a', { prefix: 'k' }).consume(work, options),
};

describe.each(Object.entries(RECIPES))('a %s with releaseOnDisconnect', (_, hold) => {
  it('is taken over by another process one grace period after its holder is killed', async () => {
    const { cluster, other } = await start();
    await other.queue('a', { value: z.string() }).add('job');
    await other.kv.put('k', 'v');
    const started: string[] = [];
    for (const name of ['first', 'second']) {
      const work = (): Promise<never> => {
        started.push(name);
        return forever();
      };
      cluster.spawn(name, (client) => hold(client, work, ON));
      await cluster.advance(1_000);
    }
    cluster.kill('first');
    await cluster.advance(390);
    expect(started).toEqual(['first']);
    await cluster.advance(400);
    expect(started).toEqual(['first', 'second']);
  });

  it('rejects an invalid grace period', async () => {
    const { holder } = await start({ members: 1 });
    await expect(hold(holder, forever, { releaseOnDisconnect: { grace: 5 } })).rejects.toThrow('100 to 60000, not 5');
  });
});

it('killing a client ends only its releaseOnDisconnect leases, each after its own grace period', async () => {
  const { cluster, holder, other, isFree } = await start();
  await holder.registry('api').register({ id: '1', address: 'api:1', ...ON });
  await holder.mutex('plain').acquire();
  await holder.mutex('slow').acquire({ releaseOnDisconnect: { grace: 2_000 } });
  const cached = holder.mutex('a', { keepFor: 5_000 });
  await cached.run(() => 0);
  await cached.acquire(ON);
  cluster.kill(holder);
  await cluster.advance(600);
  expect(await other.kv.get('registry/api/1')).toBeNull();
  expect([await isFree('a'), await isFree('slow'), await isFree('plain')]).toEqual([true, false, false]);
  await cluster.advance(1_500);
  expect([await isFree('slow'), await isFree('plain')]).toEqual([true, false]);
});

const FAULTS: Readonly<Record<string, (cluster: TestCluster) => unknown>> = {
  'a pause of its holder': (cluster) => cluster.pause('holder'),
  'a partition of its holder': (cluster) => cluster.isolate('holder'),
  'a frozen leader': (cluster) => cluster.pause(cluster.leader),
  'a partition of the leader': (cluster) => cluster.isolate(cluster.leader),
  'a crash of the leader': (cluster) => cluster.leader.crash(),
  'a crash of a follower': (cluster) => cluster.members.find((member) => member !== cluster.leader)?.crash(),
  'a shutdown of all members': (cluster) => Promise.all(cluster.members.map((member) => member.stop())),
};

it.each(Object.entries(FAULTS))(
  'a releaseOnDisconnect lock survives %s, and is released when its holder is later killed',
  async (_, inject) => {
    for (let seed = 1; seed <= 6; seed += 1) {
      const { cluster, holder, isFree } = await start({ seed });
      const lock = await holder.mutex('a').acquire({ ttl: 60_000, ...ON });
      await inject(cluster);
      await cluster.advance(3_000);
      await cluster.recover();
      await cluster.advance(2_000);
      expect([seed, lock.state, await isFree()]).toEqual([seed, 'held', false]);
      cluster.kill(holder);
      await cluster.advance(600);
      expect([seed, await isFree()]).toEqual([seed, true]);
      await cluster.close();
    }
  },
);

it('a releaseOnDisconnect lock is marked at risk on a disconnect, and is lost if the cluster stays unreachable', async () => {
  const { cluster, holder } = await start({ members: 1 });
  const lock = await holder.mutex('a').acquire({ releaseOnDisconnect: { grace: 5_000 } });
  await cluster.leader.crash();
  await cluster.advance(10);
  expect(lock.state).toBe('jeopardy');
  await cluster.advance(4_500);
  expect(lock.signal.reason).toMatchObject({ code: 'GRANT_LOST' });
});

it('the releaseOnDisconnect option is rejected if it is malformed, or used with a lease that was granted without it', async () => {
  const { holder } = await start({ members: 1 });
  for (const releaseOnDisconnect of [500, 'true', null, {}, { grace: 60_001 }, { grace: 500, ms: 1 }] as never[])
    await expect(holder.lease.grant({ ttl: 5_000, releaseOnDisconnect })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
  const lease = await holder.lease.grant({ ttl: 5_000 });
  await expect(holder.mutex('a').acquire({ lease, ...ON })).rejects.toThrow('pass it to client.lease.grant');
});

it('aborting lease.grant({ releaseOnDisconnect }) just after the server created the lease revokes the lease', async () => {
  const { cluster, holder } = await start();
  const aborter = new AbortController();
  let id: LeaseId | undefined;
  const abortAtGrant = (event: unknown) => {
    id ??= (event as { lease: LeaseId }).lease;
    aborter.abort();
  };
  subscribe('quorate:lease', abortAtGrant);
  onTestFinished(() => void unsubscribe('quorate:lease', abortAtGrant));
  const granting = holder.lease.grant({ ttl: 60_000, signal: aborter.signal, ...ON });
  await expect(granting).rejects.toMatchObject({ code: 'CANCELED' });
  await cluster.advance(100);
  expect(await holder.lease.timeToLive(id ?? expect.unreachable())).toMatchObject({ grantedMs: 0 });
});

it.each(['election', 'rwLock', 'registry'] as const)(
  'client.%s() rejects the unsupported option releaseOnDisconnect',
  async (method) => {
    const { holder } = await start();
    expect(() => Reflect.apply(holder[method], holder, ['a', ON])).toThrow('has no option "releaseOnDisconnect"');
  },
);

it('a client that loses a releaseOnDisconnect lock logs a warning about the broken connection and the grace period', async () => {
  const { cluster } = await start();
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  await (await cluster.connect('logged', { logger })).mutex('a').acquire(ON);
  for (const member of cluster.members) await member.crash();
  await cluster.advance(20_000);
  expect(warnings).toContainEqual(expect.stringContaining('its connection broke, and the grace period'));
});
