/** Tests that a timeout names the call, its duration, the last failure and the application's line. */
import { describe, expect, it } from 'vitest';
import {
  type Client,
  createClient,
  type Credentials,
  put,
  type QuorateError,
  type Revision,
  whenHeld,
  workSet,
} from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import type { TestCluster } from '../../../testing/index.ts';
import { enableAuth, fileWith, ROOT } from '../auth-fixture.ts';
import { asEtcd } from '../etcd-transport.ts';
import { connectCustom, connectSettings } from '../fixture-internals.ts';
import { errorOf, never, startCluster, startWithClients, waitFor } from '../fixture.ts';

const ANY = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const limit = { timeout: 700 };
const CALLS: Record<string, (client: Client) => Promise<unknown>> = {
  'kv.get': (client) => client.keyspace('k/', { value: ANY }).get('k', limit),
  'kv.put': (client) => client.kv.put('k', 'v', limit),
  'kv.add': (client) => client.counter('c').add(1, limit),
  'kv.scan': (client) => client.kv.scan({ prefix: 'k' }, limit).next(),
  'kv.update': (client) => client.kv.update('k', () => 'v', limit),
  'kv.compareAndSwap': (client) => client.kv.compareAndSwap('k', 'absent', 'v', limit),
  'txn.commit': (client) => client.txn().then(put('k', 'v')).commit(limit),
  'lease.grant': (client) => client.lease.grant({ ttl: 5_000, ...limit }),
  'locks.request': (client) => client.locks.request('l', limit, never),
  'locks.query': (client) => client.locks.query(limit),
  'mutex.acquire': (client) => client.mutex('l').acquire(limit),
  'mutex.run': (client) => client.multiLock(['a', 'b']).run(never, limit),
  'rwLock.read': (client) => client.rwLock('r').read(limit),
  'semaphore.tryRun': (client) => client.semaphore('s', { permits: 1 }).tryRun(never, limit),
  'election.lead': (client) => client.election('e').lead(never, limit),
  'election.campaign': (client) => client.election('e').campaign(limit),
  'election.leader': (client) => client.election('e').leader(limit),
  'barrier.enter': (client) => client.barrier('b').enter({ count: 2, ...limit }),
  'latch.wait': (client) => client.latch('l', ['a']).wait(limit),
  'client.once': (client) => client.once('o', never, limit),
  'client.transact': (client) => client.transact((tx) => tx.put('k', 'v'), limit),
  'client.mirror': (client) => client.mirror('m/', { value: ANY, ...limit }),
  'ids.next': (client) => client.ids('i').next(limit),
  'rateLimiter.take': (client) => client.rateLimiter('r', { limit: 1, window: 1_000 }).take(1, limit),
  'queue.add': (client) => client.queue('q', { value: ANY }).add({ timeout: 3 }, limit),
  'registry.instances': (client) => client.registry('s').instances(limit),
  'schedules.trigger': (client) => client.schedules.trigger('c', limit),
  'workSet.status': (client) => workSet(client, 'w', { prefix: 'k/', value: ANY }).status('k', limit),
  'workSet.list': (client) => workSet(client, 'w', { prefix: 'k/', value: ANY }).list(limit),
  'the RPC UserAdd': (client) => client.admin.users.add('u', null, limit),
};

async function applicationLine(call: () => Promise<unknown>): Promise<void> {
  await call();
}

async function timeoutOf(call: (client: Client) => Promise<unknown>): Promise<QuorateError> {
  const { cluster, client } = await startWithClients();
  await client.admin.users.list();
  cluster.pause('m1');
  const error = await errorOf(
    cluster,
    applicationLine(() => call(client)),
  );
  cluster.resume('m1');
  return error as QuorateError;
}

describe('a timeout', () => {
  it.each(Object.entries(CALLS))('names %s, its duration and the line that awaits it', async (name, call) => {
    const { code, message, stack } = await timeoutOf(call);
    expect(code).toBe('DEADLINE_EXCEEDED');
    expect(message).toContain(`${name} (timeout: 700 ms): `);
    expect(message).not.toContain('milliseconds');
    expect(stack).toMatch(/at (async )?applicationLine .*timeout-errors/);
  });

  it('names the default timeout, and keeps the facts of the error', async () => {
    expect(await timeoutOf((client) => client.kv.put('k', 'v'))).toMatchObject({
      message: expect.stringContaining('kv.put (timeout: 5000 ms): '),
      outcome: 'unknown',
      retryable: false,
      attempts: expect.any(Number),
    });
  });

  it('does not blame the cluster for a duration that looks like seconds', async () => {
    const { message } = await timeoutOf((client) => client.locks.request('l', { timeout: 10 }, never));
    expect(message).toContain('for 10 s, pass 10000');
    expect(message).not.toContain('cluster');
  });

  it('names a lock that is held', async () => {
    const { cluster, client, other } = await startWithClients();
    await other.mutex('l').acquire();
    const { message } = (await errorOf(cluster, client.locks.request('l', limit, never))) as Error;
    expect(message).toContain('(lock "app/mutex/l")');
  });

  const wait = (client: Client): Promise<never> => client.latch('l', ['a']).wait({ timeout: 200 }).then(never);
  it.each<[string, (client: Client) => Promise<unknown>]>([
    ['a lock', (client) => client.locks.request('l', limit, () => wait(client))],
    ['a term', (client) => client.election('e').lead(() => wait(client), limit)],
    ['once', (client) => client.once('o', () => wait(client), limit)],
    ['update', (client) => client.kv.update('k', () => wait(client), limit)],
    ['transact', (client) => client.transact(() => wait(client), limit)],
  ])('inside the callback of %s keeps the name of the inner call', async (_, call) => {
    const { cluster, client } = await startWithClients();
    const { message } = (await errorOf(cluster, call(client))) as Error;
    expect(message).toContain('latch.wait (timeout: 200 ms)');
  });
});

