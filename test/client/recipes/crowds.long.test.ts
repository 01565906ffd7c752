/** Many callers of one lock or key. */
import { describe, expect, it, vi } from 'vitest';
import { LoadControl } from '../../../client/core/load-control.ts';
import type { Client, QuorateError } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { Bottleneck } from '../bottleneck.ts';
import { advanceExactly, countCommands, leaderOf } from '../fixture-internals.ts';
import { startCluster, startWithClients } from '../fixture.ts';
import { noop, numberSchema } from './contract/row.ts';

const timeout = 500;
type Hold = (client: Client, body: () => Promise<void>, call: number) => Promise<unknown>;
const HOLDS: Record<string, Hold> = {
  lock: (client, body) => client.locks.request('x', { timeout }, body),
  'shared lock': (client, body, call) =>
    client.locks.request('x', { timeout, mode: call % 2 ? 'shared' : 'exclusive' }, body),
  semaphore: (client, body) => client.semaphore('x', { permits: 2 }).run(body, { timeout }),
  multiLock: (client, body, call) => client.multiLock(['x', `${call}`]).run(body, { timeout }),
};

/** Starts four clients with a round trip of 20 ms. */
async function start() {
  const { cluster, sleep, other } = await startWithClients();
  const link = new Bottleneck(cluster, 1_000_000);
  const clients: Client[] = [];
  for (const name of 'abcd') clients.push(await link.connect(name, { namespace: 'app/' }));
  link.latencyMs = 20;
  return { cluster, sleep, other, link, clientOf: (call: number) => clients[call % clients.length] as Client };
}

