/** The rules of contributing/recipe-contract.md for a callback that returns or throws. */
import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { type Client, type FeedBatch, isLockLost, type Term } from '../../../../client/index.ts';
import { aborted, never, startWithClients } from '../../fixture.ts';
import { dataRows } from '../contract/data-rows.ts';
import { lockRows } from '../contract/lock-rows.ts';
import { noop, numberSchema, type Owner } from '../contract/row.ts';
import { workerRows } from '../contract/worker-rows.ts';

const ROWS = { ...lockRows, ...workerRows, ...dataRows };
const queueOf = (client: Client) => client.queue('x', { value: numberSchema });
const feedOf = (client: Client) => client.feed('x', { prefix: 'p/' });
const IS_DONE = {
  queue: async (other: Client) => {
    const { ready, delayed, active, dead } = await queueOf(other).stats();
    return ready + delayed + active + dead === 0;
  },
  once: async (other: Client) => (await other.once('x', () => 'again')) !== 'again',
  cron: async (other: Client) => (await other.schedules.history('x')).some(({ state }) => state === 'succeeded'),
  feed: async (other: Client) => (await other.kv.get('feed/x/cursor')) !== null,
};

type Sleep = (ms: number) => Promise<void>;
/** Each body is stopped within its first 3 s. */
type Body = (stopSignal: AbortSignal, client: Client, sleep: Sleep) => Promise<unknown>;

const SEEING: Record<string, Body> = {
  'it has read aborted': async (signal, _, sleep) => {
    while (!signal.aborted) await sleep(100);
  },
  'it has caught the error of throwIfAborted': (signal, _, sleep) =>
    sleep(3_000)
      .then(() => signal.throwIfAborted())
      .catch(noop),
  'the signal has ended its watch': async (signal, client) => {
    for await (const _ of client.watch('k', { signal }));
  },
  'the signal has ended its wait for a lock': (signal, client) => client.mutex('busy').acquire({ signal }).catch(noop),
  'the signal has ended a later call': (signal, client, sleep) =>
    sleep(3_000).then(() => client.kv.get('k', { signal }).catch(noop)),
  'the signal has ended the callback of its lock': (signal, client, sleep) =>
    client.mutex('m').run(
      async (lock) => {
        while (!lock.stopSignal.aborted) await sleep(100);
      },
      { signal },
    ),
};
const USING: Record<string, Body> = {
  'it has read aborted only before the stop': async (signal, _, sleep) => signal.aborted || sleep(3_000),
  'its call with the signal has ended before the stop': (signal, client, sleep) =>
    client.kv.get('k', { signal }).then(() => sleep(3_000)),
  'it has derived a signal': async (signal, _, sleep) => AbortSignal.any([signal]) && sleep(3_000),
  'the callback of its lock has ignored the signal': (signal, client, sleep) =>
    client.mutex('m').run(() => sleep(3_000), { signal }),
  'a lock inside it has used its own signal before the stop': (_, client, sleep) =>
    client.locks.request('m', (lock) => lock.stopSignal.aborted).then(() => sleep(3_000)),
  'a lock inside it has used its own signal, and still runs': (_, client, sleep) =>
    Promise.race([client.locks.request('m', (lock) => lock.stopSignal.aborted || sleep(4_000)), sleep(3_000)]),
};
const FINISHING: Record<string, Body> = {
  'it has ignored the stop': (_, _client, sleep) => sleep(3_000),
  'it has printed the signal': (signal, _, sleep) => sleep(3_000).then(() => inspect(signal) + JSON.stringify(signal)),
  'its throwIfAborted has not thrown': async (signal, _, sleep) => (signal.throwIfAborted(), sleep(3_000)),
  'the throwIfAborted of its lock has not thrown': (_, client, sleep) =>
    client.mutex('m').run((lock) => (lock.stopSignal.throwIfAborted(), sleep(3_000))),
};

