/** Tests `isLive`, and the log of the locks that a stalled callback keeps. */
import { transform } from 'esbuild';
import { describe, expect, it, onTestFinished } from 'vitest';
import { clusterCron } from '../../../../client/cron-index.ts';
import { type Client, connect, isLive, put, reportProgress } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { UnfinishedCallbacks } from '../../../../client/recipes/supervision/unfinished-callbacks.ts';
import { startServer, TestClock } from '../../../../server/index.ts';
import { runnableBlocks } from '../../doc-blocks.ts';
import { aborted, never, OUTAGE_MS, startCluster, waitFor } from '../../fixture.ts';
import { runOneItem } from '../contract/worker-rows.ts';

type Body = (handle: any) => Promise<unknown>; // oxlint-disable-line typescript/no-explicit-any -- Each recipe has its own argument.
type Recipe = (client: Client, body: Body, options: object) => Promise<unknown>;

/** Calls `body` only in the first of the runs. */
function firstOnly(body: Body): Body {
  let runs = 0;
  return async (handle) => ++runs === 1 && body(handle);
}

const RECIPES = {
  'locks.request': (client, body, options) => client.locks.request('w', options, body),
  'mutex.run': (client, body, options) => client.mutex('w').run(body, options),
  once: (client, body, options) => client.once('w', body, options),
  lead: (client, body, options) => client.election('w').lead(body, { restart: true, ...options }),
  partitions: (client, body, options) => client.partitions('w', { count: 1 }).run(body, options),
  workSet: (client, body, options) => runOneItem(client, body, options, 'w'),
  feed: (client, body, options) =>
    client.feed('w', { prefix: 'p/' }).consume((batch) => batch.kind === 'synced' && body(batch), options),
  queue: async (client, body, options) => {
    await client.queue('w').add(1, { id: 'job' });
    return client.queue('w').process(body, { attempts: 1, ...options });
  },
  cron: (client, body, options) =>
    client.cron('w', { rule: '1 * * * * *', timezone: 'UTC', retries: 3, ...options }, firstOnly(body)),
  /** Calls the hook as `node-cron` does, whose job runs outside of the SDK's call stack. */
  clusterCron: async (client, body, options) => {
    const cron = await clusterCron(client, { name: 'w', timezone: 'UTC', ...options });
    const date = new Date(1_000);
    await cron.runCoordinator.shouldRun(`w:${date.toISOString()}`, cron.distributedLease);
    await body(cron.runOf({ date }));
  },
} satisfies Record<string, Recipe>;
/** Each takes a lock named `inner`, and keeps it. */
const NESTED = {
  'locks.request': (client) => client.locks.request('inner', never),
  'mutex.run': (client) => client.mutex('inner').run(never),
  'mutex.acquire': (client) => client.mutex('inner').acquire(),
  'a cached mutex': async (client) => {
    const mutex = client.mutex('inner', { keepFor: 1_000 });
    await mutex.run(() => undefined);
    await mutex.acquire();
  },
  multiLock: (client) => client.multiLock(['inner', 'other']).tryAcquire(),
  'rwLock.read': (client) => client.rwLock('inner').read(),
  'semaphore.acquire': (client) => client.semaphore('inner', { permits: 1 }).acquire(),
  'semaphore.tryRun': (client) => client.semaphore('inner', { permits: 1 }).tryRun(never),
  once: (client) => client.once('inner', never),
  lead: (client) => client.election('inner').lead(never),
  campaign: (client) => client.election('inner').campaign(),
} satisfies Record<string, (client: Client) => Promise<unknown>>;
const LIMIT = { progressTimeout: 20_000 };
/** The limit, and the time for which a reason must last. */
const NOT_LIVE_MS = 52_000;

async function setUp(waitForOwnLocks = false) {
  const cluster = await startCluster();
  const logged: string[] = [];
  const log = (message: string): void => void logged.push(message);
  const a = await cluster.connect('a', { logger: { debug() {}, info() {}, warn: log, error: log }, waitForOwnLocks });
  const b = await cluster.connect('b');
  const { sleep } = cluster.processOf(b);
  const start = async (recipe: Recipe, body: Body, options: object = LIMIT): Promise<void> => {
    let hasStarted = false;
    recipe(a, (handle) => ((hasStarted = true), body(handle)), options).catch(() => undefined);
    await waitFor(cluster, () => hasStarted);
  };
  /** Advances time, and returns whether `isLive` was true at every second. */
  const staysLive = async (ms: number): Promise<boolean> => {
    for (let passedMs = 0; passedMs < ms && isLive(a); passedMs += 1_000) await cluster.advance(1_000);
    return isLive(a);
  };
  const loseLeases = async (): Promise<void> => {
    cluster.isolate(a);
    await cluster.advance(12_000);
    cluster.heal();
  };
  const reasons = (): readonly string[] => logged.filter((message) => message.includes('isLive'));
  return { cluster, a, b, sleep, start, staysLive, loseLeases, reasons };
}

