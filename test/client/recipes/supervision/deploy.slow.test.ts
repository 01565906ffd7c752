/** The effects of `client.close` on running work. `close-table.long.test.ts` has the cases with real processes. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Client, isLockLost, put, type QuorateError } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { aborted, never, startWithClients } from '../../fixture.ts';
import { dataRows } from '../contract/data-rows.ts';
import { lockRows } from '../contract/lock-rows.ts';
import { noop, numberSchema, type Owner } from '../contract/row.ts';
import { workerRows } from '../contract/worker-rows.ts';

const ROWS = { ...lockRows, ...workerRows, ...dataRows };
const queueOf = (client: Client) => client.queue('x', { value: numberSchema });
/** The async stack trace ends at a callback-style wrapper. */
const untraced = (promise: Promise<void>): Promise<void> =>
  new Promise((resolve, reject) => void promise.then(() => resolve(), reject));
const withSecondHandler = (promise: Promise<void>): Promise<void> => (void promise.then(noop), promise);
const IS_DONE = {
  queue: (other: Client) =>
    queueOf(other)
      .stats()
      .then(({ ready, delayed, active }) => ready + delayed + active === 0),
  once: async (other: Client) => (await other.once('x', () => 'again')) !== 'again',
  cron: async (other: Client) => (await other.schedules.history('x')).some(({ state }) => state === 'succeeded'),
};
/** Recorded work, with each timeout that can end it during `close`. */
const TIMEOUTS = [
  ['queue', {}],
  ['once', {}],
  ['cron', {}],
  ['queue', { stopTimeout: 2_000 }],
  ['queue', { jobTimeout: 3_000 }],
  ['once', { stopTimeout: 2_000 }],
  ['cron', { stopTimeout: 2_000 }],
] as const;
const LOOPS: Record<string, (client: Client, options: { signal?: AbortSignal }) => AsyncIterable<unknown>> = {
  watch: (client, options) => client.watch('k', options),
  keyspace: (client, options) => client.keyspace('k/', { value: numberSchema }).watch(options),
  counter: (client, options) => client.counter('k').watch(options),
  registry: (client, options) => client.registry('k').watch(options),
  observe: (client, options) => client.election('k').observe(options),
};

describe.each(Object.entries(LOOPS))('a loop over %s that client.close interrupts', (name, open) => {
  type Use = (loop: (options?: { signal: AbortSignal }) => Promise<void>, owner: Owner) => Promise<void>;
  async function endIn(recipe: keyof typeof ROWS, use: Use = (loop) => loop()): Promise<string> {
    const { cluster, client } = await startWithClients();
    let end = 'still running';
    const loop = async (options = {}): Promise<void> => {
      try {
        for await (const _ of open(client, options));
        end = 'ended';
      } catch (error) {
        end = (error as QuorateError).code;
      }
    };
    ROWS[recipe].run?.(client, (owner) => use(loop, owner), {}).catch(noop);
    await cluster.advance(2_000);
    void client.close();
    await cluster.advance(name === 'observe' ? 6_000 : 500);
    return end;
  }

  it.each(['queue', 'feed', 'cron', 'once'] as const)('throws in the callback of %s', async (recipe) => {
    expect(await endIn(recipe)).toBe('CLOSED');
  });

  it.each(['mutex', 'election', 'partitions', 'workSet'] as const)('ends in the callback of %s', async (recipe) => {
    expect(await endIn(recipe)).toBe('ended');
  });

  it('ends in a job that has passed its stopSignal, or does not await the loop', async () => {
    expect(await endIn('queue', (loop, { stopSignal }) => loop({ signal: stopSignal }))).toBe('ended');
    expect(await endIn('queue', (loop, { stopSignal }) => (void loop(), aborted(stopSignal)))).toBe('ended');
    expect(await endIn('queue', (loop) => (void loop(), never()))).toBe(
      name === 'observe' ? 'CLOSED' : 'still running',
    );
  });

  it('ends before close resolves if jobs share it, and completes none of them', async () => {
    const { cluster, client, other } = await startWithClients();
    const loop = async (): Promise<void> => {
      for await (const _ of open(client, {}));
    };
    let shared: Promise<void> | undefined;
    let cleanups = 0;
    for (const value of [1, 2]) await queueOf(client).add(value);
    void queueOf(client).process(() => (shared ??= loop()).finally(() => (cleanups += 1)), { concurrency: 2 });
    await cluster.advance(2_000);
    expect(await cluster.advanceUntil(client.close().then(() => cleanups))).toBe(2);
    const { ready, active } = await queueOf(other).stats();
    expect(ready + active).toBe(2);
  });

  it('does not complete the job of another client, and throws when that client has closed', async () => {
    const { cluster, client, other } = await startWithClients();
    let error: unknown;
    const loop = async (): Promise<void> => {
      for await (const _ of open(client, {}));
    };
    void ROWS.queue.run(other, () => untraced(loop()).catch((thrown: unknown) => void (error = thrown)), {});
    await cluster.advance(2_000);
    await Promise.all([client.close(), cluster.advance(2_000)]);
    expect(await queueOf(other).stats()).toMatchObject({ active: 1 });
    await Promise.all([other.close(), cluster.advance(7_000)]);
    expect(error).toMatchObject({ code: 'CLOSED' });
  });
});

