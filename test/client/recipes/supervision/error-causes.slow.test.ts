/** Tests that a loss, an outage or a pause is no failure of the work, wherever its error arose, and that other errors are. */
import { describe, expect, it } from 'vitest';
import { type Client, put, QuorateError, workSet } from '../../../../client/index.ts';
import { aborted, never, startWithClients, waitFor } from '../../fixture.ts';
import { numberSchema } from '../contract/row.ts';

type Body = () => Promise<unknown>;
/** Runs `body` as one piece of work. Resolves with a function that returns whether that work has failed. */
type Recipe = (client: Client, body: Body, options: object) => Promise<() => Promise<boolean>>;

function rejectionOf(call: Promise<unknown>): () => Promise<boolean> {
  let hasRejected = false;
  call.catch(() => (hasRejected = true));
  return async () => hasRejected;
}

const RECIPES = {
  job: async (client, body, options) => {
    const queue = client.queue('q');
    await queue.add(1);
    queue.process(body, { attempts: 1, ...options }).catch(() => undefined);
    return async () => (await queue.stats()).dead > 0;
  },
  batch: async (client, body, options) =>
    rejectionOf(client.feed('f', { prefix: 'p/' }).consume(({ kind }) => kind === 'synced' && body(), options)),
  'work item': async (client, body, options) => {
    const set = workSet(client, 's', { prefix: 'items/', value: numberSchema });
    let hasFailed = false;
    await client.kv.put('items/a', '1');
    void set.run(async () => {
      // A failed item runs again too, but with a stored failure.
      hasFailed ||= (await set.status('a'))?.state === 'failing';
      if (!hasFailed) await body();
    }, options);
    return async () => hasFailed;
  },
  term: async (client, body, options) => rejectionOf(client.election('e').lead(body, options)),
} satisfies Record<string, Recipe>;
const GRACE = { outageGrace: 120_000 };

async function setUp(recipe: Recipe, options: object) {
  const { cluster, client, other, sleep } = await startWithClients();
  /** `first` is the first run of the work. Later runs return at once. */
  const run = async (first: Body, fault: Body) => {
    let runs = 0;
    const hasFailed = await recipe(client, async () => ++runs === 1 && first(), options);
    await waitFor(cluster, () => runs > 0);
    await cluster.advance(200);
    await fault();
    await cluster.advance(40_000);
    return { runs, hasFailed: await hasFailed() };
  };
  const outage = async (): Promise<void> => {
    cluster.kill('m1');
    await cluster.advance(20_000);
    await cluster.recover();
  };
  const isolation = async (): Promise<void> => {
    cluster.isolate(client);
    await cluster.advance(20_000);
    cluster.heal();
  };
  const steal = () => other.locks.request('inner', { steal: true }, () => undefined);
  const pause = async (ms: number): Promise<void> => {
    cluster.pause(client);
    await sleep(ms);
    cluster.resume(client);
  };
  /** Pauses the client for longer than its timeout, while `call` is pending. */
  const block = (call: Promise<unknown>): Promise<unknown> => {
    void pause(6_000);
    return call;
  };
  return { cluster, client, sleep, run, pause, block, faults: { outage, isolation, steal } };
}
const [REPEATED, FAILED] = [
  { runs: 2, hasFailed: false },
  { runs: 1, hasFailed: true },
];
const throwOwn = (): Promise<never> => Promise.reject(new Error('the connection was terminated'));
const noFault = async (): Promise<void> => undefined;

const REQUESTS: Record<string, (client: Client) => Promise<unknown>> = {
  'kv.put': (client) => client.kv.put('k', 'v'),
  'kv.scan': (client) => client.kv.scan({ prefix: 'k' })[Symbol.asyncIterator]().next(),
  'counter.add': (client) => client.counter('c').add(1),
  transact: (client) => client.transact((tx) => tx.get('k')),
  'locks.request': (client) => client.locks.request('inner', { timeout: 5_000 }, () => undefined),
};

const NESTED: Record<string, (client: Client) => Promise<unknown>> = {
  'hangs in locks.request': (client) => client.locks.request('inner', never),
  'returns from run': (client) => client.mutex('inner').run(({ signal }) => aborted(signal)),
  'throws its own error from run': (client) =>
    client.mutex('inner').run(({ signal }) => aborted(signal).then(throwOwn)),
  async 'requires an acquired lock'(client) {
    const lock = await client.mutex('inner').acquire();
    await aborted(lock.signal);
    await client.txn().require(lock).then(put('k', 'v')).commit();
  },
};

