import { describe, expect, it } from 'vitest';
import { type Client, type Partition, type PartitionsOptions, put } from '../../../../client/index.ts';
import { sharesOf, sliceOf } from '../../../../client/recipes/sets/engine/shares.ts';
import { aborted, errorOf, never, OUTAGE_MS, startWithClients } from '../../fixture.ts';
import { countCommands } from '../../fixture-internals.ts';

/** Workers that record what they own. */
async function openWorkers(options: PartitionsOptions) {
  const opened = await startWithClients();
  const workers: Set<Partition>[] = [];
  const seen = { starts: 0, overlaps: 0 };
  const join = (client: Client, work = (partition: Partition): Promise<unknown> => aborted(partition.signal)) => {
    const owned = new Set<Partition>();
    const stopping = new AbortController();
    workers.push(owned);
    const run = async (partition: Partition) => {
      seen.starts += 1;
      if (workers.some((others) => [...others].some(({ index }) => index === partition.index))) seen.overlaps += 1;
      owned.add(partition);
      await work(partition).finally(() => owned.delete(partition));
    };
    const running = client.partitions('work', options).run(run, { signal: stopping.signal });
    return { owned, running, stop: () => stopping.abort() };
  };
  const startsIn = async (ms: number): Promise<number> => {
    const before = seen.starts;
    await opened.cluster.advance(ms);
    return seen.starts - before;
  };
  return { ...opened, join, seen, startsIn, shares: () => workers.map(({ size }) => size).sort((a, b) => a - b) };
}

