/**
 * Uses each feature of the SDK many times on one client, with new names and one long-lived AbortSignal. Prints, as JSON, the
 * bytes that each use leaks. QUORATE_ENDPOINTS and MEMBER_PID name the member, which it kills for the last part.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from 'quorate';
import { z } from 'zod';

const BATCH = { uses: 64, concurrency: 16 };
/** The client removes expired calls from its send queues once it has this many. */
const BATCH_IN_OUTAGE = { uses: 1_025, concurrency: 205 };
/** Up to 32 jobs share one call. */
const JOBS_IN_OUTAGE = { ...BATCH_IN_OUTAGE, uses: 32 * BATCH_IN_OUTAGE.uses };
const BATCHES_MAX = 8;
const NOISE_BYTES = 50;

const client = await connect(undefined, { timeout: 60_000 });
const { signal } = new AbortController();
const value = z.string();
const registry = client.registry('api');
const lasting = await registry.register({ address: 'a:1' });
const mirror = await client.mirror('mirrored/', { value });
const jobs = client.queue('jobs', { value });
const waitingJobs = new Map();
void jobs.process((job) => waitingJobs.get(job.value)(), { concurrency: BATCH.concurrency });

async function first(iterable) {
  const iterator = iterable[Symbol.asyncIterator]();
  await iterator.next();
  await iterator.return();
}

/** Runs a worker until its callback is called. */
function runOnce(start) {
  const stopping = new AbortController();
  return start(() => stopping.abort(), { signal: stopping.signal });
}

const features = {
  'expiring key': (name) => client.kv.put(name, 'x', { ttl: 60_000, signal }),
  transact: (name) => client.transact(async (tx) => tx.put(name, (await tx.get(name))?.value ?? ''), { signal }),
  lease: async () => (await client.lease.grant({ ttl: 60_000, signal })).revoke(),
  watch: (name) => first(client.watch({ prefix: name }, { initial: true, signal })),
  mutex: (name) => client.mutex(name).run(() => undefined, { signal }),
  semaphore: (name) => client.semaphore(name, { permits: 2 }).run(() => undefined, { signal }),
  election: (name) => client.election(name).lead(() => first(client.election(name).observe({ signal })), { signal }),
  barrier: async (name) => (await client.barrier(name).enter({ count: 1, signal })).leave(),
  latch: (name) => Promise.all([client.latch(name, ['a']).wait({ signal }), client.latch(name, ['a']).countDown('a')]),
  counter: (name) => Promise.all([client.counter(name).add(), first(client.counter(name).watch({ signal }))]),
  once: (name) => client.once(name, () => 'x', { ttl: 60_000, signal }),
  mirror: async (name) => {
    (await client.mirror(name, { value, signal })).close();
    // The member confirms watches in order, so the client no longer waits for that of the mirror afterwards.
    await first(client.watch(name));
  },
  'mirror.waitFor': async () => mirror.waitFor((await client.kv.put('mirrored/a', '"x"')).revision, { signal }),
  cron: async (name) => (await client.cron(name, { rule: '0 3 1 1 *', timezone: 'UTC' }, () => undefined)).close(),
  registration: async () => (await registry.register({ address: 'a:2', signal })).close(),
  'registration.drain': () => lasting.drain({ signal }),
  'registry.watch': () => first(registry.watch({ signal })),
  partitions: (name) => runOnce((stop, options) => client.partitions(name, { count: 1 }).run(stop, options)),
  feed: async (name) => {
    await client.kv.put(`${name}/a`, 'x');
    await runOnce((stop, options) => client.feed(name, { prefix: `${name}/` }).consume(stop, options));
  },
  consumer: async (name) => {
    await client.queue(name, { value }).add('x');
    await runOnce((stop, options) => client.queue(name, { value }).process(stop, options));
  },
  job: async (name) => {
    await Promise.all([new Promise((resolve) => waitingJobs.set(name, resolve)), jobs.add(name, { signal })]);
    waitingJobs.delete(name);
  },
  client: async (name) => {
    const other = await connect(undefined, { timeout: 60_000 });
    await other.mutex(name).run(() => undefined, { signal });
    await other.close();
  },
};

const callsInOutage = {
  get: (name, options) => client.kv.get(name, options),
  put: (name, options) => client.kv.put(name, 'x', options),
  'expiring key': (name, options) => client.kv.put(name, 'x', { ttl: 70_000, ...options }),
  lease: (_, options) => client.lease.grant({ ttl: 70_000, ...options }),
  mutex: (name, options) => client.mutex(name).acquire({ ttl: 70_000, ...options }),
  once: (name, options) => client.once(name, () => 'x', options),
  ids: (_, options) => client.ids('orders').next(options),
  limiter: (_, options) => client.rateLimiter('api', { limit: 100, window: 1_000 }).take(1, options),
  mirror: (name, options) => client.mirror(name, { value, ...options }),
  'registry.pick': (name, options) => client.registry('other').pick(name, options),
  job: (name, options) => jobs.add(name, options),
};

function expectTimeout(error) {
  if (error.code !== 'DEADLINE_EXCEEDED' && !error.retryable) throw error;
}

async function heapBytes() {
  // Finalizers run between two collections.
  globalThis.gc();
  await delay(10);
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}

let names = 0;
/** A leak grows the heap in every batch, unlike compiled code and resized tables, so the lowest growth counts. */
async function leakOf({ uses, concurrency }, use) {
  let [before, lowest] = [await heapBytes(), Infinity];
  for (let batch = 0; batch < BATCHES_MAX; batch += 1) {
    for (let done = 0; done < uses; done += concurrency)
      await Promise.all(Array.from({ length: concurrency }, () => use(`name-${(names += 1)}`)));
    const after = await heapBytes();
    // During the first batch, the previous feature may still free memory.
    if (batch > 0) lowest = Math.min(lowest, Math.round((after - before) / uses));
    if (lowest <= NOISE_BYTES) return 0;
    before = after;
  }
  return lowest;
}

const leaks = {};
for (const [name, use] of Object.entries(features)) leaks[name] = await leakOf(BATCH, use);
process.kill(Number(process.env.MEMBER_PID), 'SIGKILL');
for (const [name, call] of Object.entries(callsInOutage)) {
  // In a busy application, some call is always waiting.
  call('waiting', { timeout: Infinity }).catch(() => undefined);
  leaks[`${name} in an outage`] = await leakOf(name === 'job' ? JOBS_IN_OUTAGE : BATCH_IN_OUTAGE, (key) =>
    call(key, { timeout: 5, signal }).catch(expectTimeout),
  );
}
process.stdout.write(JSON.stringify(leaks), () => process.exit(0));
