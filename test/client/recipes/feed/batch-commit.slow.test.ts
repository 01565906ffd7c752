import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { del, type FeedBatch, type FeedConsumeOptions, type FeedSink, put } from '../../../../client/index.ts';
import { errorOf, never, startWithClients } from '../../fixture.ts';
import { changeAlarm } from '../../fixture-internals.ts';

function keysOf(batch: FeedBatch): string[] {
  if (batch.kind === 'initial') return batch.entries.map(({ key }) => key);
  return batch.kind === 'events' ? batch.events.map((event) => (event.kind === 'put' ? event.kv : event).key) : [];
}

async function openFeed() {
  const { cluster, client } = await startWithClients();
  const feed = client.feed('f', { prefix: 'd/' });
  let written = 0;
  /** Writes one revision for each of `sizes`, with that many keys. */
  const write = async (...sizes: number[]) => {
    for (const length of sizes) {
      const puts = Array.from({ length }, () => put(`d/${written++}`, ''));
      await client
        .txn()
        .then(...puts)
        .commit();
    }
  };
  /** Consumes for two seconds, and returns the text of the error, if any. */
  const consume = async (destination: Parameters<typeof feed.consume>[0], options: FeedConsumeOptions = {}) => {
    const stopping = new AbortController();
    const running = feed.consume(destination, { signal: stopping.signal, ...options }).catch(String);
    await cluster.advance(2_000);
    stopping.abort();
    return cluster.advanceUntil(running);
  };
  const count = async (prefix: string) => (await client.kv.list({ prefix })).entries.length;
  return { cluster, client, feed, write, consume, count };
}

const ignore = () => undefined;
const copy = (batch: FeedBatch) => batch.commit(...keysOf(batch).map((key) => put(`copy/${key}`, '')));

/** A sink that calls `apply` inside its transaction, and can fail before or after the commit of a batch with keys. */
class MemorySink implements FeedSink {
  cursor = 0;
  kinds: string[] = [];
  fails: 'before' | 'after' | undefined;
  readonly apply: (batch: FeedBatch) => unknown;

  constructor(apply: (batch: FeedBatch) => unknown = copy) {
    this.apply = apply;
  }

  async load() {
    this.kinds = [];
    return this.cursor;
  }

  async store(_claim: unknown, cursor: number, batch: FeedBatch | undefined) {
    const fails = batch !== undefined && keysOf(batch).length > 0 && this.fails;
    if (batch !== undefined) await this.apply(batch);
    if (fails === 'before') throw new Error('crash');
    this.cursor = cursor;
    if (batch !== undefined) this.kinds.push(batch.kind);
    if (fails === 'after') throw new Error('crash');
  }
}

const SNAPSHOT = ['resync', 'initial', 'synced'];

describe('batch.commit in a sink', () => {
  it.each([
    { kind: 'initial', fails: 'before', next: SNAPSHOT },
    { kind: 'initial', fails: 'after', next: SNAPSHOT },
    { kind: 'events', fails: 'before', next: ['events'] },
    { kind: 'events', fails: 'after', next: SNAPSHOT },
  ] as const)(
    'is left to the next consumer by a crash $fails the sink commits $kind',
    async ({ kind, fails, next }) => {
      const { write, consume, count } = await openFeed();
      const sink = new MemorySink();
      if (kind === 'events') await consume(sink);
      await write(3);
      sink.fails = fails;
      expect([await consume(sink), await count('copy/')]).toEqual(['Error: crash', 0]);
      sink.fails = undefined;
      expect([await consume(sink), await count('copy/'), sink.kinds]).toEqual([undefined, 3, next]);
      expect([await consume(sink), sink.kinds]).toEqual([undefined, []]);
    },
  );

  it('takes effect even if the sink does not await it', async () => {
    const { write, consume, count } = await openFeed();
    await write(3);
    const sink = new MemorySink((batch) => batch.kind === 'synced' && void batch.commit(del({ prefix: 'd/' })));
    expect([await consume(sink), await count('d/')]).toEqual([undefined, 0]);
  });

  it('drains an outbox during a NOSPACE alarm', async () => {
    const { cluster, write, consume, count } = await openFeed();
    const sink = new MemorySink((batch) => batch.commit(...keysOf(batch).map((key) => del(key))));
    await consume(sink);
    await write(3);
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    expect([await consume(sink), await count('d/')]).toEqual([undefined, 0]);
  });

  it('rejects too many operations before the sink commits, and names batchSize', async () => {
    const { write, consume, count } = await openFeed();
    const sink = new MemorySink();
    await consume(sink);
    await write(100, 100);
    expect(await consume(sink)).toMatch(/TOO_MANY_OPS.*127.*batchSize.* below 200/);
    await consume(sink, { batchSize: 100 });
    expect([await count('copy/'), sink.kinds]).toEqual([200, ['events', 'events']]);
  });
});