describe('client.close in the signal handler of a job that outlasts it', () => {
  it.each([{}, { stopTimeout: 2_000 }])(
    'revokes the leases, and does not complete the job, with %j',
    async (options) => {
      const { cluster, client, other, sleep } = await startWithClients();
      onTestFinished(() => void process.off('SIGHUP', noop));
      let leases: number | undefined;
      const isOpen = (): boolean => leases === undefined;
      const job = async (): Promise<void> => {
        process.on('SIGHUP', noop);
        // Node.js calls a signal handler in the async context of its registration.
        void client.close().then(() => (leases = client.stats().leases));
        while (isOpen()) await sleep(100);
      };
      await Promise.all([ROWS.queue.run(client, job, options), cluster.advance(12_000)]);
      const { ready, active } = await queueOf(other).stats();
      expect([leases, ready + active]).toEqual([0, 1]);
    },
  );
});

describe.each(TIMEOUTS)('work of %s with %j that outlasts client.close', (kind, options: object) => {
  it('is not recorded if it returns because of the teardown after its own call', async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    const work = async (): Promise<void> => {
      const application = new AbortController();
      void client.close().then(() => application.abort());
      while (!application.signal.aborted) await sleep(70);
    };
    await Promise.all([ROWS[kind].run(client, work, options).catch(noop), cluster.advance(8_000)]);
    expect([await IS_DONE[kind](other), client.stats().leases]).toEqual([false, 0]);
  });

  it('gets CLOSED from a loop that it awaits without a trace', async () => {
    const { cluster, client } = await startWithClients();
    const ends: string[] = [];
    const loop = async (): Promise<void> => {
      for await (const _ of client.watch('k'));
      ends.push('ended');
    };
    const work = () => untraced(loop()).catch(({ code }: QuorateError) => void ends.push(code));
    ROWS[kind].run(client, work, options).catch(noop);
    await cluster.advance(2_000);
    await cluster.advanceUntil(client.close());
    expect(ends).toEqual(['CLOSED']);
  });
});

describe('a job that outlasts its own call of client.close', () => {
  const events: NodeJS.EventEmitter = process;
  it.each<[string, (handler: () => void) => unknown]>([
    ['an event of the process', (handler) => events.once('failure', handler).emit('failure')],
    ['a timer', (handler) => setTimeout(handler)],
  ])('is not recorded if the teardown in %s ends it at once', async (_, dispatch) => {
    const { cluster, client, other } = await startWithClients();
    const [called, down] = [new AbortController(), new AbortController()];
    const shutDown = (): void => {
      void client.close().then(() => down.abort(client.stats().leases));
      called.abort();
    };
    void ROWS.queue.run(client, () => (dispatch(shutDown), aborted(down.signal)), {});
    await Promise.all([cluster.advance(500), aborted(called.signal)]);
    await cluster.advance(8_000);
    expect([await IS_DONE.queue(other), down.signal.reason]).toEqual([false, 0]);
  });

  it.each<[string, (handler: () => unknown) => unknown]>([
    ['an event of the process', (handler) => events.once('failure', handler).emit('failure')],
    ['a timer', (handler) => setTimeout(handler)],
  ])('is not recorded if %s awaits something else before close and the teardown', async (_, dispatch) => {
    const { cluster, client, other, sleep } = await startWithClients();
    const [called, down] = [new AbortController(), new AbortController()];
    const shutDown = async (): Promise<void> => {
      await sleep(100);
      await client.close();
    };
    const handler = async (): Promise<void> => {
      called.abort();
      await shutDown();
      down.abort(client.stats().leases);
    };
    void ROWS.queue.run(client, () => (dispatch(handler), aborted(down.signal)), {});
    await Promise.all([cluster.advance(500), aborted(called.signal)]);
    await cluster.advance(8_000);
    expect([await IS_DONE.queue(other), down.signal.reason]).toEqual([false, 0]);
  });

  it('is not recorded if another callback awaits that call, and then tears down', async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    const down = new AbortController();
    let closing: Promise<void> | undefined;
    const tearDown = async (): Promise<void> => {
      await sleep(2_000);
      await closing;
      down.abort();
    };
    client.mutex('m').run(tearDown).catch(noop);
    await cluster.advance(500);
    void ROWS.queue.run(client, () => ((closing = client.close()), aborted(down.signal)), {});
    await cluster.advance(20_000);
    expect([await IS_DONE.queue(other), down.signal.aborted]).toEqual([false, true]);
  });

  it('is given back at the timeout if no code waits for that call', async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    await cluster.advanceUntil(ROWS.queue.run(client, () => (void client.close(), sleep(8_000)), {}));
    expect(await IS_DONE.queue(other)).toBe(false);
  });
});