describe('a popular lock', () => {
  it.each(Object.entries(HOLDS))(
    'stays busy as a %s, and rejects the other calls at their deadlines',
    async (kind, hold) => {
      const { cluster, sleep, clientOf } = await start();
      const started: number[] = [];
      const failures = new Set<string>();
      for (let call = 0; call < 700; call += 1) {
        const deadline = cluster.now + timeout;
        hold(clientOf(call), () => (started.push(cluster.now), sleep(10)), call).catch((error: QuorateError) =>
          failures.add([error.outcome, error.timeoutReason, Math.abs(cluster.now - deadline) < 5].join()),
        );
        await advanceExactly(cluster, 3);
      }
      // A turn takes about 33 ms.
      expect(started.filter((at) => at > cluster.now - 1_500).length).toBeGreaterThan(kind === 'semaphore' ? 75 : 40);
      await cluster.advance(1_000);
      expect([...failures]).toEqual(['notApplied,held,true']);
      expect(await cluster.advanceUntil(clientOf(0).locks.query())).toMatchObject({ held: [], pending: [] });
    },
  );

  it('receives few surplus calls, but all calls with a longer timeout or a higher priority, and all after the peak', async () => {
    const { cluster, sleep, clientOf } = await start();
    const client = clientOf(0);
    const run = (options: object) => client.mutex('x').run(() => sleep(10), options);
    const spared: Promise<unknown>[] = [];
    for (let call = 1; call <= 700; call += 1) {
      run({ timeout }).catch(noop);
      if (call % 100 === 0) spared.push(run({ timeout: 2_000 }), run({ timeout, priority: 1 }));
      await advanceExactly(cluster, 4);
    }
    await cluster.advance(timeout);
    await cluster.advanceUntil(Promise.all([...spared, ...Array.from({ length: 12 }, () => run({ timeout }))]));
    expect(client.stats().dropped).toBeGreaterThan(350);
  });

  it.each([1, 5])('receives all calls during and after %i long holds', async (holds) => {
    const { cluster, sleep, other, link, clientOf } = await start();
    link.latencyMs = 0;
    for (let hold = 0; hold < holds; hold += 1) void other.locks.request('x', () => sleep(1_500 / holds));
    for (let call = 0; call < 250; call += 1) {
      clientOf(0).locks.request('x', { timeout }, noop).catch(noop);
      await advanceExactly(cluster, 10);
    }
    expect(clientOf(0).stats().dropped).toBe(0);
  });

  it.each(['from the start', 'after a peak', 'beside calls with a short timeout'])(
    'serves all waiters whose turn comes just in time, %s',
    async (when) => {
      const { cluster, sleep, client } = await startWithClients();
      const run = (ms: number) => client.locks.request('x', { timeout: ms }, () => sleep(20));
      const startedAt = cluster.now;
      const waits: number[] = [];
      const failedAt: number[] = [];
      const work = async (_: unknown, index: number) => {
        await sleep(index * 30);
        while (cluster.now < startedAt + 6_000) {
          const calledAt = cluster.now;
          await run(timeout).catch(() => failedAt.push(cluster.now - startedAt));
          waits.push(cluster.now - calledAt);
        }
      };
      const workers = Promise.all(Array.from({ length: 20 }, work));
      await advanceExactly(cluster, 1_000);
      const isPeak = when === 'after a peak';
      for (let call = 0; call < 50 && when !== 'from the start'; call += 1) {
        run(isPeak ? timeout : 100).catch(noop);
        await advanceExactly(cluster, 10);
      }
      await cluster.advanceUntil(workers);
      expect(failedAt.filter((at) => !isPeak || at > 4_000)).toEqual([]);
      expect(waits.at(-1)).toBeGreaterThan(440);
    },
  );

  it('stays busy if each waiter times out while its grant is on the way', async () => {
    const { cluster, sleep, clientOf } = await start();
    const started: number[] = [];
    for (let call = 0; call < 400; call += 1) {
      clientOf(call)
        .locks.request('x', { timeout }, () => (started.push(cluster.now), sleep(10)))
        .catch(noop);
      await advanceExactly(cluster, 15);
    }
    expect(started.filter((at) => at > cluster.now - 3_000).length).toBeGreaterThan(80);
  });

  it('lets the waiters of a short queue keep their whole timeout', async () => {
    const { cluster, sleep, other, clientOf } = await start();
    void other.mutex('x').run(() => sleep(480));
    const calls = Array.from({ length: 8 }, (_, call) =>
      clientOf(call).locks.request('x', { timeout, mode: 'shared' }, noop),
    );
    expect(await cluster.advanceUntil(Promise.all(calls))).toHaveLength(8);
  });

  it.each(['a burst for a semaphore', 'a stream of readers'])('lets %s keep its whole timeout', async (kind) => {
    const { cluster, sleep, other, clientOf } = await start();
    const isBurst = kind.includes('burst');
    const hold = (client: Client, mode: 'shared' | 'exclusive', body: () => unknown) =>
      isBurst
        ? client.semaphore('x', { permits: 15 }).run(body, { timeout, weight: mode === 'shared' ? 1 : 15 })
        : client.locks.request('x', { timeout, mode }, body);
    const calls = [hold(other, 'exclusive', () => sleep(410))];
    for (let call = 0; call < 45; call += 1) {
      calls.push(hold(clientOf(call), 'shared', noop));
      if (!isBurst && call > 30) await advanceExactly(cluster, 10);
    }
    expect(await cluster.advanceUntil(Promise.all(calls))).toHaveLength(46);
  });

  it('warns once if its waiters time out through a signal', async () => {
    const cluster = await startCluster();
    const warnings: string[] = [];
    const client = await cluster.connect('a', { logger: { ...silentLogger, warn: (text) => warnings.push(text) } });
    await client.mutex('x').acquire();
    const late = new AbortController();
    for (let call = 0; call < 20; call += 1) client.locks.request('x', { signal: late.signal }, noop).catch(noop);
    await cluster.advance(100);
    late.abort(new DOMException('', 'TimeoutError'));
    await cluster.advance(100);
    expect(warnings).toEqual([expect.stringMatching(/"mutex\/x".*"timeout"/)]);
  });
});

it('once passes the turn on after a failure, and then gives all waiters the result together', async () => {
  const { cluster, sleep, clientOf } = await start();
  const ends: number[] = [];
  const run = () =>
    sleep(200).then(() => (ends.push(cluster.now) === 1 ? Promise.reject(new Error('first')) : 'result'));
  const calls = Array.from({ length: 200 }, (_, call) => clientOf(call).once('x', run).catch(String));
  const results = await cluster.advanceUntil(Promise.all(calls));
  expect([results.filter((one) => one !== 'result'), ends.length]).toEqual([['Error: first'], 2]);
  expect(cluster.now - (ends[1] ?? 0)).toBeLessThan(400);
  expect(clientOf(0).stats().watches).toBe(0);
});

it('once has removed its request from a long queue when it returns the result of another call', async () => {
  const { cluster, sleep, other, link, clientOf } = await start();
  for (let call = 0; call < 20; call += 1) void other.once('x', () => sleep(500));
  await advanceExactly(cluster, 50);
  link.latencyMs = 100;
  const { grants } = leaderOf(cluster).node.machine;
  const remaining = clientOf(0)
    .once('x', noop)
    .then(() => grants.size);
  expect(await cluster.advanceUntil(remaining)).toBe(0);
});

