/** Tests the parts of stopping, closing and argument checks that differ between recipes. See also `contract.slow.test.ts`. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { clusterCron } from '../../../client/cron-index.ts';
import { type Client, type Job, QuorateError } from '../../../client/index.ts';
import { type TestCluster, testCluster } from '../../../testing/index.ts';
import { aborted, never } from '../fixture.ts';
import { noop, numberSchema } from './contract/row.ts';

let cluster: TestCluster;
let client: Client;
let other: Client;
let stopping: AbortController;
beforeEach(async () => {
  cluster = await testCluster({ members: 1, stallTimeout: Infinity });
  client = await cluster.connect('first');
  other = await cluster.connect('other');
  stopping = new AbortController();
});
afterEach(() => cluster.close());

const sleep = (ms: number): Promise<void> => cluster.processOf(client).sleep(ms);
const stopThen =
  <Result>(next: () => Result) =>
  (): Result => {
    stopping.abort();
    return next();
  };

describe('mutex.run', () => {
  it('rethrows the same object if the callback throws a subclass of QuorateError', async () => {
    const thrown = new (class extends QuorateError {})('FENCED');
    await expect(client.mutex('m').run(() => Promise.reject(thrown))).rejects.toBe(thrown);
    expect(thrown.outcome).toBe('unknown');
  });

  it('by default keeps the lock until the callback returns, even if the caller aborts', async () => {
    const running = client.mutex('m').run(
      stopThen(() => sleep(60_000)),
      { signal: stopping.signal },
    );
    await expect(cluster.advanceUntil(running)).resolves.toBeUndefined();
  });

  it('keeps the lock unavailable for lockDelay after taking it from a callback that did not stop in time', async () => {
    const mutex = client.mutex('m', { keepFor: 60_000 });
    await mutex.run(noop, { lockDelay: 3_000 });
    const running = mutex.run(
      stopThen(() => sleep(2_000)),
      { signal: stopping.signal, stopTimeout: 1_000, lockDelay: 3_000 },
    );
    await expect(cluster.advanceUntil(running)).rejects.toMatchObject({ code: 'GRANT_LOST', outcome: 'unknown' });
    expect(await other.mutex('m').tryAcquire()).toBeNull();
    await cluster.advance(2_500);
    expect(await other.mutex('m').tryAcquire()).not.toBeNull();
    expect(await mutex.tryAcquire({ lockDelay: 3_000 })).toBeNull();
  });

  it('rethrows the callback\'s QuorateError with outcome "unknown", since the callback may have written data', async () => {
    const thrown = new QuorateError('FENCED', { detail: 'stale', attempts: 2, cause: new Error('why') });
    const error = await client
      .mutex('m')
      .run<never>(() => Promise.reject(thrown))
      .catch((caught: QuorateError) => caught);
    expect(error.toJSON()).toEqual({ ...thrown.toJSON(), outcome: 'unknown' });
    expect([error.stack, thrown.outcome]).toEqual([thrown.stack, 'notApplied']);
  });
});

describe('releasing a lock', () => {
  it('a second time honors the timeout of the second call while the first call is still pending', async () => {
    const grant = await client.mutex('m').acquire();
    cluster.isolate(client);
    void grant.release();
    await expect(cluster.advanceUntil(grant.release({ timeout: 500 }))).rejects.toMatchObject({
      code: 'DEADLINE_EXCEEDED',
      outcome: 'unknown',
    });
  });
});

describe('election.lead', () => {
  it('by default stays leader until the callback returns, even if aborted and past its stopTimeout', async () => {
    const leading = client.election('e').lead(
      stopThen(() => sleep(10_000)),
      { signal: stopping.signal, stopTimeout: 100 },
    );
    await expect(cluster.advanceUntil(leading)).resolves.toBeUndefined();
  });
});

describe('queue.process', () => {
  const queue = (own: Client) => own.queue('q', { value: numberSchema });

  it('acknowledges concurrent jobs that each await client.close', async () => {
    for (const value of [100, 200]) await queue(client).add(value);
    const closeClient = (job: Job<number>) => sleep(job.value).then(() => client.close());
    await cluster.advanceUntil(queue(client).process(closeClient, { concurrency: 2 }), { timeLimit: 1_000 });
    expect(await queue(other).stats()).toEqual({ ready: 0, delayed: 0, active: 0, dead: 0, consumers: 0 });
  });

  it('finishes and acknowledges the other running jobs when one job calls client.close', async () => {
    for (const value of [100, 500]) await queue(client).add(value);
    const closeAndFreeze = async ({ value }: Job<number>): Promise<void> => {
      await sleep(value);
      if (value === 100)
        await client
          .close()
          .then(() => cluster.pause(client))
          .then(never);
    };
    void queue(client).process(closeAndFreeze, { concurrency: 2 });
    await cluster.advance(2_000);
    expect(await queue(other).stats()).toMatchObject({ ready: 0, active: 1 });
  });

  it('requeues a job instead of dead-lettering it if client.close interrupts a mutex.run inside the job', async () => {
    await queue(client).add(1);
    const giveUp = () =>
      client.mutex('m').run(({ stopSignal }) => sleep(1_000).then(() => stopSignal.throwIfAborted()));
    void queue(client).process(giveUp, { attempts: 1 });
    await cluster.advance(500);
    await cluster.advanceUntil(client.close());
    expect(await queue(other).stats()).toMatchObject({ ready: 1, dead: 0 });
  });

  it('requeues a job that aborts because its consumer is stopping, without counting a failed attempt', async () => {
    await queue(client).add(1);
    const giveUp = async ({ stopSignal }: Job<number>): Promise<void> => {
      stopping.abort();
      await aborted(stopSignal);
      await client.mutex('inner').run(() => stopSignal.throwIfAborted());
    };
    await queue(client).process(giveUp, { attempts: 1, signal: stopping.signal });
    expect(await new Promise((resolve) => void queue(other).process(resolve))).toMatchObject({ attempt: 1 });
  });
});

describe('consuming a change feed', () => {
  it('ends 30 s after the caller aborts, even if the callback never returns', async () => {
    const startedAt = cluster.now;
    await cluster.advanceUntil(
      client.feed('f', { prefix: 'p/' }).consume(stopThen(never), { signal: stopping.signal }),
    );
    expect(cluster.now - startedAt).toBeCloseTo(30_000, -3);
  });
});

describe('closing a cron schedule', () => {
  it('does not hang on a stuck job that has already lost its lock, if stopTimeout is set', async () => {
    const schedule = await client.cron('c', { rule: '*/10 * * * * *', timezone: 'UTC', stopTimeout: 500 }, never);
    await cluster.advance(11_000);
    cluster.isolate(client);
    await cluster.advance(15_000);
    await cluster.recover();
    await expect(cluster.advanceUntil(schedule.close(), { timeLimit: 20_000 })).resolves.toBeUndefined();
  });

  it('stops waiting for a stuck job after stopTimeout, and records its run as failed', async () => {
    const schedule = await client.cron('c', { rule: '*/10 * * * * *', timezone: 'UTC', stopTimeout: 500 }, never);
    await cluster.advance(11_000);
    await cluster.advanceUntil(schedule.close(), { timeLimit: 1_000 });
    expect(await other.schedules.history('c')).toMatchObject([
      { state: 'failed', error: expect.stringContaining('stopTimeout of 500 ms') },
    ]);
  });
});

