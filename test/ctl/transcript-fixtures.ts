/** The cluster state that transcripts start from. */
import { once } from 'node:events';
import { onTestFinished } from 'vitest';
import { z } from 'zod';
import { type Client, connect } from '../../client/index.ts';
import { encodeSchedule, schedulePlace, type StoredSchedule } from '../../common/recipes/queue-schedules.ts';
import type { RunningServer } from '../../server/host/running-server.ts';

/** A TTL that outlasts any test, even on a busy machine. */
export const unrenewed = { ttl: 900_000 };

/** Wins the election `shift`. `over` resolves when that term is lost. */
export async function begunTerm(client: Client): Promise<{ readonly over: Promise<unknown> }> {
  const leaving = new AbortController();
  return new Promise((resolve) => {
    const over: Promise<unknown> = client
      .election('shift')
      .lead(
        (term) => {
          resolve({ over });
          return new Promise<void>((done) => term.signal.addEventListener('abort', () => (leaving.abort(), done())));
        },
        { ...unrenewed, metadata: 'epsilon', signal: leaving.signal },
      )
      .catch(() => undefined);
  });
}

export async function storeSchedules(client: Client): Promise<void> {
  const slot = '2026-01-01T03:00:00.000Z';
  const startedAt = Date.parse(slot) + 250;
  const run = {
    state: 'failed',
    claim: 'c',
    attempt: 1,
    by: 'host-a 17',
    startedAt,
    endedAt: startedAt + 4_000,
    token: 7,
  };
  await client.kv.put('cron/report/spec', JSON.stringify({ rule: '0 3 * * *', timezone: 'UTC', since: slot }));
  await client.kv.put(
    'cron/report/last',
    `${slot} ${JSON.stringify({ claim: 'c', next: '2026-01-02T03:00:00.000Z' })}`,
  );
  await client.kv.put(`cron/report/runs/${slot}`, JSON.stringify({ ...run, error: 'exit code 3' }));
}

export async function storeServices(client: Client): Promise<void> {
  const lease = await client.lease.grant(unrenewed);
  for (const [id, state] of Object.entries({ a1: 'ready', a2: 'ready', a3: 'ready', b: 'failing' })) {
    const record = { address: `${id}.internal:8080`, metadata: { zone: 'west' }, state };
    await client.kv.put(`registry/api/${id}`, JSON.stringify(record), { lease });
  }
}

export async function storePartitions(client: Client): Promise<void> {
  for (const [name, indexes] of Object.entries({ alpha: [0, 1, 2, 6], beta: [3, 4] })) {
    const lease = await client.lease.grant(unrenewed);
    await client.kv.put(`partitions/mail/workers/${lease.id}`, JSON.stringify({ name, count: 8 }), { lease });
    for (const index of indexes) await client.kv.put(`partitions/mail/owners/${index}`, '', { lease });
  }
  await client.kv.put('partitions/mail/owners/7', '');
}

export async function storeWorkSet(client: Client): Promise<void> {
  const own = 'work-sets/connectors';
  const failure = { failures: 4, error: 'no route', client: 'alpha', tried: [], backoffMs: 0, longestMs: 0 };
  const workers = [
    { ids: ['acme', 'eu%2Fglobex', 'hooli', 'old1', 'old2', 'old3'], name: 'alpha', address: 'http://10.0.0.7' },
    { ids: ['initech'], name: 'beta', stalled: true },
  ];
  for (const { ids, ...record } of workers) {
    const lease = await client.lease.grant(unrenewed);
    await client.kv.put(`${own}/workers/${lease.id}`, JSON.stringify({ ...record, prefix: 'tenants/' }), { lease });
    for (const id of ids) await client.kv.put(`${own}/owners/${id}`, '', { lease });
    for (const id of ids) await client.kv.put(`tenants/${decodeURIComponent(id)}`, '{}');
  }
  await client.kv.put('tenants/umbrella', '{}');
  await client.kv.put(`${own}/failures/hooli`, JSON.stringify({ ...failure, kind: 'error' }));
  await client.kv.put(`${own}/failures/initech`, JSON.stringify({ ...failure, kind: 'invalid', error: 'no url' }));
}

export async function storeQueues(client: Client): Promise<void> {
  const job = (id: string, error?: string): string =>
    `${JSON.stringify({ id, failures: 2, losses: 0, error })}\n{"to":"${id}"}`;
  const lease = await client.lease.grant(unrenewed);
  await client.kv.put(`queue/mail/consumers/${lease.id}`, JSON.stringify({ name: 'alpha', concurrency: 1 }), { lease });
  await client.kv.put(`queue/mail/active/${lease.id}/0000`, job('running'));
  for (const id of ['a1', 'a2', 'a3', 'b1', 'b2', 'b3', 'c1', 'c2']) {
    await client.kv.put(`queue/mail/dead/${id}/1`, job(id, 'mailbox full'));
  }
  await client.kv.put('queue/mail/depth', '9');
  for (const name of ['old1', 'old2', 'old3']) await client.queue(name, { value: z.string() }).add('job');
}

/** Stores a blocked group, and three groups that wait for a consumer. */
export async function storeQueueGroups(client: Client): Promise<void> {
  const queue = client.queue('hooks', { value: z.string() });
  const head = JSON.stringify({ group: 'acme', id: 'first', failures: 5, losses: 0, error: 'status 500' });
  await client.kv.put('queue/hooks/dead/first/1', `${head}\n"first"`);
  await client.kv.put('queue/hooks/heads/acme', 'dead/first/1');
  await client.kv.put('queue/hooks/limit', '5');
  for (const group of ['acme', 'old1', 'old2', 'old3'])
    for (const id of [`${group}-a`, `${group}-b`]) await queue.add(id, { id, group });
}

/** Stores schedules with a fixed due time. */
export async function storeQueueSchedules(client: Client): Promise<void> {
  const rest = { maxDepth: 100, maxGroupDepth: 100, lastAt: 0, payload: Buffer.from('"job"') };
  const store = (id: string, timing: StoredSchedule['timing'], groupId?: string) =>
    client.kv.put(
      `queue/reports/${schedulePlace(id, Date.UTC(2100, 0))}1`,
      encodeSchedule({ timing, groupId, ...rest }),
    );
  await store('acme', { rule: '0 9 * * *', timezone: 'Asia/Tokyo', dayFields: 'both' }, 'acme');
  for (const id of ['old1', 'old2', 'old3']) await store(id, { every: 5_400_000 });
}

/** Stores three cursors, and runs a consumer of the feed `search` until the test ends. */
export async function startFeeds(client: Client, server: RunningServer): Promise<void> {
  const { revision } = await client.kv.put('products/1', 'new');
  for (const name of ['old1', 'old2', 'old3']) {
    await client.kv.put(`feed/${name}/cursor`, JSON.stringify({ revision, synced: true, prefix: 'products/' }));
  }
  const consumer = await connect(server, { name: 'alpha' });
  const stopping = new AbortController();
  onTestFinished(() => {
    stopping.abort();
    return consumer.close();
  });
  // The consumer stays in its snapshot, so that its cursor does not move.
  await new Promise<void>((resolve) => {
    void consumer.feed('search', { prefix: 'products/' }).consume(async ({ kind }) => {
      if (kind !== 'synced') return;
      resolve();
      await once(stopping.signal, 'abort');
    }, unrenewed);
  });
}
