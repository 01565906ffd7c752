/** Counts the sequential round trips of common operations in virtual time, and compares them with the docs. */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, type ConnectOptions, type Grant, put } from '../../client/index.ts';
import type { VirtualCluster } from '../../testing/cluster.ts';
import { waitFor } from './fixture.ts';
import { ROUND_TRIP_MS, startSlowNetwork } from './slow-network.ts';

interface Setup {
  readonly cluster: VirtualCluster;
  readonly admin: Client;
  readonly connect: (options?: ConnectOptions) => Promise<Client>;
  /** Connects a client that has used a lock before. */
  readonly warmClient: () => Promise<Client>;
  /** Returns the virtual milliseconds that `work` takes on an idle cluster. */
  readonly time: (work: () => Promise<unknown>) => Promise<number>;
}

/** Returns the virtual milliseconds of one operation. */
type Scenario = (setup: Setup) => Promise<number>;

const REPEATS = 8;
const JOBS = { value: z.number() };
/** Ends between two lease renewals, because a read waits for the leadership check that a renewal has begun. */
const SETTLE_MS = 4_000;
const nothing = (): void => undefined;
const meanInterval = (times: readonly number[]): number =>
  (Math.max(...times) - Math.min(...times)) / (times.length - 1);

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  '`connect` and the first lock': ({ connect, time }) => time(async () => (await connect()).mutex('m').acquire()),
  async '`connect` with a login, and the first lock'({ cluster, admin, connect, time }) {
    await cluster.advanceUntil(enableAuth(admin));
    return time(async () => (await connect({ auth: { user: 'app', password: 'secret' } })).mutex('m').acquire());
  },
  async 'Acquiring a free lock'({ warmClient, time }) {
    const client = await warmClient();
    return time(() => client.mutex('m').acquire());
  },
  async 'Handover, from `release` to the next holder'({ cluster, warmClient, time }) {
    const [holder, waiter] = [await warmClient(), await warmClient()];
    const lock = await cluster.advanceUntil(holder.mutex('m').acquire());
    const next = waiter.mutex('m').acquire();
    return time(() => Promise.all([lock.release(), next]));
  },
  async 'Contended update with `read` and `releaseOp`, per holder'({ cluster, admin, warmClient }) {
    const clients = [await warmClient(), await warmClient(), await warmClient()];
    const starts: number[] = [];
    const work = async (client: Client): Promise<void> => {
      const increment = async (lock: Grant): Promise<void> => {
        starts.push(cluster.now);
        const next = String(Number(lock.entry('counter')?.text() ?? 0) + 1);
        await client.txn().require(lock).then(put('counter', next), lock.releaseOp()).commit();
      };
      while (starts.length < REPEATS) await client.mutex('m').run(increment, { read: ['counter'] });
    };
    await cluster.advanceUntil(Promise.all(clients.map(work)));
    expect((await cluster.advanceUntil(admin.kv.get('counter')))?.text()).toBe(String(starts.length));
    return meanInterval(starts);
  },
  async 'Queue job, from `add` to an idle consumer'({ warmClient, time }) {
    const [producer, consumer] = [await warmClient(), await warmClient()];
    const started = Promise.withResolvers<void>();
    void consumer.queue('q', JOBS).process(() => started.resolve());
    return time(() => Promise.all([producer.queue('q', JOBS).add(1), started.promise]));
  },
  async 'Queue job from a backlog, per job'({ cluster, warmClient }) {
    const queue = (await warmClient()).queue('q', JOBS);
    await cluster.advanceUntil(Promise.all(Array.from({ length: REPEATS }, (_, job) => queue.add(job))));
    const starts: number[] = [];
    void queue.process(() => starts.push(cluster.now));
    await waitFor(cluster, () => starts.length === REPEATS);
    return meanInterval(starts);
  },
  async '`once` that runs its function'({ warmClient, time }) {
    const client = await warmClient();
    return time(() => client.once('k', nothing, { ttl: 60_000 }));
  },
  async '`once` with a stored result'({ cluster, admin, warmClient, time }) {
    const client = await warmClient();
    await cluster.advanceUntil(admin.once('k', nothing));
    return time(() => client.once('k', nothing));
  },
  async '`close` after all locks are released'({ cluster, warmClient, time }) {
    const client = await warmClient();
    const elapsedMs = await time(() => client.close());
    expect(cluster.leader.serving?.node.machine.leases.size).toBe(0);
    return elapsedMs;
  },
};

