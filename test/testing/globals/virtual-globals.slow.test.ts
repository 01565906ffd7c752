import { AsyncLocalStorage } from 'node:async_hooks';
import * as timers from 'node:timers';
import * as timerPromises from 'node:timers/promises';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { explore, type TestCluster, type TestProcess } from '../../../testing/index.ts';
import { never, startCluster } from '../../client/fixture.ts';

/** Saved before any cluster exists, as a module of an application would. */
const saved = {
  setTimeout,
  setInterval,
  clearTimeout,
  clearInterval,
  clearImmediate,
  promisified: promisify(setTimeout),
  promised: timerPromises.setTimeout,
};
const start = (seed = 1) => startCluster({ virtualGlobals: true, seed });

/** Spawns an instance, and resolves with the result of `main`. */
function inInstance<Result>(cluster: TestCluster, main: (process: TestProcess) => Result, name = 'a'): Promise<Result> {
  return cluster.advanceUntil(
    new Promise((resolve) => cluster.spawn(name, async (_, process) => resolve(await main(process)))),
  );
}

const waits: Record<string, (ms: number) => Promise<unknown>> = {
  setTimeout: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
  setInterval: (ms) => new Promise((resolve) => setInterval(resolve, ms)),
  'node:timers': (ms) => new Promise((resolve) => timers.setTimeout(resolve, ms)),
  'node:timers/promises': (ms) => timerPromises.setTimeout(ms, undefined, { ref: false }),
  'an async interval': (ms) => timerPromises.setInterval(ms)[Symbol.asyncIterator]().next(),
  'scheduler.wait': (ms) => timerPromises.scheduler.wait(ms),
  promisify: (ms) => promisify(setTimeout)(ms),
  'AbortSignal.timeout': (ms) => new Promise((resolve) => AbortSignal.timeout(ms).addEventListener('abort', resolve)),
  'a saved setTimeout': (ms) => new Promise((resolve) => saved.setTimeout(resolve, ms)),
  'a saved promisified setTimeout': saved.promisified,
  'a saved function of node:timers/promises': saved.promised,
};

