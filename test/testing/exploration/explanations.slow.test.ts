/** Tests the caught errors, untested seeds, timeline entries and failure messages that `explore` reports. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, workSet } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { explore } from '../../../testing/index.ts';
import { aborted, never, startCluster } from '../../client/fixture.ts';
import { failureOf, OPTIONS } from '../instance-fixture.ts';

const EVERY_2_S = { rule: '*/2 * * * * *', timezone: 'UTC' };
const NO_FAULTS = { ...OPTIONS, seeds: 1, faults: [] };
const afterLoss = (job: () => unknown) => (lock: { signal: AbortSignal }) => aborted(lock.signal).then(job);

const STARTS: Record<string, (client: Client, job: () => unknown) => unknown> = {
  'of the schedule "c"': (client, job) => client.cron('c', EVERY_2_S, job),
  'the job "j" of the queue "q"': async (client, job) => {
    const queue = client.queue('q', { value: z.number() });
    await queue.add(1, { id: 'j' });
    await queue.process(job);
  },
  'partition 0 of the partitions "p"': (client, job) => client.partitions('p', { count: 1 }).run(job),
  'an ended term of "election/e"': (client, job) => client.election('e').lead(afterLoss(job)),
  'a former holder of "mutex/m"': (client, job) => client.locks.request('m', afterLoss(job)).catch(() => undefined),
  'a listener of': async (client, job) => {
    (await client.mirror('k/', { value: z.number() })).onChange(job);
    await client.kv.put('k/1', '1');
  },
  'the check of': (client, job) => client.registry('s').register({ address: '127.0.0.1:1', check: job }),
};

describe('an error that the SDK catches', () => {
  const reportOf = (source: string, job: () => unknown) =>
    explore(NO_FAULTS, async (cluster) => {
      cluster.spawn('a', (client) => STARTS[source]?.(client, job), { logger: silentLogger });
      await cluster.advance(5_000);
      cluster.isolate('a');
      await cluster.advance(12_000);
    });

  it.each(Object.keys(STARTS))(
    'is in the report, and a TypeError causes a warning with its stack: %s',
    async (source) => {
      const { caughtErrors, warnings } = await reportOf(source, () => Reflect.get(JSON.parse('null'), 'user'));
      expect(caughtErrors).toMatchObject([{ seed: 1, client: 'a', source: expect.stringContaining(source) }]);
      expect(warnings).toEqual([
        expect.stringMatching(/a TypeError was thrown[^]*\n +at .*explanations.slow.test.ts:\d+/),
      ]);
    },
  );

  it('is counted without a warning if it may be intended', async () => {
    const { caughtErrors, warnings } = await reportOf('of the schedule "c"', () =>
      Promise.reject(new Error('declined')),
    );
    expect([caughtErrors?.map(({ count }) => count), warnings]).toEqual([[2], []]);
  });
});

it('a seed is untested if faults keep its cron job from ever running', async () => {
  const ran = new Set<number>();
  const exploring = explore({ ...OPTIONS, seeds: 12, faults: ['pauseClient'], stepFaults: false }, async (cluster) => {
    cluster.spawn('a', (client) => client.cron('c', EVERY_2_S, () => void ran.add(cluster.seed)));
    await cluster.advance(9_000);
  });
  await expect(exploring).rejects.toThrow('12 of 12 seeds tested nothing');
  expect(ran.size).toBeLessThan(12);
});

it('a seed is tested although its application closes a schedule before the first run', async () => {
  const { untestedSeeds } = await explore({ ...OPTIONS, seeds: 4, faults: ['crashMember'] }, async (cluster) => {
    cluster.spawn('a', async (client) => {
      await (await client.cron('c', EVERY_2_S, () => undefined)).close();
      for (;;) await client.kv.put('k', 'v').then(() => new Promise((done) => setTimeout(done, 500)), String);
    });
    await cluster.advance(20_000);
  });
  expect(untestedSeeds).toBe(0);
});

it('a failure that needs no fault begins with that, and names real clocks', async () => {
  const { message } = await failureOf({ ...OPTIONS, seeds: 3 }, async (cluster) => {
    await cluster.advance(20_000);
    assert.fail('the key has not expired');
  });
  expect(message).toMatch(/^The scenario fails without any fault\. .*real clock.*\n\nSeed 1 failed: /);
});