async function enableAuth({ admin }: Client): Promise<void> {
  await admin.roles.add('app');
  await admin.roles.grantPermission('app', 'readwrite', { prefix: 'mutex/' });
  for (const user of ['root', 'app']) {
    await admin.users.add(user, 'secret');
    await admin.users.grantRole(user, user);
  }
  await admin.auth.enable();
}

/** Takes the better of two start times, because a long scenario can meet a leadership check that is in progress. */
async function count(scenario: Scenario, route: 'leader' | 'follower', delaysPeers: boolean): Promise<number> {
  const first = await measure(scenario, route, delaysPeers, 0);
  return delaysPeers ? Math.min(first, await measure(scenario, route, delaysPeers, 130)) : first;
}

/** With the route `leader`, a client has all endpoints. With `follower`, it has only the address of one follower. */
async function measure(scenario: Scenario, route: string, delaysPeers: boolean, offsetMs: number): Promise<number> {
  const network = await startSlowNetwork(delaysPeers);
  const { cluster, admin } = network;
  const followers = cluster.members.filter((member) => member !== cluster.leader).map(({ address }) => address);
  const endpoints = route === 'leader' ? [cluster.leader.address, ...followers] : followers.slice(0, 1);
  const connect: Setup['connect'] = (options) => network.connect(endpoints, options);
  // The first release operation raises the cluster's feature level.
  await cluster.advanceUntil(
    admin.mutex('level').run((lock) => admin.txn().then(lock.releaseOp()).commit(), { ttl: 2_000 }),
  );
  const elapsedMs = await scenario({
    cluster,
    admin,
    connect,
    async warmClient() {
      const client = await cluster.advanceUntil(connect());
      await cluster.advanceUntil(client.mutex('warm').run(nothing));
      return client;
    },
    async time(work) {
      await cluster.advance(SETTLE_MS + offsetMs);
      const startedAt = cluster.now;
      return cluster.advanceUntil(work().then(() => cluster.now - startedAt));
    },
  });
  return Math.round((2 * elapsedMs) / ROUND_TRIP_MS) / 2;
}

describe('the table of round trips', () => {
  const rows = readFileSync(new URL('../../contributing/round-trips.md', import.meta.url), 'utf8')
    .split('\n')
    .filter((line) => line.startsWith('|'))
    .slice(2)
    .map((line) => line.split(/\s*\|\s*/).slice(1, -1));

  it('has one row for each scenario', () => {
    expect(rows.map(([name]) => name)).toEqual(Object.keys(SCENARIOS));
  });

  it.each(Object.entries(SCENARIOS))('has the measured counts for: %s', async (name, scenario) => {
    const cells: string[] = [];
    for (const route of ['leader', 'follower'] as const)
      cells.push(`${await count(scenario, route, true)} (${await count(scenario, route, false)})`);
    expect(cells).toEqual(rows.find(([first]) => first === name)?.slice(1));
  });
});

describe('pipelined writes', () => {
  it('a new client waits only for its first `releaseOp` before it sends the others', async () => {
    const network = await startSlowNetwork(false);
    const { cluster } = network;
    const client = await cluster.advanceUntil(network.connect([cluster.leader.address]));
    const acquiring = Array.from({ length: 20 }, (_, index) => client.mutex(`m${index}`).acquire());
    const locks = await cluster.advanceUntil(Promise.all(acquiring));
    const startedAt = cluster.now;
    await cluster.advanceUntil(Promise.all(locks.map((lock) => client.txn().then(lock.releaseOp()).commit())));
    expect((cluster.now - startedAt) / ROUND_TRIP_MS).toBeLessThan(3);
  });

  it.each(['leader', 'follower'])('no write is resent while the %s checks the owner of a new lease', async (role) => {
    const network = await startSlowNetwork(true);
    const { cluster, admin } = network;
    await cluster.advanceUntil(enableAuth(admin));
    const members = cluster.members.filter((member) => (member === cluster.leader) === (role === 'leader'));
    const endpoints = members.slice(0, 1).map(({ address }) => address);
    const client = await cluster.advanceUntil(
      network.connect(endpoints, { auth: { user: 'app', password: 'secret' } }),
    );
    const options = [{ ttl: 5_000 }, {}, { ttl: 60_000 }, {}];
    await cluster.advanceUntil(Promise.all(options.map((one, index) => client.kv.put('mutex/k', `${index}`, one))));
    expect(client.stats().retries).toBe(0);
    expect((await cluster.advanceUntil(client.kv.get('mutex/k')))?.text()).toBe('3');
  });
});
