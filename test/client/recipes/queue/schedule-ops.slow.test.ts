/** `scheduleOp` and `unscheduleOp`. schedules.slow.test.ts also runs its tests of edits with `scheduleOp`. */
import { expect, it, vi } from 'vitest';
import { z } from 'zod';
import { type Client, cmp, del, get, put } from '../../../../client/index.ts';
import { queueKeys } from '../../../../common/recipes/queue.ts';
import { startWithClients } from '../../fixture.ts';
import { beforeNextWrite } from './before-next-write.ts';

const EACH_MINUTE = { every: 60_000 };
const queueOf = (client: Client) => client.queue('reports', { value: z.string() });
const listed = (client: Client) =>
  Array.fromAsync(queueOf(client).schedules(), ({ id, value, next }) => `${id}: ${value}@${Number(next) / 1_000}`);

async function start() {
  const opened = await startWithClients();
  return { ...opened, queue: queueOf(opened.client) };
}

it('saves and deletes a key with its schedule, and keeps the positions of the results', async () => {
  const { client, queue } = await start();
  const [acme, bolt] = [
    await queue.scheduleOp('acme', EACH_MINUTE, 'a', { group: 'acme' }),
    await queue.scheduleOp('bolt', { every: 5_000 }, 'b'),
  ];
  await client.txn().then(bolt).commit();
  const saved = await client.txn().then(bolt, put('tenant', 'x'), acme, get('tenant')).commit();
  expect(saved.results).toMatchObject([{ next: new Date(5_000) }, {}, { next: new Date(60_000) }, { key: 'tenant' }]);
  expect((await client.kv.list({ prefix: queueKeys('reports').schedules })).entries[0]?.modRevision).toBe(
    saved.revision,
  );

  const removed = await client.txn().then(del('tenant'), queue.unscheduleOp('acme'), queue.unscheduleOp('ac')).commit();
  expect(removed.results).toMatchObject([{ deleted: 1 }, { deleted: 1 }, { deleted: 0 }]);
  expect(await listed(client)).toEqual(['bolt: b@5']);
});

it('stores only the schedule of the branch that runs, in the namespace of the client that commits', async () => {
  const { cluster, client, queue } = await start();
  const [a, b] = [await queue.scheduleOp('acme', EACH_MINUTE, 'a'), await queue.scheduleOp('acme', EACH_MINUTE, 'b')];
  await client.txn().then(a).commit();
  const elsewhere = await cluster.connect('elsewhere', { namespace: 'elsewhere/' });
  const result = await elsewhere.txn().if(cmp('tenant').exists()).then(a).else(b).commit();
  expect(result).toMatchObject({ ok: false, results: [{ next: new Date(60_000) }] });
  expect([await listed(client), await listed(elsewhere)]).toEqual([['acme: a@60'], ['acme: b@60']]);
});

it('neither repeats nor skips a due time if an old operation is committed again', async () => {
  const { cluster, client, queue } = await start();
  const started: string[] = [];
  const [a, b] = [await queue.scheduleOp('acme', EACH_MINUTE, 'a'), await queue.scheduleOp('acme', EACH_MINUTE, 'b')];
  void queue.process((job) => started.push(`${job.value}@${Number(job.scheduledAt) / 1_000}`));
  for (const op of [a, a, b]) {
    await client.txn().then(op).commit();
    await cluster.advance(61_000);
  }
  expect(started).toEqual(['a@60', 'a@120', 'b@180']);
});

it.each([
  ['an unchanged schedule is deleted', 'a', (other: Client) => queueOf(other).unschedule('acme')],
  ['an edited schedule is replaced', 'b', (other: Client) => queueOf(other).schedule('acme', { every: 1_000 }, 'c')],
])('runs one branch once, and keeps its locks, if %s after the read', async (_, value, change) => {
  const { client, other, queue } = await start();
  await queue.schedule('acme', EACH_MINUTE, 'a');
  const [held, released] = [await client.mutex('held').acquire(), await client.mutex('released').acquire()];
  const txn = client
    .txn()
    .require(held)
    .then(put('saved', ''), await queue.scheduleOp('acme', EACH_MINUTE, value), released.releaseOp())
    .else(put('else', ''), released.releaseOp());
  const changed = vi.fn<(client: Client) => Promise<unknown>>(change);
  beforeNextWrite(() => changed(other));
  expect((await txn.commit()).ok).toBe(true);
  expect(changed).toHaveBeenCalledOnce();
  expect([(await client.kv.get('saved'))?.version, await client.kv.get('else')]).toEqual([1, null]);
  expect([await listed(client), held.signal.aborted]).toEqual([[`acme: ${value}@60`], false]);
  expect(await other.mutex('released').tryAcquire()).toBeTruthy();
});

it('does not repeat a due time that passes between the read and the write', async () => {
  const { cluster, client, queue } = await start();
  const started: string[] = [];
  await queue.schedule('acme', { every: 2_000 }, 'a');
  void queue.process((job) => started.push(`${job.value}@${Number(job.scheduledAt) / 1_000}`));
  const edit = await queue.scheduleOp('acme', { every: 2_000 }, 'b');
  const passed = Promise.withResolvers<void>();
  beforeNextWrite(() => passed.promise);
  const committing = client.txn().then(edit).commit();
  await cluster.advance(3_000);
  passed.resolve();
  await committing;
  await cluster.advance(2_000);
  expect(started).toEqual(['a@2', 'b@4']);
});

it('is fenced with its transaction', async () => {
  const { client, other, queue } = await start();
  const lease = await client.lease.grant({ ttl: 60_000 });
  const lock = await client.mutex('relay').acquire({ lease });
  const txn = client
    .txn()
    .require(lock)
    .then(await queue.scheduleOp('acme', EACH_MINUTE, 'a'));
  beforeNextWrite(() => other.lease.revoke(lease.id));
  await expect(txn.commit()).rejects.toMatchObject({ code: 'FENCED' });
  expect(await listed(client)).toEqual([]);
});

it('refuses a transaction that changes a schedule twice', async () => {
  const { client, queue } = await start();
  const same = await queue.scheduleOp('acme', EACH_MINUTE, 'a');
  await client.txn().then(same).commit();
  for (const first of [queue.unscheduleOp('acme'), del({ prefix: 'queue/' }), same])
    await expect(client.txn().then(first, same).commit()).rejects.toMatchObject({ code: 'DUPLICATE_KEY' });
  expect(await listed(client)).toEqual(['acme: a@60']);
});