describe('the timeline', () => {
  it('shows the waiters of locks, and a deadlock', async () => {
    const cluster = await startCluster(OPTIONS);
    for (const [name, first, second] of ['axy', 'byx'].map((letters) => letters.split('')))
      cluster.spawn(`${name}`, ({ locks }) =>
        locks.request(`${first}`, () => sleep(100).then(() => locks.request(`${second}`, never))),
      );
    await cluster.advance(1_000);
    expect(cluster.timeline.join('\n')).toMatch(/a waits for mutex\/y\n/);
    expect(cluster.timeline.at(-1)).toMatch(
      /deadlock: (\w) waits for mutex\/\w, which (\w) holds; \2 waits for mutex\/\w, which \1 holds/,
    );
  });

  it('shows no deadlock for the candidates of two elections', async () => {
    const cluster = await startCluster(OPTIONS);
    for (const [name, first, second] of ['axy', 'byx'].map((letters) => letters.split('')))
      cluster.spawn(`${name}`, (client) =>
        client.election(`${first}`).lead(() => sleep(100).then(() => client.election(`${second}`).lead(never))),
      );
    await cluster.advance(1_000);
    expect(cluster.timeline.at(-1)).toMatch(/ s {2}\w waits for election/);
  });

  it('shows the handovers of items once, although three members apply them', async () => {
    const cluster = await startCluster({ ...OPTIONS, members: 3 });
    const spawn = (name: string) =>
      cluster.spawn(name, (client) =>
        workSet(client, 'hub', { prefix: 't/', value: z.number() }).run(({ signal }) => aborted(signal)),
      );
    const admin = await cluster.connect('admin');
    for (const key of ['eu/acme', 'v', 'w', 'x', 'y']) await admin.kv.put(`t/${key}`, '1');
    spawn('a');
    await cluster.advance(1_000);
    spawn('b');
    await cluster.advance(1_000);
    cluster.isolate('b');
    await cluster.advance(15_000);
    const lines = cluster.timeline.filter((line) => line.includes('work-sets/hub'));
    expect(lines.map((line) => line.replace(/^.*? s {2}| with token \d+$/g, ''))).toEqual([
      'a claims items "eu/acme", "v", "w" and 2 more of work-sets/hub',
      'a releases items "x", "y" of work-sets/hub',
      'b takes over items "x", "y" of work-sets/hub from a',
      'b loses items "x", "y" of work-sets/hub',
      'a takes over items "x", "y" of work-sets/hub from b',
    ]);
  });

  it('of a failed seed shows how an item got two callbacks at once', async () => {
    const { message } = await failureOf({ ...OPTIONS, seeds: 50, faults: ['pauseClient'] }, async (cluster) => {
      let newest = 0;
      let hasOverlap = false;
      const body = async ({ token, signal }: { token: number; signal: AbortSignal }): Promise<void> => {
        newest = Math.max(newest, token);
        while (!signal.aborted) {
          await sleep(500);
          hasOverlap ||= token < newest;
        }
      };
      await (await cluster.connect('admin')).kv.put('t/acme', '1');
      for (const name of ['a', 'b'])
        cluster.spawn(name, (client) => workSet(client, 'hub', { prefix: 't/', value: z.number() }).run(body));
      await cluster.advance(40_000);
      assert(!hasOverlap, 'a former owner has written');
    });
    expect(message).toMatch(
      /(\w) loses item "acme" of work-sets\/hub[^]*takes over item "acme" of work-sets\/hub from \1/,
    );
  });

  it('shows the start and the end of a job', async () => {
    const cluster = await startCluster(OPTIONS);
    cluster.spawn('a', (client) => STARTS['the job "j" of the queue "q"']?.(client, () => sleep(1_000)));
    await cluster.advance(2_000);
    expect(cluster.timeline.slice(-2)).toEqual([
      expect.stringMatching(/ 0\.\d+ s {2}a starts the job "j" of the queue "q"/),
      expect.stringMatching(/ 1\.\d+ s {2}a finishes the job "j" of the queue "q"/),
    ]);
  });
});
