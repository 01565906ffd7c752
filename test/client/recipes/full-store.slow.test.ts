/** During a NOSPACE alarm, producers are refused, and the work that frees space or keeps an application safe continues. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { append, del, put } from '../../../client/index.ts';
import { HeapAccount } from '../../../server/lib/heap-account.ts';
import { RESERVE_LIVE_BYTES } from '../../../server/state/reserve.ts';
import { aborted, startWithClients } from '../fixture.ts';
import { changeAlarm } from '../fixture-internals.ts';
import { SdkCluster } from '../sdk-cluster.ts';

const NO_SPACE = { code: 'NO_SPACE' };

async function withBacklog(jobs: number) {
  const opened = await startWithClients();
  const { cluster, client } = opened;
  const queue = client.queue('jobs', { value: z.number() });
  for (let job = 1; job <= jobs; job += 1) await queue.add(job);
  await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
  return { ...opened, queue };
}

describe('during a NOSPACE alarm', () => {
  it('the first lock of a client arrives with its values, and once returns a stored result', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.kv.put('stock', '7');
    await client.once('paid', () => 'first');
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    expect(await other.mutex('m').run((lock) => lock.entry('stock')?.text(), { read: ['stock'] })).toBe('7');
    expect(await other.once('paid', () => 'second')).toBe('first');
  });

  it('once leaves no lock behind if it cannot store its result', async () => {
    const { cluster, client, other } = await startWithClients();
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    await expect(cluster.advanceUntil(client.once('paid', () => 'first'))).rejects.toMatchObject(NO_SPACE);
    await changeAlarm(cluster, 'DEACTIVATE', 'NOSPACE');
    expect(
      await cluster.advanceUntil(
        other.once('paid', () => 'second'),
        { timeLimit: 1_000 },
      ),
    ).toBe('second');
  });

  it('a schedule pauses, and resumes within seconds after a long alarm has cleared', async () => {
    const { cluster, client } = await startWithClients();
    let runs = 0;
    await client.cron('report', { rule: '* * * * * *', timezone: 'UTC' }, () => void (runs += 1));
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    await cluster.advance(10_000);
    runs = 0;
    await cluster.advance(130_000);
    expect(runs).toBe(0);
    await changeAlarm(cluster, 'DEACTIVATE', 'NOSPACE');
    await cluster.advance(10_000);
    expect(runs).toBeGreaterThan(0);
  });

  it('a new queue consumer can run, retry and write the results of jobs, but adding a job fails', async () => {
    const { cluster, client, queue } = await withBacklog(3);
    const runs: number[] = [];
    void queue.process(async (job) => {
      const { value, attempt } = job;
      runs.push(value);
      if (value === 2 && attempt === 1) throw new Error('the first attempt fails');
      await client
        .txn()
        .then(job.ackOp(), put(`done/${value}`, 'x'))
        .commit();
    });
    await cluster.advance(4_000);
    expect(runs).toEqual([1, 2, 3, 2]);
    expect((await client.kv.list({ prefix: 'done/' })).entries).toHaveLength(3);
    await expect(queue.add(4)).rejects.toMatchObject(NO_SPACE);
    await expect(client.kv.put('queue/jobs/consumers/1', 'without a lease')).rejects.toMatchObject(NO_SPACE);
  });

  it('the job of a dead queue consumer is redelivered to another consumer', async () => {
    const { cluster, client, other, queue, sleep } = await withBacklog(1);
    const runs: string[] = [];
    void queue.process(() => sleep(runs.push('first') * 1e6));
    await cluster.advance(1_000);
    cluster.isolate(client);
    void other.queue('jobs', { value: z.number() }).process(() => runs.push('second'));
    await cluster.advance(15_000);
    expect(runs).toEqual(['first', 'second']);
  });

  it('a job whose own write is rejected is retried with growing backoff, and is not dead-lettered', async () => {
    const { cluster, client, queue } = await withBacklog(1);
    let runs = 0;
    void queue.process(() => client.kv.put('done', String((runs += 1))), { attempts: 2, backoff: 0 });
    await cluster.advance(60_000);
    expect(runs).toBe(4);
    await changeAlarm(cluster, 'DEACTIVATE', 'NOSPACE');
    await cluster.advance(30_000);
    expect((await client.kv.get('done'))?.text()).toBe('5');
  });

  it('a dead-lettered job can be retried and deleted, although ordinary counter updates are rejected', async () => {
    const { cluster, client, queue } = await withBacklog(1);
    void queue.process(() => Promise.reject(new Error('always')), { attempts: 1 });
    await cluster.advance(1_000);
    const { value: letter } = await queue.deadLetters().next();
    expect(await cluster.advanceUntil(queue.retryDeadLetter(letter?.id ?? ''))).toBe(true);
    await cluster.advance(1_000);
    expect(await cluster.advanceUntil(queue.deleteDeadLetter(letter?.id ?? ''))).toBe(true);
    expect((await client.kv.get('queue/jobs/depth'))?.text()).toBe('0');
    await expect(client.kv.add('queue/jobs/depth', 1)).rejects.toMatchObject(NO_SPACE);
    await expect(client.kv.add('stock', -1, { min: 0 })).rejects.toMatchObject(NO_SPACE);
  });

  it('a change feed consumer can commit its cursor and delete the keys that it has processed', async () => {
    const { cluster, client } = await startWithClients();
    await client.txn().then(append('outbox/', 'a'), append('outbox/', 'b')).commit();
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    void client.feed('relay', { prefix: 'outbox/' }).consume(async (batch) => {
      if (batch.kind === 'initial')
        await batch.commit(del({ prefix: 'outbox/' }), put('relayed', String(batch.entries.length)));
    });
    await cluster.advance(2_000);
    const { entries } = await client.kv.list({ prefix: '' });
    expect(entries.map(({ key }) => key)).toEqual(['feed/relay/cursor', 'relayed']);
  });

  it('client.partitions reassigns work partitions to a worker that joins', async () => {
    const { cluster, client, other } = await startWithClients();
    const stopping = new AbortController();
    void client.partitions('p', { count: 4 }).run(({ signal }) => aborted(signal), { signal: stopping.signal });
    await cluster.advance(1_000);
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    const taken: number[] = [];
    void other.partitions('p', { count: 4 }).run(({ index }) => taken.push(index));
    await cluster.advance(1_000);
    expect(taken).toHaveLength(2);
    stopping.abort();
    await cluster.advance(1_000);
    expect(taken).toHaveLength(4);
  });

  it('a service can register and drain, even after queue consumers have written all the data they may', async () => {
    const { cluster, client, queue } = await withBacklog(30);
    const effect = 'x'.repeat(100_000);
    void queue.process((job) =>
      client
        .txn()
        .then(job.ackOp(), put(`done/${job.value}`, effect))
        .commit(),
    );
    await cluster.advance(4_000);
    const { entries } = await client.kv.list({ prefix: 'done/' }, { keysOnly: true });
    expect(entries).toHaveLength(Math.ceil(RESERVE_LIVE_BYTES / 2 / effect.length));
    const instance = await client.registry('api').register({ id: 'a', address: '10.0.0.1:80' });
    await cluster.advanceUntil(instance.drain({ timeout: 1_000 }));
    expect((await client.kv.get('registry/api/a'))?.text()).toContain('"state":"draining"');
  });
});

describe("while the member's heap is full", () => {
  it('a change feed consumer waits until the member has enough memory to grant its lock', {
    tags: 'expensive',
  }, async () => {
    const cluster = new SdkCluster(1);
    cluster.nodes.heapOf = () => new HeapAccount(1_000_000);
    await cluster.startAll();
    const client = await cluster.connect({ namespace: 'app/' });
    const lease = await cluster.run(client.lease.grant({ ttl: 600_000 }));
    // Revoking these leases leaves room for the consumer's lease, but not for its lock.
    const spares = await cluster.run(Promise.all([1, 2].map(() => client.lease.grant({ ttl: 600_000 }))));
    const fill = (request: (n: number) => Promise<unknown>): Promise<unknown> =>
      cluster.run(
        (async () => {
          for (let n = 0; ; n += 1) await request(n);
        })().catch((error: unknown) => error),
      );
    expect(await fill((n) => client.mutex(`lock ${n}`).acquire({ lease }))).toMatchObject(NO_SPACE);
    expect(await fill(() => client.lease.grant({ ttl: 600_000 }))).toMatchObject(NO_SPACE);
    for (const spare of spares) await cluster.run(spare.revoke());
    const kinds: string[] = [];
    const consuming = client.feed('f', { prefix: 'fed/' }).consume(({ kind }) => kinds.push(kind));
    consuming.catch((error: unknown) => kinds.push(String(error)));
    await cluster.clock.advance(1_000);
    expect(kinds).toEqual([]);
    await cluster.run(lease.revoke());
    await cluster.clock.advance(6_000);
    expect(kinds.at(-1)).toBe('synced');
  });
});