it.each([0, 70])('delivers a batch again if it returns %i ms after an untraced close', async (ms) => {
  const { cluster, client, other, sleep } = await startWithClients();
  let count = 0;
  const onBatch = async ({ kind }: { readonly kind: string }): Promise<void> => {
    if (kind !== 'synced' || ++count > 1) return;
    await untraced(client.close());
    if (ms > 0) await sleep(ms);
  };
  await cluster.advanceUntil(client.feed('x', { prefix: 'p/' }).consume(onBatch, { stopTimeout: 2_000 }));
  void other.feed('x', { prefix: 'p/' }).consume(onBatch);
  await cluster.advance(2_000);
  expect(count).toBe(2);
});

describe('a job that calls client.close, and then awaits a timer', () => {
  async function runJob(close: (client: Client) => Promise<void> | void) {
    const { cluster, other, sleep } = await startWithClients();
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
    const client = await cluster.connect('consumer', { namespace: 'app/', logger });
    const job = async (): Promise<void> => {
      await close(client);
      await sleep(100);
    };
    await Promise.all([ROWS.queue.run(client, job, {}), cluster.advance(8_000)]);
    return { warnings, isDone: await IS_DONE.queue(other) };
  }

  it('gets a warning with the remedy, and is not recorded, if it awaits the call without a trace', async () => {
    const { warnings, isDone } = await runJob((client) => untraced(client.close()));
    expect(warnings).toContainEqual(expect.stringContaining('write void client.close() there instead'));
    expect(isDone).toBe(false);
  });

  it('is recorded without a warning if it follows that remedy', async () => {
    expect(await runJob((client) => void client.close())).toEqual({ warnings: [], isDone: true });
  });
});

describe('a callback that awaits client.close', () => {
  it('gets no error if the global Promise allows no subclass, like that of Bluebird', async () => {
    const { cluster, client, other } = await startWithClients();
    const native = Promise;
    const final: PromiseConstructor = new Proxy(native, {
      construct(target, args, newTarget): object {
        if (newTarget !== final) throw new TypeError('the promise constructor cannot be invoked directly');
        return Reflect.construct(target, args) as object;
      },
    });
    const close = (): Promise<void> => {
      globalThis.Promise = final;
      try {
        return client.close();
      } finally {
        globalThis.Promise = native;
      }
    };
    await cluster.advanceUntil(ROWS.queue.run(client, close, {}));
    expect(await IS_DONE.queue(other)).toBe(true);
  });

  const FORMS: Record<string, (client: Client, sleep: (ms: number) => Promise<void>) => Promise<unknown>> = {
    'as its result': (client) => client.close(),
    'through then and finally': (client) => client.close().then(noop).finally(noop),
    'in Promise.all': (client, sleep) => Promise.all([client.close(), sleep(1)]),
    'in Promise.allSettled': (client, sleep) => Promise.allSettled([client.close(), sleep(1)]),
    'in Promise.race': (client, sleep) => Promise.race([client.close(), sleep(4_000)]),
    'in another lock': (client) => client.locks.request('inner', () => client.close()),
    async later(client, sleep) {
      const closing = client.close();
      await sleep(100);
      await closing;
    },
  };

  it.each(Object.entries(FORMS))('%s is not waited for', async (_, close) => {
    const { cluster, client, sleep } = await startWithClients();
    const running = client.mutex('m').run(() => close(client, sleep));
    await expect(cluster.advanceUntil(running, { timeLimit: 500 })).rejects.toMatchObject({ code: 'GRANT_LOST' });
  });

  it('does not take the lock from a callback that has only started it', async () => {
    const { cluster, client, sleep } = await startWithClients();
    const outer = client.mutex('outer').run(async (lock) => {
      client.locks.request('inner', () => client.close()).catch(noop);
      await sleep(1_000);
      return lock.state;
    });
    expect(await cluster.advanceUntil(outer)).toBe('held');
  });
});

