/** The limits of claiming ahead, and of the transactions that jobs share. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import type { Client, Job } from '../../../../client/index.ts';
import { ClaimAhead } from '../../../../client/recipes/queue/claim-ahead.ts';
import { decodeJob, queueKeys } from '../../../../common/recipes/queue.ts';
import { never, startWithClients, waitFor } from '../../fixture.ts';
import { changeAlarm, countCommands } from '../../fixture-internals.ts';

const KEYS = queueKeys('jobs');
const queueOf = (client: Client) => client.queue('jobs', { value: z.number() });
const upTo = (count: number): number[] => [...Array(count).keys()];
/** By this job, a consumer of short jobs has claimed many others ahead. */
const LATE_JOB = 300;

async function withBacklog(jobs: number) {
  const opened = await startWithClients();
  const queue = queueOf(opened.other);
  await opened.cluster.advanceUntil(Promise.all(upTo(jobs).map((value) => queue.add(value, { id: `job${value}` }))));
  return { ...opened, queue, started: [] as number[] };
}

describe('a consumer of short jobs', () => {
  it.each([1, 4])('shares log entries, and keeps the order and a concurrency of %i', async (concurrency) => {
    const { cluster, client, started } = await withBacklog(600);
    let [running, most] = [0, 0];
    const run = async ({ value }: Job<number>) => {
      started.push(value);
      most = Math.max(most, (running += 1));
      for (let turn = 0; turn < 50; turn += 1) await Promise.resolve();
      running -= 1;
    };
    const process = () => void queueOf(client).process(run, { concurrency });
    expect(await countCommands(cluster, 3_000, process)).toBeLessThan(150);
    expect([started, most]).toEqual([upTo(600), concurrency]);
  });

  it('keeps the order with a concurrency of 1 when slow jobs make it hand back jobs repeatedly', async () => {
    const { cluster, client, sleep, started } = await withBacklog(600);
    void queueOf(client).process(async ({ value }) => {
      started.push(value);
      if (value >= LATE_JOB && value % 60 === 0) await sleep(60);
    });
    await cluster.advance(5_000);
    expect(started).toEqual(upTo(600));
  });

  it('starts a lone job as early after a backlog as before it', async () => {
    const { cluster, client, queue } = await withBacklog(0);
    let startedAt = 0;
    void queueOf(client).process(() => (startedAt = cluster.now));
    const latency = async (): Promise<number> => {
      await cluster.advance(200);
      const addedAt = cluster.now;
      await queue.add(0);
      await cluster.advance(100);
      return startedAt - addedAt;
    };
    const before = await latency();
    await Promise.all(upTo(LATE_JOB).map((value) => queue.add(value)));
    expect(Math.max(before, await latency())).toBeLessThan(5);
  });

  it('hands the jobs behind a slow job to an idle consumer within 100 ms', async () => {
    const { cluster, client, other, queue, started } = await withBacklog(LATE_JOB + 20);
    let slowSince = 0;
    void queueOf(client).process(({ value }) => {
      started.push(value);
      if (value !== LATE_JOB) return undefined;
      slowSince = cluster.now;
      void queueOf(other).process((job) => started.push(job.value), { concurrency: 20 });
      return never();
    });
    await waitFor(cluster, () => slowSince > 0);
    expect((await queue.stats()).active).toBeGreaterThan(10);
    await waitFor(cluster, () => started.length === LATE_JOB + 20);
    expect(cluster.now - slowSince).toBeLessThanOrEqual(100);
  });

  it('returns to its ordinary slot if an acknowledgement frees an additional one after the hand-back', async () => {
    const { cluster, client, other, sleep } = await withBacklog(LATE_JOB + 20);
    const stop = new AbortController();
    void queueOf(client).process(async (job) => {
      if (job.value !== LATE_JOB) return;
      const ack = job.ackOp();
      void queueOf(other).process(() => undefined, { concurrency: 20, signal: stop.signal });
      await sleep(500);
      stop.abort();
      await client.txn().then(ack).commit();
    });
    await cluster.advance(5_000);
    const { entries } = await other.kv.list({ prefix: KEYS.idle });
    expect(entries.map((kv) => kv.text().slice(-4))).toEqual(['0000']);
  });

  it('hands back the jobs that have not started at a stop, in their order and without a count', async () => {
    const { cluster, client, other, queue, started } = await withBacklog(600);
    const attempts = new Set<number>();
    const run = ({ value, attempt }: Job<number>) => {
      started.push(value);
      attempts.add(attempt);
      if (value === LATE_JOB) void client.close();
    };
    await cluster.advanceUntil(queueOf(client).process(run));
    await cluster.advance(100);
    expect(await queue.stats()).toMatchObject({ ready: 600 - LATE_JOB - 1, active: 0 });
    void queueOf(other).process(run);
    await cluster.advance(3_000);
    expect([started, [...attempts]]).toEqual([upTo(600), [1]]);
  });

  it('hands back an interrupted job before the jobs that it has claimed ahead, also in a second stop', async () => {
    const { cluster, client, other, started } = await withBacklog(600);
    for (const [owner, last] of [
      [client, LATE_JOB],
      [other, LATE_JOB + 40],
    ] as const) {
      const run = async ({ value, stopSignal }: Job<number>) => {
        if (value !== last) return void started.push(value);
        void owner.close();
        await Promise.resolve();
        stopSignal.throwIfAborted();
      };
      await cluster.advanceUntil(queueOf(owner).process(run));
    }
    void queueOf(await cluster.connect('last', { namespace: 'app/' })).process(({ value }) => started.push(value));
    await cluster.advance(3_000);
    expect(started).toEqual(upTo(600));
  });

  it('loses all claimed jobs in a crash, and the next consumer claims none of them ahead', {
    tags: 'expensive',
  }, async () => {
    const { cluster, client, other, queue, started } = await withBacklog(600);
    void queueOf(client).process(({ value }) => (started.push(value) > LATE_JOB ? never() : undefined));
    await waitFor(cluster, () => started.length > LATE_JOB);
    cluster.kill(client);
    const { entries } = await other.kv.list({ prefix: KEYS.active });
    const claimed = entries.map((kv) => decodeJob(kv).id);
    expect(claimed.length).toBeGreaterThan(10);
    await cluster.advance(30_000);
    const repeated: string[] = [];
    const heldCounts = new Set<number>();
    const lostKeys = new Set(entries.map(({ key }) => key));
    void queueOf(other).process(async ({ id, attempt }) => {
      if (attempt === 1) return;
      repeated.push(id);
      const active = await other.kv.list({ prefix: KEYS.active }, { keysOnly: true });
      heldCounts.add(active.entries.filter(({ key }) => !lostKeys.has(key)).length);
    });
    await cluster.advance(5_000);
    expect([repeated.sort(), [...heldCounts]]).toEqual([claimed.sort(), [1]]);
    expect(await queue.stats()).toMatchObject({ ready: 0, active: 0 });
  });

  it('keeps the jobs behind a slow job while the store is full, and hands them back afterward', async () => {
    const { cluster, client, other, queue, started } = await withBacklog(LATE_JOB + 20);
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    void queueOf(client).process(({ value }) => (started.push(value) > LATE_JOB ? never() : undefined));
    await cluster.advance(8_000);
    expect(await queue.stats()).toMatchObject({ ready: 0, active: 20 });
    await changeAlarm(cluster, 'DEACTIVATE', 'NOSPACE');
    await cluster.advance(6_000);
    expect([await queue.stats(), await other.kv.get(`${KEYS.prefix}probe`)]).toMatchObject([
      { ready: 19, active: 1 },
      null,
    ]);
  });

  it('drains a full store in order, although some jobs are slow', async () => {
    const { cluster, client, queue, sleep, started } = await withBacklog(400);
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    void queueOf(client).process(({ value }) => (started.push(value) % 50 === 0 ? sleep(120) : undefined));
    await cluster.advance(10_000);
    expect([started, await queue.stats()]).toMatchObject([upTo(400), { ready: 0, active: 0 }]);
  });

  it('claims at most 2 MiB of large jobs ahead', () => {
    const ahead = new ClaimAhead(1);
    ahead.onRoundTrip(10);
    for (let job = 0; job < LATE_JOB; job += 1) ahead.onJob(0, 100_000, true);
    expect(ahead.slots).toBe(20);
  });

  it('claims no more jobs than globalConcurrency', async () => {
    const { cluster, client, queue, started } = await withBacklog(400);
    const run = ({ value }: Job<number>) => (started.push(value) > LATE_JOB ? never() : undefined);
    void queueOf(client).process(run, { globalConcurrency: 5 });
    await waitFor(cluster, () => started.length > LATE_JOB);
    expect((await queue.stats()).active).toBeLessThanOrEqual(5);
    expect(started).toEqual(upTo(LATE_JOB + 1));
  });

  it('acknowledges the other jobs of a batch in which one acknowledgement is fenced', async () => {
    const { cluster, client, queue, started } = await withBacklog(8);
    const gate = Promise.withResolvers<void>();
    const run = ({ value }: Job<number>) => (started.push(value) <= 4 ? gate.promise : undefined);
    void queueOf(client).process(run, { concurrency: 4 });
    await cluster.advance(100);
    // The consumer sends the acknowledgements before it receives the deletion.
    const heal = cluster.isolate(client);
    await queue.cancel('job1');
    gate.resolve();
    await cluster.advance(100);
    heal();
    await cluster.advance(5_000);
    expect([started.sort((a, b) => a - b), await queue.stats()]).toMatchObject([
      upTo(8),
      { ready: 0, active: 0, delayed: 0 },
    ]);
  });
});