describe.each(['queue', 'feed', 'cron', 'once'] as const)('a stopped callback of %s', (kind) => {
  async function isDoneAfter(body: Body, stop: 'close' | 'signal', isOwnStop = false): Promise<boolean> {
    const { cluster, client, other, sleep } = await startWithClients();
    await other.mutex('busy').acquire();
    const stopping = new AbortController();
    const started = new AbortController();
    const beginStop = (): void => (stop === 'close' ? void client.close() : stopping.abort());
    const callback = async ({ stopSignal }: Owner): Promise<void> => {
      started.abort();
      await Promise.all([body(stopSignal, client, sleep), isOwnStop && sleep(500).then(beginStop)]);
    };
    ROWS[kind].run(client, callback, { signal: stopping.signal }).catch(noop);
    await cluster.advanceUntil(aborted(started.signal));
    await cluster.advance(500);
    if (!isOwnStop) beginStop();
    await cluster.advance(6_000);
    return cluster.advanceUntil(IS_DONE[kind](other));
  }

  it.each([
    ['returned', noop],
    ['thrown', (signal: AbortSignal) => signal.throwIfAborted()],
  ])('is interrupted if the callback of its lock has seen the close, and has %s', async (_, end) => {
    const body: Body = (_signal, client, sleep) =>
      client
        .mutex('m')
        .run(async ({ stopSignal }) => {
          while (!stopSignal.aborted) await sleep(100);
          end(stopSignal);
        })
        .catch(noop);
    expect(await isDoneAfter(body, 'close')).toBe(false);
  });

  describe.each(['close', 'signal'] as const)('by %s', (stop) => {
    it.each(Object.entries({ ...SEEING, ...USING }))('is interrupted if it returns after %s', async (_, body) => {
      expect(await isDoneAfter(body, stop)).toBe(false);
    });

    it.each(Object.entries(SEEING))('that it has begun itself is interrupted if %s', async (_, body) => {
      expect(await isDoneAfter(body, stop, true)).toBe(false);
    });

    // The row of `cron` closes its schedule outside the run.
    const ownUses = kind === 'cron' && stop === 'signal' ? [] : Object.entries(USING);
    it.each(ownUses)('that it has begun itself is done although %s', async (_, body) => {
      expect(await isDoneAfter(body, stop, true)).toBe(true);
    });

    it.each(Object.entries(FINISHING))('is done if it returns after %s', async (_, body) => {
      expect(await isDoneAfter(body, stop)).toBe(true);
    });
  });
});

describe('a worker that runs one task with its stopSignal, and exits,', () => {
  it.each<['queue' | 'feed', object]>([
    ['queue', {}],
    ['queue', { jobTimeout: 9_000 }],
    ['feed', {}],
  ])('finishes a callback of %s whose last statement lets it close: %j', async (kind, options) => {
    const { cluster, client, other } = await startWithClients();
    const { promise, resolve } = Promise.withResolvers<void>();
    const callback = async ({ stopSignal: signal }: Owner) => {
      await client.kv.get('k', { signal });
      resolve();
    };
    ROWS[kind].run(client, callback, options).catch(noop);
    await cluster.advanceUntil(promise.then(() => client.close()));
    expect(await IS_DONE[kind](other)).toBe(true);
  });

  it('finishes a run that closes its own schedule', async () => {
    const { cluster, client, other, sleep } = await startWithClients();
    const schedule = await client.cron('x', { every: 1_000 }, async ({ stopSignal: signal }) => {
      await client.kv.get('k', { signal });
      await schedule.close();
      await sleep(100);
    });
    await cluster.advance(5_000);
    expect(await IS_DONE.cron(other)).toBe(true);
  });

  it.each(['queue', 'feed'] as const)(
    'does not finish a callback of %s that returns the promise of its listener',
    async (kind) => {
      const { cluster, client, other } = await startWithClients();
      ROWS[kind].run(client, ({ stopSignal }: Owner) => aborted(stopSignal), {}).catch(noop);
      await cluster.advance(1_000);
      await cluster.advanceUntil(client.close());
      expect(await IS_DONE[kind](other)).toBe(false);
    },
  );
});

describe('a task that returns after it has seen its stop', () => {
  async function closeDuring(
    start: (client: Client, seeStop: (owner: Pick<Owner, 'stopSignal'>) => Promise<boolean>) => Promise<unknown>,
  ) {
    const { cluster, client, other } = await startWithClients();
    await queueOf(client).add(1);
    const seeStop = ({ stopSignal }: Pick<Owner, 'stopSignal'>) => aborted(stopSignal).then(() => stopSignal.aborted);
    const ending = start(client, seeStop).catch((error: unknown) => error);
    await cluster.advance(2_000);
    await cluster.advanceUntil(client.close());
    return { other, end: await ending };
  }

  it('is done if it has acknowledged its job', async () => {
    const { other } = await closeDuring((client, seeStop) =>
      queueOf(client).process((job) => seeStop(job).then(() => client.txn().then(job.ackOp()).commit())),
    );
    expect(await IS_DONE.queue(other)).toBe(true);
  });

  it('is done if it has committed its batch', async () => {
    const { other } = await closeDuring((client, seeStop) =>
      feedOf(client).consume((batch) => seeStop(batch).then(() => batch.commit())),
    );
    expect(await IS_DONE.feed(other)).toBe(true);
  });

  it('is done if it is a once function with a result', async () => {
    const { other, end } = await closeDuring((client, seeStop) => client.once('x', seeStop));
    expect([end, await IS_DONE.once(other)]).toEqual([true, true]);
  });

  it('rejects a once call without a result with the reason of the stop', async () => {
    const { end } = await closeDuring((client, seeStop) => client.once('x', (run) => seeStop(run).then(noop)));
    expect(end).toMatchObject({ code: 'CLOSED', outcome: 'unknown' });
  });

  it('uses no attempt of its job', async () => {
    const { other } = await closeDuring((client, seeStop) => queueOf(client).process(seeStop, { attempts: 1 }));
    expect(await new Promise((resolve) => void queueOf(other).process(resolve))).toMatchObject({ attempt: 1 });
  });

  it('is marked as interrupted in the history of its schedule', async () => {
    const { other } = await closeDuring((client, seeStop) =>
      ROWS.cron.run(client, (run) => seeStop(run).then(noop), {}),
    );
    expect(await other.schedules.history('x')).toContainEqual(
      expect.objectContaining({ state: 'failed', wasInterrupted: true }),
    );
  });
});

