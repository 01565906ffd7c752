/** Tests the client with an in-memory member in the same process, without a network. */
import { channel, tracingChannel } from 'node:diagnostics_channel';
import { getEventListeners } from 'node:events';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, cmp, connect, get, put, type StandardSchema } from '../../client/index.ts';
import { type RunningServer, startServer } from '../../server/index.ts';

describe('a client of an in-process member', () => {
  let server: RunningServer;
  let client: Client;

  beforeAll(async () => {
    server = await startServer({ dataDir: ':memory:' });
    client = await connect(server, { namespace: 'ns/', timeout: 15_000 });
  });
  afterAll(async () => {
    await client.close();
    await server.stop();
    expect(await server.done).toBe('stopped');
  });

  it('supports exactly-once writes even though the member listens on no network port', () => {
    expect(server.clientUrls).toEqual([]);
    expect(client.isExactlyOnce).toBe(true);
  });

  it('puts, gets, lists, scans and deletes', async () => {
    await Promise.all(Array.from({ length: 25 }, (_, index) => client.kv.put(`a/${index}`, String(index))));
    expect((await client.kv.get('a/7'))?.text()).toBe('7');
    expect(await client.kv.list({ prefix: 'a/' }, { limit: 10 })).toMatchObject({ more: true, count: 25 });
    let scanned = 0;
    for await (const { key } of client.kv.scan({ prefix: 'a/' }, { pageSize: 10 })) scanned += key.length > 0 ? 1 : 0;
    expect(scanned).toBe(25);
    expect(await client.kv.delete({ prefix: 'a/' })).toMatchObject({ deleted: 25 });
  });

  it('preserves a byte order mark in keys and values', async () => {
    await client.kv.put('\ufeffmarked', '\ufeff{"a":1}');
    const { entries } = await client.kv.list({ prefix: '\ufeff' });
    expect(entries.map((entry) => [entry.key, entry.text(), entry.json()])).toEqual([
      ['\ufeffmarked', '\ufeff{"a":1}', { a: 1 }],
    ]);
  });

  it.each(['linearizable', 'session', 'serializable', { maxStalenessMs: 10_000 }] as const)(
    'reads its own write with consistency %j',
    async (consistency) => {
      const { revision } = await client.kv.put('fresh', 'v');
      expect((await client.kv.get('fresh', { consistency }))?.modRevision).toBe(revision);
      expect((await client.kv.get('fresh', { consistency: { revision } }))?.modRevision).toBe(revision);
    },
  );

  it('runs transactions and concurrent updates', async () => {
    const done = await client.txn().if(cmp('t').absent()).then(put('t', '1'), get('t')).commit();
    expect(done.ok && done.results[1]?.text()).toBe('1');
    await Promise.all(
      Array.from({ length: 5 }, () => client.kv.update('t', (current) => `${Number(current?.text()) + 1}`)),
    );
    expect((await client.kv.get('t'))?.text()).toBe('6');
    const reads = await client
      .txn()
      .then(get('t'), get({ prefix: '' }, { limit: 1 }))
      .commit();
    expect(reads.ok && reads.results[0]?.text()).toBe('6');
  });

  it("delivers a watch's snapshot, then put and delete events", async () => {
    await client.kv.put('w/1', 'v');
    const received: string[] = [];
    for await (const batch of client.watch({ prefix: 'w/' }, { initial: true })) {
      if (batch.kind === 'initial') received.push(...batch.entries.map(({ key }) => key));
      if (batch.kind === 'synced') {
        await client.kv.put('w/2', 'v');
        await client.kv.delete('w/1');
      }
      if (batch.kind === 'events') received.push(...batch.events.map((event) => event.kind));
      if (received.length === 3) break;
    }
    expect(received).toEqual(['w/1', 'put', 'delete']);
  });

  it('reports a revoked lease as the cause of a delete event', async () => {
    const lease = await client.lease.grant({ ttl: 30_000 });
    await client.kv.put('leased', 'v', { lease });
    const watch = client.watch('leased');
    for await (const batch of watch) {
      if (batch.kind === 'synced') await lease.revoke();
      if (batch.kind !== 'events') continue;
      expect(batch.events[0]).toMatchObject({ kind: 'delete', cause: 'leaseRevoked' });
      break;
    }
  });

  it('lists only the keys in its namespace in lease.timeToLive', async () => {
    const other = await connect(server);
    const lease = await client.lease.grant({ ttl: 30_000 });
    await client.kv.put('own', 'v', { lease });
    for (const key of ['s', 'elsewhere/own']) await other.kv.put(key, 'v', { lease });
    const { keys } = await client.lease.timeToLive(lease.id, { keys: true });
    expect(keys).toEqual([new TextEncoder().encode('own')]);
    expect((await other.lease.timeToLive(lease.id, { keys: true })).keys).toHaveLength(3);
    await other.close();
  });

  it('rejects with LEASE_NOT_FOUND and REQUEST_TOO_LARGE, and stays usable', async () => {
    await expect(client.kv.put('k', 'v', { lease: '00000000000000ff' as never })).rejects.toMatchObject({
      code: 'LEASE_NOT_FOUND',
      outcome: 'notApplied',
      attempts: 1,
    });
    await expect(client.kv.put('k', new Uint8Array(2_000_000))).rejects.toMatchObject({
      code: 'REQUEST_TOO_LARGE',
      outcome: 'notApplied',
    });
    // A rejected request does not block later ones.
    await client.kv.put('k', 'v');
  });

  it('rejects invalid arguments without sending a request', async () => {
    const { sent } = client.stats();
    const invalidCalls = [
      client.kv.put('', 'v'),
      client.kv.put('k', 7 as never),
      client.kv.get(undefined as never),
      client.kv.list({ prefix: 'a' }, { limit: -1 }),
      client.kv.list({} as never),
      client.kv.delete({ start: 'a', end: '' }),
      client.kv.compareAndSwap('k', { modRevision: undefined as never }, 'v'),
      client.txn().if(cmp('k').version.greaterThan(-1)).commit(),
      client
        .txn()
        .if(cmp('k').value.equals(undefined as never))
        .commit(),
      client
        .txn()
        .then(get({ prefix: 'a' }, { limit: 0.5 }))
        .commit(),
      client.kv.get('k', { consistency: { maxStalenessMs: 0.5 } }),
      client.kv.compact(-1 as never),
      client.lease.grant({ ttl: 0 }),
      client.lease.grant({ ttl: Number.NaN }),
    ];
    for (const result of await Promise.allSettled(invalidCalls)) {
      expect(result).toMatchObject({ status: 'rejected', reason: { outcome: 'notApplied', attempts: 0 } });
    }
    expect(() => client.watch('')).toThrow('EMPTY_KEY');
    // A watch on an empty range would never deliver an event.
    for (const end of ['a', 'b']) expect(() => client.watch({ start: 'b', end })).toThrow('INVALID_ARGUMENT');
    const bare = await connect(server);
    bare.watch({ start: 'b', end: '\0' }).close(); // No upper bound.
    await bare.close();
    expect(client.stats().sent).toBe(sent);
    await expect(connect(server, { timeout: 0 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    for (const leaseRenewer of ['worker', 'Loop' as 'loop'] as const) {
      await expect(connect(server, { leaseRenewer })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    }
  });

  it('publishes requests and leases on diagnostics channels, without keys or values', async () => {
    const traced: unknown[] = [];
    const leases: unknown[] = [];
    const onStart = (message: unknown): void => void traced.push(['start', message]);
    const onEnd = (message: unknown): void => void traced.push(['end', (message as { error?: Error }).error?.message]);
    const onLease = (message: unknown): void => void leases.push((message as { kind: string }).kind);
    const channels = tracingChannel('quorate:request');
    channels.start.subscribe(onStart);
    channels.asyncEnd.subscribe(onEnd);
    channel('quorate:lease').subscribe(onLease);
    await client.kv.put('traced', 'secret');
    await expect(client.kv.get('traced', { consistency: { revision: 1e9 as never } })).rejects.toThrow(
      'FUTURE_REVISION',
    );
    const lease = await client.lease.grant({ ttl: 30_000 });
    channels.start.unsubscribe(onStart);
    channels.asyncEnd.unsubscribe(onEnd);
    channel('quorate:lease').unsubscribe(onLease);
    await lease.revoke();
    expect(traced).toMatchObject([
      ['start', { kind: 'put', isWrite: true }],
      ['end', undefined],
      ['start', { kind: 'range', isWrite: false }],
      ['end', expect.stringMatching(/^FUTURE_REVISION: /)],
      ['start', { kind: 'leaseGrant', isWrite: true }],
      ['end', undefined],
    ]);
    expect(JSON.stringify(traced)).not.toContain('traced');
    expect(leases).toEqual(['leaseGranted']);
  });

  it.each(['start', 'end', 'asyncStart', 'asyncEnd', 'error'] as const)(
    'publishes requests to a Node.js TracingChannel even if only its %s event has a subscriber',
    async (name) => {
      const traced: unknown[] = [];
      const listen = (message: unknown): void => void traced.push(message);
      const published = tracingChannel('quorate:request')[name];
      published.subscribe(listen);
      await expect(client.kv.get('traced', { consistency: { revision: 1e9 as never } })).rejects.toThrow(
        'FUTURE_REVISION',
      );
      published.unsubscribe(listen);
      expect(traced).toMatchObject([{ kind: 'range' }]);
    },
  );

  it('shares one abort listener among the calls on a signal, and removes it afterward', async () => {
    const { signal } = new AbortController();
    const calls = Array.from({ length: 20 }, () => client.kv.get('a', { signal }));
    const watching = client.watch('a', { signal })[Symbol.asyncIterator]();
    await watching.next();
    expect(getEventListeners(signal, 'abort')).toHaveLength(1);
    await Promise.all(calls);
    await watching.return?.();
    expect(getEventListeners(signal, 'abort')).toHaveLength(0);
  });

  it('reports "no leader" (null) immediately when it observes an election that never had one', async () => {
    const fresh = await startServer({ dataDir: ':memory:' });
    const observer = await connect(fresh);
    const leaders = observer.election('first').observe();
    expect(await leaders.next()).toEqual({ done: false, value: null });
    await observer.close();
    await fresh.stop();
  });

  it('emits a final `closed` status event and marks its leases as lost when it closes', async () => {
    const other = await connect(server);
    const published: string[] = [];
    const listening = (async () => {
      for await (const status of other.status()) published.push(status.kind);
    })();
    const lease = await other.lease.grant({ ttl: 30_000 });
    await client.lease.revoke(lease.id);
    await other.close();
    await listening;
    // The client would only notice the revocation at the next renewal, which is never sent.
    expect(published).toEqual(['closed']);
    expect(lease.state).toBe('lost');
    for await (const _status of other.status()) throw new Error('a closed client has nothing to tell');
  });

  it('validates the values of a keyspace against its schema', async () => {
    const value: StandardSchema<{ readonly name: string }> = {
      '~standard': {
        version: 1,
        vendor: 'test',
        validate: (given) =>
          typeof (given as { name?: unknown } | null)?.name === 'string'
            ? { value: given as { readonly name: string } }
            : { issues: [{ message: 'a name is missing' }] },
      },
    };
    const users = client.keyspace('users/', { value });
    await users.put('ann', { name: 'Ann' });
    expect((await users.get('ann'))?.value).toEqual({ name: 'Ann' });
    await users.update('ann', (current) => ({ name: `${current?.value.name} B.` }));
    expect((await users.list()).entries.map(({ key, value: { name } }) => [key, name])).toEqual([['ann', 'Ann B.']]);
    await client.kv.put('users/bob', '{}');
    await expect(users.get('bob')).rejects.toMatchObject({ code: 'INVALID_VALUE' });
    await users.delete('bob');
    for await (const batch of users.watch({ initial: true })) {
      if (batch.kind === 'initial') expect(batch.entries[0]?.value).toEqual({ name: 'Ann B.' });
      if (batch.kind === 'synced') break;
    }
  });

  it('keeps working when another client closes', async () => {
    const other = await connect(server);
    await other.kv.put('other', 'v');
    await other.close();
    expect(await client.kv.get('other')).toBeNull();
    await expect(other.kv.get('other')).rejects.toMatchObject({ code: 'CLOSED' });
  });
});

describe('a stopped in-process member', () => {
  it('makes writes fail as `notApplied`, and connect fail with UNAVAILABLE', async () => {
    const server = await startServer({ dataDir: ':memory:' });
    const client = await connect(server);
    await client.kv.put('k', 'v');
    await server.stop();
    await expect.poll(() => client.state).not.toBe('connected');
    await expect(client.kv.put('k', 'v', { timeout: 300 })).rejects.toMatchObject({ outcome: 'notApplied' });
    await client.close();
    await expect(connect(server, { connectTimeout: 300 })).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });
});