describe.each([
  ['with a trace', (client: Client) => client.close(), true],
  ['beside a second handler', (client: Client) => withSecondHandler(client.close()), true],
  ['without a trace', (client: Client) => untraced(client.close()), false],
])('work that awaits client.close %s', (_, close, isProven) => {
  it.each(TIMEOUTS)('is recorded by %s with %j only if the trace proves it', async (kind, options: object) => {
    const { cluster, client, other, sleep } = await startWithClients();
    const running = ROWS[kind].run(
      client,
      () => close(client).then(() => (isProven ? sleep(1_500) : undefined)),
      options,
    );
    await Promise.all([isProven ? running : running.catch(noop), cluster.advance(12_000)]);
    expect([await IS_DONE[kind](other), client.stats().leases]).toEqual([isProven, 0]);
  });

  it('is given back at the timeout if another callback hangs', async () => {
    const { cluster, client, other } = await startWithClients();
    void client.mutex('m').run(never);
    await cluster.advance(500);
    await cluster.advanceUntil(ROWS.queue.run(client, () => close(client), {}));
    expect([await IS_DONE.queue(other), client.stats().leases]).toEqual([false, 0]);
  });

  it('delays another call by at most a second if it then hangs in an outage', async () => {
    const { cluster, client } = await startWithClients();
    void ROWS.queue.run(
      client,
      ({ stopSignal }) =>
        aborted(stopSignal)
          .then(() => close(client))
          .then(never),
      {},
    );
    await cluster.advance(500);
    cluster.isolate(client);
    await cluster.advanceUntil(client.close(), { timeLimit: 6_000 });
    expect(client.stats().leases).toBe(0);
  });
});

describe.each(['mutex', 'once', 'cron', 'queue', 'feed', 'partitions', 'workSet'] as const)(
  'client.close in %s',
  (kind) => {
    it.each([
      [1_000, undefined, undefined, []],
      [20_000, 30_000, undefined, []],
      [60_000, undefined, undefined, ['timeout of 5000 ms']],
      [60_000, Infinity, undefined, ['timeout of 5000 ms']],
      [60_000, 20_000, undefined, ['stopTimeout of 20000 ms']],
      [60_000, 10_000, undefined, ['stopTimeout of 10000 ms']],
      [60_000, 30_000, 5_000, ['timeout of 5000 ms']],
      [60_000, 2_000, undefined, ['stopTimeout of 2000 ms']],
    ])(
      'with a callback of %i ms, the stopTimeout %s and the timeout %s warns of %j',
      async (ms, stopTimeout, timeout, warnings) => {
        const { cluster, client, sleep } = await startWithClients();
        ROWS[kind]
          .run?.(
            client,
            ({ stopSignal }) => aborted(stopSignal).then(() => sleep(ms)),
            stopTimeout ? { stopTimeout } : {},
          )
          .catch(noop);
        await cluster.advance(2_000);
        await cluster.advanceUntil(client.close(timeout ? { timeout } : {}));
        const named = cluster.timeline.join('\n').match(/(?<=client\.close .* its )\w+ of \d+ ms/g) ?? [];
        expect(named.slice(0, 1)).toEqual(warnings);
      },
    );
  },
);

