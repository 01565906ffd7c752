import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { type Client, connect } from '../../../client/index.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { type TestCluster, testCluster } from '../../../testing/index.ts';
import { connectSettings, internalsOf } from '../fixture-internals.ts';

const HOUR = 3_600_000;
const RATE = { limit: 5, window: 600_000 };
const JOBS = { value: z.string() };

async function start(members: 1 | 3 = 3): Promise<TestCluster> {
  const cluster = await testCluster({ members });
  onTestFinished(() => cluster.close());
  return cluster;
}

function stepClock(cluster: TestCluster, ms: number, member = internalsOf(cluster).leader): void {
  (member.process ?? expect.unreachable()).jumpWallClock(ms);
}

/** Connects a client whose wall clock is a day ahead, so that a fallback to that clock would show. */
async function connectAhead(cluster: TestCluster, name: string): Promise<Client> {
  const { endpoints, clock, ...settings } = await connectSettings(cluster, name);
  const ahead = { ...clock, wallTime: () => clock.wallTime() + 24 * HOUR };
  return cluster.advanceUntil(connect(endpoints, { ...settings, clock: ahead, logger: silentLogger, timeout: 60_000 }));
}

/** Restarts two of three members, one with a wrong clock. Returns the third. */
async function restartTwo(cluster: TestCluster, offset: number) {
  const [first, second = expect.unreachable(), third = expect.unreachable()] = internalsOf(cluster).members;
  for (const member of cluster.members) await member.crash();
  await first.restart();
  stepClock(cluster, offset, first);
  await second.restart();
  return third;
}

/** Starts a consumer, and returns the jobs that it has run so far. */
function consume(client: Client): readonly unknown[] {
  const done: unknown[] = [];
  const consuming = client.queue('q', JOBS).process((job) => void done.push(job.value));
  consuming.catch((error: unknown) => done.push(error));
  return done;
}

describe.each([HOUR, -HOUR])("with one member's clock off by %d ms", (offset) => {
  it('a rate limiter grants its limit once, before and after the wrong leader fails', async () => {
    const cluster = await start();
    stepClock(cluster, offset);
    await cluster.advance(5_000);
    const take = async (name: string): Promise<boolean> => {
      const client = await cluster.connect(name);
      return (await cluster.advanceUntil(client.rateLimiter('r', RATE).take(5))).ok;
    };
    expect([await take('a'), await take('b')]).toEqual([true, false]);
    await cluster.leader.crash();
    await cluster.advance(5_000);
    expect(await take('c')).toBe(false);
  });

  it('a delayed job runs on time after the wrong leader has failed', async () => {
    const cluster = await start();
    stepClock(cluster, offset);
    await (await cluster.connect('a')).queue('q', JOBS).add('job', { delay: 20_000 });
    await cluster.leader.crash();
    const done = consume(await connectAhead(cluster, 'b'));
    await cluster.advance(15_000);
    expect(done).toEqual([]);
    await cluster.advance(6_000);
    expect(done).toEqual(['job']);
  });

  it('delayed jobs run on time after a restart of the whole cluster', async () => {
    const cluster = await start();
    await (await cluster.connect('a')).queue('q', JOBS).add('before', { delay: 20_000 });
    const third = await restartTwo(cluster, offset);
    const client = await connectAhead(cluster, 'b');
    const done = consume(client);
    const added = client.queue('q', JOBS).add('after', { delay: 20_000 });
    await cluster.advance(3_000);
    await third.restart();
    await cluster.advanceUntil(added);
    expect(done).toEqual([]);
    await cluster.advance(21_000);
    expect(done).toEqual(['before', 'after']);
  });

  it('a rate limiter waits for the time after a restart of the whole cluster', async () => {
    const cluster = await start();
    await (await cluster.connect('a')).rateLimiter('r', RATE).take(5);
    const third = await restartTwo(cluster, offset);
    const decision = (await connectAhead(cluster, 'b')).rateLimiter('r', RATE).take();
    await cluster.advance(3_000);
    await third.restart();
    expect(await cluster.advanceUntil(decision)).toMatchObject({ ok: false });
  });
});

it("a new schedule follows a single member's corrected wall clock, while a rate limiter stays in its window", async () => {
  const cluster = await start(1);
  const client = await cluster.connect('a');
  stepClock(cluster, HOUR);
  await client.rateLimiter('r', RATE).take(5);
  stepClock(cluster, -HOUR);
  expect(await (await cluster.connect('b')).rateLimiter('r', RATE).take()).toMatchObject({ ok: false });
  let runs = 0;
  await client.cron('c', { rule: '* * * * *', timezone: 'UTC' }, () => void (runs += 1));
  await cluster.advance(70_000);
  expect(runs).toBe(1);
});

it("a rate limiter leaves a spent window when a single member's clock is set forward", async () => {
  const cluster = await start(1);
  const client = await cluster.connect('a');
  await client.rateLimiter('r', RATE).take(5);
  stepClock(cluster, HOUR);
  await client.kv.get('any');
  expect(await client.rateLimiter('r', RATE).take()).toMatchObject({ ok: true, remaining: 4 });
});
