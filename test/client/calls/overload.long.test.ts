import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { type Client, put, type QuorateError } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import type { TestCluster } from '../../../testing/index.ts';
import { Bottleneck } from '../bottleneck.ts';
import { advanceExactly } from '../fixture-internals.ts';
import { startCluster } from '../fixture.ts';

const REQUESTS_PER_SECOND = 1_200;
const TICK_MS = 10;
const timeout = 500;
const nothing = (): undefined => undefined;

const OPERATIONS = {
  lock: { requests: 2, call: (client: Client, name: string) => client.locks.request(name, { timeout }, nothing) },
  once: { requests: 3, call: (client: Client, name: string) => client.once(name, () => 1, { timeout }) },
  put: { requests: 1, call: (client: Client, name: string) => client.kv.put(name, '', { timeout }) },
  add: {
    requests: 1,
    call: (client: Client, name: string) => client.queue('jobs', { value: z.string() }).add(name, { timeout }),
  },
  get: { requests: 1, call: (client: Client, name: string) => client.kv.get(name, { timeout }) },
};

interface Result {
  readonly name: string;
  readonly startedAt: number;
  ms?: number;
  error?: QuorateError;
}

let calls = 0;

/** Starts calls at a fixed rate for `ms`. The results are complete once the calls have settled. */
async function offer(cluster: TestCluster, ms: number, ...loads: [number, (name: string) => Promise<unknown>][]) {
  const results = loads.map((): Result[] => []);
  for (let elapsed = TICK_MS; elapsed <= ms; elapsed += TICK_MS) {
    for (const [index, [perSecond, call]] of loads.entries()) {
      const own = results[index] as Result[];
      while (own.length < (elapsed * perSecond) / 1_000) {
        const result: Result = { name: `name/${(calls += 1)}`, startedAt: cluster.now };
        own.push(result);
        call(result.name).then(
          () => (result.ms = cluster.now - result.startedAt),
          (error: QuorateError) => (result.error = error),
        );
      }
    }
    await advanceExactly(cluster, TICK_MS);
  }
  return results as [Result[], Result[], Result[]];
}

/** Offers `count` bursts, each followed by a pause. Returns the results of the calls in the bursts. */
async function offerBursts(
  cluster: TestCluster,
  count: number,
  call: (name: string) => Promise<unknown>,
  burst: { ms: number; perSecond: number },
  pause: { ms: number; perSecond?: number },
) {
  const results: Result[] = [];
  for (let done = 0; done < count; done += 1) {
    results.push(...(await offer(cluster, burst.ms, [burst.perSecond, call]))[0]);
    await offer(cluster, pause.ms, [pause.perSecond ?? 0, call]);
  }
  return results;
}

const succeeded = (results: readonly Result[]): number => results.filter(({ ms }) => ms !== undefined).length;

async function start(members = 1) {
  const cluster = await startCluster({ members });
  const bottleneck = new Bottleneck(cluster, REQUESTS_PER_SECOND);
  const warnings: string[] = [];
  const client = await bottleneck.connect('client', {
    logger: { ...silentLogger, warn: (message) => warnings.push(message) },
  });
  return { cluster, bottleneck, client, warnings };
}

