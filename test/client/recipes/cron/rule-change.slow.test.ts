/** Tests rule changes, crontab syntax, and application keys under a schedule's prefix. */
import { beforeEach, describe, expect, it } from 'vitest';
import { checkSteps, portableRule } from '../../../../client/recipes/cron/crontab.ts';
import { loadParser } from '../../../../client/recipes/cron/rule-parser.ts';
import { specFrom, specText } from '../../../../client/recipes/cron/spec.ts';
import { timingSlots } from '../../../../client/recipes/cron/timing.ts';
import { clusterCron } from '../../../../client/cron-index.ts';
import type { CronOptions } from '../../../../client/index.ts';
import { Instances } from './instances.ts';

let all: Instances;
beforeEach(async () => {
  all = await Instances.create();
});

it.each<[CronOptions['missed'] & {}, string[]]>([
  ['once', ['00:00:40']],
  [{ all: 5 }, ['00:00:20', '00:00:40']],
  ['skip', []],
])(
  'cron does not catch up a missed tick unless it matches both the old and the changed rule (missed: %j)',
  async (missed, expected) => {
    const { client } = await all.start('a', { rule: '*/20 * * * * *' });
    await all.until(15);
    await all.cluster.advanceUntil(client.close());
    await all.until(55);
    const next = await all.start('b', { rule: '*/10 * * * * *', missed });
    await all.until(59);
    expect(all.slots).toEqual(expected);
    const [newest] = await next.client.schedules.history('job');
    expect(newest?.state).toBe(missed === 'skip' ? 'missed' : 'succeeded');
  },
);

describe('crontab compatibility', () => {
  it('rewrites a crontab rule into node-cron syntax only if node-cron would reject it', async () => {
    const parse = await loadParser();
    const rules = ['0\t3 * * 7\n', '0/5 ? * jan/3 mon/2', '0  3 * * *', '@daily'];
    expect(rules.map((rule) => portableRule(rule, parse))).toEqual([
      '0 3 * * 7',
      '0-59/5 * * jan-12/3 mon-6/2',
      '0  3 * * *',
      '@daily',
    ]);
    expect(() => portableRule('CRON_TZ=UTC 0 3 * * *', parse)).toThrow('timezone option');
    expect(() => portableRule('60/5 * * * *', parse)).toThrow('60/5');
  });

  it.each([
    ['0 0 15 * 5', 'both', '1970-05-15'],
    ['0 0 15 * 5', 'crontab', '1970-01-02'],
    ['0 0 */2 * 5', 'crontab', '1970-01-09'],
  ] as const)(
    'combines day of month and weekday as configured: %s with dayFields %s first runs on %s',
    async (rule, dayFields, day) => {
      expect(timingSlots(specFrom({ rule, timezone: 'UTC', dayFields }), await loadParser()).next(0)).toBe(
        Date.parse(day),
      );
    },
  );

  it.each([
    [{ rule: '*/90 * * * *' }, 'larger than its field'],
    [{ timezone: 'BST' }, 'Asia/Dhaka'],
    [{ timezone: 'ist' }, 'ambiguous'],
    [{ rule: '0 0 15 * 5' }, 'needs dayFields'],
    [{ rule: '0 0 */2 * 5' }, 'needs dayFields'],
    [{ ttl: 30 }, 'pass 30000'],
  ])('refuses %j, and neither registers nor replaces a schedule', async (options, text) => {
    const { client } = await all.start('a');
    await all.until(2);
    const before = await client.schedules.list();
    const starting = client.cron('job', { rule: '0 3 * * *', timezone: 'UTC', replace: true, ...options }, () => {});
    await expect(starting).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', detail: expect.stringContaining(text) });
    const runs = all.slots.length;
    await all.until(5);
    expect(all.slots.length).toBeGreaterThan(runs);
    expect((await client.schedules.list())[0]?.rule).toBe(before[0]?.rule);
  });

  it('refuses an ambiguous time zone in clusterCron', async () => {
    const client = await all.cluster.connect('client');
    await expect(clusterCron(client, { name: 'job', timezone: 'BST' })).rejects.toThrow('ambiguous');
  });

  it.each<Partial<CronOptions>>([
    { rule: '0/5 0 15 * 5', timezone: 'CET', dayFields: 'both' },
    { rule: '0 9 */1 * 1-5', timezone: 'Etc/GMT-1' },
  ])('accepts %j without a warning', async (options) => {
    await all.start('a', options);
    expect(all.warnings).toEqual([]);
  });

  it('follows a stored rule that it would refuse as an argument', async () => {
    const { client } = await all.start('a');
    await all.until(0.5);
    const spec = specFrom({ rule: '*/90 * * 1-31 * 0-6', timezone: 'BST', version: 1 });
    await client.kv.put('cron/job/spec', specText({ ...spec, since: 0, carried: [] }));
    await all.until(130);
    expect(all.slots.slice(-2)).toEqual(['00:01:00', '00:02:00']);
    expect(await client.schedules.list()).toMatchObject([{ rule: spec.rule, timezone: 'BST' }]);
  });

  it.each([
    ['*/90 * * * *', '*/90 matches only minute 0 of each hour, because the field has 60 values', '0 * * * *'],
    ['5/61 * * * *', '5/61 matches only minute 5 of each hour', '5 * * * *'],
    ['?/90,30 * * * *', '?/90 matches only minute 0 of each hour', '0,30 * * * *'],
    ['0 2-20/36 * * *', '2-20/36 matches only hour 2 of each day', '0 2 * * *'],
    ['0 0 */45 * *', '*/45 matches only day 1 of each month', '0 0 1 * *'],
    ['0 0 1 mar/18 *', 'mar/18 matches only month mar of each year', '0 0 1 3 *'],
    ['0 0 * * */14', '*/14 matches only weekday 0 of each week', '0 0 * * 0'],
    ['*/90 */25 * * *', '60 values; */25 matches only hour 0 of each day', '0 0 * * *'],
  ])('names the times at which the oversized step of %s runs', async (rule, text, equivalent) => {
    const parse = await loadParser();
    expect(() => checkSteps(rule)).toThrow(text);
    expect(parse(portableRule(rule, parse))).toEqual(parse(equivalent));
  });

  it.each(['*/60 */60 */24 */31 */12 */7', '*/45 * * * *', '0 0 L * 5#2', '@daily'])(
    'accepts the steps of %s',
    (rule) => expect(() => checkSteps(rule)).not.toThrow(),
  );

  it('rejects @every and an oversized step with a pointer to the option every', async () => {
    const parse = await loadParser();
    expect(() => portableRule('@every 90m', parse)).toThrow('use the option every, as in { every: 90 * 60_000 }');
    expect(() => checkSteps('*/90 * * * *')).toThrow('or use the option every');
  });
});