describe.each(Object.entries(RECIPES))('a %s', (kind, recipe: Recipe) => {
  describe.each(['outage', 'steal'] as const)('whose nested lock is lost in the %s', (fault) => {
    it.each(Object.entries(NESTED))('runs again if it %s', async (_how, nested) => {
      const { client, run, faults } = await setUp(recipe, { ttl: 60_000 });
      expect(await run(() => nested(client), faults[fault])).toEqual(REPEATED);
    });
  });

  it('runs again if a transaction is first to notice the steal of its nested lock', async () => {
    const { client, run, faults } = await setUp(recipe, {});
    const body = async (): Promise<void> => {
      const lock = await client.mutex('inner').acquire();
      await faults.steal();
      await client.txn().require(lock).then(put('k', 'v')).commit();
    };
    expect(await run(body, noFault)).toEqual(REPEATED);
  });

  it('fails with the loss of a lock that it has stolen only if it is a job', async () => {
    const { client, run, faults } = await setUp(recipe, {});
    const body = () => client.locks.request('inner', { steal: true }, ({ signal }) => aborted(signal));
    expect(await run(body, faults.steal)).toEqual(kind === 'job' ? FAILED : REPEATED);
  });

  describe('whose process is paused', () => {
    // Without `outageGrace`, every timeout ends `lead`.
    const options = { ttl: 60_000, ...(kind === 'term' && GRACE) };

    it.each([
      { pauseMs: 5_500, timeout: 3_000, expected: REPEATED },
      { pauseMs: 5_500, timeout: 8_000, expected: REPEATED },
      { pauseMs: 1_000, timeout: 1_000, expected: REPEATED },
      { pauseMs: 600, timeout: 500, expected: FAILED },
      { pauseMs: 2_000, timeout: 5_000, expected: FAILED },
    ])('for $pauseMs ms in a wait of $timeout ms ends with $expected', async ({ pauseMs, timeout, expected }) => {
      const { cluster, client, run, pause } = await setUp(recipe, options);
      const body = () => client.barrier('b').enter({ count: 2, timeout });
      expect(await run(body, () => cluster.advanceUntil(pause(pauseMs)))).toEqual(expected);
    });

    it.each(Object.entries(REQUESTS))('runs again after the timeout of %s', async (_name, request) => {
      const { client, run, block } = await setUp(recipe, options);
      expect(await run(() => block(request(client)), noFault)).toEqual(REPEATED);
    });

    it('runs again if it wraps the timeout after a cleanup with another pause', async () => {
      const { client, sleep, run, block } = await setUp(recipe, options);
      const body = () =>
        block(client.kv.get('k')).catch(async (cause: unknown) => {
          await sleep(8_000);
          await block(sleep(7_000));
          throw new Error('the export has failed', { cause });
        });
      expect(await run(body, noFault)).toEqual(REPEATED);
    });

    it('fails with its own error', async () => {
      const { client, run, block } = await setUp(recipe, options);
      expect(await run(() => block(client.kv.get('k')).catch(throwOwn), noFault)).toEqual(FAILED);
    });

    it('fails with the timeout of a call that starts after the pause', async () => {
      const { client, sleep, run, block } = await setUp(recipe, options);
      const body = () => block(sleep(6_000)).then(() => client.barrier('b').enter({ count: 2, timeout: 1_000 }));
      expect(await run(body, noFault)).toEqual(FAILED);
    });

    it('fails with a timeout that has passed just before the pause', async () => {
      const { client, sleep, run, block } = await setUp(recipe, options);
      const body = async (): Promise<void> => {
        try {
          await client.barrier('b').enter({ count: 2, timeout: 1_100 });
        } finally {
          await block(sleep(6_100));
        }
      };
      expect(await run(body, noFault)).toEqual(FAILED);
    });

    it('fails after 10 repetitions if every run blocks the event loop', async () => {
      const { cluster, client, block } = await setUp(recipe, options);
      let runs = 0;
      const hasFailed = await recipe(client, () => ((runs += 1), block(client.kv.get('k'))), options);
      await cluster.advance(100_000);
      expect({ runs, hasFailed: await hasFailed() }).toEqual({ runs: 11, hasFailed: true });
    });
  });

  it('fails with a timeout that passes after its client has reconnected', async () => {
    const { cluster, client, run } = await setUp(recipe, {});
    const shortIsolation = async (): Promise<void> => {
      cluster.isolate(client);
      await cluster.advance(5_500);
      cluster.heal();
    };
    expect(await run(() => client.barrier('b').enter({ count: 2, timeout: 9_000 }), shortIsolation)).toEqual(FAILED);
  });

  it('fails with the loss of an outer lock, which another run would not get back', async () => {
    const { client, run, faults } = await setUp(recipe, {});
    const outer = await client.mutex('inner').acquire();
    expect(await run(() => aborted(outer.signal).then(() => outer.assertHeld()), faults.steal)).toEqual(FAILED);
  });

  it('fails with FENCED while it certainly owns its work', async () => {
    const { run, faults } = await setUp(recipe, GRACE);
    expect(await run(() => Promise.reject(new QuorateError('FENCED')), faults.steal)).toEqual(FAILED);
  });

  it('runs again if it reports an outage only after that has ended', async () => {
    const { client, sleep, run, faults } = await setUp(recipe, GRACE);
    const body = () =>
      sleep(1_000).then(() => client.kv.get('k').catch((error) => sleep(25_000).then(() => Promise.reject(error))));
    expect(await run(body, faults.outage)).toEqual(REPEATED);
  });

  it.each([new QuorateError('FENCED'), { code: 'QF001' }, { code: '57P01' }])(
    'runs again after $code from a successor during its outageGrace',
    async (error) => {
      const { sleep, run, faults } = await setUp(recipe, GRACE);
      expect(await run(() => sleep(13_000).then(() => Promise.reject(error)), faults.isolation)).toEqual(REPEATED);
    },
  );

  it('fails with its own error if it still owns its work after the outageGrace', async () => {
    const { sleep, run, faults } = await setUp(recipe, GRACE);
    expect(await run(() => sleep(13_000).then(throwOwn), faults.outage)).toEqual(FAILED);
  });
});