describe('work partitions (shards that client.partitions assigns to workers)', () => {
  it('are split evenly, rebalance with the fewest moves, and cost no Raft log entries while idle', async () => {
    const { cluster, other, join, seen, shares, startsIn } = await openWorkers({ count: 64 });
    const [first] = [1, 2, 3, 4].map(() => join(other));
    await startsIn(1_000);
    expect(shares()).toEqual([16, 16, 16, 16]);
    join(other);
    expect([await startsIn(1_000), shares()]).toEqual([12, [12, 13, 13, 13, 13]]);
    join(other);
    expect([await startsIn(1_000), shares()]).toEqual([10, [10, 10, 11, 11, 11, 11]]);
    const left = first?.owned.size;
    first?.stop();
    expect([await startsIn(1_000), shares()]).toEqual([left, [0, 12, 13, 13, 13, 13]]);
    expect([await countCommands(cluster, 120_000), seen.overlaps]).toEqual([0, 0]);
  });

  it('cost at most 5 Raft log entries each to be spread over 32 workers that start together', {
    tags: 'expensive',
  }, async () => {
    const { cluster, other, join, shares } = await openWorkers({ count: 1_024 });
    const start = () => Array.from({ length: 32 }, () => join(other));
    expect(await countCommands(cluster, 3_000, start)).toBeLessThanOrEqual(5 * 1_024);
    expect(shares()).toEqual(Array(32).fill(32));
  });

  it("move after `stopTimeout` if the old owner hangs, and that owner's later writes are rejected", async () => {
    const { cluster, client, other, join, startsIn, sleep } = await openWorkers({ count: 4, stopTimeout: 5_000 });
    const old = join(client, ({ index, signal }) => (index === 3 ? never() : aborted(signal).then(() => sleep(2_000))));
    await startsIn(100);
    const hung = [...old.owned].find(({ index }) => index === 3) as Partition;
    const next = join(other);
    expect([await startsIn(1_900), await startsIn(3_000)]).toEqual([0, 1]);
    await client.txn().require(hung).then(put('last', '')).commit();
    expect(await startsIn(1_000)).toBe(1);
    expect(() => hung.assertHeld()).toThrow('GRANT_LOST');
    const stale = { '~ownership': true, assertHeld: () => undefined, guards: hung.guards } as const;
    expect(await errorOf(cluster, client.txn().require(stale).then(put('late', '')).commit())).toMatchObject({
      code: 'FENCED',
    });
    expect([...next.owned].every(({ token }) => token > hung.token)).toBe(true);
  });

  it.each([true, false])(
    'move only once in a rolling deploy with `rebalanceDelay` (new worker starts before the old one stops: %s)',
    async (isSurge) => {
      const { other, join, shares, startsIn } = await openWorkers({ count: 64, rebalanceDelay: 10_000 });
      const workers = [1, 2, 3, 4, 5].map(() => join(other));
      await startsIn(30_000);
      for (const { owned, stop } of workers) {
        const { size } = owned;
        const [first, second] = isSurge ? [() => join(other), stop] : [stop, () => join(other)];
        first();
        expect(await startsIn(5_000)).toBe(0);
        second();
        expect(await startsIn(3_000)).toBe(size);
      }
      expect([await startsIn(30_000), shares().slice(5)]).toEqual([0, [12, 13, 13, 13, 13]]);
    },
  );

  it.each([
    { count: 64, size: 8, steps: '++--++--++--++--' },
    { count: 4, size: 4, steps: '+-+-+-+-' },
    { count: 4, size: 2, steps: '++--' },
    { count: 3, size: 5, steps: '--++--++-+' },
    // These deploys have extra workers for longer than the delay, or alternate between extra and missing workers.
    { count: 31, size: 6, steps: '++-+-+-+-+--' },
    { count: 64, size: 8, steps: '--++++----++++--' },
  ])('all have an owner whenever no worker is missing ($count over $size, deploy $steps)', async (deploy) => {
    const { count, size, steps } = deploy;
    const { cluster, other, join, seen, shares, startsIn } = await openWorkers({ count, rebalanceDelay: 10_000 });
    const workers = Array.from({ length: size }, () => join(other));
    await startsIn(25_000);
    for (const step of steps) {
      if (step === '+') workers.push(join(other));
      else workers.shift()?.stop();
      await startsIn(300);
      if (workers.length >= Math.min(size, count)) expect(shares().reduce((a, b) => a + b)).toBe(count);
      await startsIn(2_700);
    }
    await startsIn(25_000);
    expect(shares().at(-size)).toBe(Math.floor(count / size));
    expect([await countCommands(cluster, 30_000), seen.overlaps]).toEqual([0, 0]);
  });

  it.each([1, 3])(
    'move at once when a surge beside %i workers has lasted longer than `rebalanceDelay`',
    async (size) => {
      const { other, join, shares, startsIn } = await openWorkers({ count: 12, rebalanceDelay: 10_000 });
      const [oldest] = Array.from({ length: size }, () => join(other));
      await startsIn(25_000);
      join(other);
      await startsIn(60_000);
      oldest?.stop();
      await startsIn(300);
      expect(shares().reduce((a, b) => a + b)).toBe(12);
    },
  );

  it('return to a restarting worker after a scale-up, and move after `rebalanceDelay` if it stays away', async () => {
    const { other, join, shares, startsIn } = await openWorkers({ count: 7, rebalanceDelay: 10_000 });
    const indexesOf = (owned: Set<Partition>) => new Set([...owned].map(({ index }) => index));
    const first = join(other);
    await startsIn(15_000);
    for (let added = 0; added < 4; added += 1) join(other);
    await startsIn(605_000);
    const before = indexesOf(first.owned);
    first.stop();
    expect(await startsIn(9_000)).toBe(0);
    const restarted = join(other);
    expect([await startsIn(300), indexesOf(restarted.owned)]).toEqual([2, before]);
    restarted.stop();
    expect([await startsIn(9_900), await startsIn(400), shares()]).toEqual([0, 2, [0, 0, 1, 2, 2, 2]]);
  });

  it('go at once to the replacements of workers without `rebalanceDelay`, which store no expected number', async () => {
    const { client, other, join, shares, startsIn } = await openWorkers({ count: 4, rebalanceDelay: 10_000 });
    const joinWithoutDelay = async (indexes: readonly number[]) => {
      const lease = await client.lease.grant({ ttl: 10_000 });
      await client.kv.put(`partitions/work/workers/${lease.id}`, '{"count":4}', { lease });
      for (const index of indexes) await client.kv.put(`partitions/work/owners/${index}`, '', { lease });
      return lease;
    };
    const leases = [await joinWithoutDelay([0, 1]), await joinWithoutDelay([2, 3])];
    for (const one of [client, other]) join(one);
    await startsIn(1_000);
    for (const lease of leases) {
      await lease.revoke();
      await startsIn(300);
    }
    expect(shares()).toEqual([2, 2]);
  });

  it('stop on a disconnected worker before they are reassigned, and rebalance when it returns', async () => {
    const { cluster, client, other, join, seen, shares, startsIn } = await openWorkers({ count: 4 });
    for (const one of [client, other]) join(one);
    await startsIn(100);
    cluster.isolate(client);
    await startsIn(OUTAGE_MS);
    expect(shares()).toEqual([0, 4]);
    await cluster.recover();
    await startsIn(10_000);
    expect([shares(), seen.overlaps]).toEqual([[2, 2], 0]);
  });

  it('have their callback restarted if it throws, or if the key that records their owner is deleted', async () => {
    const { client, join, startsIn } = await openWorkers({ count: 1 });
    let calls = 0;
    join(client, ({ signal }) => ((calls += 1) < 3 ? Promise.reject(new Error('no')) : aborted(signal)));
    // The backoffs are 1 to 1.5 s, and 2 to 3 s.
    expect([await startsIn(990), await startsIn(2_000), await startsIn(12_000)]).toEqual([1, 1, 1]);
    await client.kv.delete('partitions/work/owners/0');
    expect(await startsIn(1_000)).toBe(1);
  });

  it('abort the signals of a failed run, and give its retry new signals under the same token', async () => {
    const { client, join, startsIn } = await openWorkers({ count: 1 });
    const runs: Partition[] = [];
    join(client, (partition) => (runs.push(partition) === 1 ? Promise.reject(new Error('no')) : never()));
    const abortedSignals = () => runs.map(({ signal, stopSignal }) => [signal.aborted, stopSignal.aborted]);
    await startsIn(500);
    expect(abortedSignals()).toEqual([[true, true]]);
    await startsIn(1_500);
    expect(abortedSignals()[1]).toEqual([false, false]);
    const [failed, retry] = runs as [Partition, Partition];
    expect([retry.index, retry.token]).toEqual([0, failed.token]);
    expect(() => failed.assertHeld()).toThrow('GRANT_LOST');
    retry.assertHeld();
  });

  it('stay in place when a worker with a different partition count is rejected', async () => {
    const { cluster, client, other, join, startsIn } = await openWorkers({ count: 4 });
    join(client);
    await startsIn(100);
    const error = await errorOf(cluster, other.partitions('work', { count: 5 }).run(never));
    expect(error).toMatchObject({ detail: 'count is 5, but the running workers of "work" use 4' });
    expect(await startsIn(1_000)).toBe(0);
    expect(() => client.partitions('work', { count: 0 })).toThrow('from 1 to 4096, not 0');
  });
});

it('the plan assigns each unowned work partition to exactly one worker, even if workers outnumber them', () => {
  const workers = ['a', 'b', 'c', 'd', 'e'];
  const seats = new Map(workers.map((id) => [id, { owned: Number(id === 'd') }]));
  const claims = (count: number) =>
    workers.map((self) => {
      const { start, length } = sliceOf(self, seats, sharesOf(seats, count));
      return [0, 2, 3, 4, 5, 6].slice(start, start + length);
    });
  expect(claims(3)).toEqual([[0], [2], [], [], []]);
  expect(claims(7)).toEqual([[0, 2], [3, 4], [5], [], [6]]);
});
