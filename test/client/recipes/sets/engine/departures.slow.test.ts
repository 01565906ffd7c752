import { LeaseDefinition } from '../../../../../proto/gen/etcd/lease.ts';
import { describe, expect, it } from 'vitest';
import type { Client } from '../../../../../client/client.ts';
import { aborted, startWithClients } from '../../../fixture.ts';

const TTL_MS = 40_000;
const RECONNECT_MS = 9_000;

async function start(rebalanceDelay = 0) {
  const { cluster, client, other } = await startWithClients();
  const operator = await cluster.connect('operator', { namespace: 'app/' });
  const running = new Set<object>();
  const join = async (...clients: Client[]) => {
    for (const own of clients) {
      void own.partitions('work', { count: 4, rebalanceDelay }).run(
        async (partition) => {
          running.add(partition);
          await aborted(partition.signal);
          running.delete(partition);
        },
        { ttl: TTL_MS },
      );
    }
    await cluster.advance(1_000);
  };
  const loseLeases = async () => {
    const heals = { healClient: cluster.isolate(client), healOther: cluster.isolate(other) };
    await cluster.advance(TTL_MS + 10_000);
    return heals;
  };
  return { cluster, client, other, operator, running, join, loseLeases };
}

describe('a partition worker that closes after an outage', () => {
  it.each([0, RECONNECT_MS])('leaves no key, lease or reservation, %i ms after its network is back', async (ms) => {
    const { cluster, client, other, operator, running, join, loseLeases } = await start();
    await join(client, other);
    (await loseLeases()).healOther();
    await cluster.advance(ms);
    await cluster.advanceUntil(other.close());
    expect(await operator.kv.count({ prefix: 'partitions/' })).toBe(0);
    expect((await operator.admin.rpc.read(LeaseDefinition, 'leaseLeases', {})).response.leases).toEqual([]);
    cluster.heal();
    await cluster.advance(RECONNECT_MS);
    expect(running.size).toBe(4);
  });

  it('ends the wait of a worker that has already returned', async () => {
    const { cluster, client, other, running, join, loseLeases } = await start();
    await join(client, other);
    (await loseLeases()).healClient();
    await cluster.advance(RECONNECT_MS);
    expect(running.size).toBe(2);
    cluster.heal();
    await cluster.advanceUntil(other.close());
    await cluster.advance(100);
    expect(running.size).toBe(4);
  });

  it.each([
    ['before', 4],
    ['after', 2],
  ])('costs at most a TTL if the history is compacted %s the outage', async (when, runningEarly) => {
    const { cluster, client, other, operator, running, join, loseLeases } = await start();
    const compact = async () => operator.kv.compact((await operator.kv.put('unrelated', '')).revision);
    await join(client, other);
    if (when === 'before') await compact().then(compact);
    (await loseLeases()).healOther();
    await cluster.advanceUntil(other.close());
    if (when === 'after') await compact();
    cluster.heal();
    await cluster.advance(RECONNECT_MS);
    expect(running.size).toBe(runningEarly);
    await cluster.advance(TTL_MS);
    expect(running.size).toBe(4);
  });

  it('leaves its partitions to its replacement, with a rebalanceDelay', async () => {
    const { cluster, client, other, operator, running, join, loseLeases } = await start(5_000);
    await join(client, other);
    await cluster.advance(20_000);
    await loseLeases();
    cluster.heal();
    await cluster.advanceUntil(other.close());
    await cluster.advance(RECONNECT_MS);
    expect(running.size).toBe(2);
    await join(operator);
    expect(running.size).toBe(4);
  });

  it('does not end the reservation of a later owner, however long the history is', async () => {
    const { cluster, client, other, operator, running, join, loseLeases } = await start();
    await join(client, other);
    const { healClient, healOther } = await loseLeases();
    healOther();
    await cluster.advanceUntil(other.close());
    for (let write = 0; write < 8; write += 1) await operator.kv.put('partitions/work/filler', 'x'.repeat(500_000));
    await operator.kv.delete('partitions/work/filler');
    await join(operator);
    cluster.isolate(operator);
    await cluster.advance(TTL_MS + 10_000);
    healClient();
    await cluster.advance(RECONNECT_MS);
    expect(running.size).toBe(2);
  });

  it.each([0, RECONNECT_MS])('does not give up the partitions of its successor, %i ms after its return', async (ms) => {
    const { cluster, client, other, operator, running, join, loseLeases } = await start();
    const first = await cluster.connect('first', { namespace: 'app/' });
    await join(first, client);
    const healFirst = cluster.isolate(first);
    await cluster.advance(TTL_MS + 10_000);
    // `client` must see both joins at once, so that it hands over only the two partitions that `first` had. Any other free
    // partition would keep the reservation by itself.
    const showJoins = cluster.isolate(client);
    await join(other, operator);
    showJoins();
    await cluster.advance(RECONNECT_MS);
    cluster.isolate(operator);
    const { healClient } = await loseLeases();
    healClient();
    await cluster.advance(RECONNECT_MS);
    expect(running.size).toBe(2);
    healFirst();
    await cluster.advance(ms);
    await cluster.advanceUntil(first.close());
    await cluster.advance(RECONNECT_MS);
    expect(running.size).toBe(2);
  });
});
