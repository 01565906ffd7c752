/** Tests `trackCalls` with fakes. */
import { EventEmitter, once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { runInThisContext } from 'node:vm';
import { describe, expect, it, onTestFinished } from 'vitest';
import { explore, trackCalls } from '../../../testing/index.ts';
import { startCluster } from '../../client/fixture.ts';
import { finish, OPTIONS } from '../instance-fixture.ts';

class Store {
  readonly #items: unknown[] = [];
  get size() {
    return this.#items.length;
  }
  async add(item: unknown, realMs = 1) {
    await sleep(realMs);
    return this.#items.push(item);
  }
  has(item: unknown) {
    return this.#items.includes(item);
  }
  /** Returns a query builder, which starts when it is awaited. */
  lazyAdd(item: unknown): PromiseLike<number> {
    // oxlint-disable-next-line unicorn/no-thenable -- Query builders are thenables.
    return { then: (...args) => this.add(item).then(...args) };
  }
  batch() {
    return { add: (item: unknown) => this.add(item) };
  }
  fail() {
    return Promise.reject(new Error('refused'));
  }
  addWithCallback(item: unknown, callback: (error: null, size: number) => void) {
    void this.add(item).then((size) => callback(null, size));
    return callback.length > 1 ? this : undefined;
  }
  async transaction<Result>(work: (tx: Store) => Promise<Result>) {
    await this.add('begun');
    const result = await work(this).catch(() => undefined);
    this.#items.push(result === undefined ? 'rolled back' : 'committed');
    return result;
  }
}

describe('a dependency from trackCalls', () => {
  it('keeps its behavior, and delivers concurrent results in call order', async () => {
    const cluster = await startCluster(OPTIONS);
    const real = new Store();
    const store = trackCalls(cluster, real);
    const order: number[] = [];
    await finish(cluster, 'a', async () => {
      await Promise.all([30, 1].map((realMs) => store.add(store, realMs).then(() => order.push(realMs))));
      order.push(await store.lazyAdd('x'), await store.add.bind(store)('y'));
    });
    expect(order).toEqual([30, 1, 3, 4]);
    expect([store.size, store.has('x'), real.has(real), store instanceof Store]).toEqual([4, true, true, true]);
    await expect(store.fail()).rejects.toThrow('refused');
  });

  it('stops a polling instance during a pause and after a kill, also without virtual globals', async () => {
    const cluster = await startCluster();
    const store = new Store();
    const closed: unknown[] = [];
    cluster.spawn('a', async () => {
      const own = trackCalls(cluster, store, { close: (dependency) => closed.push(dependency) });
      for (;;) await own.add('');
    });
    for (const fault of ['pause', 'kill'] as const) {
      const before = store.size;
      await cluster.advance(50);
      cluster[fault]('a');
      const { size } = store;
      await cluster.advance(1_000);
      expect([size > before, store.size]).toEqual([true, size]);
      cluster.resume('a');
    }
    expect(closed).toEqual([store]);
  });

  it('keeps the arguments, the order and the chains of postponed calls', async () => {
    const replay = [{ kind: 'pauseClient', targets: ['a'], duration: 5_000, at: 0, step: 1 }] as const;
    await explore({ ...OPTIONS, seeds: 1, replay }, async (cluster) => {
      const [store, send] = [
        trackCalls(cluster, new Store()),
        trackCalls(cluster, async (ids: number[]) => ids.join()),
      ];
      const results = await finish(cluster, 'a', () => {
        const ids = [1, 2];
        const calls = [send(ids), store.batch().add('x'), store.add('y')];
        ids.length = 0;
        return Promise.all(calls);
      });
      expect([results, cluster.now > 5_000]).toEqual([['1,2', 1, 2], true]);
    });
  });

  it('has a fault point before each of two concurrent calls', async () => {
    const { faultPoints } = await explore({ ...OPTIONS, seeds: 4, faults: ['pauseClient'] }, (cluster) => {
      const store = trackCalls(cluster, new Store());
      return finish(cluster, 'a', () => Promise.all([store.add('x'), store.add('y')]));
    });
    expect(faultPoints?.reached).toBe(4);
  });

  it('calls no listener of a killed instance, and discards only the connections that it still held', async () => {
    const cluster = await startCluster();
    const seen: string[] = [];
    const real = Object.assign(new EventEmitter(), {
      connect: async (name: string) => ({ release() {}, destroy: () => seen.push(name) }),
      releaseConnection(_connection: unknown) {},
    });
    const pool = trackCalls(cluster, real);
    await finish(cluster, 'a', async () => {
      const listener = (text: string) => seen.push(text);
      pool.on('message', listener).on('message', listener).off('message', listener);
      (await pool.connect('released')).release();
      pool.releaseConnection(await pool.connect('returned'));
      await pool.connect('held');
    });
    real.emit('message', 'before');
    cluster.kill('a');
    real.emit('message', 'after');
    expect(seen).toEqual(['before', 'held']);
  });

  it('causes a warning if its close fails', async () => {
    const { warnings } = await explore({ ...OPTIONS, seeds: 1, faults: [] }, (cluster) =>
      trackCalls(cluster, new Store(), { close: (store) => store.fail() }),
    );
    expect(warnings).toEqual([expect.stringMatching(/closing a dependency .*: refused/)]);
  });

  it('fails the test with too many pending calls', { tags: 'expensive' }, async () => {
    const cluster = await startCluster(OPTIONS);
    const call = trackCalls(cluster, async () => undefined);
    const calls = finish(cluster, 'a', () => Promise.all(Array.from({ length: 10_001 }, () => call())));
    await expect(calls).rejects.toThrow('10001 calls of trackCalls are pending, at most 10000');
  });

  it('has a place for each query of a query builder', async () => {
    const { faultPoints } = await explore({ ...OPTIONS, seeds: 10 }, (cluster) => {
      const store = trackCalls(cluster, new Store());
      return finish(cluster, 'a', async () => {
        await store.lazyAdd('x');
        await Promise.resolve().then(() => store.lazyAdd('y'));
      });
    });
    expect(faultPoints).toEqual({ reached: 4, tried: 4 });
  });

  it('does not count a call without a place in the application as tried', async () => {
    const library = runInThisContext(
      '(add) => new Promise((done) => setImmediate(() => Promise.resolve().then(add).then(() => done())))',
      {
        filename: '/app/node_modules/library.js',
      },
    );
    const { faultPoints, warnings } = await explore({ ...OPTIONS, seeds: 10 }, (cluster) =>
      finish(cluster, 'a', () => library(trackCalls(cluster, async () => undefined))),
    );
    expect(faultPoints).toEqual({ reached: 3, tried: 1 });
    expect(warnings).toEqual([expect.stringContaining("no place in the application's code")]);
  });

  it.each([0, 2])(
    'calls a callback with %i parameters after a virtual millisecond, but not during a pause',
    async (parameters) => {
      const cluster = await startCluster(OPTIONS);
      const store = trackCalls(cluster, new Store());
      const times: number[] = [];
      const next = () => times.push(Math.round(performance.now())) < 20 && add();
      const add = (): void =>
        void store.addWithCallback('x', Object.defineProperty(next, 'length', { value: parameters }));
      await finish(cluster, 'a', add);
      await cluster.advance(5);
      cluster.pause('a');
      const { length } = times;
      await cluster.advance(1_000);
      expect([times.length, times.map((ms) => ms - (times[0] ?? 0))]).toEqual([length, [...times.keys()]]);
      cluster.resume('a');
      await cluster.advance(100);
      expect(times).toHaveLength(20);
    },
  );

  it('passes a synchronous callback through, and warns of a callback that is never called', {
    tags: 'expensive',
  }, async () => {
    const { warnings } = await explore({ ...OPTIONS, seeds: 2, faults: [] }, async (cluster) => {
      const store = trackCalls(cluster, {
        now: (callback: () => number) => callback(),
        never: (_callback: unknown) => undefined,
      });
      expect(await finish(cluster, 'a', () => [store.now(() => 7), store.never(() => 8)])).toEqual([7, undefined]);
      await cluster.advance(5_000);
    });
    expect(warnings).toEqual([expect.stringMatching(/"never" .* callback at \S*track-calls.slow.test.ts:\d+/)]);
  });

  it('warns of an async function that a query builder calls', async () => {
    const { warnings } = await explore({ ...OPTIONS, seeds: 1, faults: [] }, (cluster) => {
      const each = trackCalls(cluster, (part: () => Promise<void>) => ({
        // oxlint-disable-next-line unicorn/no-thenable -- Query builders are thenables.
        then: (done: () => void) => part().then(done),
      }));
      return finish(cluster, 'a', () => each(async () => undefined));
    });
    expect(warnings).toEqual([expect.stringMatching(/async function at \S*track-calls.slow.test.ts/)]);
  });

  it('keeps the order of the calls of a listener, and does not wait for that of a killed instance', async () => {
    const cluster = await startCluster(OPTIONS);
    const [listeners, seen]: [((item: number) => unknown)[], number[]] = [[], []];
    const bus = trackCalls(cluster, {
      subscribe: (listener: (item: number) => unknown) => void listeners.push(listener),
      publish: (item: number) => Promise.all(listeners.map((listener) => listener(item))),
    });
    await finish(cluster, 'a', () => {
      bus.subscribe((item) => seen.push(item));
      return Promise.all([bus.publish(1), bus.publish(2)]);
    });
    cluster.kill('a');
    await bus.publish(3);
    expect(seen).toEqual([1, 2]);
  });

  it('runs the callback of a transaction in virtual time, and rejects it at a kill', async () => {
    const cluster = await startCluster(OPTIONS);
    const real = new Store();
    const store = trackCalls(cluster, real);
    const result = new Store();
    const work = (name: string) =>
      store.transaction(async (tx) => {
        await tx.add(name);
        await sleep(60_000);
        return result;
      });
    expect(await finish(cluster, 'a', async () => (await work('a')) === result)).toBe(true);
    cluster.spawn('b', () => work('b'));
    await cluster.advance(1_000);
    cluster.kill('b');
    await cluster.advance(1);
    expect([real.has('committed'), real.has('b'), real.has('rolled back')]).toEqual([true, true, true]);
  });

  it.each([
    ['needs an object or a function', 'pool', {}],
    ['got a promise', Promise.resolve({}), {}],
    ['frozen object', Object.freeze({}), {}],
    ['close must be a function', {}, { close: true }],
    ['onKill', {}, { onKill: true }],
  ])('is refused for bad input: %s', async (message, dependency, options) => {
    const cluster = await startCluster();
    expect(() => trackCalls(cluster, dependency as object, options as object)).toThrow(message);
  });
});

it('explore warns of an untracked write to an open connection, also if only a later seed fails', async () => {
  const server = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  onTestFinished(() => void socket.end(() => server.close()));
  await once(socket, 'connect');
  const run = (seeds: number, isTracked: boolean) =>
    explore({ ...OPTIONS, seeds, faults: [] }, (cluster) => {
      expect(cluster.seed).toBe(1);
      return finish(cluster, 'a', () => (isTracked ? trackCalls(cluster, socket) : socket).write('x'));
    });
  expect((await run(1, true)).warnings).toEqual([]);
  await expect(run(2, false)).rejects.toThrow(/"a" waited on real I\/O at .*track-calls.slow.test.ts/);
});
