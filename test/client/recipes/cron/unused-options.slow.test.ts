/** A schedule returns to the options of its latest live instance when no live instance has the stored ones. */
import { beforeEach, expect, it } from 'vitest';
import { specFrom, specText } from '../../../../client/recipes/cron/spec.ts';
import { countCommands } from '../../fixture-internals.ts';
import { type Instance, Instances } from './instances.ts';

const MINUTE = 60;
const [HOURLY, DAILY, YEARLY] = ['0 * * * *', '0 12 * * *', '0 0 1 1 *'];

let all: Instances;
beforeEach(async () => {
  all = await Instances.create(1);
});

async function join(name: string, rule: string, options = {}): Promise<Instance> {
  const instance = await all.start(name, { rule, ...options });
  await all.cluster.advanceUntil(instance.schedule.registered);
  return instance;
}

const leave = ({ client }: Instance) => all.cluster.advanceUntil(client.close());

async function ruleAt(minutes: number, { client }: Instance): Promise<string | undefined> {
  await all.until(minutes * MINUTE);
  return (await client.schedules.list())[0]?.rule;
}

it.each(['closed', 'killed'])(
  'returns ten to twelve minutes after a canary was %s',
  { tags: 'expensive' },
  async (how) => {
    const stable = await join('stable', HOURLY, { retries: 2 });
    const canary = await join('canary', YEARLY);
    expect(await ruleAt(13, stable)).toBe(YEARLY);
    if (how === 'closed') await leave(canary);
    else all.cluster.kill(canary.client);
    expect([await ruleAt(23, stable), await ruleAt(25, stable)]).toEqual([YEARLY, HOURLY]);
    expect((await stable.client.kv.get('cron/job/spec'))?.text()).toContain('"retries":2');
    expect(all.warnings.at(-1)).toContain('returns to the options of this instance');
    await all.until(26 * MINUTE);
    expect(await countCommands(all.cluster, 120_000)).toBe(0);
  },
);

it('returns once, to the latest instance that is still live', async () => {
  const first = await join('first', '1 * * * *');
  for (const minute of [2, 3, 4]) await join(`old${minute}`, `${minute} * * * *`);
  await join('latest', DAILY);
  const dying = await join('dying', HOURLY);
  await leave(await join('canary', YEARLY));
  await all.until(10 * MINUTE);
  all.cluster.kill(dying.client);
  expect(await ruleAt(13, first)).toBe(DAILY);
  expect((await first.client.kv.get('cron/job/spec'))?.version).toBe(8);
});

it('neither doubles nor loses a run that both rules have, even if it is pending', async () => {
  const stable = await join('stable', '*/30 * * * * *', { spread: 29_000 });
  await leave(await join('canary', '0 * * * * *', { spread: 59_000 }));
  expect(await ruleAt(14, stable)).toBe('*/30 * * * * *');
  const minutes = Array.from({ length: 13 }, (_, at) => `00:${String(at + 1).padStart(2, '0')}:00`);
  expect(all.slots.filter((slot) => slot.endsWith(':00') && slot < '00:14')).toEqual(minutes);
});

it('waits for a run that the stored spread delays, if its own options would skip that run', async () => {
  const stable = await join('stable', '*/10 * * * *', { missed: 'skip' });
  await leave(await join('canary', '*/5 * * * *', { spread: 299_000 }));
  expect(await ruleAt(16, stable)).toBe('*/10 * * * *');
  expect(all.slots).toEqual(['00:05:00', '00:10:00']);
});

it('counts again after an instance with the stored options has run for a second', async () => {
  const stable = await join('stable', HOURLY);
  await leave(await join('canary', YEARLY));
  await all.until(8 * MINUTE);
  const brief = await join('brief', YEARLY);
  await all.cluster.advance(1_000);
  await leave(brief);
  expect([await ruleAt(18, stable), await ruleAt(20, stable)]).toEqual([YEARLY, HOURLY]);
});

it('does not count an outage', { tags: 'expensive' }, async () => {
  const stable = await join('stable', HOURLY);
  await leave(await join('canary', YEARLY));
  await all.until(5 * MINUTE);
  const [member] = all.cluster.members;
  await member?.crash();
  await all.until(16 * MINUTE);
  await member?.restart();
  expect([await ruleAt(21, stable), await ruleAt(24, stable)]).toEqual([YEARLY, HOURLY]);
});

it('keeps a higher version without further writes, and remove leaves no key', async () => {
  const stable = await join('stable', HOURLY, { version: 1 });
  await leave(await join('canary', YEARLY, { version: 2 }));
  expect(await ruleAt(13, stable)).toBe(YEARLY);
  expect(await countCommands(all.cluster, 120_000)).toBe(0);
  await all.cluster.advanceUntil(stable.schedule.close());
  await stable.client.schedules.remove('job');
  expect(await stable.client.kv.count({ prefix: 'cron/' })).toBe(0);
});

it('prefers an instance with the stored version to a later one with a lower version', async () => {
  const stable = await join('stable', HOURLY, { version: 1 });
  await leave(await join('canary', YEARLY, { version: 1 }));
  await join('outdated', DAILY);
  expect(await ruleAt(12, stable)).toBe(HOURLY);
});

it('keeps the options that an instance of 0.11.0 has stored, because that instance cannot confirm them', async () => {
  const stable = await join('stable', HOURLY);
  await leave(await join('canary', DAILY));
  await all.until(9 * MINUTE);
  const spec = specFrom({ rule: YEARLY, timezone: 'UTC' });
  await stable.client.kv.put('cron/job/spec', specText({ ...spec, since: 0, carried: [] }));
  expect(await ruleAt(22, stable)).toBe(YEARLY);
});

it('writes nothing when an instance with the stored options starts', async () => {
  await join('first', YEARLY);
  const { client } = await join('second', YEARLY);
  await all.until(2 * MINUTE);
  const { entries, revision } = await client.kv.list({ prefix: 'cron/' });
  expect(entries.map(({ modRevision }) => modRevision)).toEqual([revision, revision]);
});

it('returns to a malformed rule, and still accepts one that it has replaced', async () => {
  const [malformed, other] = ['0 0 2* * *', '0 0 1* * *'];
  const admin = await all.cluster.connect('admin');
  const store = (rule: string) =>
    admin.kv.put('cron/job/spec', specText({ ...specFrom({ rule, timezone: 'UTC' }), since: 0, carried: [] }));
  await store(other);
  const old = await join('old', other);
  await store(malformed);
  await leave(await join('new', malformed, { retries: 1 }));
  expect(await ruleAt(12, old)).toBe(other);
  await join('restarted', malformed);
  expect(await ruleAt(13, old)).toBe(malformed);
});