it('a transaction that keeps conflicting passes its turn on', async () => {
  const { cluster, client, other, sleep } = await startWithClients();
  let isContended = true;
  const running = client.transact(
    async (tx) => {
      await tx.get('k');
      if (isContended) await other.kv.put('k', 'other');
      await sleep(150);
      tx.put('k', 'last');
    },
    { timeout: 45_000 },
  );
  for (let call = 0; call < 10; call += 1) {
    await advanceExactly(cluster, 300);
    await cluster.advanceUntil(client.kv.update('k', () => 'updated', { timeout: 200 }));
  }
  isContended = false;
  await cluster.advanceUntil(running);
});

it('the transactions of a client take turns on the key that has conflicted, also with nested updates', async () => {
  const { cluster, client } = await startWithClients();
  const increment = (_: unknown, call: number) =>
    client.transact(async (tx) => {
      await tx.get(`own/${call}`);
      if (call === 100) await client.kv.update('total', () => undefined);
      tx.put('total', String(Number((await tx.get('total'))?.text() ?? 0) + 1));
    });
  expect(await countCommands(cluster, 0, () => Promise.all(Array.from({ length: 200 }, increment)))).toBeLessThan(410);
  expect((await client.kv.get('total'))?.text()).toBe('200');
});

it('transactions do not take turns on a key that they only read', async () => {
  const { cluster, client, other, sleep } = await startWithClients();
  const calls = Array.from({ length: 100 }, (_, call) =>
    client.transact((tx) =>
      tx
        .get('rate')
        .then(() => sleep(100))
        .then(() => tx.put(`own/${call}`, '')),
    ),
  );
  await advanceExactly(cluster, 50);
  await other.kv.put('rate', '2');
  expect(await cluster.advanceUntil(Promise.all(calls), { timeLimit: 500 })).toHaveLength(100);
});

it('a transaction that waits for an update of its key passes its turn on', async () => {
  const { cluster, client, other, sleep } = await startWithClients();
  const updated = sleep(200).then(() => client.kv.update('k', () => 'updated'));
  const running = client.transact(async (tx) => {
    const entry = await tx.get('k');
    await (entry === null ? other.kv.put('k', 'first') : updated);
    tx.put('k', 'last');
    return entry?.text();
  });
  expect(await cluster.advanceUntil(running, { timeLimit: 1_000 })).toBe('updated');
});

it('a short client timeout does not cut off the requests of a call with its own timeout', async () => {
  const { cluster, link } = await start();
  const client = await link.connect('short', { timeout: 100 });
  link.latencyMs = 120;
  const own = { timeout: 2_000 };
  const calls = [
    client.locks.request('x', own, noop),
    client.barrier('x').enter({ count: 1, ...own }),
    client.mirror('x/', { value: numberSchema, ...own }),
    client.registry('x').register({ address: 'a:1', ...own }),
    client.kv.put('x', '', { ttl: 60_000, ...own }),
    client.ids('x').next(own),
  ];
  expect(await cluster.advanceUntil(Promise.all(calls))).toHaveLength(calls.length);
});

it.each(['leader', 'follower'])(
  'serializable reads work beside failing writes while only the %s runs',
  async (role) => {
    const { cluster, client } = await startWithClients({ members: 3 });
    await client.kv.put('flag', 'on');
    await cluster.advance(500);
    const survivor = cluster.members.find((member) => (member === cluster.leader) === (role === 'leader'));
    for (const member of cluster.members) if (member !== survivor) await member.crash();
    for (let call = 0; call < 1_100; call += 1) client.kv.put('seen', '').catch(noop);
    for (let call = 0; call < 60; call += 1) {
      // The member needs a moment to notice the loss of the quorum.
      const reading = client.kv.get('flag', { consistency: 'serializable', timeout: call < 2 ? 3_000 : 100 });
      expect((await cluster.advanceUntil(reading))?.text()).toBe('on');
      await advanceExactly(cluster, 500);
    }
  },
);

it.each(['return', 'throw'])('transactions that %s without writing the conflicting key take no turns', async (end) => {
  const { cluster, client, sleep } = await startWithClients();
  const book = () =>
    client.transact(async (tx) => {
      const seat = await tx.get('seat');
      await sleep(100);
      if (seat === null) tx.put('seat', 'taken');
      else if (end === 'throw') throw new Error('sold out');
    });
  const results = await cluster.advanceUntil(Promise.allSettled(Array.from({ length: 60 }, book)), {
    timeLimit: 1_000,
  });
  expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(end === 'throw' ? 1 : 60);
});

it('a client that drops writes still revokes its leases when it closes', async () => {
  const { cluster, client, other } = await startWithClients();
  await client.mutex('x').acquire();
  const drops = vi.spyOn(LoadControl.prototype, 'drops').mockReturnValue(true);
  await cluster.advanceUntil(client.close()).finally(() => drops.mockRestore());
  expect(await other.mutex('x').tryAcquire()).not.toBeNull();
});
