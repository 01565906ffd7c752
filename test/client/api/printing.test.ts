/** Tests how SDK objects look when they are printed or serialized as JSON. */
import { inspect } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, type Observation, QuorateError, type WatchBatch } from '../../../client/index.ts';
import { type RunningServer, startServer } from '../../../server/index.ts';

const inJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

describe('JSON.stringify of SDK objects', () => {
  let server: RunningServer;
  let client: Client;

  beforeAll(async () => {
    server = await startServer({ dataDir: ':memory:' });
    client = await connect(server, { timeout: 15_000 });
  });
  afterAll(async () => {
    await client.close();
    await server.stop();
  });

  it('prints the key and value of an entry as text, or as base64 if they are not UTF-8', async () => {
    const lease = await client.lease.grant({ ttl: 30_000 });
    const { revision } = await client.kv.put('kéy', 'text', { lease });
    const entry = await client.kv.get('kéy');
    const expected = { key: 'kéy', value: 'text', createRevision: revision, modRevision: revision, version: 1 };
    expect(inJson(entry)).toEqual({ ...expected, lease: lease.id });
    expect(inspect(entry)).toMatch(/^KeyValue \{\n {2}key: 'kéy',\n {2}value: 'text',/);
    const bytes = Uint8Array.of(0xff, 0, 1);
    await client.kv.put(bytes, bytes);
    expect(inJson(await client.kv.get(bytes))).toMatchObject({ key: { base64: '/wAB' }, value: { base64: '/wAB' } });
    expect(inJson(await client.lease.timeToLive(lease.id, { keys: true }))).toMatchObject({ keys: ['kéy'] });
  });

  it('prints the keys and values of a watch batch as text', async () => {
    await client.kv.put('watched', 'old');
    const batches: WatchBatch[] = [];
    for await (const batch of client.watch('watched', { initial: true, prevKv: true })) {
      batches.push(batch);
      if (batch.kind === 'synced') await client.kv.delete('watched');
      if (batch.kind === 'events') break;
    }
    expect(inJson(batches)).toMatchObject([
      { kind: 'initial', entries: [{ key: 'watched', value: 'old' }] },
      { kind: 'synced' },
      { kind: 'events', events: [{ kind: 'delete', key: 'watched', cause: 'delete', prev: { value: 'old' } }] },
    ]);
    expect(JSON.stringify(batches)).not.toContain('keyBytes');
  });

  it('prints the state of a lease, a lock and a leadership term', async () => {
    const lease = await client.lease.grant({ ttl: 30_000 });
    expect(inJson(lease)).toMatchObject({ id: lease.id, state: 'held', ttlMs: 30_000 });
    expect(inspect(lease)).toMatch(/^Lease \{/);
    const grant = await client.mutex('m').acquire();
    expect(inJson(grant)).toMatchObject({ token: grant.token, state: 'held', attempt: grant.attempt });
    await grant.release();
    expect(inJson(grant)).toMatchObject({ state: 'released', remainingMs: 0 });
    const election = client.election('e');
    const seen: Observation[] = [];
    await election.lead(
      async (term) => {
        expect(inJson(term)).toMatchObject({ token: term.token, state: 'held' });
        for await (const observation of election.observe()) {
          seen.push(observation);
          break;
        }
      },
      { value: 'host-1' },
    );
    expect(inJson(seen)).toMatchObject([{ leader: { value: 'host-1' } }]);
  });

  it('prints the message and cause of a QuorateError', () => {
    const error = new QuorateError('UNAVAILABLE', { member: 'a:1', cause: new Error('inner') });
    expect(inJson(error)).toEqual({
      name: 'QuorateError',
      code: 'UNAVAILABLE',
      message: error.message,
      detail: '',
      outcome: 'unknown',
      retryable: true,
      attempts: 0,
      member: 'a:1',
      cause: 'Error: inner',
    });
  });
});
