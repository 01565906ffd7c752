/** Tests that claimed runs survive a stop, a failure and a lost lease. */
import { beforeEach, describe, expect, it } from 'vitest';
import { clusterCron } from '../../../../client/cron-index.ts';
import type { CronJob, CronOptions } from '../../../../client/index.ts';
import { never, waitFor } from '../../fixture.ts';
import { advanceExactly } from '../../fixture-internals.ts';
import { Instances } from './instances.ts';

let all: Instances;
beforeEach(async () => {
  all = await Instances.create();
});

/** Returns each start as `INSTANCE MM:SS #ATTEMPT`. */
const starts = (): string[] => all.starts.map(({ by, slot, attempt }) => `${by} ${slot.slice(3)} #${attempt}`);

/** Registers a schedule that then misses its runs. By default they are due at 10, 11 and 12 s, and the next at 30 s. */
async function missRuns(extra: Partial<CronOptions>, until = 20): Promise<Partial<CronOptions>> {
  const options = { rule: '10-12,30 0 * * * *', missed: { all: 10 }, ...extra };
  const { client } = await all.start('old', options);
  await all.until(8);
  await all.cluster.advanceUntil(client.close());
  await all.until(until);
  return options;
}

const stoppable: CronJob = async ({ stopSignal }) => {
  await all.sleep(2_000);
  stopSignal.throwIfAborted();
};

describe.each(['forbid', 'queue', 'allow'] as const)('a cron catch-up with overlap: %s', (overlap) => {
  it.each([
    ['client', 0, []],
    ['client', 1, ['b 00:10 #2']],
    ['schedule', 1, ['b 00:10 #2']],
  ] as const)('continues on the next instance after %s.close(), with retries: %i', async (what, retries, retried) => {
    const options = await missRuns({ overlap, retries });
    const first = await all.start('a', options, stoppable);
    await waitFor(all.cluster, () => all.starts.length > 0);
    await all.cluster.advanceUntil(first[what].close());
    const operator = await all.cluster.connect('operator');
    expect(await operator.schedules.history('job')).toMatchObject(
      ['missed', 'missed', 'failed'].map((state) => ({ state, attempt: 1 })),
    );
    // Another run comes due before the next instance starts.
    await all.until(31);
    await all.start('b', options);
    await all.until(36);
    const started = overlap === 'allow' ? starts().sort() : starts();
    expect(started).toEqual(['a 00:10 #1', ...retried, 'b 00:11 #1', 'b 00:12 #1', 'b 00:30 #1']);
  });

  it('gives every run its retries, in order and with backoff', async () => {
    await all.start('a', await missRuns({ overlap, retries: 1 }), () => Promise.reject(new Error('broken')));
    await all.until(29);
    expect(starts()).toEqual([10, 11, 12].flatMap((second) => [`a 00:${second} #1`, `a 00:${second} #2`]));
    expect((all.starts[1]?.at ?? 0) - (all.starts[0]?.at ?? 0)).toBeGreaterThanOrEqual(1_000);
  });

  it('completes every run if a new run comes due during a failing attempt', async () => {
    const { client } = await all.start('a', await missRuns({ overlap, retries: 1 }, 28), async () => {
      if (all.starts.length > 1) return;
      await all.sleep(3_000);
      throw new Error('broken');
    });
    await all.until(40);
    expect(await client.schedules.history('job')).toMatchObject(
      [1, 1, 1, 2].map((attempt) => ({ state: 'succeeded', attempt })),
    );
  });
});

describe('a cron catch-up', () => {
  it('continues after a crash, even if a new run comes due before the lease expires', async () => {
    const options = await missRuns({ retries: 1 }, 26);
    await all.start('a', options, never);
    await all.until(28);
    all.cluster.kill('a');
    await all.start('b', options);
    await all.until(45);
    expect(starts()).toEqual(['a 00:10 #1', 'b 00:10 #2', 'b 00:11 #1', 'b 00:12 #1', 'b 00:30 #1']);
  });

  it.each([2_000, 40_000])('continues in order after an outage that begins during a job of %i ms', async (ms) => {
    const options = await missRuns({ rule: '10-12 0 * * * *' });
    const ended: number[] = [];
    await all.start('a', options, async ({ scheduledAt }) => {
      if (all.starts.length === 1) await all.sleep(ms);
      ended.push(scheduledAt.getUTCSeconds());
    });
    await all.until(21.5);
    for (const member of all.cluster.members) all.cluster.kill(member);
    await all.until(45);
    for (const member of all.cluster.members) all.cluster.restart(member);
    await all.until(70);
    expect(ended).toEqual([10, 11, 12]);
  });

  it('drops a run that keeps failing once `missed.all` newer runs wait', async () => {
    await all.start('a', await missRuns({ retries: 100, missed: { all: 3 } }), ({ scheduledAt }) => {
      if (scheduledAt.getTime() === 10_000) throw new Error('broken');
    });
    await all.until(40);
    expect(starts().slice(-4)).toEqual(['a 00:10 #4', 'a 00:11 #1', 'a 00:12 #1', 'a 00:30 #1']);
  });

  it('retries the first of 50 runs', async () => {
    await all.start('a', await missRuns({ rule: '10-59 0 * * * *', retries: 1, missed: { all: 50 } }, 60), () => {
      if (all.starts.length === 1) throw new Error('broken');
    });
    await all.until(70);
    expect([all.starts.length, new Set(all.slots).size]).toEqual([51, 50]);
  });
});