describe('a client under overload', () => {
  it.each([
    ['lock', 1.5],
    ['lock', 3],
    ['once', 3],
    ['put', 3],
    ['add', 3],
    ['get', 1.5],
  ] as const)('keeps the cluster busy with useful %s calls at %s times its capacity', async (name, load) => {
    const { cluster, bottleneck, client, warnings } = await start();
    const clients = [client, await bottleneck.connect('second')];
    const quiet = await bottleneck.connect('quiet');
    const { requests, call } = OPERATIONS[name];
    const capacity = REQUESTS_PER_SECOND / requests;
    const flood = (key: string) => call(clients[calls % 2] as Client, key);
    await offer(cluster, 500, [capacity / 2, flood]);
    const [onset] = await offer(cluster, 3_000, [load * capacity, flood]);
    const [peak, beside] = await offer(cluster, 2_000, [load * capacity, flood], [10, (key) => call(quiet, key)]);
    await offer(cluster, 1_000, [capacity / 2, flood]);
    const [after] = await offer(cluster, 500, [capacity / 2, flood]);
    await cluster.advance(1_000);

    expect(succeeded(onset) / 3 / capacity).toBeGreaterThan(name === 'once' ? 0.65 : 0.75);
    expect(succeeded(peak) / 2 / capacity).toBeGreaterThan(0.9);
    expect(succeeded(beside)).toBe(beside.length);
    expect(Math.max(...after.map(({ ms }) => ms ?? Infinity))).toBeLessThan(50);
    expect(warnings).toEqual([expect.stringContaining('overload')]);
  });

  it.each(['lock', 'put'] as const)('rejects a dropped %s call as notApplied, and never sends it', async (name) => {
    const onDrop = vi.fn<() => void>();
    subscribe('quorate:drop', onDrop);
    onTestFinished(() => void unsubscribe('quorate:drop', onDrop));
    const { cluster, bottleneck, client } = await start();
    await offer(cluster, 200, [100, (key) => OPERATIONS[name].call(client, key)]);
    await offer(cluster, 2_000, [3_000, (key) => OPERATIONS[name].call(client, key)]);
    const [results] = await offer(cluster, 1_000, [3_000, (key) => OPERATIONS[name].call(client, key)]);
    await cluster.advance(1_000);
    const failed = results.filter(({ error }) => error !== undefined);
    expect(failed.length).toBeGreaterThan(1_000);
    const timeoutReason = name === 'lock' ? 'unreachable' : undefined;
    const facts = failed.map(({ error }) =>
      [error?.code, error?.outcome, error?.attempts, error?.timeoutReason].join(),
    );
    expect([...new Set(facts)]).toEqual([['DEADLINE_EXCEEDED', 'notApplied', 0, timeoutReason].join()]);
    expect(client.stats().dropped).toBeGreaterThanOrEqual(failed.length);
    expect(onDrop.mock.calls.length).toBe(client.stats().dropped);
    expect(bottleneck.requests).not.toContain('void');
    const { entries } = await cluster.advanceUntil(client.kv.list({ prefix: 'name/' }, { keysOnly: true }));
    const keys = new Set(entries.map(({ key }) => String(key)));
    expect(failed.filter(({ name: key }) => keys.has(key))).toEqual([]);
  });

  it.each([timeout, Infinity])("serves a holder's fenced writes beside acquires with a timeout of %s", async (ms) => {
    const { cluster, bottleneck, client } = await start();
    bottleneck.perSecond = 6_000;
    const lock = await cluster.advanceUntil(client.mutex('held').acquire());
    const [, writes] = await offer(
      cluster,
      1_500,
      [9_000, (key) => client.locks.request(key, { timeout: ms }, nothing)],
      [20, (key) => client.txn().require(lock).then(put(key, '')).commit()],
    );
    await cluster.advance(1_000);
    // The acquires alone would take the cluster 4.5 s.
    expect(Math.max(...writes.map((write) => write.ms ?? Infinity))).toBeLessThan(750);
    expect(client.stats().leases).toBeLessThanOrEqual(3);
  });

  it('keeps the order of writes and of the requests for one lock, and drops no call without a deadline', async () => {
    const { cluster, client } = await start();
    const revisions: number[] = [];
    const holders: string[] = [];
    const write = async (key: string, ms: number) => {
      const index = revisions.push(0) - 1;
      revisions[index] = (await client.kv.put(key, '', { timeout: ms })).revision;
    };
    await offer(cluster, 200, [100, (key) => write(key, timeout)]);
    const [, patient, locks] = await offer(
      cluster,
      3_000,
      [3_000, (key) => write(key, timeout)],
      [50, (key) => write(key, Infinity)],
      [10, (key) => client.locks.request('one', () => holders.push(key))],
    );
    await cluster.advance(3_000);
    expect(client.stats().dropped).toBeGreaterThan(1_000);
    expect(succeeded(patient)).toBe(patient.length);
    const applied = revisions.filter((revision) => revision > 0);
    expect(applied).toEqual(applied.toSorted((a, b) => a - b));
    expect(holders).toEqual(locks.map(({ name }) => name));
  });

  it('serves reads and locks beside a flood of writes', async () => {
    const { cluster, client } = await start();
    const load = (name: keyof typeof OPERATIONS) => (key: string) => OPERATIONS[name].call(client, key);
    await offer(cluster, 200, [100, load('put')]);
    await offer(cluster, 2_000, [3_000, load('put')]);
    const [, reads, locks] = await offer(cluster, 1_000, [3_000, load('put')], [50, load('get')], [50, load('lock')]);
    await cluster.advance(1_000);
    expect([succeeded(reads), succeeded(locks)]).toEqual([50, 50]);
  });

  it.each(['lock', 'put'] as const)('paces callers that repeat a failed %s call at once', async (name) => {
    const { cluster, client } = await start();
    const { requests, call } = OPERATIONS[name];
    const counts = { succeeded: 0, failed: 0, early: 0 };
    const repeat = async (): Promise<void> => {
      for (let startedAt = cluster.now; startedAt < 8_000 && counts.early === 0; startedAt = cluster.now) {
        const isOk = await call(client, `name/${(calls += 1)}`).then(
          () => true,
          () => false,
        );
        counts[isOk ? 'succeeded' : cluster.now - startedAt < 0.9 * timeout ? 'early' : 'failed'] += 1;
      }
    };
    await offer(cluster, 200, [100, (key) => call(client, key)]);
    await cluster.advanceUntil(Promise.all(Array.from({ length: 1_500 }, repeat)));
    expect(counts.early).toBe(0);
    expect(counts.succeeded / 8 / (REQUESTS_PER_SECOND / requests)).toBeGreaterThan(0.6);
  });

  it('rejects a dropped call at once if its signal aborts or the client closes', async () => {
    const { cluster, client } = await start();
    const flood = (key: string) => OPERATIONS.lock.call(client, key);
    await offer(cluster, 200, [100, flood]);
    await offer(cluster, 2_000, [3_000, flood]);
    const aborter = new AbortController();
    const errors: unknown[] = [];
    for (const options of [{ signal: aborter.signal }, {}])
      client.locks.request('late', { timeout, ...options }, nothing).catch((error: unknown) => errors.push(error));
    await advanceExactly(cluster, 0.01);
    aborter.abort('reason');
    await advanceExactly(cluster, 0.01);
    expect(errors).toEqual(['reason']);
    await cluster.advanceUntil(client.close({ timeout: 0 }));
    expect(errors[1]).toMatchObject({ outcome: 'notApplied' });
  });

  it('keeps its limit when its stream breaks', async () => {
    const { cluster, bottleneck, client } = await start();
    const call = (key: string) => OPERATIONS.lock.call(client, key);
    await offer(cluster, 200, [100, call]);
    await offer(cluster, 3_000, [1_800, call]);
    bottleneck.breakStreams();
    const [results] = await offer(cluster, 2_000, [1_800, call]);
    await cluster.advance(1_000);
    expect(client.stats().reconnects).toBe(1);
    expect(succeeded(results)).toBeGreaterThan(900);
  });

  it('keeps its limit between short bursts whose calls would time out', async () => {
    const { cluster, bottleneck, client } = await start();
    bottleneck.perSecond = 2_000;
    bottleneck.latencyMs = 10;
    const call = (key: string) => client.kv.put(key, '', { timeout: 100 });
    await offer(cluster, 200, [100, call]);
    await offer(cluster, 2_500, [5_000, call]);
    const bursts = (count: number) => offerBursts(cluster, count, call, { ms: 200, perSecond: 4_000 }, { ms: 300 });
    await bursts(4);
    const sent = (await bursts(2)).filter(({ error }) => error?.attempts !== 0);
    expect(sent.length).toBeGreaterThan(400);
    expect(succeeded(sent)).toBe(sent.length);
  });

  it('detects an overload that began before its first call', async () => {
    const { cluster, bottleneck, client } = await start();
    const other = await bottleneck.connect('other');
    for (let index = 0; index < 500; index += 1) void other.kv.put('backlog', '');
    const call = (key: string) => OPERATIONS.lock.call(client, key);
    await offer(cluster, 1_500, [1_800, call]);
    expect(client.stats().dropped).toBeGreaterThan(0);
    await cluster.advance(10_000);
  });

  it.each(['once', 'put'] as const)(
    'shortens a queue of constant length in which all %s calls time out',
    async (name) => {
      const { cluster, bottleneck, client } = await start();
      const { requests, call } = OPERATIONS[name];
      const other = await bottleneck.connect('other');
      for (let index = 0; index < 0.7 * REQUESTS_PER_SECOND; index += 1)
        void other.kv.put('backlog', '', { timeout: Infinity });
      // A call that fails sends one request, so the queue keeps its length.
      await offer(cluster, 4_000, [REQUESTS_PER_SECOND, (key) => call(client, key)]);
      const [results] = await offer(cluster, 2_000, [REQUESTS_PER_SECOND, (key) => call(client, key)]);
      await cluster.advance(1_000);
      expect(succeeded(results) / 2 / (REQUESTS_PER_SECOND / requests)).toBeGreaterThan(0.7);
    },
  );

  it('queues surplus requests for one lock outside the session, and keeps their order', async () => {
    const { cluster, bottleneck, client } = await start();
    const tokens: number[] = [];
    const call = () => {
      const index = tokens.push(0) - 1;
      return client.locks.request('one', { timeout, mode: 'shared' }, ({ token }) => (tokens[index] = token));
    };
    await offer(cluster, 200, [100, call]);
    await offer(cluster, 3_000, [1_800, call]);
    const [results] = await offer(cluster, 1_000, [1_800, call]);
    // The admitted requests now wait in the session, which drops some.
    bottleneck.latencyMs = 250;
    await offer(cluster, 2_000, [1_800, call]);
    await cluster.advance(1_000);
    expect(succeeded(results)).toBeGreaterThan(540);
    const granted = tokens.filter((token) => token > 0);
    expect(granted).toEqual(granted.toSorted((a, b) => a - b));
  });

  it('regains its throughput if the cluster becomes slow during the peak', async () => {
    const { cluster, bottleneck, client } = await start();
    const call = (key: string) => OPERATIONS.put.call(client, key);
    await offer(cluster, 200, [100, call]);
    await offer(cluster, 2_000, [3_000, call]);
    bottleneck.latencyMs = 400;
    await offer(cluster, 8_000, [500, call]);
    const [results] = await offer(cluster, 1_000, [500, call]);
    await cluster.advance(1_000);
    expect(succeeded(results)).toBe(500);
  });
});

