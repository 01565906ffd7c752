import { describe, expect, it } from 'vitest';
import { type Client, del, type FeedBatch, type FeedSink, put, QuorateError } from '../../../../client/index.ts';
import { FeedCursors } from '../../../../server/member/maintenance/feed-cursors.ts';
import { errorOf, never, OUTAGE_MS, startWithClients } from '../../fixture.ts';
import { countCommands, leaderOf } from '../../fixture-internals.ts';

function textOf(batch: FeedBatch): string {
  if (batch.kind === 'initial') return batch.entries.map(({ key }) => key).join('+');
  if (batch.kind !== 'events') return batch.kind;
  return batch.events.map((event) => (event.kind === 'put' ? `put ${event.kv.key}` : `del ${event.key}`)).join('+');
}

async function openFeed(prefix = 'd/') {
  const opened = await startWithClients();
  const { cluster, other } = opened;
  const seen: string[] = [];
  const consume = (client: Client, then: (batch: FeedBatch) => unknown = () => undefined) => {
    const stopping = new AbortController();
    const take = (batch: FeedBatch) => seen.push(textOf(batch)) && then(batch);
    const running = client.feed('f', { prefix }).consume(take, { signal: stopping.signal });
    return { running, stop: () => (stopping.abort(), cluster.advanceUntil(running)) };
  };
  return {
    ...opened,
    consume,
    seenIn: async (ms: number) => (await cluster.advance(ms), seen.splice(0)),
    write: (key: string) => other.kv.put(key, ''),
    compact: async () => other.kv.compact((await other.kv.list('any')).revision),
  };
}