describe('calls of add that are not awaited', () => {
  it('share log entries', async () => {
    const { cluster, queue } = await withBacklog(1);
    const addAll = () => Promise.all(upTo(320).map((value) => queue.add(value, { group: `g${value % 100}` })));
    expect(await countCommands(cluster, 0, addAll)).toBeLessThan(32);
  });

  it('do not delay close if a producer continues to add jobs', async () => {
    const { cluster, client } = await withBacklog(0);
    const producer = queueOf(client);
    const produce = async (): Promise<never> => {
      for (;;) await producer.add(0);
    };
    const producing = Promise.allSettled([produce(), produce()]);
    await cluster.advanceUntil(client.close(), { timeLimit: 100 });
    expect(await producing).toMatchObject([{ reason: { code: 'CLOSED' } }, { reason: { code: 'CLOSED' } }]);
  });

  it.each([
    [1, {}],
    [100, {}],
    [100, { group: 'a' }],
  ])('store their %i jobs if the client closes at once (%j)', async (jobs, options) => {
    const { cluster, client, queue } = await withBacklog(0);
    const producer = queueOf(client);
    const adding = Promise.allSettled(upTo(jobs).map((value) => producer.add(value, options)));
    await cluster.advanceUntil(client.close());
    expect((await adding).filter(({ status }) => status === 'rejected').slice(0, 1)).toEqual([]);
    expect(await queue.stats()).toMatchObject({ ready: jobs });
  });
});