describe('a client whose cluster has room', () => {
  it.each(['lock', 'put'] as const)(
    'completes a burst of 10,000 %s calls that barely fits its timeout',
    async (name) => {
      const { cluster, bottleneck, client } = await start();
      bottleneck.perSecond = 2_500 * OPERATIONS[name].requests;
      const call = (key: string): Promise<unknown> =>
        name === 'put' ? client.kv.put(key, '') : client.locks.request(key, { timeout: 5_000 }, nothing);
      const burst = Promise.all(Array.from({ length: 10_000 }, (_, index) => call(`burst/${index}`)));
      // These calls time out behind the burst.
      await offer(cluster, 4_000, [20, (key) => client.kv.put(key, '', { timeout: 100 })]);
      await cluster.advanceUntil(burst);
    },
  );

  it.each([100, 300, 450])('fails no call when the response time rises to %i of 500 ms', async (latencyMs) => {
    const { cluster, bottleneck, client } = await start();
    const call = (key: string) => OPERATIONS.put.call(client, key);
    await offer(cluster, 500, [600, call]);
    bottleneck.latencyMs = latencyMs;
    const [results] = await offer(cluster, 3_000, [600, call]);
    await cluster.advance(1_000);
    expect(succeeded(results)).toBe(results.length);
  });

  it.each([
    ['put', [900, 300]],
    ['put', [600, 600, 600, 450]],
    ['lock', [900, 300]],
    ['once', [450, 450, 100]],
  ] as const)('drops no %s call on a link whose latency cycles through %j ms', async (name, latenciesMs) => {
    const { cluster, bottleneck, client } = await start();
    const call = (key: string) => OPERATIONS[name].call(client, key);
    await offer(cluster, 500, [200, call]);
    for (const latencyMs of [...latenciesMs, ...latenciesMs]) {
      bottleneck.latencyMs = latencyMs;
      await offer(cluster, 1_500, [200, call]);
    }
    await cluster.advance(2_000);
    expect(client.stats().dropped).toBe(0);
  });

  it.each([
    ['from the start', 0, 2_000],
    ['after a peak', 3_000, 6_000],
    ['for a long time', 300, 12_000],
  ])('stops dropping calls on a link that was slower than their timeout %s', async (_, firstRate, slowMs) => {
    const { cluster, bottleneck, client } = await start();
    const call = (key: string) => OPERATIONS.put.call(client, key);
    await offer(cluster, 2_000, [firstRate, call]);
    bottleneck.latencyMs = 700;
    await offer(cluster, slowMs, [300, call]);
    expect(client.stats().dropped).toBeGreaterThan(0);
    bottleneck.latencyMs = 300;
    await offer(cluster, 2_500, [300, call]);
    const [results] = await offer(cluster, 2_000, [300, call]);
    await cluster.advance(1_000);
    expect(succeeded(results)).toBe(results.length);
  });

  it.each([
    { name: 'put', peak: 4, ratePerSecondInPauses: 0, latencyMs: 0 },
    { name: 'put', peak: 2.5, ratePerSecondInPauses: 100, latencyMs: 10 },
    { name: 'lock', peak: 2.5, ratePerSecondInPauses: 50, latencyMs: 10 },
  ] as const)(
    'accepts all bursts of $name calls after a peak, with $ratePerSecondInPauses calls per second between them',
    async ({ name, peak, ratePerSecondInPauses, latencyMs }) => {
      const { cluster, bottleneck, client } = await start();
      bottleneck.latencyMs = latencyMs;
      const { requests } = OPERATIONS[name];
      const call = (key: string) => OPERATIONS[name].call(client, key);
      const capacity = REQUESTS_PER_SECOND / requests;
      const bursts = (count: number, load: number, pauseMs: number, rateInPauses: number) =>
        offerBursts(
          cluster,
          count,
          call,
          { ms: 100, perSecond: load * capacity },
          { ms: pauseMs, perSecond: rateInPauses },
        );
      // The pauses before the peak lower the first measurement of the capacity.
      await bursts(3, 1.5, 900, 0);
      await offer(cluster, 2_500, [peak * capacity, call]);
      await bursts(10, 3, 400, ratePerSecondInPauses);
      const results = await bursts(4, 3, 400, ratePerSecondInPauses);
      await cluster.advance(1_000);
      expect(succeeded(results)).toBe(results.length);
    },
  );

  it.each([
    { load: 1.5, burstMs: 700, pauseMs: 1_300, latencyMs: 60 },
    { load: 2, burstMs: 400, pauseMs: 2_000, latencyMs: 2 },
  ])('accepts repeated bursts at $load times its capacity that barely fit their timeout', async (bursts) => {
    const { cluster, bottleneck, client } = await start();
    bottleneck.perSecond = 2_000;
    bottleneck.latencyMs = bursts.latencyMs;
    const call = (key: string) => OPERATIONS.put.call(client, key);
    const burst = { ms: bursts.burstMs, perSecond: bursts.load * 2_000 };
    const results = await offerBursts(cluster, 4, call, burst, { ms: bursts.pauseMs });
    expect(succeeded(results)).toBe(results.length);
  });

  it('accepts a batch after a pause in the calls, although all earlier calls timed out', async () => {
    const { cluster, bottleneck, client } = await start();
    const call = (key: string) => client.kv.put(key, '', { timeout: 5_000 });
    bottleneck.latencyMs = 5_500;
    await offer(cluster, 13_000, [20, call]);
    bottleneck.latencyMs = 2;
    await cluster.advance(7_000);
    const [results] = await offer(cluster, TICK_MS, [50_000, call]);
    await cluster.advance(5_000);
    expect(succeeded(results)).toBe(results.length);
  });

  it('drops no call after an election', async () => {
    const { cluster, client } = await start(3);
    const call = (key: string) => OPERATIONS.lock.call(client, key);
    await offer(cluster, 500, [200, call]);
    cluster.pause(cluster.leader);
    const [during] = await offer(cluster, 5_000, [200, call]);
    await cluster.advance(1_000);
    expect(succeeded(during)).toBeLessThan(during.length);
    expect(succeeded(during.slice(-200))).toBe(200);
    expect(client.stats().dropped).toBe(0);
  });

  it('does not count the waiters of a held lock as load', async () => {
    const { cluster, bottleneck, client } = await start();
    bottleneck.perSecond = 100_000;
    await cluster.advanceUntil(client.mutex('held').acquire());
    const waiting = (key: string) =>
      client.locks.request('held', { timeout: key.endsWith('0') ? timeout : 9_000 }, nothing);
    const [waiters, others] = await offer(
      cluster,
      2_000,
      [800, waiting],
      [50, (key) => OPERATIONS.lock.call(client, key)],
    );
    await cluster.advance(100);
    expect(succeeded(others)).toBe(others.length);
    expect([...new Set(waiters.flatMap(({ error }) => error?.timeoutReason ?? []))]).toEqual(['held']);
    expect(client.stats().dropped).toBe(0);
  });

  it('grants 2,000 requests for one lock behind a request that is admitted later', async () => {
    const { cluster, bottleneck, client } = await start();
    bottleneck.perSecond = 100_000;
    const first = client.locks.request('one', { ifAvailable: true }, (lock) => lock !== null);
    const rest = Array.from({ length: 2_000 }, () => client.locks.request('one', { mode: 'shared' }, nothing));
    expect((await cluster.advanceUntil(Promise.all([first, ...rest])))[0]).toBe(true);
  });
});