describe('a cron instance that stops between the claim and the start of a run', () => {
  const delays = [0, 2, 4, 6, 8, 10, 12];

  it.each(delays)('leaves the run to another instance (%i ms after the tick)', async (ms) => {
    const options = { rule: '10 * * * * *' };
    const { schedule } = await all.start('a', options);
    await all.until(8);
    await all.start('b', options);
    await all.until(10 + ms / 1_000);
    const by = all.starts.length > 0 ? 'a' : 'b';
    await all.cluster.advanceUntil(schedule.close());
    await all.until(12);
    expect(starts()).toEqual([`${by} 00:10 #1`]);
  });

  it('does not wait for the previous run of another instance', async () => {
    const options = { rule: '10,12 * * * * *', overlap: 'queue' } as const;
    const first = await all.start('a', options, () => all.sleep(10_000));
    await all.until(11);
    void first.schedule.close();
    const { schedule } = await all.start('b', options);
    await all.until(14);
    await all.cluster.advanceUntil(schedule.close(), { timeLimit: 500 });
    await all.start('c', options);
    await all.until(22);
    expect(starts()).toEqual(['a 00:10 #1', 'c 00:12 #1']);
  });

  it('leaves the run of a node-cron task to another instance', async () => {
    const { cluster } = all;
    const options = { name: 'job', timezone: 'UTC' };
    const client = await cluster.connect('a');
    const [first, second] = [
      await clusterCron(client, options),
      await clusterCron(await cluster.connect('b'), options),
    ];
    const key = `job:${new Date(cluster.now).toISOString()}`;
    const shouldRun = first.runCoordinator.shouldRun(key, Infinity);
    // Once the client has a lease, its next request is the claim.
    while (client.stats().leases === 0) await advanceExactly(cluster, 1);
    void first.close();
    expect(await cluster.advanceUntil(shouldRun)).toBe(false);
    expect(await client.schedules.history('job')).toMatchObject([{ state: 'missed', by: 'a' }]);
    expect(await cluster.advanceUntil(second.runCoordinator.shouldRun(key, Infinity))).toBe(true);
  });
});

describe('a cron job that outlives its lock', () => {
  const options = { rule: '10 0 * * * *', timezone: 'UTC', retries: 1 };

  async function loseLease(extra: Partial<CronOptions> = {}): Promise<void> {
    await all.start('a', { ...options, ...extra }, () => all.sleep(30_000));
    await all.until(11);
    all.cluster.pause('a');
    await all.until(25);
    all.cluster.resume('a');
    await all.until(35);
    expect(starts()).toEqual(['a 00:10 #1']);
  }

  it.each(['forbid', 'allow'] as const)(
    'is retried by its own process only after it has returned: %s',
    async (overlap) => {
      await loseLease({ overlap });
      await all.until(43);
      expect(starts()).toEqual(['a 00:10 #1', 'a 00:10 #2']);
    },
  );

  it('is retried by another process at once', async () => {
    await loseLease();
    await all.start('b', options);
    await all.until(37);
    expect(starts()).toEqual(['a 00:10 #1', 'b 00:10 #2']);
  });

  it('delays the retry by a schedule that replaced its own', async () => {
    const { client } = await all.start('a', { ...options, stopTimeout: 100 }, () => all.sleep(10_000));
    await all.until(11);
    const attempts: number[] = [];
    await client.cron('job', { ...options, replace: true }, ({ attempt }) => attempts.push(attempt));
    await all.until(19);
    expect(attempts).toEqual([]);
    await all.until(23);
    expect(attempts).toEqual([2]);
  });
});