describe('client.close', () => {
  it('called from one cron run lets a concurrent run of the job finish and record its result', async () => {
    let runs = 0;
    const job = () => ((runs += 1) === 1 ? sleep(2_500) : client.close());
    await client.cron('c', { rule: '* * * * * *', timezone: 'UTC', overlap: 'allow' }, job);
    await cluster.advance(10_000);
    expect(await other.schedules.history('c')).toContainEqual(expect.objectContaining({ state: 'succeeded' }));
  });

  it.each<[string, () => Promise<unknown>]>([
    ['latch.wait', () => client.latch('l', ['a']).wait()],
    ['barrier.enter', () => client.barrier('b').enter({ count: 2 })],
  ])('rejects a pending %s inside a lock callback at once', async (_, wait) => {
    const failing = client
      .mutex('m')
      .run(wait)
      .catch((error: unknown) => error);
    await cluster.advance(500);
    await cluster.advanceUntil(client.close(), { timeLimit: 500 });
    expect(await failing).toMatchObject({ code: 'CLOSED' });
  });

  it.each<[string, () => AsyncIterable<unknown>]>([
    ['client.watch', () => client.watch('k')],
    ['keyspace.watch', () => client.keyspace('k', { value: numberSchema }).watch()],
    ['counter.watch', () => client.counter('k').watch()],
    ['registry.watch', () => client.registry('k').watch()],
  ])('ends a for-await loop over %s at once, so that a lock callback running the loop can return', async (_, watch) => {
    const running = client.mutex('m').run(async (grant) => {
      for await (const _item of watch());
      return grant.state;
    });
    await cluster.advance(500);
    await cluster.advanceUntil(client.close(), { timeLimit: 500 });
    expect(await running).toBe('held');
  });
});

describe('a client', () => {
  it.each<[string, () => unknown]>([
    [
      'ttl together with lease',
      async () => client.mutex('m').acquire({ ttl: 1, lease: await client.lease.grant({ ttl: 5_000 }) }),
    ],
    ['stopTimeout in mutex.acquire', () => client.mutex('m').acquire({ stopTimeout: 1 } as object)],
    ['retries in clusterCron', () => clusterCron(client, { name: 'c', timezone: 'UTC', retries: 1 } as never)],
    ['an unknown option of partitions', () => client.partitions('p', { count: 1, handoverTimeout: 1 } as never)],
    [
      'txn.require without a lock',
      () =>
        client
          .txn()
          .require({} as never)
          .commit(),
    ],
    ['releaseOp inside once', () => client.once('o', (run) => void run.releaseOp())],
    [
      'a listener that is not a function',
      async () => (await client.mirror('m/', { value: numberSchema })).onChange(1 as never),
    ],
    ['a lock callback that is not a function', () => client.mutex('m').run({} as never)],
    ['a string as the participants of a latch', () => client.latch('l', 'ab' as never)],
    [
      'an unknown option when it reuses a cached lock',
      async () => {
        const mutex = client.mutex('m', { keepFor: 1_000 });
        await mutex.run(noop);
        await mutex.run(noop, { value: 'v' } as object);
      },
    ],
  ])('rejects %s', async (_, call) => {
    await expect((async () => call())()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});
