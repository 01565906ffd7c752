/** Tests `progressTimeout` and `reportProgress` for every call that runs a callback under a lock. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { clusterCron } from '../../../../client/cron-index.ts';
import { type Client, connect, isLive, isLockLost, put, reportProgress } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { startServer } from '../../../../server/index.ts';
import { aborted, errorOf, never, startCluster, waitFor } from '../../fixture.ts';
import { runOneItem } from '../contract/worker-rows.ts';

interface Handle {
  readonly signal: AbortSignal;
  readonly stopSignal: AbortSignal;
}
type Body = (handle: any) => Promise<unknown>; // oxlint-disable-line typescript/no-explicit-any -- Each recipe has its own argument.
type Recipe = (client: Client, body: Body, options: object) => Promise<unknown>;

/** Both instances make the same call. Only one of them runs `body` at first. */
const RECIPES = {
  'locks.request': (client, body, options) => client.locks.request('w', options, body),
  'mutex.run': (client, body, options) => client.mutex('w').run(body, options),
  'semaphore.run': (client, body, options) => client.semaphore('w', { permits: 1 }).run(body, options),
  once: (client, body, options) => client.once('w', body, options),
  lead: (client, body, options) => client.election('w').lead(body, { restart: true, ...options }),
  partitions: (client, body, options) => client.partitions('w', { count: 1 }).run(body, options),
  workSet: runOneItem,
  feed: (client, body, options) =>
    client.feed('w', { prefix: 'p/' }).consume((batch) => batch.kind === 'synced' && body(batch), options),
  queue: async (client, body, options) => {
    await client.queue('w').add(1, { id: 'job' });
    return client.queue('w').process(body, options);
  },
  async cron(client, body, options) {
    let hasRun = false;
    const first: Body = async (run) => hasRun || ((hasRun = true), body(run));
    return client.cron('w', { rule: '1 * * * * *', timezone: 'UTC', retries: 3, ...options }, first);
  },
} satisfies Record<string, Recipe>;
const LIMIT = { progressTimeout: 20_000 };
const ABANDONED = /keeps this process out of its work/;

async function setUp() {
  const cluster = await startCluster();
  const logged: string[] = [];
  const log = (message: string): void => void logged.push(message);
  const a = await cluster.connect('a', { logger: { debug() {}, info() {}, warn: log, error: log } });
  const b = await cluster.connect('b');
  const { sleep } = cluster.processOf(await cluster.connect('timers'));
  /** Starts `recipe` on a client, and records the arguments of its callback. */
  const start = (recipe: Recipe, client: Client, body: Body, options: object = LIMIT) => {
    const handles: Handle[] = [];
    const call = recipe(client, (handle) => (handles.push(handle), body(handle)), options);
    call.catch(() => undefined);
    return { handles, call };
  };
  const startFirst = async (recipe: Recipe, body: Body, options: object = LIMIT) => {
    const started = start(recipe, a, body, options);
    await waitFor(cluster, () => started.handles.length > 0);
    return { ...started, handle: started.handles[0] as Handle };
  };
  const work = async (handle: Handle): Promise<void> => {
    while (!handle.signal.aborted) await sleep(5_000).then(() => reportProgress(handle as never));
  };
  const countAbandoned = (): number => logged.filter((message) => ABANDONED.test(message)).length;
  return { cluster, a, b, sleep, logged, start, startFirst, work, countAbandoned };
}