describe('virtual timers', () => {
  it.each(Object.entries(waits))(
    'wait in virtual time, stop during a pause and end with a kill: %s',
    async (_, wait) => {
      const cluster = await start();
      const ticks: number[] = [];
      const tick = async () => {
        for (const startedAt = Date.now(); ; ticks.push(Date.now() - startedAt)) await wait(2_000);
      };
      await inInstance(cluster, () => void tick());
      await cluster.advance(4_500);
      cluster.pause('a');
      await cluster.advance(3_000);
      expect(ticks).toEqual([2_000, 4_000]);
      cluster.resume('a');
      await cluster.advance(1);
      cluster.kill('a');
      await cluster.advance(5_000);
      expect(ticks).toEqual([2_000, 4_000, expect.toSatisfy((ms: number) => ms >= 7_500)]);
    },
  );

  /** Uses the timer API in many ways. The delays are far apart, so that real timers keep this order too. */
  const exercise =
    (api: Pick<typeof saved, 'setTimeout' | 'setInterval' | 'clearTimeout' | 'promised'>) => async () => {
      const log: unknown[] = [];
      const storage = new AsyncLocalStorage<string>();
      await storage.run(
        'store',
        () => new Promise((done) => api.setTimeout(() => done(log.push(storage.getStore())), 0)),
      );
      await new Promise((done) => api.setTimeout((...args) => done(log.push(args)), 1, 'x', 'y'));
      const cleared = api.setTimeout(() => log.push('cleared'), 5);
      const byId = api.setTimeout(() => log.push('cleared by ID'), 5);
      await Promise.resolve();
      api.clearTimeout(cleared);
      api.clearTimeout(Number(byId));
      await new Promise<void>((done) => {
        const timer = api.setInterval(() => log.push('tick') === 5 && done(api.clearTimeout(timer)), 5);
      });
      await new Promise<void>((done) => {
        const timer = api.setTimeout(() => (log.push('refreshed') === 6 ? timer.refresh() : done()), 5);
      });
      const controller = new AbortController();
      api.setTimeout(() => controller.abort('why'), 5);
      const { signal } = controller;
      for (const _ of [1, 2])
        log.push(await api.promised(60_000, 'late', { signal }).catch(({ name, code, cause }) => [name, code, cause]));
      log.push(await api.promised(20, 'value'), await timerPromises.setImmediate('soon'));
      const timeout = AbortSignal.timeout(1);
      await api.promised(20);
      return [...log, timeout.reason.name];
    };

  it('behave as the real ones do, whether replaced or saved', async () => {
    const expected = await exercise(saved)();
    const cluster = await start();
    const replaced = { setTimeout, setInterval, clearTimeout, promised: timerPromises.setTimeout };
    expect(await inInstance(cluster, exercise(replaced))).toEqual(expected);
    expect(await inInstance(cluster, exercise(saved), 'b')).toEqual(expected);
  });

  it.each<[string, number[], (record: () => void) => unknown]>([
    [
      'a refresh of a pending timer',
      [150],
      (record) => setTimeout((timer) => void timer.refresh(), 50, setTimeout(record, 100)),
    ],
    ['a delay that overflows', [1], (record) => setTimeout(record, 2 ** 31)],
    ['an argument of setImmediate', [0], (record) => setImmediate((given) => given(), record)],
    [
      'intervals that pass while the consumer is busy',
      [350, 350, 350, 400],
      async (record) => {
        let pause: Promise<void> | undefined;
        for await (const _ of timerPromises.setInterval(100)) await (pause ??= saved.promised(250)).then(record);
      },
    ],
  ])('fire at the same times as in Node.js: %s', async (_, expected, main) => {
    const cluster = await start();
    const times: number[] = [];
    await inInstance(cluster, () => {
      const startedAt = performance.now();
      main(() => void times.push(Math.round(performance.now() - startedAt)));
    });
    await cluster.advance(450);
    expect(times).toEqual(expected);
  });

  it('are cleared by saved functions', async () => {
    const cluster = await start();
    const fired: string[] = [];
    await inInstance(cluster, () => {
      saved.clearTimeout(setTimeout(() => fired.push('timeout'), 10));
      saved.clearInterval(setInterval(() => fired.push('interval'), 10));
      saved.clearImmediate(setImmediate(() => fired.push('immediate')));
      setImmediate(() => fired.push('kept'));
    });
    await cluster.advance(100);
    expect(fired).toEqual(['kept']);
  });

  it('leave an unreferenced timer of a saved function in real time', async () => {
    const cluster = await start();
    const timer = await inInstance(cluster, () => saved.setTimeout(() => expect.fail('fired'), 600_000).unref());
    onTestFinished(() => clearTimeout(timer));
    await cluster.advance(601_000);
  });

  it('keep a timer of a saved function when another cluster closes', async () => {
    const [other, cluster] = [await start(), await start()];
    const { sleep } = await inInstance(cluster, () => ({ sleep: saved.promised(1_000, 'fired') }));
    await other.close();
    expect(await cluster.advanceUntil(sleep, { timeLimit: 2_000 })).toBe('fired');
  });

  it('ignore a rejected promise that a callback returns, if the application handles it', async () => {
    const cluster = await start();
    const refresh = (): unknown => {
      const pending = Promise.reject(new Error('handled'));
      pending.catch(() => cluster.note('handled'));
      return pending;
    };
    cluster.spawn('a', () => setTimeout(refresh, 1));
    await cluster.advance(1_000);
    expect(cluster.timeline.at(-1)).toContain('handled');
  });

  it('serve callbacks of the SDK', async () => {
    const cluster = await start();
    const times: number[] = [];
    cluster.spawn('a', (client) =>
      client.cron('c', { rule: '*/5 * * * * *', timezone: 'UTC' }, async () => {
        await saved.promised(2_000);
        times.push(Math.floor(Date.now() / 1_000));
      }),
    );
    await cluster.advance(13_000);
    expect(times).toEqual([7, 12]);
  });

  it('let time pass during a loop of setImmediate', async () => {
    const poll = async () => {
      for (const end = performance.now() + 50; performance.now() < end;) await timerPromises.setImmediate();
      return 'done';
    };
    expect(await inInstance(await start(), poll)).toBe('done');
  });

  it('work on top of fake timers, and leave them in place', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'], now: 5 });
    onTestFinished(() => void vi.useRealTimers());
    const [fake, cluster] = [setTimeout, await start()];
    expect(await inInstance(cluster, () => waits['setTimeout']?.(3_000).then(() => Date.now()))).toBeGreaterThan(3_000);
    expect(Date.now()).toBe(5);
    await cluster.close();
    expect(setTimeout).toBe(fake);
  });

  it('are not used by a function that is passed to track', async () => {
    const realIo = () => waits['setTimeout']?.(5).then(() => Date.now()) ?? never();
    const before = Date.now();
    expect(await inInstance(await start(), ({ track }) => track(realIo))).toBeGreaterThanOrEqual(before);
  });
});

