/** Tests the messages that the client publishes on its diagnostics channels, and the page that documents them. */
import { channel, tracingChannel } from 'node:diagnostics_channel';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { CallerEvent } from '../../../client/calls/caller.ts';
import type { LeaseEvent } from '../../../client/api/lease-event.ts';
import {
  type CallbackEvent,
  type CallbackTrace,
  type Client,
  cmp,
  connect,
  type GrantEvent,
  type GrantTrace,
  type HistoryChange,
  put,
  type RequestTrace,
  type ConnectionTrace,
  type WatchTrace,
  type WorkerEvent,
  type WorkTrace,
} from '../../../client/index.ts';
import { type RunningServer, startServer } from '../../../server/index.ts';
import { nextResponse } from '../next-response.ts';

const TRACE = '0af7651916cd43dd8448eb211c80319c';
const spanOf = (number: number): string => `00-${TRACE}-${String(number).padStart(16, '0')}-01`;

let server: RunningServer;
let client: Client;
let other: Client;

beforeAll(async () => {
  server = await startServer({ dataDir: ':memory:' });
  client = await connect(server, { timeout: 15_000 });
  other = await connect(server, { timeout: 15_000 });
});
afterAll(async () => {
  await Promise.all([client.close(), other.close()]);
  await server.stop();
});

/** Returns the messages that are published on a channel while `work` runs. */
async function collect<Message>(name: string, work: () => Promise<unknown>): Promise<readonly Message[]> {
  const messages: Message[] = [];
  const listen = (message: unknown): void => void messages.push(message as Message);
  channel(name).subscribe(listen);
  try {
    await work();
  } finally {
    channel(name).unsubscribe(listen);
  }
  return messages;
}

describe('the quorate:request tracing channel', () => {
  const ended = 'tracing:quorate:request:asyncEnd';

  it('publishes the operation, member and result of each request, without keys', async () => {
    const requests = await collect<RequestTrace>(ended, async () => {
      await client.kv.put('secret', 'v');
      await client.kv.get('secret');
      await client.kv.list({ prefix: 'secret' });
      await client.txn().if(cmp('secret').exists()).then(put('secret', '1'), put('secret2', '2')).commit();
      await client.kv.delete({ prefix: 'secret' });
      await expect(client.kv.get('secret', { consistency: { revision: 1e9 as never } })).rejects.toThrow('FUTURE');
    });
    const done = { member: 'in-process:1', attempts: 1, revision: expect.any(Number), operations: 1 };
    const read = { ...done, isWrite: false, outcome: 'notApplied' };
    const write = { ...done, isWrite: true, outcome: 'applied' };
    expect(requests).toMatchObject([
      { ...write, operation: 'put', target: 'key' },
      { ...read, operation: 'get', target: 'key' },
      { ...read, operation: 'list', target: 'keys' },
      { ...write, operation: 'txn', target: 'keys', operations: 2 },
      { ...write, operation: 'delete', target: 'keys' },
      { ...read, operation: 'get', target: 'key', revision: undefined, error: { code: 'FUTURE_REVISION' } },
    ]);
    const { result: _, ...first } = requests[0] as RequestTrace & { readonly result?: unknown };
    expect(JSON.stringify(first)).not.toContain('secret');
  });

  it('publishes zero attempts for a request that was never sent', async () => {
    const signal = AbortSignal.abort();
    const requests = await collect<RequestTrace>(ended, () =>
      client.kv.put('k', 'v', { signal }).catch(() => undefined),
    );
    expect(requests).toMatchObject([{ attempts: 0, member: undefined, revision: undefined, outcome: 'notApplied' }]);
  });

  it.each(['not a span', 7, spanOf(1)])(
    'does not fail a request, whatever a subscriber sets as its traceparent: %j',
    async (traceparent) => {
      const { start } = tracingChannel('quorate:request');
      const listen = (message: unknown): void => void Object.assign(message as object, { traceparent });
      start.subscribe(listen);
      await client.kv.put('k', 'v');
      start.unsubscribe(listen);
    },
  );
});