it('ends lead without outageGrace after a timeout in a pause', async () => {
  const { client, run, block } = await setUp(RECIPES.term, { ttl: 60_000 });
  expect(await run(() => block(client.kv.get('k')), noFault)).toEqual(FAILED);
});

it.each([
  { termMs: 0, terms: 11, end: 'AbortError' },
  { termMs: 4_000, terms: 15, end: 'done' },
])('ends lead with $end if each term loses a nested lock after $termMs ms', async ({ termMs, ...expected }) => {
  const { cluster, client, sleep, faults } = await setUp(RECIPES.term, {});
  let terms = 0;
  const body = async () =>
    ++terms === 15 ? 'done' : client.locks.request('inner', () => sleep(termMs).then(faults.steal));
  const leading = client.election('e').lead(body, { ttl: 3_000 });
  const end = await cluster.advanceUntil(
    leading.catch(({ name }: Error) => name),
    { timeLimit: 90_000 },
  );
  expect({ terms, end }).toEqual(expected);
});

it.each([
  { cause: 'a nested loss', options: {}, aborts: true },
  { cause: 'a nested loss', options: { restart: true }, aborts: true },
  { cause: 'an own error', options: { restart: true }, aborts: true },
  { cause: 'an own error', options: {}, aborts: false },
])(
  'aborts the signals of a term after $cause with $options, and lostSignal only if lead continues',
  async (variant) => {
    const { cluster, client, other, sleep } = await startWithClients();
    const steal = () => other.locks.request('inner', { steal: true }, () => undefined);
    let signals: AbortSignal[] | undefined;
    const leading = client.election('e').lead(async (term) => {
      signals ??= [term.signal, term.stopSignal, term.lostSignal];
      await sleep(1_000);
      await (variant.cause === 'an own error' ? throwOwn() : client.locks.request('inner', steal));
    }, variant.options);
    leading.catch(() => undefined);
    await waitFor(cluster, () => signals !== undefined);
    const states = () => signals?.map((signal) => signal.aborted) ?? [];
    const seenBySuccessor = await cluster.advanceUntil(other.election('e').lead(states));
    expect(seenBySuccessor.slice(0, 2)).toEqual([true, true]);
    expect(states()).toEqual([true, true, variant.aborts]);
  },
);

it('lets a failed term write a checkpoint with its lostSignal', async () => {
  const { cluster, client } = await startWithClients();
  let checkpoint: Promise<unknown> | undefined;
  const leading = client.election('e').lead(
    async (term) => {
      if (checkpoint !== undefined) return;
      term.stopSignal.addEventListener('abort', () => {
        checkpoint = client.txn().require(term).then(put('k', 'v')).commit({ signal: term.lostSignal });
      });
      await throwOwn();
    },
    { restart: true },
  );
  await cluster.advanceUntil(leading);
  expect(await checkpoint).toMatchObject({ ok: true });
});

it('records a cron run that returns in its outageGrace, although the grace period then ends', async () => {
  const { cluster, client, sleep } = await startWithClients();
  let runs = 0;
  const options = { rule: '1 0 0 * * *', timezone: 'UTC', retries: 1, outageGrace: 20_000 };
  await client.cron('c', options, () => ((runs += 1), sleep(15_000)));
  await waitFor(cluster, () => runs > 0);
  cluster.kill('m1');
  await cluster.advance(45_000);
  await cluster.recover();
  await cluster.advance(30_000);
  expect({ runs, history: await client.schedules.history('c') }).toMatchObject({
    runs: 1,
    history: [{ state: 'succeeded' }],
  });
});

