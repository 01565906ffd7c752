/** Tests `client.cron` with a fixed interval, and changes between an interval and a rule. */
import { beforeEach, expect, expectTypeOf, it } from 'vitest';
import type { CronOptions, IntervalCronOptions } from '../../../../client/index.ts';
import { Instances } from './instances.ts';

let all: Instances;
beforeEach(async () => {
  all = await Instances.create();
});

it('runs each multiple of the interval once, whenever the instances start', async () => {
  await all.until(3);
  const first = await all.start('a', { every: 7_000 });
  await all.until(10);
  const { client, schedule } = await all.start('b', { every: 7_000 });
  await all.until(16);
  await all.cluster.advanceUntil(first.client.close());
  await all.until(30);
  expect(all.slots).toEqual(['00:00:07', '00:00:14', '00:00:21', '00:00:28']);
  expect(schedule.next).toEqual(new Date(35_000));
  expect(await client.schedules.list()).toMatchObject([
    { every: 7_000, rule: undefined, timezone: undefined, next: new Date(35_000) },
  ]);
  expect(all.warnings).toEqual([]);
});

it('catches up on the missed times of an interval that is no whole number of seconds', async () => {
  const options = { every: 2_500, missed: { all: 2 } };
  const first = await all.start('a', options);
  await all.until(3);
  await all.cluster.advanceUntil(first.client.close());
  await all.until(20);
  const { client } = await all.start('b', options);
  await all.until(22);
  const runs = await client.schedules.history('job');
  expect(runs.map(({ scheduledAt }) => scheduledAt.getTime())).toEqual([20_000, 17_500, 2_500]);
});

it('makes all instances follow a change from a rule to an interval and back', async () => {
  const rule = { rule: '*/10 * * * * *' };
  const { client } = await all.start('a', rule);
  await all.until(15);
  await all.start('b', { every: 7_000 });
  await all.until(32);
  expect(await client.schedules.list()).toMatchObject([{ every: 7_000, rule: undefined }]);
  await all.start('c', rule);
  await all.until(45);
  expect(all.slots).toEqual(['00:00:10', '00:00:21', '00:00:28', '00:00:40']);
  expect(all.warnings).toContain('a: schedule "job" follows the registration of another instance: every 7000 ms');
  expect((await client.schedules.list())[0]).not.toHaveProperty('every');
});

it('stores a rule or an interval in a fixed format', async () => {
  const rule = '{"rule":"0 3 * * *","timezone":"UTC","dayFields":"both",';
  const policy = '"missed":"once","startWithin":null,"overlap":"forbid","retries":0,"spread":0,"keep":50,"version":0,';
  const timings = [{ rule: '0 3 * * *' }, { every: 60_000 }, { every: 90_000 }, { rule: '0 3 * * *' }];
  const texts = [];
  for (const [index, timing] of timings.entries()) {
    const { client } = await all.start(`instance-${index}`, timing);
    await all.until(index + 1);
    texts.push((await client.kv.get('cron/job/spec'))?.text().replace(/"since":"[^"]+",/, ''));
  }
  const stored = [rule, '{"every":60000,', '{"every":90000,', rule];
  expect(texts).toEqual(stored.map((timing) => `${timing}${policy}"isRevocable":true,"carried":[]}`));
});

it.each([
  [{ every: 90 }, 'every, in milliseconds, must be a whole number from 1000'],
  [{ every: '90m' }, 'every must be'],
  [{ every: 60_000, timezone: 'UTC' }, 'cannot be combined'],
  [{ every: 60_000, rule: '* * * * *' }, 'cannot be combined'],
])('refuses %j, and stores nothing', async (options, text) => {
  const client = await all.cluster.connect('client');
  const starting = client.cron('job', options as IntervalCronOptions, () => {});
  await expect(starting).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', detail: expect.stringContaining(text) });
  expect(await client.kv.count({ prefix: 'cron/' })).toBe(0);
});

it('reads its options during the call, so that a program can reuse the object', async () => {
  const client = await all.cluster.connect('client');
  const options = { rule: '0 3 * * *', timezone: 'UTC' };
  const starting = client.cron('job', options, () => {});
  options.rule = '0 4 * * *';
  await starting;
  await all.until(1);
  expect(await client.schedules.list()).toMatchObject([{ rule: '0 3 * * *' }]);
});

it('lets a program extend CronOptions and read its rule as a string', () => {
  interface Named extends CronOptions {
    readonly name: string;
  }
  expectTypeOf<Named['rule' | 'timezone']>().toEqualTypeOf<string>();
});