describe.each(Object.entries(RECIPES))('progressTimeout of %s', (_name, recipe: Recipe) => {
  it('aborts both signals of a hung callback, and fences its writes', async () => {
    const { cluster, a, startFirst } = await setUp();
    const { handle } = await startFirst(recipe, never);
    await cluster.advance(19_500);
    expect([handle.signal.aborted, handle.stopSignal.aborted]).toEqual([false, false]);
    await cluster.advance(1_000);
    expect([handle.signal.aborted, handle.stopSignal.aborted]).toEqual([true, true]);
    expect(handle.signal.reason).toMatchObject({
      code: 'GRANT_LOST',
      message: expect.stringContaining('progressTimeout of 20000 ms'),
    });
    const owner = Reflect.get(handle, 'grant') ?? handle;
    expect(isLockLost(await errorOf(cluster, a.txn().require(owner).then(put('k', 'v')).commit()))).toBe(true);
  });

  it('lets a healthy instance continue', async () => {
    const { cluster, b, start, startFirst, work } = await setUp();
    const { handle } = await startFirst(recipe, never);
    let wasAborted: boolean | undefined;
    start(recipe, b, (own) => ((wasAborted ??= handle.signal.aborted), work(own)));
    await cluster.advance(25_000);
    expect(wasAborted).toBe(true);
  });

  it('does not interrupt a callback that reports progress', async () => {
    const { cluster, a, logged, startFirst, work } = await setUp();
    const { handle } = await startFirst(recipe, work);
    await cluster.advance(50_000);
    expect(handle.stopSignal.aborted).toBe(false);
    expect({ logged, count: a.stats().abandonedCallbacks }).toEqual({ logged: [], count: 0 });
  });

  it('does not count an outage with outageGrace, and ends a hung callback afterward', async () => {
    const { cluster, startFirst } = await setUp();
    const { handle } = await startFirst(recipe, never, { ...LIMIT, outageGrace: 120_000 });
    cluster.kill('m1');
    await cluster.advance(40_000);
    await cluster.recover();
    await cluster.advance(5_000);
    expect(handle.signal.aborted).toBe(false);
    await cluster.advance(40_000);
    expect(handle.signal.reason?.message).toContain('progressTimeout');
  });

  it('reports a wrong value', async () => {
    const { cluster, logged, start, a } = await setUp();
    const { call } = start(recipe, a, async () => undefined, { progressTimeout: '20s' });
    call.catch((error: Error) => logged.push(error.message));
    await cluster.advance(2_000);
    expect(logged).toEqual([expect.stringContaining('progressTimeout must be above 0, in milliseconds, not "20s"')]);
  });
});

describe.each(['lead', 'partitions', 'feed'] as const)('a stalled callback of %s', (name) => {
  const recipe: Recipe = RECIPES[name];

  it('keeps its process out of the work, is logged and counted, until it ends', async () => {
    const { cluster, a, sleep, startFirst, work, countAbandoned } = await setUp();
    let runs = 0;
    const { handles } = await startFirst(recipe, (handle) => (++runs === 1 ? sleep(150_000) : work(handle)));
    await cluster.advance(145_000);
    expect([handles.length, a.stats().abandonedCallbacks, countAbandoned()]).toEqual([1, 1, 2]);
    await cluster.advance(70_000);
    expect([handles.length, a.stats().abandonedCallbacks, countAbandoned()]).toEqual([2, 0, 2]);
  });

  it('also keeps a new call of the same client out', async () => {
    const { cluster, a, sleep, start, startFirst, work } = await setUp();
    const stop = new AbortController();
    await startFirst(recipe, () => sleep(60_000), { ...LIMIT, signal: stop.signal, stopTimeout: 100 });
    await cluster.advance(21_000);
    stop.abort();
    const { handles } = start(recipe, a, work);
    await cluster.advance(35_000);
    expect(handles).toHaveLength(0);
    await waitFor(cluster, () => handles.length === 1);
  });
});

it('an item runs again with a new token beside its stalled callback, which is not counted', async () => {
  const { cluster, a, startFirst, work, countAbandoned } = await setUp();
  let runs = 0;
  const { handles } = await startFirst(RECIPES.workSet, (handle) => (++runs === 1 ? never() : work(handle)));
  await cluster.advance(90_000);
  const [first, second] = handles.map((handle) => Reflect.get(handle, 'token'));
  expect([handles.length, a.stats().abandonedCallbacks, countAbandoned(), isLive(a)]).toEqual([2, 0, 0, true]);
  expect(second).toBeGreaterThan(first);
});

