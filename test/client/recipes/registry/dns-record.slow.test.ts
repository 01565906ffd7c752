import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { startServer } from '../../../../server/index.ts';
import { startCluster } from '../../fixture.ts';
import { countCommands } from '../../fixture-internals.ts';

const KEY = '/skydns/org/api/a';
const dns = { name: 'api.org' };

async function open() {
  const cluster = await startCluster();
  const client = await cluster.connect('app');
  const register = (host: string, service = 'api', id = 'a') =>
    client.registry(service).register({ id, address: `${host}:1`, dns });
  /** Returns the hosts of all records, and checks that the instances have stopped writing. */
  const hosts = async (): Promise<string[]> => {
    await cluster.advance(500);
    expect(await countCommands(cluster, 2_000)).toBe(0);
    const { entries } = await client.kv.list({ prefix: '/skydns/' });
    return entries.map((kv) => String(JSON.parse(kv.text()).host)).sort();
  };
  return { cluster, client, register, hosts };
}

describe('the DNS record of a ready instance', () => {
  it.each([
    { service: 'admin', id: 'a', end: 'drain', leaving: 'second' },
    { service: 'admin', id: 'a', end: 'close', leaving: 'first' },
    { service: 'api', id: 'A', end: 'close', leaving: 'second' },
    { service: 'api', id: 'A', end: 'drain', leaving: 'first' },
  ] as const)('survives a key collision with $service/$id and $end of the $leaving instance', async (given) => {
    const { cluster, client, register, hosts } = await open();
    const instances = { first: await register('first'), second: await register('second', given.service, given.id) };
    expect(await hosts()).toEqual(['first', 'second']);
    await cluster.advanceUntil(instances[given.leaving][given.end]());
    const remaining = given.leaving === 'first' ? 'second' : 'first';
    expect(await hosts()).toEqual([remaining]);
    expect((await client.kv.get(KEY))?.text()).toContain(remaining);
  });

  it('is written and removed with a warning if the user may not read it', async () => {
    const server = await startServer({ dataDir: ':memory:' });
    onTestFinished(() => server.stop());
    const logger = { debug() {}, info() {}, warn: vi.fn<(message: string) => void>(), error() {} };
    const logIn = async (user: string) => {
      const client = await connect(server, { auth: { user, password: 'secret' }, logger, timeout: 60_000 });
      onTestFinished(() => client.close());
      return client;
    };
    const { admin, kv } = await logIn('root');
    await admin.roles.add('app');
    await admin.roles.grantPermission('app', 'readwrite', { prefix: 'registry/' });
    await admin.roles.grantPermission('app', 'write', { prefix: '/skydns/' });
    for (const user of ['root', 'app']) {
      await admin.users.add(user, 'secret');
      await admin.users.grantRole(user, user);
    }
    await admin.auth.enable();
    const registration = await (await logIn('app')).registry('api').register({ id: 'a', address: 'h:1', dns });
    expect(await kv.count({ prefix: KEY })).toBe(1);
    expect(logger.warn.mock.calls.join()).toContain('without read permission');
    await registration.drain();
    expect(await kv.count({ prefix: KEY })).toBe(0);
  });

  it('is restored after another client overwrites or deletes its key', async () => {
    const { client, register, hosts } = await open();
    await register('new');
    await client.kv.delete(KEY);
    expect(await hosts()).toEqual(['new']);
    const lease = await client.lease.grant({ ttl: 10_000 });
    await client.kv.put(KEY, '{"host":"old"}', { lease });
    expect(await hosts()).toEqual(['new', 'old']);
    await lease.revoke();
    expect(await hosts()).toEqual(['new']);
  });

  it.each([
    ['the same name', { dns }, ['newer']],
    ['another name', { dns: { name: 'other.org' } }, ['newer']],
    ['a failing check', { dns, check: () => false }, []],
    ['no DNS record', {}, []],
  ])('is absent while a newer registration with %s replaces the instance', async (_, options, expected) => {
    const { cluster, client, register, hosts } = await open();
    await register('older');
    const newer = await client.registry('api').register({ id: 'a', address: 'newer:1', ...options });
    expect(await hosts()).toEqual(expected);
    await cluster.advanceUntil(newer.close());
    expect(await hosts()).toEqual(['older']);
  });
});
