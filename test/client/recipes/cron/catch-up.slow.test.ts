/** Tests that a pending run is not displaced by another run, such as a triggered one. */
import { beforeEach, expect, it } from 'vitest';
import type { CronJob } from '../../../../client/index.ts';
import { Instances } from './instances.ts';

type Instance = Awaited<ReturnType<Instances['start']>>;
let all: Instances;
beforeEach(async () => {
  all = await Instances.create();
});

it('client.cron catches up a run missed during a deploy, even if the deploy changes an option', async () => {
  const options = { rule: '*/20 * * * * *' };
  const { client } = await all.start('a', options);
  await all.until(35);
  await all.cluster.advanceUntil(client.close());
  all.starts.length = 0;
  await all.until(45);
  await all.start('b', { ...options, keep: 60 });
  await all.until(55);
  expect(all.slots).toEqual(['00:00:40']);
});

it('triggering a cron job manually does not replace a scheduled run that is waiting out its jitter (`spread`)', async () => {
  // The delay is a deterministic fraction of `spread`, and happens to be long for this slot.
  const { client } = await all.start('a', { rule: '0 3 * * * *', spread: 60_000 });
  await all.until(181);
  expect(all.starts).toEqual([]);
  await all.cluster.advanceUntil(client.schedules.trigger('job'));
  await all.until(245);
  expect(all.slots).toHaveLength(2);
});

it('client.cron retries a failed run even if it is configured to skip missed ticks', async () => {
  await all.start('a', { rule: '0 * * * * *', retries: 1, missed: 'skip' }, async () => {
    await all.sleep(11_000);
    throw new Error('broken');
  });
  await all.until(115);
  expect(all.starts).toHaveLength(2);
});

it('client.cron retries a failed run even if that run lasted so long that the next tick was skipped', async () => {
  let runs = 0;
  const job = async (): Promise<void> => {
    runs += 1;
    if (runs > 1) return;
    await all.sleep(75_000);
    throw new Error('broken');
  };
  await all.start('a', { rule: '0 * * * * *', retries: 1 }, job);
  await all.until(170);
  // The run for 00:02:00 was skipped.
  expect(all.slots).toEqual(['00:01:00', '00:01:00']);
  await all.until(185);
  expect(all.slots.at(-1)).toBe('00:03:00');
});

it.each<[string, CronJob, (instance: Instance) => Promise<unknown> | void]>([
  ['dies', () => new Promise<void>(() => undefined), ({ name }) => all.cluster.kill(name)],
  ['closes', () => all.sleep(7_000), ({ client }) => all.cluster.advanceUntil(client.close())],
])('another cron instance takes over the remaining catch-up runs of an instance that %s', async (_, job, end) => {
  const options = { rule: '*/20 * * * * *', missed: { all: 3 } } as const;
  const first = await all.start('a', options);
  await all.until(25);
  await all.cluster.advanceUntil(first.client.close());
  await all.until(81);
  all.starts.length = 0;
  const second = await all.start('b', options, job);
  await all.until(83);
  await end(second);
  await all.start('c', options);
  await all.until(99);
  expect(all.slots).toEqual(['00:00:40', '00:01:00', '00:01:20']);
});