describe('the signals of a callback', () => {
  it.each(['returns', 'throws'])('abort before the resignation of a leader that %s', async (how) => {
    const { cluster, client } = await startWithClients();
    const seen: unknown[] = [];
    const lead = (term: Term): void => {
      for (const signal of [term.stopSignal, term.signal])
        signal.addEventListener('abort', () => seen.push([term.state, isLockLost(signal.reason)]));
      term.lostSignal.addEventListener('abort', () => seen.push('lost'));
      if (how === 'throws') throw new Error('broken');
    };
    await cluster.advanceUntil(client.election('e').lead(lead).catch(noop));
    expect(seen).toEqual([
      ['held', false],
      ['held', false],
    ]);
  });

  it.each(['queue', 'feed', 'cron', 'once', 'partitions', 'workSet'] as const)(
    'abort after a failed run of %s',
    async (kind) => {
      const { cluster, client } = await startWithClients();
      const owners: Owner[] = [];
      const failOnce = async (owner: Owner): Promise<void> => {
        if (owners.push(owner) === 1) throw new Error('broken');
        await never();
      };
      const options = kind === 'feed' ? { restart: true, stopTimeout: 0 } : { stopTimeout: 0 };
      const run = (): Promise<unknown> => ROWS[kind].run(client, failOnce, options);
      run().catch(run).catch(noop);
      await cluster.advance(5_000);
      const states = owners.map(({ signal, stopSignal }) => [
        signal.aborted,
        stopSignal.aborted,
        isLockLost(signal.reason),
      ]);
      expect(states).toEqual([
        [true, true, false],
        [false, false, false],
      ]);
    },
  );

  it.each([noop, () => Promise.reject(new Error('broken'))])('do not abort at the release of a lock', async (body) => {
    const { client } = await startWithClients();
    let owner: Owner | undefined;
    await client
      .mutex('m')
      .run((lock) => ((owner = lock), body()))
      .catch(noop);
    expect([owner?.signal.aborted, owner?.stopSignal.aborted]).toEqual([false, false]);
  });
});

describe('feed.consume with restart', () => {
  it('delivers a failed batch again after a growing backoff, and resolves on a stop in that backoff', async () => {
    const { cluster, client } = await startWithClients();
    const stopping = new AbortController();
    const times: number[] = [];
    const fail = (): never => {
      times.push(cluster.now);
      throw new Error('broken');
    };
    const consuming = feedOf(client).consume(fail, { restart: true, signal: stopping.signal });
    await cluster.advance(10_000);
    stopping.abort();
    await cluster.advanceUntil(consuming, { timeLimit: 100 });
    expect(times.slice(1).map((time, at) => Math.round((time - (times[at] ?? 0)) / 1_000))).toEqual([1, 2, 4]);
  });

  it('leaves the feed to a healthy consumer', async () => {
    const { cluster, client, other } = await startWithClients();
    void feedOf(client).consume(() => Promise.reject(new Error('broken')), { restart: true });
    await cluster.advance(100);
    const kinds: string[] = [];
    void feedOf(other).consume(({ kind }: FeedBatch) => kinds.push(kind));
    await cluster.advance(2_000);
    expect(kinds).toContain('synced');
  });

  it('rejects for another prefix, which no restart repairs', async () => {
    const { cluster, client } = await startWithClients();
    const stopping = new AbortController();
    await cluster.advanceUntil(feedOf(client).consume(() => stopping.abort(), { signal: stopping.signal }));
    const consuming = client.feed('x', { prefix: 'q/' }).consume(noop, { restart: true });
    await expect(cluster.advanceUntil(consuming)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

it('client.close takes no time from the stopTimeout of an idle consumer, or of a leader without forceResign', async () => {
  const { cluster, client } = await startWithClients();
  void queueOf(client).process(noop, { stopTimeout: 20_000 });
  client.election('e').lead(never, { stopTimeout: 20_000 }).catch(noop);
  await cluster.advance(500);
  await expect(cluster.advanceUntil(client.close(), { timeLimit: 6_000 })).resolves.toBeUndefined();
});

it('client.close waits for the stopTimeout of a set, even if that equals the default', async () => {
  const { cluster, client } = await startWithClients();
  void client.partitions('p', { count: 1, stopTimeout: 10_000 }).run(never);
  await cluster.advance(500);
  let isClosed = false;
  const closing = client.close().then(() => (isClosed = true));
  await cluster.advance(9_000);
  expect(isClosed).toBe(false);
  await cluster.advanceUntil(closing, { timeLimit: 3_000 });
});