describe("a timeout's message", () => {
  const REFUSED = /no member could be reached: m1\S*: .*refused/;

  /** Makes each call of the session, and returns the errors by name. Admin RPCs fail with their own attempts' errors. */
  async function errorsOf(cluster: TestCluster, client: Client): Promise<[string, QuorateError][]> {
    const calls = Object.entries(CALLS).filter(([name]) => !['the RPC UserAdd', 'election.leader'].includes(name));
    const errors: [string, QuorateError][] = [];
    for (const [name, call] of calls) errors.push([name, (await errorOf(cluster, call(client))) as QuorateError]);
    return errors;
  }

  function expectEachToName(errors: readonly [string, QuorateError][], failure: RegExp): void {
    expect(errors.filter(([, { message }]) => !failure.test(message)).map(String)).toEqual([]);
    for (const [name, { message }] of errors) {
      expect(message).toContain(`DEADLINE_EXCEEDED: ${name} (timeout: 700 ms): `);
      expect(message).not.toMatch(/could be reached.*could be reached/);
    }
  }

  it('names the refused connection in every kind of call', async () => {
    const { cluster, client } = await startWithClients();
    cluster.kill('m1');
    await cluster.advance(1_000);
    expectEachToName(await errorsOf(cluster, client), REFUSED);
  });

  it('names the member that has no leader', async () => {
    const cluster = await startCluster({ members: 3 });
    const client = await cluster.connect('client');
    for (const member of cluster.members) if (member.name !== cluster.leader?.name) cluster.kill(member);
    await cluster.advance(3_000);
    expectEachToName(await errorsOf(cluster, client), /m\d\S* .*has no leader/);
  });

  it('names the member that has stopped responding', async () => {
    const { cluster, client } = await startWithClients();
    cluster.pause('m1');
    await waitFor(cluster, () => client.state === 'reconnecting');
    const errors = await errorsOf(cluster, client);
    cluster.resume('m1');
    expectEachToName(errors, /m1\S*: (the member (stopped responding|is not making progress)|no answer)/);
  });

  it('names the rejected login without the password, until the client has logged in', async () => {
    const cluster = await startCluster();
    const root = await cluster.connect('root', ROOT);
    await cluster.advanceUntil(enableAuth(root));
    const password = 'correct horse';
    await root.admin.users.changePassword('shop', password);
    const auth = { user: 'shop', passwordFile: fileWith(password) } as unknown as Credentials;
    const client = await cluster.connect('app', { namespace: 'app/', auth, logger: silentLogger });
    await root.admin.users.changePassword('shop', 'other');
    const errors = await errorsOf(cluster, client);
    expectEachToName(errors, /login failed with AUTHENTICATION_FAILED/);
    expect(JSON.stringify(errors)).not.toContain(password);

    await root.admin.users.changePassword('shop', password);
    await waitFor(cluster, () => client.state === 'connected');
    const { message } = (await errorOf(cluster, client.latch('l', ['a']).wait(limit))) as Error;
    expect(message).toMatch(/could finish$/);
  });

  it('names the wrong password of a client that has never connected', async () => {
    const cluster = await startCluster();
    const settings = await connectSettings(cluster, 'app');
    await cluster.advanceUntil(enableAuth(await cluster.connect('root', ROOT)));
    const auth = { user: 'shop', password: 'correct horse' };
    const client = createClient({ ...settings, auth, logger: silentLogger });
    const errors = await errorsOf(cluster, client);
    await cluster.advanceUntil(client.close());
    const timeouts = errors.filter(([, { code }]) => code === 'DEADLINE_EXCEEDED');
    expect(timeouts.map(([name]) => name)).toContain('mutex.acquire');
    expectEachToName(timeouts, /has not connected yet: AUTHENTICATION_FAILED/);
    expect(JSON.stringify(errors)).not.toContain(auth.password);
  });

  it('names the failure in waits that send no request', async () => {
    const { cluster, client } = await startWithClients();
    const mirror = await client.mirror('m/', { value: ANY });
    const { revision } = await client.kv.put('k', 'v');
    const lock = await client.mutex('held').acquire({ outageGrace: 600_000 });
    cluster.kill('m1');
    await cluster.advance(15_000);
    for (const call of [() => mirror.waitFor((revision + 1) as Revision, limit), () => whenHeld(lock, limit)])
      expect(await errorOf(cluster, call())).toMatchObject({
        code: 'DEADLINE_EXCEEDED',
        message: expect.stringMatching(REFUSED),
      });
  });

  it('names the refused connection of a client of etcd, until the client has recovered', async () => {
    const cluster = await startCluster();
    const client = await connectCustom(cluster, 'etcd', { wrapTransport: asEtcd });
    const enter = (): Promise<unknown> => errorOf(cluster, client.barrier('b').enter({ count: 2, ...limit }));
    cluster.kill('m1');
    expect(String(await enter())).toMatch(/barrier.enter .*m1\S*: connection refused/);
    await cluster.recover();
    await cluster.advance(10_000);
    expect(String(await enter())).toMatch(/barrier.enter .*could finish$/);
  });

  it('names no failure after the client has recovered', async () => {
    const { cluster, client } = await startWithClients();
    cluster.kill('m1');
    const waiting = client.latch('l', ['a']).wait({ timeout: 20_000 });
    await cluster.advance(3_000);
    await cluster.recover();
    expect(await errorOf(cluster, waiting)).toMatchObject({
      message: 'DEADLINE_EXCEEDED: latch.wait (timeout: 20000 ms): the time ran out before the call could finish',
    });
  });
});