describe('application keys under the prefix of a cron schedule, barrier or latch', () => {
  it('survive history pruning and schedules.remove', async () => {
    const { client, schedule } = await all.start('a', { keep: 2 });
    const own = ['cron/a%z/x', 'cron/job/runs/0', 'cron/job/runs/z', 'cron/job/target'];
    for (const key of own) await client.kv.put(key, 'mine');
    await all.until(10.5);
    expect(await client.schedules.history('job')).toHaveLength(2);
    expect(await client.schedules.list()).toHaveLength(1);
    await all.cluster.advanceUntil(schedule.close());
    await client.schedules.remove('job');
    const { entries } = await client.kv.list({ prefix: 'cron/' });
    expect(entries.map(({ key }) => key)).toEqual(own);
  });

  it('are not overwritten by a new schedule, barrier or latch', async () => {
    const client = await all.cluster.connect('client');
    const value = '1970-01-01T00:00:00.000Z';
    const own = ['cron/job/last', 'barrier/b/ready', 'latch/l/web', 'latch/m'];
    for (const key of own) await client.kv.put(key, value);
    await all.start('a');
    await all.until(10);
    expect(all.warnings.join()).toContain('"cron/job/last" is not a schedule record');
    await client.schedules.remove('job');
    await expect(client.barrier('b').enter({ count: 1 })).rejects.toThrow('barrier/b/ready');
    await expect(client.latch('l', ['web']).countDown('web')).rejects.toThrow('latch/l/web');
    await client.latch('m', ['web']).remove();
    for (const key of own) expect((await client.kv.get(key))?.text()).toBe(value);
  });

  it('do not count as participants of a barrier', async () => {
    const client = await all.cluster.connect('client');
    await client.kv.put('barrier/b/member/note', 'mine');
    const presence = await client.barrier('b').enter({ count: 1 });
    await presence.leave();
    expect(await client.kv.count({ prefix: 'barrier/' })).toBe(1);
  });
});