describe.each([8_000, 15_000, 24_000])('a jobTimeout of %d ms with outageGrace', (jobTimeout) => {
  it.each([false, true])('does not count the outage, and ends only a hung job (hung: %s)', async (isHung) => {
    const { client, sleep, run, faults } = await setUp(RECIPES.job, { ...GRACE, jobTimeout });
    const body = async (): Promise<void> => {
      await sleep(1_000);
      await client.kv.get('k', { timeout: 60_000 });
      await (isHung ? never() : sleep(jobTimeout - 2_000));
    };
    expect(await run(body, faults.outage)).toEqual({ runs: 1, hasFailed: isHung });
  });
});

it.each([
  { rule: '5,35 0 * * * *', lateSeconds: 30 },
  { rule: '5 0,2 * * * *', lateSeconds: 0 },
])('starts the next run of $rule $lateSeconds s late if a run hangs since an outage', async ({ rule, lateSeconds }) => {
  const { cluster, client, faults } = await setUp(RECIPES.job, {});
  let runs = 0;
  await client.cron('c', { rule, timezone: 'UTC', missed: 'skip' }, () => ++runs === 1 && never());
  await waitFor(cluster, () => runs > 0);
  await faults.isolation();
  await cluster.advance(140_000);
  const next = (await client.schedules.history('c')).find(({ state }) => state === 'succeeded');
  expect(Math.floor((Number(next?.startedAt) - Number(next?.scheduledAt)) / 1_000)).toBe(lateSeconds);
});

it('records a finished job although its consumer stops during the outage', async () => {
  const stop = new AbortController();
  const { client, sleep, run, faults } = await setUp(RECIPES.job, { signal: stop.signal, stopTimeout: 0 });
  void sleep(4_000).then(() => stop.abort());
  await run(() => sleep(1_000), faults.outage);
  expect(await client.queue('q').stats()).toMatchObject({ ready: 0, active: 0, dead: 0 });
});

it('closes an isolated partition worker within its TTL', async () => {
  const { cluster, client } = await startWithClients();
  void client.partitions('p', { count: 2 }).run(({ signal }) => aborted(signal), { ttl: 3_000 });
  await cluster.advance(3_000);
  cluster.isolate(client);
  await cluster.advance(15_000);
  const since = cluster.now;
  await cluster.advanceUntil(client.close({ timeout: 30_000 }));
  expect(cluster.now - since).toBeLessThan(3_100);
});

it("logs a leader's own error if close ends its outageGrace", async () => {
  const { cluster, sleep } = await startWithClients();
  const warnings: string[] = [];
  const logger = { debug() {}, info() {}, error() {}, warn: (message: string) => void warnings.push(message) };
  const client = await cluster.connect('leader', { logger });
  await RECIPES.term(client, () => sleep(13_000).then(throwOwn), GRACE);
  await cluster.advance(500);
  cluster.isolate(client);
  await cluster.advance(15_000);
  await cluster.advanceUntil(client.close());
  expect(warnings.filter((message) => message.includes('was terminated'))).toHaveLength(1);
});

it('ends a hung job at last although every renewal is late', async () => {
  const { cluster, client } = await startWithClients();
  const hasFailed = await RECIPES.job(client, never, { outageGrace: 20_000, jobTimeout: 20_000 });
  await cluster.advance(500);
  for (let round = 0; round < 12; round += 1) {
    cluster.pause(client);
    await cluster.advance(6_000);
    cluster.resume(client);
    await cluster.advance(100);
  }
  expect(await hasFailed()).toBe(true);
});

it.each([
  { options: GRACE, outageMs: 20_000 },
  { options: { ...GRACE, releaseOnDisconnect: true }, outageMs: 3_000 },
])('a term with $options runs again if its LEASE_AT_RISK surfaces after the outage', async ({ options, outageMs }) => {
  const { cluster, client, sleep } = await startWithClients();
  let runs = 0;
  const body = async (term: { assertHeld(): void }): Promise<void> => {
    if (++runs > 1) return;
    try {
      await sleep(outageMs - 500);
      term.assertHeld();
    } finally {
      await sleep(15_000);
    }
  };
  const hasFailed = rejectionOf(client.election('e').lead(body, options));
  await waitFor(cluster, () => runs > 0);
  await cluster.advance(200);
  cluster.kill('m1');
  await cluster.advance(outageMs);
  await cluster.recover();
  await cluster.advance(40_000);
  expect({ runs, hasFailed: await hasFailed() }).toEqual(REPEATED);
});