describe('virtual clocks and random numbers', () => {
  it('include Temporal.Now, where it exists', async () => {
    const now = Reflect.get(globalThis, 'Temporal')?.Now;
    const read = () => [
      now?.instant(),
      now?.plainDateTimeISO('Asia/Tokyo'),
      now?.zonedDateTimeISO('UTC'),
      now?.plainDateISO('UTC'),
    ];
    const cluster = await startCluster({ virtualGlobals: true, startsAt: new Date('2020-01-01T00:00Z') });
    const times = (await inInstance(cluster, read)).map((time) => time?.toString().slice(0, 16));
    const virtual = ['2020-01-01T00:00', '2020-01-01T09:00', '2020-01-01T00:00', '2020-01-01'];
    expect(times).toEqual(virtual.map((time) => now && time));
  });

  it('count virtual time, and uptime from the start of the process', async () => {
    const cluster = await start();
    await cluster.advance(20_000);
    const read = await inInstance(cluster, async () => {
      const [pair, nanos] = [process.hrtime(), process.hrtime.bigint()];
      await saved.promised(3_000);
      const dates = [Date.now(), +new Date(), +new (class extends Date {})(), Date.parse(Date())];
      const elapsed = [performance.now(), process.uptime() * 1e3, Number(process.hrtime.bigint() - nanos) / 1e6];
      return [...[...dates, ...elapsed].map((ms) => Math.round(ms / 1e3)), process.hrtime(pair)[0], +new Date(7)];
    });
    expect(read).toEqual([23, 23, 23, 23, 3, 3, 3, 3, 7]);
  });

  it('create ordinary dates', async () => {
    const date = await inInstance(await start(), () => new Date());
    expect([date instanceof Date, date.constructor === Date]).toEqual([true, true]);
  });

  it('depend on the seed and the process', async () => {
    const draw = async (seed: number) => {
      const cluster = await start(seed);
      return [await inInstance(cluster, Math.random), await inInstance(cluster, Math.random, 'b')];
    };
    const first = await draw(1);
    expect(await draw(1)).toEqual(first);
    expect(new Set([...first, ...(await draw(2))]).size).toBe(4);
  });
});

describe('code outside of instances', () => {
  const snapshot = () => [
    ...[setTimeout, clearInterval, timers.setImmediate, timerPromises.setTimeout, Date, Date.prototype.constructor],
    ...[
      Date.now,
      Math.random,
      process.hrtime,
      Reflect.get(process.hrtime, 'bigint'),
      Reflect.get(AbortSignal, 'timeout'),
    ],
    ...[performance, process, timerPromises.scheduler].map((owner) => Object.getOwnPropertyNames(owner).join()),
  ];

  it('keeps real time, also after it has awaited an instance or a client', async () => {
    const before = Date.now();
    const cluster = await start();
    await inInstance(cluster, () => saved.promised(1_000));
    await (await cluster.connect('b')).kv.put('x', '');
    const virtualMs = cluster.now;
    await timerPromises.setTimeout(5);
    expect([Date.now() >= before, cluster.now]).toEqual([true, virtualMs]);
  });

  it('gets the original functions back when the last cluster closes', async () => {
    const before = snapshot();
    const [first, second] = [await start(), await start()];
    await first.close();
    expect(await inInstance(second, Date.now.bind(Date))).toBeLessThan(1_000);
    await second.close();
    await explore({ seeds: 1, virtualGlobals: true }, () => expect.fail()).catch(() => undefined);
    snapshot().forEach((value, place) => expect(value).toBe(before[place]));
  });

  it('does not get fake timers back that it removed while the cluster was open', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    const cluster = await start();
    vi.useRealTimers();
    await cluster.close();
    expect(setTimeout).toBe(saved.setTimeout);
  });

  it('gets the failure of the cluster from a pending run', async () => {
    const cluster = await start();
    const pending = (await inInstance(cluster, (own) => own)).run(never).catch((reason) => reason);
    const error = new Error('failure');
    cluster.fail(error);
    await expect(cluster.close()).rejects.toBe(error);
    expect(await Promise.race([pending, Promise.resolve('pending')])).toBe(error);
  });

  it('can call into a process with run, which waits through a pause and rejects after a kill', async () => {
    const cluster = await start();
    const process = await inInstance(cluster, (own) => own);
    cluster.pause('a');
    const paused = process.run(() => Date.now());
    await cluster.advance(5_000);
    cluster.resume('a');
    expect(Math.round((await paused) / 1_000)).toBe(5);
    const pending = process.run(never);
    cluster.kill('a');
    await expect(pending).rejects.toMatchObject({ code: 'KILLED' });
    await expect(process.run(never)).rejects.toMatchObject({ code: 'KILLED' });
  });
});

it.each<[string, (error: Error) => unknown]>([
  [
    'an exception in a timer',
    (error) =>
      setTimeout(() => {
        throw error;
      }, 1_000),
  ],
  ['a rejection in an async timer', (error) => setInterval((): unknown => Promise.reject(error), 1_000)],
  ['an unhandled rejection', (error) => saved.promised(1_000).then(() => Promise.reject(error))],
])('%s of an instance fails the seed at once', async (_, crash) => {
  const cause = new Error('crash');
  const run = explore({ seeds: 1, virtualGlobals: true, faults: [] }, (cluster) => {
    cluster.spawn('a', () => void crash(cause));
    return cluster.advance(2_000);
  });
  await expect(run).rejects.toMatchObject({
    seed: 1,
    cause,
    message: expect.stringMatching(/ 1\.0\d\d s  the test fails/),
  });
});
