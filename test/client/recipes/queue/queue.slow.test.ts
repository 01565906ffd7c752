import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, cmp, type Job, put } from '../../../../client/index.ts';
import { aborted, errorOf, never, OUTAGE_MS, startWithClients } from '../../fixture.ts';
import { countCommands } from '../../fixture-internals.ts';

const queueOf = (client: Client, maxDepth = 1_000) => client.queue('jobs', { value: z.number(), maxDepth });
const EMPTY = { ready: 0, delayed: 0, active: 0, dead: 0 };

async function deadLettersOf(client: Client) {
  const letters = [];
  for await (const { id, attempts, error } of queueOf(client).deadLetters()) letters.push({ id, attempts, error });
  return letters;
}

describe('a job queue', () => {
  it('runs jobs in arrival order, with increasing fencing tokens and at most `concurrency` at a time', async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    for (let value = 0; value < 20; value += 1) await queueOf(other).add(value);
    const jobs: Job<number>[] = [];
    let [running, most] = [0, 0];
    const run = async (job: Job<number>) => {
      jobs.push(job);
      most = Math.max(most, (running += 1));
      await sleep(50 + 7 * job.value);
      running -= 1;
    };
    void queueOf(client).process(run, { concurrency: 3 });
    await cluster.advance(5_000);
    expect(jobs.map(({ value }) => value)).toEqual([...Array(20).keys()]);
    expect(jobs.map(({ token }) => token)).toEqual(jobs.map(({ token }) => token).sort((a, b) => a - b));
    expect([most, await queueOf(other).stats()]).toEqual([3, { ...EMPTY, consumers: 1 }]);
  });

  it('costs 2 Raft log entries per job (1 more for a delay or a rotation, 0 while idle), and wakes one consumer per job', async () => {
    const { cluster, other } = await startWithClients();
    const runs: number[] = [];
    const consumers = [];
    for (let count = 0; count < 4; count += 1)
      consumers.push(await cluster.connect(`consumer ${count}`, { namespace: 'app/' }));
    for (const consumer of consumers)
      void queueOf(consumer).process(({ value }) => runs.push(value), { concurrency: 2 });
    await cluster.advance(1_000);
    const sentBefore = consumers.map((consumer) => consumer.stats().sent);
    expect(await countCommands(cluster, 100, () => queueOf(other).add(0))).toBe(3);
    expect(
      consumers.map((consumer, at) => consumer.stats().sent - (sentBefore[at] ?? 0)).sort((a, b) => a - b),
    ).toEqual([0, 0, 0, 2]);
    const burst = () => Promise.all(Array.from({ length: 100 }, (_, at) => queueOf(other).add(at + 1)));
    expect(await countCommands(cluster, 3_000, burst)).toBeLessThanOrEqual(200 + 2 * consumers.length);
    expect(await countCommands(cluster, 2_000, () => queueOf(other).add(101, { delay: 500 }))).toBe(4);
    expect(await countCommands(cluster, 120_000)).toBe(0);
    expect(runs.sort((a, b) => a - b)).toEqual([...Array(102).keys()]);
  });

  it('ignores a job with the ID of an unfinished job, and enforces its length and job size limits', async () => {
    const { cluster, client } = await startWithClients();
    const queue = queueOf(client, 2);
    const added = async () => (await queue.add(1, { id: 'a' })).added;
    expect([await added(), await added()]).toEqual([true, false]);
    await queue.add(2, { delay: 60_000 });
    expect(await errorOf(cluster, queue.add(3))).toMatchObject({
      code: 'QUEUE_FULL',
      detail: '2 jobs, and the limit is 2',
    });
    expect(await errorOf(cluster, queue.add('3' as never))).toMatchObject({ code: 'INVALID_VALUE' });
    const large = client.queue('texts', { value: z.string() }).add('x'.repeat(256 * 1024));
    expect(await errorOf(cluster, large)).toMatchObject({ code: 'REQUEST_TOO_LARGE' });
    void queue.process(() => undefined);
    await cluster.advance(100);
    expect(await added()).toBe(true);
  });

  it.each(['completes', 'dies', 'is dead'])('runs the newest `rerun` once after a job that %s', async (fate) => {
    const { cluster, client, sleep } = await startWithClients();
    const queue = queueOf(client, 1);
    const steps: number[] = [];
    const run = async ({ value }: Job<number>) => {
      steps.push(value);
      await sleep(1_000);
      steps.push(-value);
      if (value === 1 && fate !== 'completes') throw new Error('no');
    };
    void queue.process(run, { concurrency: 4, attempts: 1 });
    await queue.add(1, { id: 'a', rerun: true });
    if (fate === 'is dead') await cluster.advance(2_000);
    else await queue.add(2, { id: 'a', rerun: true });
    expect(await queue.add(3, { id: 'a', rerun: true })).toEqual({ id: 'a', added: true });
    await cluster.advance(5_000);
    expect([steps, await queue.stats()]).toMatchObject([[1, -1, 3, -3], EMPTY]);
    expect(await queue.add(4, { id: 'a' })).toMatchObject({ added: true });
  });

  it('runs delayed jobs when they are due, even if they were added in a different order', async () => {
    const { cluster, client, other } = await startWithClients();
    const start = cluster.now;
    const runs: number[][] = [];
    await Promise.all(Array.from({ length: 40 }, () => queueOf(other).add(90, { delay: 90_000 })));
    void queueOf(client).process(({ value }) => runs.push([value, Math.round((cluster.now - start) / 2_000) * 2]));
    await cluster.advance(200);
    await queueOf(other).add(4, { delay: 4_000 });
    await cluster.advance(100_000);
    expect(runs).toEqual([[4, 4], ...Array(40).fill([90, 90])]);
  });

  it('retries with backoff, then keeps a dead letter that can be retried or deleted', async () => {
    const { cluster, client } = await startWithClients();
    const queue = queueOf(client, 1);
    const start = cluster.now;
    const runs: number[][] = [];
    const fail = ({ attempt }: Job<number>) => {
      runs.push([attempt, Math.round((cluster.now - start) / 1_000)]);
      throw new Error('no');
    };
    void queue.process(fail, { attempts: 3 });
    await queue.add(1, { id: 'a' });
    await cluster.advance(10_000);
    expect(await deadLettersOf(client)).toEqual([{ id: 'a', attempts: 3, error: 'no' }]);
    expect(await queue.retryDeadLetter('a')).toBe(true);
    await cluster.advance(10_000);
    expect(runs.join(' ')).toBe('1,0 2,1 3,3 1,10 2,11 3,13');
    expect(await Promise.all([queue.deleteDeadLetter('a'), queue.retryDeadLetter('b')])).toEqual([true, false]);
    expect(await queue.add(1, { id: 'a' })).toMatchObject({ added: true });
  });

  it('dead-letters a malformed job or one that fails the schema, without running it', async () => {
    const { cluster, client } = await startWithClients();
    await client.kv.put('queue/jobs/ready/!', 'text');
    await client.queue('jobs', { value: z.string() }).add('text', { id: 'a' });
    void queueOf(client).process(() => expect.unreachable());
    await cluster.advance(100);
    expect((await deadLettersOf(client)).map(({ error }) => error)).toEqual([
      expect.stringContaining('expected number'),
      'the stored value is not a job',
    ]);
  });

  it('lists a malformed dead-lettered job with an ID by which it can be deleted', async () => {
    const { cluster, client } = await startWithClients();
    await client.kv.put('queue/jobs/dead/a/1', 'text');
    const [letter] = await deadLettersOf(client);
    expect(await cluster.advanceUntil(queueOf(client).deleteDeadLetter(letter?.id ?? ''))).toBe(true);
  });

  it('aborts a running job at once when an operator deletes the queue', async () => {
    const { cluster, client } = await startWithClients();
    const signals: AbortSignal[] = [];
    await queueOf(client).add(1);
    void queueOf(client).process(({ signal }) => signals.push(signal) && never());
    await cluster.advance(100);
    await client.kv.delete({ prefix: 'queue/jobs/' });
    await cluster.advance(100);
    expect(signals.map((signal) => signal.aborted)).toEqual([true]);
  });

  it('adds and acknowledges jobs as part of a transaction, and only if that branch runs', async () => {
    const { cluster, client } = await startWithClients();
    const queue = queueOf(client);
    const runs: number[] = [];
    void queue.process(async (job) => {
      runs.push(job.value);
      await client.txn().if(cmp('missing').exists()).then(job.ackOp()).commit();
      if (job.value === 2) return;
      await client
        .txn()
        .require(job)
        .then(put('result', 'done'), job.ackOp(), await queue.addOp(2))
        .commit();
      throw new Error('too late to matter');
    });
    await cluster.advance(100);
    const add = async () =>
      client
        .txn()
        .then(put('order', ''), await queue.addOp(1))
        .commit();
    expect(await countCommands(cluster, 5_000, add)).toBe(5);
    expect([runs, await queue.stats()]).toEqual([[1, 2], { ...EMPTY, consumers: 1 }]);
  });

  it("redelivers a disconnected consumer's job before waiting jobs, and rejects the stale ack", async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    const jobs: Job<number>[] = [];
    for (const value of [1, 2, 3]) await queueOf(other).add(value);
    void queueOf(client).process((job) => jobs.push(job) && never(), { attempts: 1 });
    await cluster.advance(100);
    void queueOf(other).process((job) => jobs.push(job) && sleep(16_000), { attempts: 1 });
    cluster.isolate(client);
    await cluster.advance(17_000);
    const [old, , again] = jobs as [Job<number>, unknown, Job<number>];
    expect([old.signal.aborted, again.value, again.attempt, again.token > old.token]).toEqual([true, 1, 2, true]);
    expect(await errorOf(cluster, other.txn().then(put('late', ''), old.ackOp()).commit())).toMatchObject({
      code: 'FENCED',
    });
  });

  it('lets a stopping consumer finish running jobs but take no more, and aborts them at `stopTimeout`', async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    const stopping = new AbortController();
    const run = (job: Job<number>) => (job.value === 1 ? sleep(1_000) : aborted(job.signal));
    const processing = queueOf(client).process(run, { concurrency: 3, stopTimeout: 2_000, signal: stopping.signal });
    for (const value of [1, 2]) await queueOf(other).add(value);
    await cluster.advance(100);
    const racing = queueOf(other).add(3);
    stopping.abort();
    await cluster.advanceUntil(Promise.all([processing, racing]));
    const attempts: number[][] = [];
    void queueOf(other).process(({ value, attempt }) => attempts.push([value, attempt]));
    await cluster.advance(100);
    expect(attempts.map(String).sort().join(' ')).toBe('2,2 3,1');
  });

  it('runs a delayed job on another consumer while the oldest consumer is shutting down', async () => {
    const { cluster, client, other } = await startWithClients();
    const stopping = new AbortController();
    await queueOf(other).add(1);
    void queueOf(client).process(never, { signal: stopping.signal });
    await cluster.advance(100);
    const runs: number[] = [];
    void queueOf(other).process(({ value }) => runs.push(value));
    stopping.abort();
    await queueOf(other).add(2, { delay: 1_000 });
    await cluster.advance(2_000);
    expect(runs).toEqual([2]);
  });

  it('resumes after a long outage, and after an operator has deleted the queue', async () => {
    const { cluster, client, other } = await startWithClients();
    const runs: number[] = [];
    void queueOf(client).process(({ value }) => runs.push(value));
    await cluster.advance(100);
    cluster.isolate(client);
    await queueOf(other).add(1);
    await cluster.advance(OUTAGE_MS);
    await cluster.recover();
    await cluster.advance(10_000);
    await other.kv.delete({ prefix: 'queue/jobs/' });
    await queueOf(other).add(2);
    await cluster.advance(10_000);
    expect(runs).toEqual([1, 2]);
  });

  it('rejects invalid names and options', async () => {
    const { client } = await startWithClients();
    expect(() => client.queue('a/b', { value: z.number() })).toThrow('without "/", not "a/b"');
    expect(() => client.queue('a', { value: {} } as never)).toThrow('Standard Schema');
    await expect(queueOf(client).add(1, { priority: 1 } as never)).rejects.toThrow('no option "priority"');
    await expect(queueOf(client).add(1, { delay: -1 })).rejects.toThrow('delay must be');
    await expect(queueOf(client).add(1, { rerun: true })).rejects.toThrow('rerun needs an id');
    await expect(queueOf(client).process(never, { jobTimeout: 0 })).rejects.toThrow('jobTimeout must be');
    await expect(queueOf(client).process(never, { concurrency: 1_001 })).rejects.toThrow('from 1 to 1000, not 1001');
  });
});