describe('a nested lock of a stalled callback', () => {
  it.each(Object.entries(RECIPES))('of %s stays held, is logged, and makes isLive false', async (_name, recipe) => {
    const { cluster, a, b, start, staysLive, reasons } = await setUp();
    await start(recipe, ({ signal }) => a.locks.request('inner', { signal }, never));
    expect(await staysLive(45_000)).toBe(true);
    await cluster.advance(70_000);
    expect(isLive(a)).toBe(false);
    expect(await b.mutex('inner').tryAcquire()).toBeNull();
    const message = expect.stringMatching(/the stalled callback of [^;]*w"? still holds the lock "mutex\/inner"/);
    expect(reasons()).toEqual([message, message]);
  });

  it.each(Object.entries(NESTED))('is found if it comes from %s', async (_name, take) => {
    const { cluster, a, start, reasons } = await setUp();
    await start(RECIPES.queue, () => take(a).then(never), { jobTimeout: 20_000 });
    await cluster.advance(NOT_LIVE_MS);
    expect([isLive(a), a.stats().abandonedCallbacks]).toEqual([false, 0]);
    expect(reasons()).toEqual([expect.stringMatching(/the job "job" of the queue "w" still holds .*inner/)]);
  });

  it('is found if it is requested after the stall', async () => {
    const { cluster, a, sleep, start } = await setUp();
    await start(RECIPES.queue, () => sleep(30_000).then(() => a.locks.request('inner', never)));
    await cluster.advance(62_000);
    expect(isLive(a)).toBe(false);
  });

  it('is found if another client of the process holds it', async () => {
    // Each client of a test cluster is a process of its own.
    const clock = new TestClock();
    const server = await startServer({ dataDir: ':memory:', clock });
    const options = { clock, logger: silentLogger };
    const [jobs, requests] = [await connect(server, options), await connect(server, options)];
    onTestFinished(async () => {
      await Promise.all([jobs.close({ timeout: 1 }), requests.close({ timeout: 1 }), clock.advance(5_000)]);
      await server.stop();
    });
    RECIPES.queue(jobs, () => requests.locks.request('inner', never), LIMIT).catch(() => undefined);
    await clock.advance(NOT_LIVE_MS);
    expect([isLive(jobs), isLive(requests)]).toEqual([false, true]);
  });

  it('is found if the job was canceled before its limit', async () => {
    const { cluster, a, b, start } = await setUp();
    await start(RECIPES.queue, () => a.locks.request('inner', never));
    await b.kv.delete({ prefix: 'queue/w/active/' });
    await cluster.advance(NOT_LIVE_MS);
    expect(isLive(a)).toBe(false);
  });

  it('is found if the job has ended, but the callback of the lock ignores the signal of the job', async () => {
    const { cluster, a, start } = await setUp();
    await start(RECIPES.queue, ({ signal }) =>
      Promise.race([a.locks.request('inner', { signal }, never), aborted(signal)]),
    );
    await cluster.advance(NOT_LIVE_MS);
    expect(isLive(a)).toBe(false);
  });

  it('no longer counts after its release, also by an operator', async () => {
    const { cluster, a, b, start, reasons } = await setUp();
    await start(RECIPES.queue, () => a.locks.request('inner', never));
    await cluster.advance(NOT_LIVE_MS);
    expect(isLive(a)).toBe(false);
    await cluster.advanceUntil(b.locks.request('inner', { steal: true }, () => undefined));
    await cluster.advance(100);
    expect(isLive(a)).toBe(true);
    await cluster.advance(120_000);
    expect(reasons()).toHaveLength(1);
  });

  it('is attributed to its own caller, although the calls wait for one mutex', async () => {
    const { a, sleep, start, staysLive } = await setUp(true);
    const mutex = a.mutex('inner');
    await start(RECIPES.queue, () => mutex.run(() => sleep(1_000)).then(never));
    mutex.run(never).catch(() => undefined);
    expect(await staysLive(90_000)).toBe(true);
  });
});

describe('isLive is false while this process waits for a callback', () => {
  it.each(['lead', 'feed', 'mutex.run', 'once'] as const)('of %s that has stalled', async (name) => {
    const { cluster, a, sleep, start, staysLive, reasons } = await setUp();
    await start(
      RECIPES[name],
      firstOnly(() => sleep(60_000)),
    );
    expect(await staysLive(48_000)).toBe(true);
    await cluster.advance(4_000);
    expect([isLive(a), reasons()]).toEqual([false, [expect.stringMatching(/w"/)]]);
    await cluster.advance(9_000);
    expect(isLive(a)).toBe(true);
  });

  it.each([
    ['lead', {}],
    ['feed', {}],
    ['mutex.run', LIMIT],
  ] as const)('of %s that hangs after a loss, with %o', async (name, options) => {
    const { cluster, a, start, loseLeases } = await setUp();
    await start(RECIPES[name], never, options);
    await loseLeases();
    await cluster.advance(45_000);
    expect(isLive(a)).toBe(false);
  });

  it.each(['lead', 'feed'] as const)('of %s only as long as the application wants that work', async (name) => {
    const { cluster, a, start, staysLive } = await setUp();
    const stop = new AbortController();
    await start(RECIPES[name], never, { ...LIMIT, signal: stop.signal });
    await cluster.advance(21_000);
    stop.abort();
    expect(await staysLive(60_000)).toBe(true);
    RECIPES[name](a, never, LIMIT).catch(() => undefined);
    await cluster.advance(32_000);
    expect(isLive(a)).toBe(false);
  });
});

describe('isLive stays true', () => {
  it.each(['locks.request', 'queue', 'cron'] as const)('without a stalled callback of %s', async (name) => {
    const { start, staysLive, reasons } = await setUp();
    await start(RECIPES[name], never);
    expect([await staysLive(90_000), reasons()]).toEqual([true, []]);
  });

  it.each(Object.entries(RECIPES))('if a stalled callback of %s ends within 30 s', async (_name, recipe) => {
    const { a, sleep, start, staysLive, reasons } = await setUp();
    const cleanUp: Body = ({ signal }) => a.locks.request('inner', () => aborted(signal).then(() => sleep(25_000)));
    await start(recipe, firstOnly(cleanUp));
    expect([await staysLive(90_000), reasons()]).toEqual([true, []]);
  });

  it('while a callback reports progress under a nested lock', async () => {
    const { a, sleep, start, staysLive } = await setUp();
    await start(RECIPES.queue, (job) =>
      a.locks.request('inner', async () => {
        for (;;) await sleep(5_000).then(() => reportProgress(job));
      }),
    );
    expect(await staysLive(90_000)).toBe(true);
  });

  it.each(['mutex.run', 'once', 'lead'] as const)('if a nested %s has its own limit, and is healthy', async (name) => {
    const { a, sleep, start, staysLive } = await setUp();
    const work: Body = async (handle) => {
      for (;;) await sleep(5_000).then(() => reportProgress(handle));
    };
    await start(RECIPES.queue, () => RECIPES[name](a, work, LIMIT));
    expect(await staysLive(90_000)).toBe(true);
  });

  it('if a nested run has stalled too, because no caller waits for it', async () => {
    const { a, start, staysLive } = await setUp();
    await start(RECIPES.queue, () => a.mutex('inner').run(never, { progressTimeout: 10_000 }));
    expect(await staysLive(90_000)).toBe(true);
  });

  it('if a stalled callback has ended, and has left a lock to other code', async () => {
    const { a, start, staysLive } = await setUp();
    await start(RECIPES.queue, ({ signal }) => NESTED['mutex.acquire'](a).then(() => aborted(signal)));
    expect(await staysLive(90_000)).toBe(true);
  });

  it('if a stalled callback has started a schedule and a feed, whose locks are their own', async () => {
    const { a, start, staysLive } = await setUp();
    await start(RECIPES.queue, () => Promise.all([RECIPES.cron(a, never, {}), RECIPES.feed(a, never, {})]));
    expect(await staysLive(90_000)).toBe(true);
  });

  it('if a callback has released its own lock, and works under another for longer than its limit', async () => {
    const { a, start, staysLive } = await setUp();
    await start(RECIPES['mutex.run'], (lock) => lock.release().then(() => a.locks.request('inner', never)));
    expect(await staysLive(90_000)).toBe(true);
  });

  it.each(['mutex.run', 'once'] as const)('if a long %s without a limit outlasts an outage', async (name) => {
    const { a, start, staysLive, loseLeases } = await setUp();
    await start(RECIPES[name], never, {});
    await loseLeases();
    expect([await staysLive(90_000), a.stats().abandonedCallbacks]).toEqual([true, 1]);
  });

  it('if a cron run outlasts an outage, because the later runs continue', async () => {
    const { a, staysLive, loseLeases, cluster } = await setUp();
    let runs = 0;
    await a.cron('w', { rule: '1 * * * * *', timezone: 'UTC', retries: 3 }, () => ++runs === 1 && never());
    await waitFor(cluster, () => runs === 1);
    await loseLeases();
    expect([await staysLive(120_000), a.stats().abandonedCallbacks, runs]).toEqual([true, 1, 3]);
  });

  it.each(['lead', 'feed', 'partitions', 'workSet', 'mutex.run'] as const)(
    'during and after an outage for which a callback of %s waits',
    async (name) => {
      const { cluster, a, sleep, start, staysLive } = await setUp();
      const write: Body = () => sleep(1_000).then(() => a.locks.request('inner', () => sleep(10_000)));
      await start(RECIPES[name], firstOnly(write), { progressTimeout: 5_000 });
      cluster.kill('m1');
      expect([await staysLive(OUTAGE_MS), a.stats().abandonedCallbacks]).toEqual([true, name === 'workSet' ? 0 : 1]);
      await cluster.recover();
      expect([await staysLive(60_000), a.stats().abandonedCallbacks]).toEqual([true, 0]);
    },
  );
});

it.each([
  { how: 'obeys', hang: (signal: AbortSignal) => aborted(signal).then(() => signal.throwIfAborted()) },
  { how: 'ignores', hang: never },
])('the documented leader exports the other tenant if an upload hangs and $how its signal', async ({ hang }) => {
  const { cluster, a } = await setUp();
  const block = (await runnableBlocks()).find(({ code }) => code.includes('exportTenant')) ?? expect.unreachable();
  const { code } = await transform(block.code.replaceAll(/^import .*/gm, ''), { loader: 'ts' });
  let uploads = 0;
  const errors: string[] = [];
  const imports = {
    connect: () => a,
    put,
    reportProgress,
    sleep: async (_ms: number, _value: unknown, { signal }: { signal: AbortSignal }) => ++uploads === 1 && hang(signal),
    console: { error: (message: string) => errors.push(message) },
  };
  const AsyncFunction = setUp.constructor as FunctionConstructor;
  const program = new AsyncFunction(...Object.keys(imports), code)(...Object.values(imports));
  await cluster.advanceUntil(program, { timeLimit: 70_000 });
  const reader = await cluster.connect('reader');
  const { entries } = await reader.kv.list({ prefix: 'exported/' });
  expect(entries.map((entry) => [entry.key, entry.text()])).toEqual([['exported/globex', '3']]);
  expect(errors).toEqual([expect.stringMatching(/acme.*GRANT_LOST/)]);
});

describe('isLive', () => {
  it('becomes true in an outage and on close, although a callback still hangs', async () => {
    const { cluster, a, start, reasons } = await setUp();
    await start(RECIPES.lead, never);
    await cluster.advance(NOT_LIVE_MS);
    cluster.kill('m1');
    await waitFor(cluster, () => a.state !== 'connected');
    expect(isLive(a)).toBe(true);
    await cluster.recover();
    await waitFor(cluster, () => !isLive(a), 60_000);
    const closing = a.close();
    expect(isLive(a)).toBe(true);
    await cluster.advanceUntil(closing);
    const { length } = reasons();
    await cluster.advance(120_000);
    expect(reasons()).toHaveLength(length);
  });

  it('is true while calls fail although the state is connected, as in an outage of etcd', async () => {
    const clock = new TestClock();
    const reasons = new UnfinishedCallbacks();
    let failure: string | undefined = 'connection refused';
    reasons.addRestartReason(
      { clock, logger: silentLogger, state: () => 'connected', lastFailure: () => failure },
      () => 'hangs',
    );
    await clock.advance(60_000);
    expect(reasons.isLive).toBe(true);
    failure = undefined;
    await clock.advance(30_000);
    expect(reasons.isLive).toBe(false);
  });

  it('names at most three reasons in a message', async () => {
    const { cluster, a, start, reasons } = await setUp();
    await start(RECIPES.queue, () => Promise.all([1, 2, 3, 4, 5].map((index) => a.locks.request(`l${index}`, never))));
    await cluster.advance(NOT_LIVE_MS);
    expect(reasons()).toEqual([expect.stringMatching(/l1".*l2".*l3"; 2 more/)]);
  });

  it('accepts a proxy that binds the functions of a client', async () => {
    const { a } = await setUp();
    const get = (target: Client, key: string | symbol): unknown => {
      const value: unknown = Reflect.get(target, key);
      return typeof value === 'function' ? value.bind(target) : value;
    };
    expect(isLive(new Proxy(a, { get }))).toBe(true);
  });

  it.each([undefined, null, {}, { state: 'connected' }, Promise.resolve()])('rejects %o', (client) => {
    expect(() => isLive(client as never)).toThrow(/INVALID_ARGUMENT: isLive takes a client/);
  });
});