// Only real timers have an async context.
describe.each(['locks.request', 'mutex.run'] as const)('an abort listener of a stalled %s', (name) => {
  /** Returns the result of `listener`, which runs when the callback stalls. */
  async function afterStall(listener: (client: Client) => Promise<unknown>): Promise<unknown> {
    const server = await startServer({ dataDir: ':memory:' });
    const client = await connect(server, { logger: silentLogger });
    onTestFinished(() => client.close({ timeout: 0 }).then(() => server.stop()));
    return new Promise((resolve) => {
      const body = ({ signal }: Handle): Promise<void> => {
        signal.addEventListener('abort', () => resolve(listener(client)));
        return never();
      };
      RECIPES[name](client, body, { progressTimeout: 1 }).catch(() => undefined);
    });
  }

  it('can request the lock again', async () => {
    expect(await afterStall((client) => client.mutex('w').run(() => 'again'))).toBe('again');
  });

  it('is no part of the callback, so it starts no work in a closing client', async () => {
    const result = afterStall((client) => {
      void client.close({ timeout: 500 });
      return client.mutex('other').run(() => 'started');
    });
    await expect(result).rejects.toMatchObject({ code: 'CLOSED' });
  });
});

describe('a stall is a failure of the work', () => {
  it.each(['locks.request', 'mutex.run', 'once'] as const)('rejects %s although the callback returns', async (name) => {
    const { cluster, a, startFirst } = await setUp();
    const { call } = await startFirst(RECIPES[name], ({ signal }) => aborted(signal));
    expect(await errorOf(cluster, call)).toMatchObject({ code: 'GRANT_LOST', outcome: 'unknown' });
    expect(await a.kv.get('w')).toBeNull();
  });

  it.each([
    { code: 'GRANT_LOST', body: ({ signal }: Handle) => aborted(signal) },
    { code: 'TERM_OVERRUN', body: never },
  ])('rejects lead without restart with $code', async ({ code, body }) => {
    const { cluster, startFirst } = await setUp();
    const { call } = await startFirst(RECIPES.lead, body, { ...LIMIT, restart: false });
    expect(await errorOf(cluster, call)).toMatchObject({ code });
  });

  it.each([
    { how: 'it hangs', isStopped: false, body: never },
    { how: 'it hangs during a stop', isStopped: true, body: never },
    {
      how: 'its nested lock stalls',
      isStopped: false,
      body: (client: Client) => client.locks.request('inner', { progressTimeout: 2_000 }, never),
    },
  ])('uses the attempt of a job if $how', async ({ isStopped, body }) => {
    const { cluster, a, startFirst } = await setUp();
    const stop = new AbortController();
    const options = { ...LIMIT, attempts: 1, signal: stop.signal };
    const { handles } = await startFirst(RECIPES.queue, () => body(a), options);
    if (isStopped) stop.abort();
    await cluster.advance(25_000);
    expect({ runs: handles.length, dead: (await a.queue('w').stats()).dead }).toEqual({ runs: 1, dead: 1 });
  });

  it('leaves the batch of a feed unrecorded although the function returns', async () => {
    const { cluster, startFirst } = await setUp();
    const { handles } = await startFirst(RECIPES.feed, ({ signal }) => aborted(signal));
    await waitFor(cluster, () => handles.length === 2);
    expect(handles.map(({ signal }) => signal.aborted)).toEqual([true, false]);
  });
});