describe('a change feed (a watch with a stored cursor)', () => {
  it('delivers a snapshot, then events, to one consumer at a time; a standby resumes where it stopped', async () => {
    const { client, other, consume, seenIn, write } = await openFeed();
    await write('d/a');
    const first = consume(client);
    expect(await seenIn(100)).toEqual(['resync', 'd/a', 'synced']);
    consume(other);
    await other.txn().then(put('d/b', ''), del('d/a'), put('x', '')).commit();
    expect(await seenIn(100)).toEqual(['put d/b+del d/a']);
    await Promise.all([first.stop(), write('d/c')]);
    expect(await seenIn(100)).toEqual(['put d/c']);
  });

  it('sends a new snapshot after a compaction only if undelivered events of its prefix were lost', async () => {
    const { cluster, client, consume, seenIn, write, compact } = await openFeed();
    const first = consume(client);
    await seenIn(100);
    for (const key of 'xyz') await write(key);
    expect([await countCommands(cluster, 6_000), await countCommands(cluster, 60_000)]).toEqual([1, 0]);
    await first.stop();
    await compact();
    const second = consume(client);
    expect(await seenIn(100)).toEqual([]);
    await second.stop();
    for (const key of ['d/a', 'x']) await write(key);
    await compact();
    const warnings = (): readonly string[] => cluster.timeline.filter((line) => line.includes('a snapshot follows'));
    expect(warnings()).toEqual([]);
    consume(client);
    expect(await seenIn(100)).toEqual(['resync', 'd/a', 'synced']);
    expect(warnings()).toEqual([expect.stringContaining('was compacted')]);
  });

  it.each(['initial', 'events'])(
    'rejects with the error of its callback, and redelivers the `%s` batch to the next consumer',
    async (kind) => {
      const { cluster, client, consume, seenIn, write } = await openFeed();
      await write('d/a');
      const failing = consume(client, (batch) => batch.kind === kind && Promise.reject(new Error('no'))).running.catch(
        String,
      );
      await seenIn(100);
      await write('d/b');
      expect(await cluster.advanceUntil(failing)).toBe('Error: no');
      await seenIn(0);
      consume(client);
      expect(await seenIn(100)).toEqual(kind === 'events' ? ['put d/b'] : ['resync', 'd/a+d/b', 'synced']);
    },
  );

  it.each(['GRANT_LOST', 'LEASE_LOST', 'LEASE_NOT_FOUND'] as const)(
    "fails instead of restarting if its callback throws %s about a lock or lease other than the feed's",
    async (code) => {
      const { client, consume, seenIn } = await openFeed();
      const thrown = new QuorateError(code);
      let rejection: unknown;
      consume(client, () => Promise.reject(thrown)).running.catch((error: unknown) => (rejection = error));
      expect(await seenIn(5_000)).toEqual(['resync']);
      expect(rejection).toMatchObject({ code: thrown.code, stack: thrown.stack, outcome: 'unknown' });
    },
  );

  it.each([
    { method: 'store', code: 'GRANT_LOST', calls: 4 },
    { method: 'store', code: 'LEASE_LOST', calls: 1 },
    { method: 'load', code: 'GRANT_LOST', calls: 4 },
    { method: 'load', code: 'LEASE_NOT_FOUND', calls: 1 },
  ] as const)(
    'stops retrying after $calls attempts if the $method() method of its sink always throws $code',
    async ({ method, code, calls }) => {
      const { cluster, client, consume, seenIn } = await openFeed();
      const first = consume(client);
      await seenIn(100);
      await first.stop();
      const thrown = new QuorateError(code);
      const outcome = { calls: 0, rejection: undefined as unknown };
      const fail = () => ((outcome.calls += 1), Promise.reject(thrown));
      const sink: FeedSink = {
        load: async () => (method === 'load' ? fail() : 0),
        store: async (_claim, _cursor, batch) => (batch?.kind === 'synced' ? fail() : undefined),
      };
      const running = client.feed('f', { prefix: 'd/' }).consume(sink);
      running.catch((error: unknown) => (outcome.rejection = error));
      await cluster.advance(10_000);
      expect(outcome).toEqual({ calls, rejection: new QuorateError(thrown.code, { outcome: 'unknown' }) });
    },
  );

  it('does not give up after repeated lost-lock errors as long as it delivers events between them', async () => {
    const { cluster, client, write } = await openFeed();
    const stored = { cursor: 0, seen: [] as string[], attempts: 0 };
    const sink: FeedSink = {
      load: async () => stored.cursor,
      async store(_claim, cursor, batch) {
        if (batch?.kind === 'events' && ++stored.attempts % 2 === 1) throw new QuorateError('GRANT_LOST');
        if (batch?.kind === 'events') stored.seen.push(textOf(batch));
        stored.cursor = cursor;
      },
    };
    void client.feed('f', { prefix: 'd/' }).consume(sink);
    for (const key of 'abcdex') await cluster.advance(3_000).then(() => write(`d/${key}`));
    expect(stored.seen.slice(0, 5)).toEqual(['put d/a', 'put d/b', 'put d/c', 'put d/d', 'put d/e']);
  });

  it('restarts with a snapshot if batch.commit finds that the cursor was deleted', async () => {
    const { client, other, consume, seenIn, write } = await openFeed();
    consume(client, (batch) => batch.commit());
    await seenIn(100);
    await other.kv.delete('feed/f/cursor');
    await write('d/a');
    expect(await seenIn(5_000)).toEqual(['put d/a', 'resync', 'd/a', 'synced']);
  });

  it('rejects the commit of a disconnected consumer after another consumer has taken over', async () => {
    const { cluster, client, other, consume, seenIn, write, sleep } = await openFeed();
    let late: unknown;
    consume(client, async (batch) => {
      if (textOf(batch) === 'put d/a')
        late = await sleep(60_000).then(() => batch.commit(put('late', '')).catch(String));
    });
    await seenIn(100);
    await write('d/a');
    const second = consume(other);
    await seenIn(100);
    cluster.isolate(client);
    expect([await seenIn(OUTAGE_MS), late]).toEqual([['put d/a'], expect.stringContaining('GRANT_LOST')]);
    await second.stop();
    await write('d/b');
    await cluster.recover();
    expect([await seenIn(10_000), await other.kv.get('late')]).toEqual([['put d/b'], null]);
  });

  it("commits the consumer's writes with the cursor, and delivers no events for the cursor key", async () => {
    const { client, consume, seenIn, write } = await openFeed('');
    consume(client, (batch) => textOf(batch) === 'put outbox' && batch.commit(del('outbox')));
    await seenIn(100);
    await write('outbox');
    expect(await seenIn(30_000)).toEqual(['put outbox', 'del outbox']);
  });

  it('lets auto-compaction find the revision that it still needs, even if the client uses a key namespace', async () => {
    const { cluster, client, consume, seenIn, write } = await openFeed();
    consume(client);
    await seenIn(100);
    const { revision } = await write('d/a');
    await seenIn(100);
    const { node, process } = leaderOf(cluster);
    const lowestFrom = (floor: number) => cluster.advanceUntil(new FeedCursors().lowest(node, process, floor));
    expect([await lowestFrom(0), await lowestFrom(revision + 1)]).toEqual([revision, Infinity]);
  });

  it('delivers an application key whose name resembles that of a cursor key', async () => {
    const { client, consume, seenIn, write } = await openFeed();
    await write('d/newsfeed/1/cursor');
    consume(client);
    expect(await seenIn(100)).toEqual(['resync', 'd/newsfeed/1/cursor', 'synced']);
    await write('d/feed/2/cursor');
    expect(await seenIn(100)).toEqual(['put d/feed/2/cursor']);
  });

  it('restarts with a snapshot if its cursor is deleted, and refuses to reuse a cursor for another prefix', async () => {
    const { cluster, client, other, consume, seenIn } = await openFeed();
    const first = consume(client);
    await seenIn(100);
    await other.kv.delete('feed/f/cursor');
    await other.kv.put('x', '');
    expect(await seenIn(7_000)).toEqual(['resync', 'synced']);
    await first.stop();
    expect(String(await errorOf(cluster, other.feed('f', { prefix: 'e/' }).consume(never)))).toContain(
      '"d/", not "e/"',
    );
  });

  it('resumes at the cursor saved in its destination if the consumer died right after saving it', async () => {
    const { cluster, client, write } = await openFeed();
    const stored = { cursor: 0, name: '', seen: [] as string[] };
    const sink: FeedSink = {
      load: async () => stored.cursor,
      async store({ name }, cursor, batch) {
        Object.assign(stored, { name, cursor, seen: [...stored.seen, ...(batch ? [textOf(batch)] : [])] });
        if (batch !== undefined && textOf(batch) === 'put d/a') throw new Error('died');
      },
    };
    const consume = () => client.feed('f', { prefix: 'd/' }).consume(sink);
    void consume().catch(consume);
    for (const key of ['x', 'd/a', 'd/b']) await cluster.advance(100).then(() => write(key));
    const { revision } = await write('x');
    await cluster.advance(6_000);
    expect(stored).toMatchObject({ name: 'app/feed/f', seen: ['resync', 'synced', 'put d/a', 'put d/b'] });
    expect(stored.cursor).toBeGreaterThanOrEqual(revision);
  });
});
