// Reads the samples of 0.11.0: a queue's groups, limit and schedules, an interval, an item that waits for a new value, and an expiring lock.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { DAY, has, load, mode, notesOf, open, require, until, work } from '../sample.mjs';

const { put, releaseLock, workSet } = await load('.');
const { z } = require('zod');
const GROUPS = ['acme', 'eu/north 100%', 'blocked'];

async function readGroups(client) {
  const queue = client.queue('webhooks', { value: z.string() });
  has(await queue.stats(), { dead: 1, delayed: 1 });
  has(await queue.stats({ group: 'eu/north 100%' }), { ready: 3 });
  const [letter] = await Array.fromAsync(queue.deadLetters());
  has(letter, { id: 'first' });

  const seen = [];
  const stop = new AbortController();
  const consumer = queue.process((job) => void seen.push(job.value), { concurrency: 4, globalConcurrency: 2, signal: stop.signal });
  await until('the free groups', () => seen.length >= 7);
  assert.ok(!seen.some((value) => value.startsWith('blocked')));
  await queue.retryDeadLetter('first');
  await until('the blocked group', () => seen.length >= 10);
  stop.abort();
  await consumer;
  for (const group of GROUPS) assert.deepEqual(seen.filter((value) => value.startsWith(group)), [1, 2, 3].map((n) => `${group} ${n}`));
  has(await queue.add('again', { id: 'later' }), { added: false });
}

async function readSchedules(client) {
  const queue = client.queue('reports', { value: z.object({ to: z.string() }) });
  assert.deepEqual((await Array.fromAsync(queue.schedules())).map(({ id }) => id).sort(), ['acme', 'bolt']);
  await queue.trigger('acme');
  const recipients = new Set();
  await work('the report', (signal) => queue.process(({ value }) => void recipients.add(value.to), { signal }), () => recipients.has('ops@acme.test'));
  assert.deepEqual((await client.schedules.list()).map(({ name }) => name), ['sweep']);
}

/** The item waits for a new value, also on another worker. */
async function readWaitingItem(client) {
  const set = workSet(client, 'connectors', { prefix: 'tenants/', value: z.object({ url: z.string() }) });
  const urls = [];
  const worker = work('the changed item', (signal) => set.run(({ value }) => void urls.push(value.url), { signal }), () => urls.length > 0);
  await sleep(2_000);
  assert.match((await set.status('locked-out')).error, /wrong password/);
  await client.kv.put('tenants/locked-out', '{"url":"https://example.org"}');
  await worker;
  assert.deepEqual([...new Set(urls)], ['https://example.org']);
}

async function readLock(client) {
  const { token } = await notesOf(client);
  assert.equal((await client.locks.query({ owner: 'checkout-17' })).held.length, 1);
  const lock = await client.mutex('order/42').attach({ owner: 'checkout-17', duration: DAY });
  assert.equal(lock.token, token);
  has(await client.txn().require(lock).then(put('order/42', 'paid')).commit(), { ok: true });
  assert.equal(await releaseLock(client, 'order/42', { owner: 'checkout-17' }), true);
}

const client = await open();
for (const read of [readGroups, readSchedules, readWaitingItem, readLock]) await read(client);
await client.close();
console.log(`program of e4738db3: ${mode} holds`);