describe('stalled partitions', () => {
  async function startWorkers(
    names: readonly string[],
    stalls: (name: string, index: number) => boolean,
    more = {},
    stall: Body = never,
  ) {
    const { cluster, b, work } = await setUp();
    const owners = Array<string>(6).fill('-');
    const behavior = { stall };
    const clients: Client[] = [];
    const join = async (name: string) => {
      const client = await cluster.connect(`worker-${name}`);
      clients.push(client);
      const body: Body = async (partition) => {
        owners[partition.index] = name;
        partition.signal.addEventListener('abort', () => (owners[partition.index] = '-'));
        await (stalls(name, partition.index)
          ? behavior.stall(partition)
          : Promise.race([work(partition), aborted(partition.signal)]));
      };
      void client.partitions('w', { count: 6, ...more }).run(body, LIMIT);
    };
    for (const name of names) await join(name);
    await cluster.advance(2_000);
    return { cluster, b, clients, behavior, join, layout: () => owners.join('') };
  }

  it.each([{}, { rebalanceDelay: 100 }])('moves only the stalled partition, with %o', async (options) => {
    const { cluster, layout } = await startWorkers(['x', 'y'], (name, index) => name === 'x' && index === 0, options);
    const before = layout();
    expect(before[0]).toBe('x');
    await cluster.advance(20_000);
    expect(layout()).toBe(`y${before.slice(1)}`);
    await cluster.advance(250_000);
    expect(layout()).toBe(`y${before.slice(1)}`);
  });

  it('moves all partitions of a broken worker, and shares them evenly', async () => {
    const { cluster, layout } = await startWorkers(['x', 'y', 'z'], (name) => name === 'x');
    await cluster.advance(21_000);
    expect(layout().split('').toSorted().join('')).toBe('yyyzzz');
  });

  it('keeps the other partitions running if one stalls on every worker', async () => {
    const { cluster, layout } = await startWorkers(['x', 'y'], (_name, index) => index === 0);
    await cluster.advance(60_000);
    expect(layout()).toMatch(/^-[xy]{5}$/);
  });

  it('needs a restart only of a worker whose partitions work elsewhere', async () => {
    const stalls = (name: string, index: number) => name === 'x' || index === 5;
    const { cluster, clients } = await startWorkers(['x', 'y', 'z'], stalls);
    await cluster.advance(55_000);
    expect(clients.map(isLive)).toEqual([false, true, true]);
  });

  it('keeps the rebalanceDelay and even shares beside a partition that stalls everywhere', {
    tags: 'expensive',
  }, async () => {
    const obey: Body = ({ signal }) => aborted(signal);
    const stalls = (_name: string, index: number) => index === 5;
    const { cluster, clients, join, layout } = await startWorkers(
      ['x', 'y', 'z'],
      stalls,
      { rebalanceDelay: 60_000 },
      obey,
    );
    await cluster.advance(700_000);
    const before = layout().slice(0, 5);
    expect(['x', 'y', 'z'].map((name) => before.split(name).length - 1).sort((a, b) => a - b)).toEqual([1, 2, 2]);
    await cluster.advanceUntil((clients[0] as Client).close());
    await cluster.advance(15_000);
    await join('w');
    await cluster.advance(180_000);
    expect(layout().slice(0, 5)).toBe(before.replaceAll('x', 'w'));
  });

  it('moves a partition whose callback obeys its signal, and balances again after the probation', async () => {
    const { cluster, a, b, start, startFirst, work } = await setUp();
    const recipe: Recipe = (client, body, options) => client.partitions('w', { count: 2 }).run(body, options);
    const obey: Body = (partition) => Promise.race([work(partition), aborted(partition.signal)]);
    let isBroken = true;
    const first = await startFirst(recipe, (partition) => (isBroken ? aborted(partition.signal) : obey(partition)));
    const second = start(recipe, b, obey);
    const owned = () => [first, second].map(({ handles }) => handles.filter(({ signal }) => !signal.aborted).length);
    await cluster.advance(25_000);
    isBroken = false;
    expect([...owned(), a.stats().abandonedCallbacks]).toEqual([0, 2, 0]);
    await cluster.advance(20_000);
    expect(owned()).toEqual([0, 2]);
    await cluster.advance(10_000);
    expect(owned()).toEqual([1, 1]);
  });

  it('doubles the probation of a worker that stays broken', async () => {
    const starts: number[] = [];
    const { cluster, behavior } = await startWorkers(
      ['x', 'y'],
      (name) => name === 'x',
      {},
      ({ signal }) => aborted(signal),
    );
    behavior.stall = ({ signal }) => (starts.push(cluster.now), aborted(signal));
    await cluster.advance(300_000);
    expect([...new Set(starts.map((at) => Math.floor(at / 10_000) * 10))]).toEqual([50, 130, 270]);
  });

  it('balances again soon after all workers have stalled together', async () => {
    let isDown = true;
    const { cluster, layout } = await startWorkers(
      ['x', 'y', 'z'],
      () => isDown,
      {},
      ({ signal }) => aborted(signal),
    );
    await cluster.advance(30_000);
    isDown = false;
    // The hung runs stall again, and wait for their backoff. The shares count them once they have recovered, 40 s later.
    await cluster.advance(13_000);
    expect(layout()).not.toContain('-');
    await cluster.advance(41_000);
    expect(layout().split('').toSorted().join('')).toBe('xxyyzz');
  });

  it('hands its surplus to workers that join, although its callback still hangs', async () => {
    const { cluster, join, layout } = await startWorkers(['x'], (name, index) => name === 'x' && index === 0);
    await cluster.advance(21_000);
    await join('y');
    await join('z');
    await cluster.advance(3_000);
    expect(layout().split('').toSorted().join('')).toBe('xxyyzz');
  });

  it('keeps a partition whose function has returned, and warns if it still reports progress', async () => {
    const { cluster, logged, startFirst, work } = await setUp();
    const { handle } = await startFirst(RECIPES.partitions, async (partition) => void work(partition));
    await cluster.advance(30_000);
    expect(handle.signal.aborted).toBe(false);
    expect(logged).toEqual([expect.stringContaining('reports progress after it has returned')]);
  });
});