describe('a job that fails after every stop', () => {
  it.each([
    ['its own error', 12, { ready: 0, dead: 1 }],
    ['the reason of the stop', 15, { ready: 1, dead: 0 }],
  ])('with %s runs in %i of 15 consumers, and leaves %j', async (thrown, expectedRuns, stats) => {
    const { cluster, client } = await startWithClients();
    await queueOf(client).add(1);
    let runs = 0;
    const fail = async ({ stopSignal }: Owner): Promise<void> => {
      runs += 1;
      await aborted(stopSignal);
      throw thrown === 'its own error' ? new Error('not a video') : stopSignal.reason;
    };
    for (let count = 0; count < 15; count += 1) {
      const stopping = new AbortController();
      const processing = queueOf(client).process(fail, { attempts: 2, backoff: 0, signal: stopping.signal });
      await cluster.advance(500);
      stopping.abort();
      await cluster.advanceUntil(processing);
    }
    expect([runs, await queueOf(client).stats()]).toMatchObject([expectedRuns, stats]);
  });
});

describe('a job on its last attempt that fails with its own error', () => {
  it.each([
    ['close', 'a deploy', { ready: 1, dead: 0 }],
    ['signal', 'a deploy', { ready: 1, dead: 0 }],
    ['close', 'the job', { ready: 0, dead: 1 }],
    ['signal', 'the job', { ready: 0, dead: 1 }],
  ])('after a %s by %s leaves %j', async (how, by, stats) => {
    const { cluster, client, other } = await startWithClients();
    const stopping = new AbortController();
    const stop = () => void (how === 'close' ? client.close() : stopping.abort());
    const queue = client.queue('q', { value: numberSchema });
    await queue.add(1);
    const fail = async ({ stopSignal }: Owner): Promise<void> => {
      if (by === 'the job') stop();
      await aborted(stopSignal);
      throw new Error('the upload was canceled');
    };
    const processing = queue.process(fail, { attempts: 1, signal: stopping.signal });
    await cluster.advance(500);
    stop();
    await cluster.advanceUntil(processing);
    expect(await other.queue('q', { value: numberSchema }).stats()).toMatchObject(stats);
  });
});

describe('client.close', () => {
  it.each(['election', 'partitions', 'workSet'] as const)(
    'aborts the signal of %s with a reason that is no loss',
    async (kind) => {
      const { cluster, client } = await startWithClients();
      const seen: unknown[] = [];
      const work = async ({ signal }: Owner): Promise<void> => {
        await aborted(signal);
        seen.push(
          signal.reason.code,
          isLockLost(signal.reason),
          await client.kv.get('k', { signal }).catch(isLockLost),
        );
      };
      ROWS[kind].run(client, work, {}).catch(noop);
      await cluster.advance(2_000);
      await cluster.advanceUntil(client.close());
      expect(seen).toEqual(['GRANT_LOST', false, false]);
    },
  );

  it('lets a leader store its checkpoint under lostSignal', async () => {
    const { cluster, client, other } = await startWithClients();
    const leading = client.election('e').lead(async (term) => {
      await aborted(term.stopSignal);
      await client.txn().require(term).then(put('checkpoint', '1')).commit({ signal: term.lostSignal });
    });
    await cluster.advance(500);
    await cluster.advanceUntil(Promise.allSettled([leading, client.close()]));
    expect(await other.kv.get('checkpoint')).not.toBeNull();
  });

  it('waits through an outage for its timeout, to revoke the leases of locks and consumers', async () => {
    const { cluster, client, other } = await startWithClients();
    const consumer = await cluster.connect('consumer', { namespace: 'app/' });
    const feedOf = (own: Client) => own.feed('f', { prefix: 'p/' });
    await client.mutex('m').acquire({ ttl: 600_000 });
    void feedOf(consumer).consume(noop, { ttl: 600_000 });
    await cluster.advance(500);
    await cluster.leader.crash();
    await cluster.advance(5_000);
    const closing = [client, consumer].map((own) => own.close({ timeout: 30_000 }));
    await cluster.advance(12_000);
    await cluster.recover();
    await cluster.advanceUntil(Promise.all([...closing, other.kv.put('p/a', ''), other.mutex('m').acquire()]));
    await cluster.advanceUntil(new Promise((resolve) => void feedOf(other).consume(resolve)));
    expect(other.stats().leases).toBe(2);
  });

  it('warns of a timeout that is no number', async () => {
    const { cluster, client } = await startWithClients();
    await cluster.advanceUntil(client.close({ timeout: '30s' as never }));
    expect(cluster.timeline.join()).toContain('must be a number of milliseconds, not "30s"');
  });
});
