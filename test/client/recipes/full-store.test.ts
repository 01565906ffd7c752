/** During a NOSPACE alarm, producers are refused, and the work that frees space or keeps an application safe continues. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { append, del, put } from '../../../client/index.js';
import { HeapAccount } from '../../../server/lib/heap-account.js';
import { RESERVE_LIVE_BYTES } from '../../../server/state/reserve.js';
import { DataCluster } from './data/data-cluster.js';
import { aborted, openCluster } from './work-cluster.js';

const NO_SPACE = { code: 'NO_SPACE' };

async function withBacklog(jobs: number) {
  const opened = await openCluster();
  const { cluster, client, alarm } = opened;
  const queue = client.queue('jobs', { value: z.number() });
  for (let job = 1; job <= jobs; job += 1) await cluster.run(queue.add(job));
  await alarm('raise', 'noSpace');
  return { ...opened, queue };
}

describe('during a NOSPACE alarm', () => {
  it('a new consumer drains a queue, with retries and with effects, while producers are refused', async () => {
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
    await cluster.clock.advance(4_000);
    expect(runs).toEqual([1, 2, 3, 2]);
    expect((await cluster.run(client.kv.list({ prefix: 'done/' }))).entries).toHaveLength(3);
    await expect(cluster.run(queue.add(4))).rejects.toMatchObject(NO_SPACE);
    await expect(cluster.run(client.kv.put('queue/jobs/consumers/1', 'without a lease'))).rejects.toMatchObject(
      NO_SPACE,
    );
  });

  it('the job of a dead consumer goes to another one', async () => {
    const { cluster, other, queue, sleep } = await withBacklog(1);
    const runs: string[] = [];
    void queue.process(() => sleep(runs.push('first') * 1e6));
    await cluster.clock.advance(1_000);
    cluster.cutOff();
    void other.queue('jobs', { value: z.number() }).process(() => runs.push('second'));
    await cluster.clock.advance(15_000);
    expect(runs).toEqual(['first', 'second']);
  });

  it('a job whose own write is rejected is retried with growing backoff, and is not dead-lettered', async () => {
    const { cluster, client, queue, alarm } = await withBacklog(1);
    let runs = 0;
    void queue.process(() => client.kv.put('done', String((runs += 1))), { attempts: 2, backoff: 0 });
    await cluster.clock.advance(60_000);
    expect(runs).toBe(4);
    await alarm('clear', 'noSpace');
    await cluster.clock.advance(30_000);
    expect((await cluster.run(client.kv.get('done')))?.text()).toBe('5');
  });

  it('a dead letter can be retried and deleted, while counters are refused', async () => {
    const { cluster, client, queue } = await withBacklog(1);
    void queue.process(() => Promise.reject(new Error('always')), { attempts: 1 });
    await cluster.clock.advance(1_000);
    const { value: letter } = await cluster.run(queue.deadLetters().next());
    expect(await cluster.run(queue.retryDeadLetter(letter?.id ?? ''))).toBe(true);
    await cluster.clock.advance(1_000);
    expect(await cluster.run(queue.deleteDeadLetter(letter?.id ?? ''))).toBe(true);
    expect((await cluster.run(client.kv.get('queue/jobs/depth')))?.text()).toBe('0');
    await expect(cluster.run(client.kv.add('queue/jobs/depth', 1))).rejects.toMatchObject(NO_SPACE);
    await expect(cluster.run(client.kv.add('stock', -1, { min: 0 }))).rejects.toMatchObject(NO_SPACE);
  });

  it('a feed commits its cursor, and drains an outbox', async () => {
    const { cluster, client, alarm } = await openCluster();
    await cluster.run(client.txn().then(append('outbox/', 'a'), append('outbox/', 'b')).commit());
    await alarm('raise', 'noSpace');
    void client.feed('relay', { prefix: 'outbox/' }).consume(async (batch) => {
      if (batch.kind === 'initial')
        await batch.commit(del({ prefix: 'outbox/' }), put('relayed', String(batch.entries.length)));
    });
    await cluster.clock.advance(2_000);
    const { entries } = await cluster.run(client.kv.list({ prefix: '' }));
    expect(entries.map(({ key }) => key)).toEqual(['feed/relay/cursor', 'relayed']);
  });

  it('partitions move to a new worker', async () => {
    const { cluster, client, other, alarm } = await openCluster();
    const stopping = new AbortController();
    void client.partitions('p', { count: 4 }).run(({ signal }) => aborted(signal), { signal: stopping.signal });
    await cluster.clock.advance(1_000);
    await alarm('raise', 'noSpace');
    const taken: number[] = [];
    void other.partitions('p', { count: 4 }).run(({ index }) => taken.push(index));
    await cluster.clock.advance(1_000);
    expect(taken).toHaveLength(2);
    stopping.abort();
    await cluster.clock.advance(1_000);
    expect(taken).toHaveLength(4);
  });

  it('a service instance can register and drain, even after jobs have used up their reserved space', async () => {
    const { cluster, client, queue } = await withBacklog(30);
    const effect = 'x'.repeat(100_000);
    void queue.process((job) =>
      client
        .txn()
        .then(job.ackOp(), put(`done/${job.value}`, effect))
        .commit(),
    );
    await cluster.clock.advance(4_000);
    const { entries } = await cluster.run(client.kv.list({ prefix: 'done/' }, { keysOnly: true }));
    expect(entries).toHaveLength(Math.ceil(RESERVE_LIVE_BYTES / 2 / effect.length));
    const instance = await cluster.run(client.registry('api').register({ id: 'a', address: '10.0.0.1:80' }));
    await cluster.run(instance.drain({ timeout: 1_000 }));
    expect((await cluster.run(client.kv.get('registry/api/a')))?.text()).toContain('"state":"draining"');
  });
});

describe("while the member's heap is full", () => {
  it("a feed's consumer waits until there is room for its lock", async () => {
    const cluster = new DataCluster(1);
    cluster.nodes.heapOf = () => new HeapAccount(1_000_000);
    await cluster.startAll();
    const client = await cluster.another();
    const lease = await cluster.run(client.lease.grant({ ttl: 600_000 }));
    // Revoking these leases leaves room for the consumer's lease, but not for its lock.
    const spares = await cluster.run(Promise.all([1, 2].map(() => client.lease.grant({ ttl: 600_000 }))));
    const fill = (request: (n: number) => Promise<unknown>): Promise<unknown> =>
      cluster.errorOf(
        (async () => {
          for (let n = 0; ; n += 1) await request(n);
        })(),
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