describe('the snapshot after a reset', () => {
  it('starts again if a failover brings back the earlier cursor of the sink', async () => {
    const { client, write, consume } = await openFeed();
    const sink = new MemorySink(ignore);
    await write(1);
    await consume(sink);
    const { cursor } = sink;
    await client.kv.delete('feed/f/cursor');
    await consume(Object.assign(sink, { fails: 'before' }));
    await consume(Object.assign(sink, { cursor, fails: undefined }));
    expect(sink.kinds).toEqual(SNAPSHOT);
  });
});

describe('the batch size of a feed', () => {
  it('limits pages and events, and leaves an oversized revision whole and alone', async () => {
    const { write, consume } = await openFeed();
    const sizes: number[] = [];
    const record = (batch: FeedBatch) => sizes.push(keysOf(batch).length);
    await write(7);
    await consume(record, { batchSize: 3 });
    expect(sizes.splice(0)).toEqual([0, 3, 3, 1, 0]);
    await write(1, 2, 2, 2, 5, 1, 4);
    await consume(record, { batchSize: 3 });
    expect(sizes).toEqual([3, 2, 2, 5, 1, 4]);
  });

  it('lets a consumer stop within a backlog, where the next consumer resumes', async () => {
    const { write, consume } = await openFeed();
    await consume(ignore);
    await write(1, 1, 1);
    const seen: string[][] = [];
    const stopping = new AbortController();
    const take = (batch: FeedBatch) => (seen.push(keysOf(batch)), stopping.abort());
    await consume(take, { batchSize: 1, signal: stopping.signal });
    await consume(take);
    expect(seen).toEqual([['d/0'], ['d/1', 'd/2']]);
  });

  it.each(['initial', 'events'])('shrinks until a backlog of %s drains into a queue, once', async (kind) => {
    const { client, write, consume } = await openFeed();
    if (kind === 'events') await consume(ignore);
    await write(60, 60, 60, 60, 60);
    const queue = client.queue('q', { value: z.string() });
    const error = await consume(async (batch) =>
      batch.commit(...(await Promise.all(keysOf(batch).map((key) => queue.addOp(key))))),
    );
    expect([error, (await queue.stats()).ready]).toEqual([undefined, 300]);
  });

  it('cannot shrink below a revision, which passes once the function avoids batch.commit', async () => {
    const { client, write, consume, count } = await openFeed();
    await write(100, 30);
    await consume(ignore);
    const { revision } = await client.kv.delete({ prefix: 'd/' });
    expect(await consume(copy)).toContain(`revision ${revision} cannot be split`);
    await consume((batch) => Promise.all(keysOf(batch).map((key) => client.kv.put(`copy/${key}`, ''))));
    expect([await consume(copy), await count('copy/')]).toEqual([undefined, 130]);
  });

  it.each([0, 1.5, NaN])('must not be %d', async (batchSize) => {
    const { cluster, feed } = await openFeed();
    expect(String(await errorOf(cluster, feed.consume(never, { batchSize })))).toMatch(/INVALID_ARGUMENT.*batchSize/);
  });
});

it.each([{}, { batchSize: 20 }])(
  'a feed with %j waits for room in a full queue, and adds each job once',
  async (options) => {
    const { cluster, client, feed, write } = await openFeed();
    const queue = client.queue('small', { value: z.string(), maxDepth: 15 });
    await write(60);
    const enqueue = async (batch: FeedBatch) =>
      batch.commit(...(await Promise.all(keysOf(batch).map((key) => queue.addOp(key)))));
    void feed.consume(enqueue, options);
    await cluster.advance(10_000);
    const done: string[] = [];
    void queue.process(({ value }) => done.push(value));
    await cluster.advance(10_000);
    expect([done.length, new Set(done).size]).toEqual([60, 60]);
  },
);
