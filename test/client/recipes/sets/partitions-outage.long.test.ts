import { describe, expect, it } from 'vitest';
import { aborted, startWithClients } from '../../fixture.ts';
import { countCommands } from '../../fixture-internals.ts';
import { NAMES, OUTAGES, startFleet } from '../fleet.ts';

describe.each(OUTAGES)('partitions after %s', (kind) => {
  it.each([{}, { rebalanceDelay: 6_000 }, { count: 2 }, { count: 150 }])(
    'start once on their former workers, in any order of return (%j)',
    async (options) => {
      const { cluster, owners, seen, outage, reconnect } = await startFleet(options);
      const before = [...owners];
      for (const [order, gapMs] of [
        ['abcd', 2_000],
        ['dbca', 2_000],
        ['cadb', 0],
      ] as const) {
        seen.starts = 0;
        await outage(kind);
        await reconnect(order, gapMs);
        await cluster.advance(20_000);
        expect([owners, seen.starts]).toEqual([before, owners.length]);
      }
      expect(await countCommands(cluster, 20_000)).toBe(0);
    },
  );

  it.each([0, 6_000])(
    'move only from a worker that stays away for a TTL (rebalanceDelay: %i)',
    async (rebalanceDelay) => {
      const { cluster, owners, seen, outage, reconnect } = await startFleet({ rebalanceDelay });
      const returned = owners.map((name) => (name === 'b' ? '' : name));
      await outage(kind);
      // Each client dials after its own backoff, of up to 8 s.
      await reconnect('dac', 0);
      await cluster.advance(9_000);
      expect(owners).toEqual(returned);
      await cluster.advance(10_000 + rebalanceDelay);
      expect([owners.includes(''), seen.starts]).toEqual([false, owners.length]);
    },
  );

  it('stay in place if a second outage interrupts the return', async () => {
    const { cluster, owners, outage, reconnect } = await startFleet();
    const before = [...owners];
    await outage(kind);
    await reconnect('ab');
    await outage(kind);
    await reconnect('bdca');
    await cluster.advance(20_000);
    expect(owners).toEqual(before);
  });

  it('stay in place if the outage lasts about a TTL', async () => {
    const { cluster, owners, outage, reconnect } = await startFleet();
    const before = [...owners];
    await outage(kind, kind === 'a restart' ? 5_000 : 10_000);
    await reconnect(NAMES);
    await cluster.advance(20_000);
    expect(owners).toEqual(before);
  });
});

describe('a partition after an outage', () => {
  it('goes to the replacement of its worker as soon as the other workers have returned', async () => {
    const { cluster, owners, join, outage, reconnect } = await startFleet({ count: 12 });
    const replaced = owners.map((name) => (name === 'b' ? 'e' : name));
    await outage('a broken path');
    await reconnect('d', 3_000);
    await join('e');
    await reconnect('ac');
    await cluster.advance(1_000);
    expect(owners).toEqual(replaced);
  });

  it('is reserved for only a TTL if its worker closes before its network is back', async () => {
    const { cluster, clients, owners, outage, reconnect } = await startFleet();
    await outage('a broken path');
    await cluster.advanceUntil((clients.get('b') ?? expect.unreachable()).close());
    await reconnect('dac', 0);
    await cluster.advance(9_000);
    expect(owners).toContain('');
    await cluster.advance(10_000);
    expect(new Set(owners)).toEqual(new Set('acd'));
  });

  it.each(['returns', 'hangs'])('waits for its own earlier callback, which %s', async (end) => {
    const { cluster, client } = await startWithClients();
    const step = Promise.withResolvers<void>();
    const starts: number[] = [];
    void client.partitions('work', { count: 2 }).run(({ index, signal }) => {
      starts.push(index);
      return index === 0 ? step.promise : aborted(signal);
    });
    await cluster.advance(100);
    cluster.isolate(client);
    await cluster.advance(60_000);
    await cluster.recover();
    await cluster.advance(20_000);
    expect(starts).toEqual([0, 1, 1]);
    if (end === 'returns') step.resolve();
    await cluster.advance(end === 'returns' ? 10 : 12_000);
    expect(starts).toEqual([0, 1, 1, 0]);
  });
});
