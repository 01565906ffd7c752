/**
 * One worker process of the soak test's application, a shop. It runs in a project that has the packed package installed, and
 * connects as QUORATE_* says. It replies to each message of its parent with a sample, and shuts down at SIGTERM.
 */
import { randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { append, connect, del, put } from 'quorate';
import { z } from 'zod';

const ITEMS = Number(process.env.SHOP_ITEMS);
const CHECKOUTS = Number(process.env.SHOP_CHECKOUTS);
const ORDER_MS_MIN = Number(process.env.SHOP_ORDER_MS_MIN);
const TTL_MS = 3_000;
const WRITE_ATTEMPTS_MAX = 10;
const ORDERS_PER_VISIT = 50;
const ORDERS_PER_HANDOVER = 500;
/** Checkouts pause above this backlog of jobs or messages, as they would for any slow dependency. */
const BACKLOG_MAX = 500;

const options = { namespace: 'shop/', timeout: 60_000, connectTimeout: 60_000 };
const client = await connect(undefined, options);
const stopping = new AbortController();
const { signal } = stopping;
const shipments = client.queue('shipments', { value: z.string() });
const registry = client.registry('checkout');
const counts = {};
const failures = {};
const count = (name, by = 1) => (counts[name] = (counts[name] ?? 0) + by);
let isBehind = false;

/** Runs `step` until the worker stops, and counts its errors. */
async function repeat(name, step) {
  while (!signal.aborted) {
    try {
      await step();
    } catch (error) {
      if (signal.aborted) return;
      fail(name, error);
      await delay(100);
    }
  }
}

function fail(name, error) {
  const kind = `${name}: ${error.code ?? error.name}`;
  failures[kind] = (failures[kind] ?? 0) + 1;
  if (failures[kind] === 1) console.error(kind, error);
}

/** Repeats a write that took longer than the TTL of its keys. A lease that ends sooner is a failure. */
async function writeExpiring(write) {
  for (let attempt = 1; ; attempt += 1) {
    const startedAt = performance.now();
    try {
      return await write();
    } catch (error) {
      const hasExpired = error.code === 'LEASE_NOT_FOUND' && performance.now() - startedAt >= TTL_MS;
      if (!hasExpired || attempt === WRITE_ATTEMPTS_MAX) throw error;
    }
  }
}

async function checkout() {
  if (isBehind) return delay(50);
  const id = randomUUID();
  await client.rateLimiter(`customers/${randomInt(1e6)}`, { limit: 100, window: TTL_MS }).take();
  await client.mutex(`orders/${id}`).run(async (lock) => {
    const reserve = () =>
      put(`reservations/${id}/warehouses/${randomUUID()}/items/${randomUUID()}`, '1', { ttl: TTL_MS });
    const txn = client
      .txn()
      .require(lock)
      .then(...Array.from({ length: ITEMS }, reserve), append('outbox/', id), await shipments.addOp(id, { id }));
    await writeExpiring(() => txn.commit());
  });
  await registry.pick(id);
  const orders = count('orders');
  if (orders % ORDERS_PER_VISIT === 0) await visit(id);
  if (orders % ORDERS_PER_HANDOVER === 0) await registerBriefly();
}

/** Acts like a serverless function: connects, writes once and closes. */
async function visit(id) {
  const visitor = await connect(undefined, options);
  try {
    await writeExpiring(() => visitor.kv.put(`visits/${id}`, '1', { ttl: TTL_MS }));
    count('visits');
  } finally {
    await visitor.close();
  }
}

async function registerBriefly() {
  const address = `127.0.0.1:${randomInt(1_024, 65_536)}`;
  const registration = await registry.register({ address });
  for await (const { ready } of registry.watch({ signal })) if (ready.some((one) => one.address === address)) break;
  await registration.drain();
  await registration.close();
  count('registrations');
}

async function ship(job) {
  try {
    await client.once(`charges/${job.value}`, () => 'charged', { ttl: TTL_MS });
    count('jobs');
  } catch (error) {
    fail('once', error);
    throw error;
  }
}

async function relay(batch) {
  const events = batch.kind === 'events' ? batch.events : [];
  const messages = batch.kind === 'initial' ? batch.entries : events.flatMap((e) => (e.kind === 'put' ? [e.kv] : []));
  if (messages.length === 0) return;
  await batch.commit(del({ start: 'outbox/', end: `${messages.at(-1).key}\0` }));
  count('messages', messages.length);
}

/** Returns a task that writes `key` every 200 ms while it holds its grant, at most `times` times. */
function writer(name, key, times) {
  return async (grant) => {
    for (let time = 0; time < times && !(grant.stopSignal ?? grant.signal).aborted && !signal.aborted; time += 1) {
      await client
        .txn()
        .require(grant)
        .then(put(key(grant), 'x'))
        .commit();
      count(name);
      await delay(200);
    }
  };
}

async function checkBacklog() {
  const [{ waiting }, messages] = await Promise.all([shipments.stats(), client.kv.count({ prefix: 'outbox/' })]);
  isBehind = Math.max(waiting, messages) > BACKLOG_MAX;
  await delay(200);
}

process.on('SIGTERM', () => stopping.abort());
process.on('disconnect', () => process.exit(1));
process.on('message', () => {
  const { user, system } = process.cpuUsage();
  globalThis.gc();
  const { heapUsed, rss } = process.memoryUsage();
  process.send({ counts, failures, heapBytes: heapUsed, rssBytes: rss, cpuSeconds: (user + system) / 1e6 });
});
process.send('started');

await registry.register({ address: `127.0.0.1:${1_024 + (process.pid % 60_000)}` });
await client.cron('report', { rule: '* * * * * *', timezone: 'UTC' }, async (run) => {
  await client.txn().require(run).then(put('report', run.scheduledAt.toISOString())).commit();
  count('cron runs');
});
const restock = writer('partition writes', ({ index }) => `stock/${index}`, Infinity);
const updatePrices = writer('leader writes', () => 'prices', 5);
// Two instances of each recipe compete for little or no work. In the lasting worker, one stays a standby for the whole run.
const idle = async ({ stopSignal }) => stopSignal.aborted || (await once(stopSignal, 'abort'));
const standBy = async (other) => {
  await other.cron('yearly', { rule: '0 0 1 1 *', timezone: 'UTC' }, () => undefined);
  await Promise.all([
    repeat('idle queue', () => other.queue('returns', { value: z.string() }).process(idle, { signal })),
    repeat('idle feed', () => other.feed('audit', { prefix: 'audit/' }).consume(() => undefined, { signal })),
    repeat('idle partition', () => other.partitions('archive', { count: 1 }).run(idle, { signal })),
    repeat('idle election', () => other.election('janitor').lead(idle, { signal })),
  ]);
};
const standby = await connect(undefined, options);
await Promise.all([
  standBy(client),
  standBy(standby),
  ...Array.from({ length: CHECKOUTS }, () => repeat('checkout', () => Promise.all([checkout(), delay(ORDER_MS_MIN)]))),
  repeat('backlog', checkBacklog),
  repeat('queue', () => shipments.process(ship, { concurrency: 2 * CHECKOUTS, signal })),
  repeat('outbox', () => client.feed('relay', { prefix: 'outbox/' }).consume(relay, { signal })),
  repeat('partitions', () => client.partitions('stock', { count: 4 }).run(restock, { signal })),
  repeat('election', () => client.election('pricing').lead(updatePrices, { signal })),
]);
await Promise.all([client.close(), standby.close()]);
process.exit(0);
