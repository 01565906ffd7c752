/** `RetryAfterError` in jobs, cron runs, terms and batches. `sets/engine/retry-after.slow.test.ts` has items and partitions. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, type CronOptions, type Job, RetryAfterError } from '../../../../client/index.ts';
import { aborted, errorOf, startWithClients } from '../../fixture.ts';

const cause = new Error('rate limited');
const queueOf = (client: Client) => client.queue('mail', { value: z.string() });

/** `failing(ms)` returns a callback that records the second of each start, and throws. */
async function start() {
  const opened = await startWithClients();
  const starts: number[] = [];
  const failing = (ms: number) => (): never => {
    starts.push(Math.floor(opened.cluster.now / 1_000));
    throw new RetryAfterError(ms, { cause });
  };
  const gaps = (): number[] => starts.slice(1).map((at, index) => at - (starts[index] ?? 0));
  return { ...opened, starts, failing, gaps };
}

describe('a job', () => {
  it.each([
    { ms: 20_000, expected: [20, 20] },
    { ms: Infinity, expected: [] },
  ])('that requests $ms ms has the gaps $expected, and becomes a dead letter', async ({ ms, expected }) => {
    const { cluster, client, failing, gaps } = await start();
    await queueOf(client).add('a');
    void queueOf(client).process(failing(ms), { attempts: 3 });
    await cluster.advance(70_000);
    const letters = [];
    for await (const { error } of queueOf(client).deadLetters()) letters.push(error);
    expect([gaps(), letters]).toEqual([expected, ['rate limited']]);
  });

  it('keeps its place in its group', async () => {
    const { cluster, client } = await start();
    const started: string[] = [];
    for (const value of ['a1', 'a2', 'b1']) await queueOf(client).add(value, { group: value.slice(0, 1) });
    void queueOf(client).process(({ value, attempt }) => {
      started.push(value);
      if (value === 'a1' && attempt === 1) throw new Error('wrapped', { cause: new RetryAfterError(20_000) });
    });
    await cluster.advance(19_000);
    expect(started).toEqual(['a1', 'b1']);
    await cluster.advance(2_000);
    expect(started).toEqual(['a1', 'b1', 'a1', 'a2']);
  });

  it.each([
    { what: 'waits although it fails after a stop', ms: 20_000, attempts: [[], [2]] },
    { what: 'is no dead letter for the reason of a stop', ms: Infinity, attempts: [[1], [1]] },
  ])('$what', async ({ ms, attempts }) => {
    const { cluster, client, other } = await start();
    await queueOf(client).add('a');
    void queueOf(client).process(async ({ stopSignal }: Job<string>) => {
      await aborted(stopSignal);
      throw new RetryAfterError(ms, { cause: stopSignal.reason });
    });
    await cluster.advance(1_000);
    await cluster.advanceUntil(client.close());
    const seen: number[] = [];
    void queueOf(other).process(({ attempt }) => seen.push(attempt));
    await cluster.advance(19_000);
    const early = [...seen];
    await cluster.advance(2_000);
    expect([early, seen]).toEqual(attempts);
  });
});

describe('a cron run', () => {
  it.each<{ ms: number; options?: Pick<CronOptions, 'missed' | 'retries'>; expected: number[] }>([
    { ms: 0, options: { retries: 3 }, expected: [60, 61, 63, 67, 120, 121, 123, 127] },
    { ms: 3_000, options: { retries: 3 }, expected: [60, 63, 66, 70, 120, 123, 126, 130] },
    { ms: 20_000, expected: [60, 80, 120, 140] },
    { ms: Infinity, expected: [60, 120] },
    { ms: 70_000, expected: [60, 120] },
    { ms: 70_000, options: { missed: { all: 5 } }, expected: [60, 130, 130] },
  ])('that requests $ms ms with $options starts at $expected', async ({ ms, options, expected }) => {
    const { cluster, client, failing, starts } = await start();
    void client.cron('sync', { every: 60_000, retries: 1, ...options }, failing(ms));
    await cluster.advance(150_000 - cluster.now);
    expect(starts).toEqual(expected);
  });
});

describe.each<[string, (client: Client, run: () => never) => Promise<unknown>]>([
  ['lead', (client, run) => client.election('e').lead(run, { restart: true })],
  ['consume', (client, run) => client.feed('f', { prefix: 'p/' }).consume(run, { restart: true })],
])('%s with restart', (_, call) => {
  it('waits for the requested time', async () => {
    const { cluster, client, failing, gaps } = await start();
    await client.kv.put('p/a', '1');
    call(client, failing(40_000)).catch(() => undefined);
    await cluster.advance(50_000);
    expect(gaps()).toEqual([40]);
  });

  it('rejects after Infinity', async () => {
    const { cluster, client, failing } = await start();
    await client.kv.put('p/a', '1');
    expect(await errorOf(cluster, call(client, failing(Infinity)))).toBeInstanceOf(RetryAfterError);
  });
});
