import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import type { Client, Job } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { aborted, errorOf, never, OUTAGE_MS, startWithClients } from '../../fixture.ts';
import { countCommands } from '../../fixture-internals.ts';

const queueOf = (client: Client) => client.queue('jobs', { value: z.number() });
const textQueueOf = (client: Client) => client.queue('jobs', { value: z.string() });
const fail = () => Promise.reject(new Error('no'));
const EMPTY = { ready: 0, delayed: 0, active: 0, dead: 0 };

describe('a queue with several consumers', () => {
  it('rotates jobs while it is quiet, and gives none to a consumer that is stopping', async () => {
    const { cluster, client, other } = await startWithClients();
    const stopping = new AbortController();
    const runs: number[] = [];
    void queueOf(client).process(() => runs.push(0), { concurrency: 4, signal: stopping.signal });
    for (const index of [1, 2]) void queueOf(client).process(() => runs.push(index), { concurrency: 4 });
    for (let value = 0; value < 10; value += 1) {
      await cluster.advance(1_000);
      if (value === 6) stopping.abort();
      await queueOf(other).add(value);
    }
    await cluster.advance(1_000);
    expect([runs.slice(0, 6), runs.slice(6)].map((part) => part.sort((a, b) => a - b).join(''))).toEqual([
      '001122',
      '1122',
    ]);
  });

  it('completes every job although one consumer always throws and the other is busy', {
    tags: 'expensive',
  }, async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    const options = { attempts: 2, backoff: 0 };
    void queueOf(client).process(fail, { ...options, concurrency: 8 });
    void queueOf(other).process(() => sleep(1_000), options);
    await cluster.advance(100);
    for (let value = 0; value < 20; value += 1) await queueOf(other).add(value);
    await cluster.advance(60_000);
    expect(await queueOf(other).stats()).toMatchObject(EMPTY);
  });

  it('retries a job that has failed on every consumer on another consumer than the last', async () => {
    const { cluster, client } = await startWithClients();
    const runs: number[] = [];
    for (const index of [0, 1])
      void queueOf(client).process(() => runs.push(index) && fail(), { attempts: 8, backoff: 0 });
    await cluster.advance(100);
    await queueOf(client).add(1);
    await cluster.advance(5_000);
    expect(runs.join('')).toMatch(/^(01010101|10101010)$/);
  });

  it('reserves only the last attempt for a busy consumer, until that consumer is gone', async () => {
    const { cluster, client, other } = await startWithClients();
    for (const value of [1, 2]) await queueOf(other).add(value);
    void queueOf(other).process(never);
    await cluster.advance(100);
    const attempts: number[] = [];
    void queueOf(client).process(({ attempt, value }) => value === 2 && attempts.push(attempt) && fail(), {
      attempts: 3,
    });
    await cluster.advance(200_000);
    expect(attempts).toEqual([1, 2]);
    cluster.kill(other);
    await cluster.advance(30_000);
    expect(attempts).toEqual([1, 2, 3]);
  });
});

describe('a job that crashes its process', () => {
  it.each([2, 100])('is the only dead letter of a consumer with concurrency %i', async (concurrency) => {
    const { cluster, other } = await startWithClients();
    await Promise.all(Array.from({ length: 120 }, (_, value) => queueOf(other).add(value, { id: `${value}` })));
    for (let life = 0; life <= 10; life += 1) {
      const consumer = await cluster.connect(`consumer ${life}`, { namespace: 'app/' });
      const crashed = new Promise((crash) => {
        const run = ({ value }: Job<number>) => {
          if (value === 1) crash(undefined);
          return cluster.processOf(consumer).sleep(500);
        };
        queueOf(consumer).process(run, { concurrency, ttl: 3_000 }).catch(crash);
      });
      if (life === 10) break;
      await cluster.advanceUntil(crashed);
      cluster.kill(consumer);
    }
    await cluster.advance(60_000);
    expect(await queueOf(other).stats()).toMatchObject({ ...EMPTY, dead: 1 });
    expect((await queueOf(other).deadLetters().next()).value).toMatchObject({ id: '1', attempts: 10 });
  });

  it('has its consumer to itself for only 30 s per loss if it hangs instead', async () => {
    const { cluster, client } = await startWithClients();
    await client.kv.put('queue/jobs/ready/+', '{"id":"a","failures":0,"losses":2}\n1');
    await queueOf(client).add(2);
    const runs: number[] = [];
    void queueOf(client).process(({ value }) => runs.push(value) && never(), { concurrency: 4 });
    await cluster.advance(59_000);
    expect(runs).toEqual([1]);
    await cluster.advance(2_000);
    expect(runs).toEqual([1, 2]);
  });

  it.each([
    [1, 9, 1],
    [2, 9, 0],
    [2, 19, 2],
  ])(
    'is judged by its neighbours: %i lost jobs with %i earlier losses leave %i dead letters',
    async (jobs, losses, dead) => {
      const { cluster, client } = await startWithClients();
      for (let slot = 0; slot < jobs; slot += 1)
        await client.kv.put(`queue/jobs/active/gone/000${slot}`, `{"id":"${slot}","failures":0,"losses":${losses}}\n1`);
      void queueOf(client).process(() => undefined);
      await cluster.advance(1_000);
      expect(await queueOf(client).stats()).toMatchObject({ ...EMPTY, dead });
    },
  );

  it('waits only 30 s for a hung job of its next consumer, which then opens its slots again', async () => {
    const { cluster, client } = await startWithClients();
    await queueOf(client).add(1);
    const runs: number[] = [];
    void queueOf(client).process(({ value }) => (value === 1 ? never() : runs.push(value)), { concurrency: 4 });
    await cluster.advance(100);
    await client.kv.put('queue/jobs/delayed/0/1', '{"id":"a","failures":0,"losses":2}\n2');
    await cluster.advance(1_000);
    await queueOf(client).add(3);
    await cluster.advance(28_000);
    expect(runs).toEqual([]);
    await cluster.advance(2_000);
    expect(runs).toEqual([2, 3]);
  });
});

