/** Tests the values that arrive with a lock: the `read` option and `entry`. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { type AcquireOptions, type Client, connect, type Grant, put, type Term } from '../../../../client/index.ts';
import { createConfig, startServer } from '../../../../server/index.ts';
import { ANY_PORTS } from '../../../harness/ports.ts';
import { errorOf, startCluster, startWithClients } from '../../fixture.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

type Run = (client: Client, body: (lock: Grant | Term) => unknown, options: AcquireOptions) => Promise<unknown>;

const READ = { read: ['n'] };
const textOf = (lock: Grant | Term) => lock.entry('n')?.text();
const isFree = async (client: Client) => (await client.mutex('m').tryRun(() => undefined)).acquired;
const increment = (client: Client) => (lock: Grant | Term) =>
  client
    .txn()
    .then(put('n', String(Number(textOf(lock) ?? 0) + 1)), lock.releaseOp())
    .commit();

const kinds: Record<string, Run> = {
  mutex: (client, body, options) => client.mutex('m').run(body, options),
  multiLock: (client, body, options) => client.multiLock(['a', 'm']).run(body, options),
  rwLock: async (client, body, options) => {
    const lock = await client.rwLock('m').write(options);
    try {
      return await body(lock);
    } finally {
      await lock.release();
    }
  },
  semaphore: (client, body, options) => client.semaphore('m', { permits: 1 }).run(body, options),
  'client.locks': (client, body, options) => client.locks.request('m', options, body),
  election: (client, body, options) => client.election('m').lead(body, options),
};

describe('the values of a grant', () => {
  it.each(Object.entries(kinds))('include the last write of the previous holder: %s', async (_kind, run) => {
    const { cluster, client, other } = await startWithClients({ members: 3 });
    await cluster.advanceUntil(run(client, increment(client), READ));
    const { sent } = client.stats();
    await cluster.advanceUntil(
      Promise.all([client, other, client, other].map((own) => run(own, increment(own), READ))),
    );
    expect(client.stats().sent - sent).toBe(4);
    expect((await client.kv.get('n'))?.text()).toBe('5');
  });

  it('equal the results of kv.get, and do not follow later writes or changes of the option', async () => {
    const { client } = await startWithClients();
    const binary = Uint8Array.of(0xff, 0);
    await client.kv.put(binary, 'b', { ttl: 60_000 });
    await client.kv.put('ä', '');
    const keys = [binary, 'ä', 'missing', 'ä'];
    const expected = await Promise.all(keys.map((key) => client.kv.get(key)));
    const read = [...keys];
    const acquiring = client.mutex('m').acquire({ read });
    read.length = 0;
    const lock = await acquiring;
    await client.kv.put('missing', 'v');
    expect(keys.map((key) => lock.entry(key))).toEqual(expected);
    expect(() => lock.entry('other')).toThrow('the key "other" is not in the "read" option of this lock');
  });

  it('arrive with the notice after a failover', async () => {
    const { cluster, client, other } = await startWithClients({ members: 3 });
    const held = await other.mutex('m').acquire();
    const waiting = client.mutex('m').acquire(READ);
    await cluster.advance(100);
    await cluster.leader.crash();
    await cluster.advance(4_000);
    const { sent } = client.stats();
    await other.kv.put('n', 'last');
    await held.release();
    expect(textOf(await cluster.advanceUntil(waiting))).toBe('last');
    expect(client.stats().sent).toBe(sent);
  });

  it('arrive with the reply to a retried request', async () => {
    const { cluster, client } = await startWithClients();
    await client.mutex('m').run(increment(client), READ);
    cluster.dropNextReply(client);
    expect(await cluster.advanceUntil(client.mutex('m').run(textOf, READ))).toBe('1');
    expect(client.stats().reconnects).toBe(1);
  });

  it('arrive for 300 shared holders that get the lock in one log entry', async () => {
    const { cluster, client, other } = await startWithClients();
    const held = await other.rwLock('m').write();
    const readers = Array.from({ length: 300 }, () => client.rwLock('m').read(READ));
    await cluster.advance(100);
    await other
      .txn()
      .then(put('n', 'x'.repeat(60_000)), held.releaseOp())
      .commit();
    const locks = await cluster.advanceUntil(Promise.all(readers));
    expect(new Set(locks.map((lock) => textOf(lock)?.length))).toEqual(new Set([60_000]));
  });
});

describe('a client that gets no values from its member', () => {
  it('reads entries above 64 KiB itself', async () => {
    const { client } = await startWithClients();
    await client.mutex('m').run(() => undefined);
    for (const excess of [0, 1]) {
      const value = 'x'.repeat(65_536 - 'app/n'.length + excess);
      await client.kv.put('n', value);
      const { sent } = client.stats();
      expect(await client.mutex('m').run(textOf, READ)).toBe(value);
      expect(client.stats().sent - sent).toBe(2 + excess);
    }
  });

  it('reads 128 keys after a long poll', async () => {
    const cluster = new SdkCluster(1);
    onTestFinished(() => cluster.nodes.stopAll());
    await cluster.startAll();
    cluster.nodes.member(1n).grants.subscribe = (_request, _caller, onEnd) => {
      onEnd('dropped');
      return () => undefined;
    };
    const client = await cluster.connect();
    const read = ['n', ...Array.from({ length: 127 }, (_, at) => `k${at}`)];
    await cluster.run(Promise.all([1, 2, 3].map(() => client.mutex('m').run(increment(client), { read }))));
    expect((await cluster.run(client.kv.get('n')))?.text()).toBe('3');
  });

  it('reads more keys than a transaction of the member may have', async () => {
    const server = await startServer(createConfig({ 'data-dir': ':memory:', 'max-txn-ops': 2, ...ANY_PORTS }));
    const client = await connect(server);
    onTestFinished(() => client.close().then(() => server.stop()));
    const tooLarge = client.txn().then(put('a', ''), put('b', ''), put('n', ''));
    await expect(tooLarge.commit()).rejects.toThrow(/TOO_MANY_OPS/);
    await client.kv.put('n', 'x'.repeat(70_000));
    expect(await client.mutex('m').run(textOf, { read: ['a', 'b', 'n'] })).toHaveLength(70_000);
  });

  it('rejects with PERMISSION_DENIED without read permission, and releases the lock', async () => {
    const cluster = await startCluster();
    const { users, roles, auth } = (await cluster.connect('setup')).admin;
    await roles.add('app');
    for (const name of ['root', 'app']) {
      await cluster.advanceUntil(users.add(name, name));
      await users.grantRole(name, name);
    }
    await roles.grantPermission('app', 'write', { prefix: 'mutex/' });
    await roles.grantPermission('app', 'read', 'n');
    await auth.enable();
    const logIn = (user: string) => cluster.connect(user, { auth: { user, password: user } });
    const [root, app] = [await logIn('root'), await logIn('app')];
    await root.kv.put('n', 'v');
    const denied = { code: 'PERMISSION_DENIED', outcome: 'notApplied' };
    expect(await app.mutex('m').run(textOf, READ)).toBe('v');
    expect(await errorOf(cluster, app.mutex('m').run(textOf, { read: ['n', 'secret'] }))).toMatchObject(denied);

    const held = await cluster.advanceUntil(root.mutex('m').acquire());
    const waiting = app
      .mutex('m')
      .run(textOf, READ)
      .catch((error: unknown) => error);
    await cluster.advance(100);
    await root.admin.roles.revokePermission('app', 'n');
    await held.release();
    expect(await cluster.advanceUntil(waiting)).toMatchObject(denied);
    await cluster.advance(100);
    expect(await isFree(root)).toBe(true);
    const stealing = app.locks.request('m', { ...READ, steal: true }, textOf);
    expect(await errorOf(cluster, stealing)).toMatchObject({ ...denied, outcome: 'unknown' });
  });
});

describe('a cached lock', () => {
  it('reads its keys again for each use', async () => {
    const { client, other } = await startWithClients();
    const mutex = client.mutex('m', { keepFor: 5_000 });
    const attempt = await mutex.run((lock) => lock.attempt);
    await mutex.run(increment(client), READ);
    expect(await mutex.run(textOf, READ)).toBe('1');
    await other.kv.put('n', 'without the lock');
    expect(await mutex.run((lock) => [textOf(lock), lock.attempt], READ)).toEqual(['without the lock', attempt]);
    await expect(mutex.run(textOf)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  it('keeps its timeout in an outage, and otherwise waits through the outage', async () => {
    const { cluster, client, other } = await startWithClients();
    const [timed, patient] = [client.mutex('a', { keepFor: 60_000 }), client.mutex('m', { keepFor: 60_000 })];
    for (const mutex of [timed, patient]) await mutex.run(textOf, READ);
    const heal = cluster.isolate(client);
    const waiting = patient.run(textOf, READ);
    const { now } = cluster;
    expect(await errorOf(cluster, timed.run(textOf, { ...READ, timeout: 1_000 }))).toMatchObject({
      code: 'DEADLINE_EXCEEDED',
    });
    expect(cluster.now - now).toBeLessThan(1_100);
    await cluster.advanceUntil(other.mutex('m').run(increment(other), READ));
    heal();
    expect(await cluster.advanceUntil(waiting)).toBe('1');
  });
});

it.each([
  ['n', 'read must be an array of keys'],
  [[{ prefix: 'n' }], 'key must be a string or a Uint8Array'],
  [[''], 'EMPTY_KEY'],
  [Array.from({ length: 129 }, String), 'read has 129 keys, at most 128'],
])('an invalid read option sends no request (%#)', async (read, message) => {
  const { client } = await startWithClients();
  const { sent } = client.stats();
  await expect(client.mutex('m').acquire({ read: read as string[] })).rejects.toThrow(message);
  expect(client.stats().sent).toBe(sent);
});