describe('the diagnostics channel for locks (quorate:grant)', () => {
  const events = (work: () => Promise<unknown>): Promise<readonly GrantEvent[]> => collect('quorate:grant', work);

  it('publishes requested, granted and released for each lock, even a cached one', async () => {
    const mutex = client.mutex('kept', { keepFor: 1_000 });
    const published = await events(async () => {
      await mutex.run(() => undefined);
      await mutex.run(() => undefined);
      await (await client.semaphore('s', { permits: 2 }).acquire()).release();
    });
    const kinds = ['requested', 'granted', 'released'];
    expect(published.map(({ kind }) => kind)).toEqual([...kinds, ...kinds, ...kinds]);
    const grants = [...new Set(published.map(({ grant }) => grant))];
    expect(grants).toMatchObject([
      { target: 'mutex', mode: 'exclusive', names: 1, token: expect.any(Number), waitedFor: [], error: undefined },
      { target: 'mutex', token: (grants[0]?.token ?? 0) + 1 },
      { target: 'semaphore', mode: 'shared' },
    ]);
  });

  it("publishes `lost` when a lock's lease is revoked", async () => {
    const lease = await client.lease.grant({ ttl: 30_000 });
    const published = await events(async () => {
      const grant = await client.mutex('lost').acquire({ lease });
      await lease.revoke();
      expect(await grant.release()).toBe(false);
    });
    expect(published.map(({ kind }) => kind)).toEqual(['requested', 'granted', 'lost']);
    expect(published[2]?.grant.error).toMatchObject({ code: 'GRANT_LOST' });
  });

  it("links a waiter to the lock holder's traceparent, whether the waiter acquires or aborts", async () => {
    let spans = 0;
    const trace = (message: unknown): void => {
      const { kind, grant } = message as GrantEvent;
      if (kind === 'requested') grant.traceparent = spanOf((spans += 1));
    };
    channel('quorate:grant').subscribe(trace);
    const published = await events(async () => {
      const [first, second] = [client.mutex('contended'), other.mutex('contended')];
      const holder = await first.acquire({ metadata: 'of the user' });
      expect(await second.tryAcquire()).toBeNull();
      const impatience = new AbortController();
      let isQueued = nextResponse('grantAcquire');
      const inVain = second.acquire({ signal: impatience.signal });
      await isQueued;
      impatience.abort();
      await expect(inVain).rejects.toThrow('CANCELED');
      isQueued = nextResponse('grantAcquire');
      const waiter = second.acquire();
      await isQueued;
      await holder.release();
      await (await waiter).release();
    });
    channel('quorate:grant').unsubscribe(trace);
    const ends = published.filter(({ kind }) => kind === 'granted' || kind === 'refused');
    expect(ends.map(({ kind, grant }) => [kind, grant.traceparent, grant.waitedFor])).toEqual([
      ['granted', spanOf(1), []],
      ['refused', spanOf(2), []],
      ['refused', spanOf(3), [spanOf(1)]],
      ['granted', spanOf(4), [spanOf(1)]],
    ]);
    expect(ends[1]?.grant.error).toBeUndefined();
    expect(ends[2]?.grant.error).toMatchObject({ code: 'CANCELED' });
  });
});

describe('the quorate:watch diagnostics channel', () => {
  it('publishes when a watch starts, falls behind and misses compacted events', async () => {
    const published = await collect<WatchTrace>('quorate:watch', async () => {
      const batches = client.watch('w')[Symbol.asyncIterator]();
      await batches.next();
      for (let count = 0; count < 200; count += 1) await client.kv.put('w', String(count));
      await batches.return?.();
      const { revision } = await client.kv.put('w', 'last');
      await client.kv.compact(revision);
      const late = client.watch('w', { from: 1 as never })[Symbol.asyncIterator]();
      expect(await late.next()).toMatchObject({ value: { kind: 'resync' } });
      await late.return?.();
    });
    const [opened, behind, ...rest] = published;
    expect([opened, behind]).toMatchObject([{ kind: 'opened' }, { kind: 'behind', watch: opened?.watch }]);
    expect(behind?.revision).toBeGreaterThan(opened?.revision ?? Infinity);
    expect(rest.at(-1)).toMatchObject({ kind: 'resynced', watch: (opened?.watch ?? 0) + 1 });
  });
});

/** Lists a message's fields, so that the compiler reports a missing or removed field. */
type Fields<Message> = Readonly<Record<Message extends unknown ? keyof Message : never, true>>;
const request: Fields<RequestTrace> = {
  kind: true,
  operation: true,
  target: true,
  operations: true,
  isWrite: true,
  bytes: true,
  traceparent: true,
  attempts: true,
  member: true,
  revision: true,
  outcome: true,
};
const retry: Fields<Extract<CallerEvent, { kind: 'retry' }>> = { kind: true, member: true, code: true };
const lease: Fields<LeaseEvent> = {
  kind: true,
  lease: true,
  ttlMs: true,
  requestedMs: true,
  remainingMs: true,
  isDisconnected: true,
  outageGraceMs: true,
};
const grant: Fields<GrantTrace> = {
  target: true,
  mode: true,
  names: true,
  traceparent: true,
  waitedFor: true,
  token: true,
  error: true,
};
const callbackEvent: Fields<CallbackEvent> = { kind: true, callback: true, wrappers: true, error: true, option: true };
const callback: Fields<CallbackTrace> = { target: true, name: true, attempt: true, partition: true, item: true };
const watch: Fields<WatchTrace> = { kind: true, watch: true, revision: true };
const history: Fields<HistoryChange> = { kind: true, revision: true, seenRevision: true };

it('the tracing guide lists every field of every diagnostics channel', async () => {
  const page = await readFile(resolve(import.meta.dirname, '../../../docs/guides/tracing.md'), 'utf8');
  const rows = [...page.matchAll(/^\| `(?:tracing:)?(quorate:\w+)[^|]*\|[^|]*\|([^|]*)\|$/gm)];
  const listed = rows.map(([, name = '', fields = '']) => [
    name,
    [...fields.matchAll(/`(\w+)`/g)].map(([, field = '']) => field).toSorted(),
  ]);
  const fieldsOf = (message: object): readonly string[] => Object.keys(message).toSorted();
  expect(Object.fromEntries(listed)).toEqual({
    'quorate:request': fieldsOf(request),
    'quorate:retry': fieldsOf(retry),
    'quorate:connection': fieldsOf({ kind: 'dial', address: '', reason: 'outage' } satisfies ConnectionTrace),
    'quorate:drop': [],
    'quorate:grant': fieldsOf(grant),
    'quorate:callback': fieldsOf({ ...callbackEvent, ...callback }),
    'quorate:worker': fieldsOf({ wrappers: [] } satisfies WorkerEvent),
    'quorate:lease': fieldsOf(lease),
    'quorate:watch': fieldsOf(watch),
    'quorate:history': fieldsOf(history),
    'quorate:work': fieldsOf({ metric: 'queue.depth', name: '', value: 0, outcome: undefined } satisfies WorkTrace),
  });
});