describe("a job that a consumer's schema rejects", () => {
  it('waits for a consumer that starts later and is then busy, without using an attempt', async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    void queueOf(client).process(fail, { schemaTimeout: 30_000, attempts: 1 });
    for (const value of ['a', 'b']) await textQueueOf(other).add(value);
    await cluster.advance(20_000);
    const attempts: number[] = [];
    void textQueueOf(other).process(({ attempt }) => attempts.push(attempt) && sleep(60_000));
    await cluster.advance(160_000);
    expect([attempts, await queueOf(other).stats()]).toMatchObject([[1, 1], EMPTY]);
  });

  it('becomes a dead letter after `schemaTimeout` and few writes, not counting an outage', async () => {
    const { cluster, client, other } = await startWithClients();
    for (const concurrency of [1, 8]) void queueOf(client).process(fail, { concurrency, schemaTimeout: 60_000 });
    expect(await countCommands(cluster, 20_000, () => textQueueOf(other).add('a'))).toBeLessThan(50);
    cluster.isolate(client);
    await cluster.advance(OUTAGE_MS);
    await cluster.recover();
    await cluster.advance(20_000);
    expect(await queueOf(other).stats()).toMatchObject({ dead: 0 });
    await cluster.advance(60_000);
    expect(await queueOf(other).stats()).toMatchObject({ ...EMPTY, dead: 1 });
  });
});

describe('a hung job', () => {
  it('is aborted, fenced and retried at `jobTimeout`, which frees its slot', async () => {
    const { cluster, client } = await startWithClients();
    const jobs: Job<number>[] = [];
    for (const value of [1, 2]) await queueOf(client).add(value);
    void queueOf(client).process((job) => jobs.push(job) && job.value === 1 && never(), {
      jobTimeout: 500,
      attempts: 2,
    });
    await cluster.advance(5_000);
    const [first] = jobs as [Job<number>];
    expect([jobs.map(({ value }) => value), first.signal.aborted]).toEqual([[1, 2, 1], true]);
    expect(await errorOf(cluster, client.txn().then(first.ackOp()).commit())).toMatchObject({ code: 'FENCED' });
    expect((await queueOf(client).deadLetters().next()).value?.error).toContain('jobTimeout of 500 ms');
  });

  it.each([false, true])('runs again after `release` (ackOp was called: %s)', async (callsAckOp) => {
    const { cluster, client, other } = await startWithClients();
    const jobs: Job<number>[] = [];
    await queueOf(other).add(1, { id: 'a' });
    expect(await queueOf(other).release('a')).toBe(false);
    void queueOf(client).process((job) => jobs.push(job) && (!callsAckOp || job.ackOp()) && never());
    await cluster.advance(100);
    expect(await queueOf(other).release('a')).toBe(true);
    await cluster.advance(callsAckOp ? 6_000 : 100);
    expect(jobs.map(({ attempt, signal }) => `${attempt} ${signal.aborted}`)).toEqual(['1 true', '1 false']);
  });

  it('is deleted by `cancel`, like a waiting or delayed job', async () => {
    const { cluster, client, other } = await startWithClients();
    const queue = queueOf(other);
    const jobs: Job<number>[] = [];
    const added = [await queue.add(1, { id: 'a' }), await queue.add(2), await queue.add(3, { delay: 9_000 })];
    void queueOf(client).process((job) => jobs.push(job) && never());
    await cluster.advance(100);
    for (const { id } of added.toReversed())
      expect([await queue.cancel(id), await queue.cancel(id)]).toEqual([true, false]);
    await queue.add(4, { id: 'a' });
    await cluster.advance(100);
    expect(jobs.map(({ value, signal }) => `${value} ${signal.aborted}`)).toEqual(['1 true', '4 false']);
    expect((await other.kv.get('queue/jobs/depth'))?.text()).toBe('1');
  });

  it.each([
    ['cancel', 'a'],
    ['release', 'a'],
    ['cancelGroup', 'acme'],
  ] as const)('causes no warning when `%s` ends its attempt', async (method, subject) => {
    const { cluster, other } = await startWithClients();
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
    const consumer = await cluster.connect('consumer', { namespace: 'app/', logger });
    const signals: AbortSignal[] = [];
    await queueOf(other).add(1, { id: 'a', group: 'acme' });
    void queueOf(consumer).process(async ({ signal }) => {
      signals.push(signal);
      await aborted(signal);
      signal.throwIfAborted();
    });
    await cluster.advance(100);
    await queueOf(other)[method](subject);
    await cluster.advance(100);
    expect([signals[0]?.aborted, warnings]).toEqual([true, []]);
  });
});
