import { describe, expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { aborted, errorOf, never, OUTAGE_MS, startWithClients } from '../../fixture.ts';
import { changeAlarm, countCommands } from '../../fixture-internals.ts';

async function listed(client: Client): Promise<string> {
  const { ready, unavailable } = await client.registry('api').instances();
  return [...ready, ...unavailable].map(({ id, address, state }) => `${id} ${address} ${state}`).join();
}

describe('a service registry', () => {
  it("updates an instance's state on health checks, drain() and close(), and writes nothing when idle", async () => {
    const { cluster, client, other } = await startWithClients();
    let check: (signal: AbortSignal) => unknown = () => false;
    const registration = await client
      .registry('api')
      .register({ id: 'a', address: 'h:1', check: (signal) => check(signal), checkInterval: 1_000 });
    const after = async (next: typeof check): Promise<string> => {
      check = next;
      await cluster.advance(2_100);
      return listed(other);
    };
    expect(await listed(other)).toBe('a h:1 failing');
    expect(await after(() => undefined)).toBe('a h:1 ready');
    expect(await countCommands(cluster, 120_000)).toBe(0);
    expect(await after(() => Promise.reject(new Error('no')))).toBe('a h:1 failing');
    expect(await after(() => true)).toBe('a h:1 ready');
    expect(await after(aborted)).toBe('a h:1 failing');
    expect(await after(() => true)).toBe('a h:1 ready');
    expect(await after(never)).toBe('a h:1 failing');
    await cluster.advanceUntil(registration.drain());
    expect((await other.kv.get('registry/api/a'))?.text()).toContain('draining');
    await cluster.advanceUntil(registration.close());
    expect(await after(never)).toBe('');
  });

  it('serves its last instance list, marked stale, during an outage, and re-registers afterward', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.registry('api').register({ id: 'a', address: 'h:1' });
    const lists: string[] = [];
    void (async () => {
      for await (const { ready, stale } of client.registry('api').watch())
        lists.push(`${ready.length}${stale ? ' stale' : ''}`);
    })();
    await cluster.advance(100);
    cluster.isolate(client);
    await cluster.advance(OUTAGE_MS);
    expect([lists, await listed(other)]).toEqual([['1', '1 stale'], '']);
    expect(await client.registry('api').pick()).toMatchObject({ id: 'a' });
    await cluster.recover();
    await cluster.advance(10_000);
    expect([lists.at(-1), await listed(other)]).toEqual(['1', 'a h:1 ready']);
  });

  it('lets a newer registration replace one with the same ID, and the older one does not overwrite it', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.registry('api').register({ id: 'a', address: 'old:1' });
    const newer = await other.registry('api').register({ id: 'a', address: 'new:1' });
    expect([await countCommands(cluster, 30_000), await listed(other)]).toEqual([0, 'a new:1 ready']);
    await countCommands(cluster, 100, () => newer.close());
    expect(await listed(other)).toBe('a old:1 ready');
  });

  it('lets the newer of two instances with the same ID reclaim that ID after being disconnected', async () => {
    const { cluster, client, other } = await startWithClients();
    await other.registry('api').register({ id: 'a', address: 'old:1' });
    await client.registry('api').register({ id: 'a', address: 'new:1' });
    cluster.isolate(client);
    await cluster.advance(20_000);
    await cluster.recover();
    await cluster.advance(10_000);
    expect(await listed(other)).toBe('a new:1 ready');
  });

  it('registers again after losing its lease during a CORRUPT alarm', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.registry('api').register({ id: 'a', address: 'h:1' });
    await changeAlarm(cluster, 'ACTIVATE', 'CORRUPT');
    cluster.isolate(client);
    await cluster.advance(20_000);
    await cluster.recover();
    await cluster.advance(10_000);
    await changeAlarm(cluster, 'DEACTIVATE', 'CORRUPT');
    await cluster.advance(30_000);
    expect(await listed(other)).toBe('a h:1 ready');
  });

  it('picks instances round robin, or by a key hash that remaps only the keys of a removed instance', async () => {
    const { cluster, client, other } = await startWithClients();
    const registry = other.registry('api');
    expect(await registry.pick()).toBeUndefined();
    const registering = ['a', 'b', 'c', 'd', 'e'].map((id) => client.registry('api').register({ id, address: id }));
    const [first] = await Promise.all(registering);
    await cluster.advance(100);
    const picks = (keys: readonly (string | undefined)[]) =>
      Promise.all(keys.map(async (key) => (await registry.pick(key))?.id));
    expect((await picks(Array(10).fill(undefined))).map(String).sort().join('')).toBe('aabbccddee');
    const keys = Array.from({ length: 2_000 }, (_, at) => `user${at}`);
    const before = await picks(keys);
    for (const id of 'abcde') expect(Math.abs(before.filter((one) => one === id).length - 400)).toBeLessThan(60);
    await cluster.advanceUntil(first?.drain() ?? never());
    await cluster.advance(100);
    const after = await picks(keys);
    expect(before.filter((id, at) => id !== after[at])).toEqual(before.filter((id) => id === 'a'));
    // Clients of different releases must agree.
    expect(before.slice(0, 8).join('')).toBe('bebeeaeb');
  });

  it('writes a CoreDNS record only while the instance is ready', async () => {
    const { cluster } = await startWithClients();
    const client = await cluster.connect('dns', { namespace: '/app' });
    const options = { id: 'a', address: '[::1]:8080', dns: { name: 'API.example.org.' } };
    const registration = await client.registry('api').register(options);
    const record = async () => (await client.kv.get('/skydns/org/example/api/a'))?.text();
    expect(await record()).toBe('{"host":"::1","port":8080,"ttl":5}');
    await cluster.advanceUntil(registration.drain());
    expect(await record()).toBeUndefined();
  });

  it.each([
    [{}, 'address must be'],
    [{ address: 'h:1', id: 'a/b' }, 'without "/"'],
    [{ address: 'h:1', ttl: 0 }, 'ttl must be'],
    [{ address: 'h:1', metadata: [] }, 'metadata must be an object'],
    [{ address: 'h:1', metadata: { text: 'x'.repeat(20_000) } }, 'the limit is 16384'],
    [{ address: 'http://h', dns: { name: 'a.b' } }, 'HOST:PORT'],
    [{ address: 'h:1', dns: { name: 'a/b' } }, 'domain name'],
    [{ id: 'a', address: 'h:1', dns: { name: 'b' } }, 'not "app//skydns/b/a"'],
  ])('rejects invalid options, case %#', async (options, message) => {
    const { cluster, client } = await startWithClients();
    expect(String(await errorOf(cluster, client.registry('api').register(options as never)))).toContain(message);
    expect(await client.kv.count({ prefix: '' })).toBe(0);
  });
});
