import { describe, expect, it } from 'vitest';
import { servicePrefix } from '../../../../common/recipes/registry.ts';
import { registerResolver } from '../../../../client/index.ts';
import { NAMES, OUTAGES, startFleet } from '../fleet.ts';

describe('a caller that returns from an outage before the instances', () => {
  it.each(OUTAGES)('keeps all of them after %s', async (kind) => {
    const { cluster, caller, lists, outage, reconnect } = await startFleet();
    await outage(kind);
    await reconnect(['caller'], 3_000);
    expect(await caller.registry('api').pick('key')).toBeDefined();
    await reconnect(NAMES, 1_000);
    await cluster.advance(2_000);
    expect([new Set(lists), lists.at(-1)]).toEqual([new Set(['abcd', 'abcd stale']), 'abcd']);
  });

  it('keeps those that expire just after its return', async () => {
    const { lists, outage, reconnect } = await startFleet();
    await outage('a broken path', 6_000);
    await reconnect(['caller'], 7_000);
    expect(lists.at(-1)).toBe('abcd stale');
    expect(lists).not.toContain('');
  });

  it('keeps them if their expiry was compacted', async () => {
    const { cluster, lists, outage, reconnect } = await startFleet();
    await outage('a broken path');
    const operator = await cluster.connect('operator');
    await operator.kv.compact((await operator.kv.put('key', '')).revision);
    await reconnect(['caller'], 5_000);
    expect(new Set(lists)).toEqual(new Set(['abcd', 'abcd stale']));
    expect(lists.at(-1)).toBe('abcd stale');
  });

  it.each([10_000, 25_000])('drops a missing one after its TTL of %i ms', async (ttl) => {
    const { cluster, lists, outage, reconnect } = await startFleet({ ttl });
    await outage('a broken path');
    await reconnect(['caller', 'a', 'b', 'c'], 0);
    await cluster.advance(ttl - 1_000);
    expect(lists.at(-1)).toBe('abcd stale');
    await cluster.advance(4_000);
    expect(lists.at(-1)).toBe('abc');
  });

  it('keeps them through a second outage', async () => {
    const { lists, outage, reconnect } = await startFleet();
    for (let round = 0; round < 2; round += 1) {
      await outage('a broken path');
      await reconnect(['caller'], 4_000);
      expect(lists.at(-1)).toBe('abcd stale');
    }
  });

  it('drops at once those that drain or close, before or after the outage', async () => {
    const { cluster, caller, lists, registrations, outage, reconnect } = await startFleet();
    const [a, b, c] = registrations;
    const heal = cluster.isolate('caller');
    await cluster.advanceUntil(Promise.all([a?.drain(), b?.close()]));
    await outage('a broken path');
    heal();
    await reconnect(['caller', 'c'], 500);
    // Until an instance has registered again, it has no key whose deletion could inform the caller.
    while ((await cluster.advanceUntil(caller.kv.count({ prefix: servicePrefix('api') }, { timeout: 20_000 }))) === 0)
      await cluster.advance(500);
    await cluster.advance(1_000);
    expect(lists.at(-1)).toBe('cd stale');
    await cluster.advanceUntil(Promise.resolve(c?.close()));
    await cluster.advance(50);
    expect(lists.at(-1)).toBe('d stale');
  });

  it('drops a dead one at once if another has kept its lease', async () => {
    const { cluster, lists } = await startFleet();
    cluster.isolate('caller');
    cluster.kill('a');
    await cluster.advance(30_000);
    await cluster.recover();
    await cluster.advance(600);
    expect(lists.at(-1)).toBe('bcd');
  });

  it.each([2_000, 20_000])('drops a dead one whose replacement has registered %i ms later', async (ms) => {
    const { cluster, lists, join } = await startFleet({ names: ['a'] });
    cluster.isolate('caller');
    cluster.kill('a');
    await cluster.advance(ms);
    await join('e');
    await cluster.advance(30_000 - ms);
    await cluster.recover();
    await cluster.advance(600);
    expect(lists.at(-1)).toBe('e');
  });

  it('keeps them beside fewer new instances', async () => {
    const { lists, join, outage, reconnect } = await startFleet();
    await outage('a broken path');
    await join('e');
    await reconnect(['caller'], 5_000);
    expect(lists.at(-1)).toBe('abcde stale');
  });

  it('gives gRPC all their addresses', async () => {
    const { caller, outage, reconnect } = await startFleet();
    const sizes = new Set<number | undefined>();
    const listener = ({ value }: { readonly value?: readonly unknown[] }) => sizes.add(value?.length);
    const experimental = {
      statusOrFromValue: undefined,
      registerResolver(_: string, Resolver: new (...args: unknown[]) => { updateResolution(): void }) {
        new Resolver({ path: 'api' }, listener, {}).updateResolution();
      },
    };
    registerResolver({ experimental, Metadata: Map }, caller);
    await outage('a broken path');
    await reconnect(['caller', ...NAMES]);
    expect([...sizes]).toEqual([4]);
  });
});