describe('a callback that outlives a loss without progressTimeout', () => {
  it.each(['lead', 'feed', 'mutex.run'] as const)('of %s is logged once a minute, and counted', async (name) => {
    const { cluster, a, logged, startFirst, countAbandoned } = await setUp();
    await startFirst(RECIPES[name], never, {});
    cluster.isolate(a);
    await cluster.advance(20_000);
    cluster.heal();
    await cluster.advance(120_000);
    expect([a.stats().abandonedCallbacks, countAbandoned()]).toEqual([1, 2]);
    expect(logged.join()).not.toContain('after a backoff');
    await cluster.advanceUntil(a.close());
    await cluster.advance(120_000);
    expect(countAbandoned()).toBe(2);
  });
});

it('does not count an outage that is shorter than half the TTL, with outageGrace', async () => {
  const { cluster, startFirst } = await setUp();
  const { handle } = await startFirst(RECIPES.lead, never, { ...LIMIT, ttl: 120_000, outageGrace: 120_000 });
  cluster.kill('m1');
  await cluster.advance(12_000);
  await cluster.recover();
  await cluster.advance(15_000);
  expect(handle.signal.aborted).toBe(false);
  await cluster.advance(15_000);
  expect(handle.signal.aborted).toBe(true);
});

it('ignores a callback that has released its lock itself', async () => {
  const { cluster, sleep, logged, startFirst } = await setUp();
  const { call } = await startFirst(RECIPES['mutex.run'], (lock) => lock.release().then(() => sleep(25_000)));
  await cluster.advanceUntil(call);
  expect(logged).toEqual([]);
});

it('accepts the option in clusterCron', async () => {
  const { a, logged } = await setUp();
  await (await clusterCron(a, { name: 'w', timezone: 'UTC', ...LIMIT })).close();
  expect(logged).toEqual([]);
});

describe('reportProgress', () => {
  it('does nothing for a fake, or without the option', async () => {
    const { a } = await setUp();
    expect(reportProgress({ assertHeld() {} })).toBeUndefined();
    expect(await a.locks.request('w', reportProgress)).toBeUndefined();
  });

  it.each([undefined, null, 7, {}, new AbortController().signal])('rejects %o', (handle) => {
    expect(() => reportProgress(handle as never)).toThrow(/INVALID_ARGUMENT: reportProgress takes a lock/);
  });
});
