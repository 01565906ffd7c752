import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, type Job, type ProcessOptions, type Queue, type Timing } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { parseScheduledJobId } from '../../../../common/recipes/queue-schedules.ts';
import { queueKeys } from '../../../../common/recipes/queue.ts';
import type { TestClusterOptions } from '../../../../testing/index.ts';
import { startWithClients, waitFor } from '../../fixture.ts';
import { changeAlarm, connectCustom, countCommands } from '../../fixture-internals.ts';

const KEYS = queueKeys('reports');
const MINUTE = 60_000;
const EACH_MINUTE = { every: MINUTE };
const queueOf = (client: Client, limits = {}) => client.queue('reports', { value: z.string(), ...limits });
const fail = (): never => {
  throw new Error('no report');
};

/** The cluster's clock starts at 0. `started` has the value of each started job, and the second for which it was due. */
async function start(options: TestClusterOptions = {}) {
  const opened = await startWithClients(options);
  const { cluster, client, other } = opened;
  const started: string[] = [];
  return {
    ...opened,
    queue: queueOf(other),
    started,
    advanceTo: (seconds: number) => cluster.advance(seconds * 1_000 - cluster.now),
    connect: (name: string) => cluster.connect(name, { namespace: 'app/' }),
    consume: (run: (job: Job<string>) => unknown = () => undefined, settings: ProcessOptions = {}, owner = client) => {
      const record = (job: Job<string>): unknown => {
        started.push(`${job.value}@${Number(job.scheduledAt) / 1_000}`);
        return run(job);
      };
      queueOf(owner)
        .process(record, settings)
        .catch(() => undefined);
    },
    listed: async () => {
      const schedules = [];
      for await (const schedule of queueOf(other).schedules()) schedules.push(schedule);
      return schedules;
    },
  };
}

describe.each(['schedule', 'scheduleOp'])('%s', (method) => {
  async function save(client: Client, ...args: Parameters<Queue<string>['schedule']>): Promise<{ next: Date }> {
    if (method === 'schedule') return queueOf(client).schedule(...args);
    const txn = client.txn().then(await queueOf(client).scheduleOp(...args));
    return (await txn.commit()).results[0] as { next: Date };
  }

  it('stores a rule or an interval, and returns the next due time', async () => {
    const { other, queue, listed } = await start({ startsAt: new Date('2027-01-05T10:00:00Z') });
    const tokyo = { rule: '0 9 * * *', timezone: 'Asia/Tokyo' };
    const [daily, interval] = [new Date('2027-01-06T00:00:00Z'), new Date('2027-01-05T10:30:00Z')];
    expect(await save(other, 'acme', tokyo, 'a')).toEqual({ next: daily });
    expect(await save(other, 'bolt', { every: 90 * MINUTE }, 'b', { group: 'b/1' })).toEqual({ next: interval });
    expect(await listed()).toEqual([
      { id: 'acme', ...tokyo, dayFields: 'both', value: 'a', next: daily },
      { id: 'bolt', every: 90 * MINUTE, group: 'b/1', value: 'b', next: interval },
    ]);
    expect(await queue.stats()).toMatchObject({ ready: 0, delayed: 0 });
  });

  it('accepts a malformed rule only for the schedule that already has it', async () => {
    const { other, listed } = await start();
    const malformed = { rule: '0 0 2* * *', timezone: 'UTC' };
    const { next } = await save(other, 'acme', { ...malformed, rule: '0 0 21-31 * *' }, 'a');
    const { entries } = await other.kv.list({ prefix: KEYS.schedules });
    for (const entry of entries) await other.kv.put(entry.key, entry.text().replace('21-31', '2*'));
    expect(await save(other, 'acme', malformed, 'a')).toEqual({ next });
    expect(await save(other, 'acme', malformed, 'b')).toEqual({ next });
    await expect(save(other, 'bolt', malformed, 'b')).rejects.toThrow('2* is not valid');
    expect(await listed()).toMatchObject([{ id: 'acme', ...malformed, value: 'b' }]);
  });

  it.each([
    [{ rule: '0 25 * * *', timezone: 'UTC' }, 'rule'],
    [{ rule: '*/90 * * * *', timezone: 'UTC' }, 'every'],
    [{ rule: '0 0 2* * *', timezone: 'UTC' }, '2* is not valid'],
    [{ rule: '0 9 30 2 *', timezone: 'UTC' }, '0 9 30 2'],
    [{ rule: '0 9 * * *' }, 'timezone'],
    [{ rule: '0 9 * * *', timezone: 'BST' }, 'ambiguous'],
    [{ every: 90 }, '1000'],
    [{ every: 1_500.5 }, '1500.5'],
    [{ every: MINUTE, timezone: 'UTC' }, 'cannot be combined'],
    [{ evry: MINUTE }, 'evry'],
    ['0 9 * * *', 'timing'],
  ])('rejects the timing %j, and keeps the stored schedule', async (timing, text) => {
    const { other, listed } = await start();
    await save(other, 'acme', EACH_MINUTE, 'a');
    const before = await listed();
    await expect(save(other, 'acme', timing as Timing, 'b')).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining(text),
    });
    await expect(save(other, 'acme', { every: 5_000 }, 7 as never)).rejects.toMatchObject({ code: 'INVALID_VALUE' });
    expect(await listed()).toEqual(before);
  });

  it('writes nothing and loses no due time if it is repeated unchanged', async () => {
    const { cluster, other, consume, started, advanceTo } = await start();
    await save(other, 'acme', EACH_MINUTE, 'a');
    await advanceTo(70);
    // A transaction is logged even if it writes no key.
    const commands = method === 'schedule' ? 0 : 1;
    expect(await countCommands(cluster, 0, () => save(other, 'acme', EACH_MINUTE, 'a'))).toBe(commands);
    consume();
    await advanceTo(71);
    expect(await countCommands(cluster, 40_000, () => save(other, 'acme', EACH_MINUTE, 'a'))).toBe(commands);
    expect(started).toEqual(['a@60']);
  });

  it.each([
    ['the value', EACH_MINUTE, ['b@60']],
    ['the timing to one with that time', { every: 30_000 }, ['b@60']],
    ['the timing to one without that time', { every: 50_000 }, []],
  ])('with a missed time, after a change of %s', async (_, timing, expected) => {
    const { other, consume, started, advanceTo } = await start();
    await save(other, 'acme', EACH_MINUTE, 'a');
    await advanceTo(70);
    await save(other, 'acme', timing, 'b');
    consume();
    await advanceTo(80);
    expect(started).toEqual(expected);
  });

  it.each(['replaced', 'deleted and stored'])(
    'repeats no due time if a client whose clock is behind has %s it',
    async (how) => {
      const { cluster, other, queue, consume, started, advanceTo } = await start();
      const behind = await connectCustom(cluster, 'behind', { namespace: 'app/', aheadMs: () => -20_000 });
      await save(other, 'acme', EACH_MINUTE, 'a');
      consume();
      await advanceTo(65);
      if (how !== 'replaced') await cluster.advanceUntil(queue.unschedule('acme'));
      await cluster.advanceUntil(save(behind, 'acme', { every: 30_000 }, 'b'));
      await advanceTo(95);
      expect(started).toEqual(['a@60', 'b@90']);
    },
  );
});

describe('a due time', () => {
  it('adds one job within a second, with several consumers', async () => {
    const { cluster, other, queue, consume, started, advanceTo } = await start();
    const lateMs: number[] = [];
    for (const owner of [undefined, other])
      consume((job) => lateMs.push(cluster.now - Number(job.scheduledAt)), {}, owner);
    await queue.schedule('acme', EACH_MINUTE, 'a');
    await queue.schedule('tenant:'.repeat(18), { rule: '*/2 * * * *', timezone: 'UTC' }, 'b');
    await advanceTo(200);
    expect(started.toSorted()).toEqual(['a@120', 'a@180', 'a@60', 'b@120']);
    expect(lateMs.filter((ms) => ms < 0 || ms > 1_000)).toEqual([]);
  });

  it('adds one job through crashes, stops and leader changes', { tags: 'expensive' }, async () => {
    const { cluster, queue, connect, consume, started, advanceTo } = await start({ members: 3 });
    const ids = new Map<string, number>();
    await queue.schedule('acme', { every: 20_000 }, 'a');
    let owner = await connect('pod0');
    const run = (job: Job<string>) => job.attempt === 1 && ids.set(job.id, (ids.get(job.id) ?? 0) + 1);
    consume(run, { ttl: 5_000 }, owner);
    for (let round = 1; round <= 9; round += 1) {
      const next = await cluster.advanceUntil(connect(`pod${round}`));
      consume(run, { ttl: 5_000 }, next);
      // The fault falls between the read, the write and the response of the due time.
      await advanceTo(20 * round + (round - 1) / 2_000);
      const leader = cluster.leader;
      if (round % 3 === 0) cluster.kill(owner);
      else if (round % 3 === 1) void owner.close();
      else await leader?.crash();
      await advanceTo(20 * round + 8);
      expect(started.at(-1)).toBe(`a@${20 * round}`);
      if (round % 3 === 2) await leader?.restart();
      else owner = next;
      if (round % 3 === 2) void next.close();
    }
    expect(Math.max(...ids.values())).toBe(1);
  });

  it('adds only the latest missed time after a time without consumers', async () => {
    const { queue, consume, started, advanceTo } = await start();
    await queue.schedule('acme', EACH_MINUTE, 'a');
    await advanceTo(250);
    consume();
    await advanceTo(310);
    expect(started).toEqual(['a@240', 'a@300']);
  });

  it('does not follow a consumer whose clock is ahead', async () => {
    const { cluster, queue, consume, started, advanceTo } = await start();
    consume(undefined, {}, await connectCustom(cluster, 'ahead', { namespace: 'app/', aheadMs: () => 100 * MINUTE }));
    await cluster.advanceUntil(queue.schedule('acme', EACH_MINUTE, 'a'));
    await advanceTo(61);
    expect(started).toEqual(['a@60']);
  });

  it('waits without writes for the earlier job, and then adds the latest missed time', async () => {
    const { cluster, queue, consume, started, advanceTo } = await start();
    const ending = Promise.withResolvers<void>();
    await queue.schedule('acme', EACH_MINUTE, 'a');
    consume(() => ending.promise, { concurrency: 4 });
    await advanceTo(70);
    expect(await countCommands(cluster, 3 * MINUTE)).toBe(0);
    ending.resolve();
    await cluster.advance(1_000);
    expect(started).toEqual(['a@60', 'a@240']);
  });

  it('keeps scheduledAt through a retry, and adds the missed time when the job becomes a dead letter', async () => {
    const { queue, consume, started, advanceTo } = await start();
    await queue.schedule('acme', EACH_MINUTE, 'a');
    consume(fail, { attempts: 2, backoff: 70_000 });
    await advanceTo(135);
    expect(started).toEqual(['a@60', 'a@60', 'a@120']);
  });
});

describe('a due schedule with dead letters', () => {
  /** Returns the seconds for which the dead letters were due, and NaN for other jobs. */
  async function lettersOf(client: Client): Promise<number[]> {
    const letters = await Array.fromAsync(queueOf(client).deadLetters());
    return letters.map(({ id }) => (parseScheduledJobId(id)?.at ?? NaN) / 1_000);
  }

  it.each([undefined, 'acme'])('drops and logs all but the newest nine, and runs (group: %s)', async (group) => {
    const { cluster, other, queue, consume, started, advanceTo } = await start();
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (text: string) => warnings.push(text) };
    const owner = await cluster.connect('owner', { namespace: 'app/', logger });
    await queue.schedule('a', { every: 1_000 }, 'a', group === undefined ? {} : { group });
    await queue.schedule('a:b', { every: 7_000 }, 'b');
    consume(() => cluster.now < 13_000 && fail(), { attempts: 1, skipDeadLetters: true }, owner);
    await advanceTo(15.5);
    expect(started.filter((job) => job.startsWith('a'))).toHaveLength(15);
    expect((await lettersOf(other)).toSorted((a, b) => a - b)).toEqual([4, 5, 6, 7, 7, 8, 9, 10, 11, 12]);
    expect(warnings.filter((text) => text.includes('dropped'))).toEqual(
      [1, 2, 3].map((second) => expect.stringMatching(`dead letter .*00:00:0${second}.*: no report$`)),
    );
    expect((await other.kv.get(KEYS.depth))?.text()).toBe('10');
    expect(await other.kv.count({ prefix: KEYS.ids })).toBe(10);
    expect(await other.kv.count({ prefix: KEYS.aside })).toBe(group === undefined ? 0 : 9);
  });

  it.each([
    { limits: { maxDepth: 6 }, kept: [5, 6] },
    { limits: { maxDepth: 1 }, kept: [6] },
    { limits: { maxGroupDepth: 4 }, kept: [5, 6] },
  ])('keeps none if they take the room under %j', async ({ limits, kept }) => {
    const { other, consume, advanceTo } = await start();
    await queueOf(other, limits).schedule('a', { every: 1_000 }, 'a', { group: 'acme' });
    consume(fail, { attempts: 1, skipDeadLetters: true });
    await advanceTo(6.5);
    expect(await lettersOf(other)).toEqual(kept);
  });

  it('never drops one that blocks its present or its former group', async () => {
    const { other, queue, consume, started, advanceTo } = await start();
    const small = queueOf(other, { maxDepth: 3 });
    await small.schedule('a', { every: 1_000 }, 'a', { group: 'acme' });
    consume(fail, { attempts: 1 });
    await advanceTo(1.5);
    await queue.add('x', { group: 'acme' });
    await advanceTo(4.5);
    expect(await lettersOf(other)).toEqual([1]);
    await small.schedule('a', { every: 1_000 }, 'a');
    await advanceTo(7.5);
    expect(await lettersOf(other)).toEqual([1, 7]);
    expect(started).not.toContain('x@NaN');
  });

  it('drops any number of triggered ones', async () => {
    const { cluster, other, queue, consume, advanceTo } = await start();
    await queue.schedule('a', EACH_MINUTE, 'a');
    consume(fail, { attempts: 1 });
    for (let second = 1; second <= 50; second += 1) {
      await cluster.advanceUntil(queue.trigger('a'));
      await advanceTo(second);
    }
    expect(await lettersOf(other)).toHaveLength(50);
    await advanceTo(62);
    expect(await lettersOf(other)).toHaveLength(10);
  });
});

describe('a schedule is postponed, while the others go on,', () => {
  it('by a blocked group', async () => {
    const { cluster, queue, consume, started, advanceTo } = await start();
    await queue.add('x', { id: 'x', group: 'acme' });
    await queue.schedule('acme', EACH_MINUTE, 'a', { group: 'acme' });
    await queue.schedule('bolt', EACH_MINUTE, 'b', { group: 'bolt' });
    consume((job) => job.value === 'x' && fail(), { attempts: 1 });
    await advanceTo(130);
    expect(await queue.stats({ group: 'acme' })).toMatchObject({ ready: 0, dead: 1 });
    await queue.deleteDeadLetter('x');
    await cluster.advance(2_000);
    expect(started).toEqual(['x@NaN', 'b@60', 'b@120', 'a@120']);
  });

  it.each([{ maxGroupDepth: 1 }, { maxDepth: 1 }])('by the limit %j', async (limits) => {
    const { cluster, other, queue, consume, started, advanceTo } = await start();
    await queue.add('x', { id: 'x', group: 'acme', delay: 60 * MINUTE });
    await queueOf(other, limits).schedule('acme', EACH_MINUTE, 'a', { group: 'acme' });
    await queue.schedule('bolt', EACH_MINUTE, 'b');
    consume();
    await advanceTo(130);
    await queue.cancel('x');
    await cluster.advance(2_000);
    expect(started).toEqual(['b@60', 'b@120', 'a@120']);
  });

  it('by an unknown time zone in its stored value', async () => {
    const { other, queue, consume, started, advanceTo } = await start();
    await queue.schedule('acme', { rule: '* * * * *', timezone: 'UTC' }, 'a');
    const [kv] = (await other.kv.list({ prefix: KEYS.schedules })).entries;
    await other.kv.put(String(kv?.key), String(kv?.text().replace('UTC', 'Mars/Olympus')));
    await other.kv.put(`${KEYS.schedules}junk/0000000000000001/`, 'junk');
    await queue.schedule('bolt', EACH_MINUTE, 'b');
    consume();
    await advanceTo(70);
    await queue.schedule('acme', { every: 5_000 }, 'a');
    await advanceTo(76);
    expect(started).toEqual(['b@60', 'a@75']);
  });
});

it('a full store postpones a schedule and refuses a new one, but unschedule works', async () => {
  const { cluster, queue, consume, started, advanceTo } = await start();
  for (const id of ['a', 'b']) await queue.schedule(id, EACH_MINUTE, id);
  consume();
  await advanceTo(50);
  await cluster.advanceUntil(changeAlarm(cluster, 'ACTIVATE', 'NOSPACE'));
  await advanceTo(130);
  await expect(queue.schedule('c', EACH_MINUTE, 'c')).rejects.toMatchObject({ code: 'NO_SPACE' });
  expect([started, await queue.unschedule('b')]).toEqual([[], true]);
  await cluster.advanceUntil(changeAlarm(cluster, 'DEACTIVATE', 'NOSPACE'));
  await cluster.advance(2_000);
  expect(started).toEqual(['a@120']);
});

it('unschedule leaves no key, with or without a consumer, and keeps a job that was added', async () => {
  const { cluster, client, other, queue, consume, started, advanceTo } = await start();
  await queue.schedule('acme', EACH_MINUTE, 'a');
  expect([await queue.unschedule('acme'), await queue.unschedule('acme')]).toEqual([true, false]);
  expect((await other.kv.list({ prefix: '' })).entries).toEqual([]);
  await queue.schedule('acme', EACH_MINUTE, 'a');
  consume((job) => job.attempt === 1 && fail(), { backoff: 30_000 });
  await advanceTo(65);
  await queue.unschedule('acme');
  await advanceTo(200);
  await cluster.advanceUntil(client.close());
  expect(started).toEqual(['a@60', 'a@60']);
  expect((await other.kv.list({ prefix: '' })).entries.map(({ key }) => key)).toEqual([KEYS.depth]);
});

it('trigger adds a job now, unless one is unfinished, and leaves the due times', async () => {
  const { cluster, queue, consume, started, advanceTo } = await start();
  await expect(queue.trigger('acme')).rejects.toMatchObject({ code: 'KEY_NOT_FOUND' });
  await queue.schedule('acme', EACH_MINUTE, 'a');
  await advanceTo(10);
  expect(await queue.trigger('acme')).toEqual({ id: expect.stringContaining('acme'), added: true });
  expect(await queue.trigger('acme')).toEqual({ id: undefined, added: false });
  consume();
  await waitFor(cluster, () => started.length === 2, MINUTE);
  expect(started).toEqual([expect.stringMatching(/^a@(9\.9|10)/), 'a@60']);
});

it('many schedules write nothing until they are due, and then share transactions', async () => {
  const { cluster, queue, consume, advanceTo } = await start();
  const ids = Array.from({ length: 300 }, (_, at) => `tenant${at}`);
  await cluster.advanceUntil(Promise.all(ids.map((id) => queue.schedule(id, EACH_MINUTE, id))));
  consume(() => new Promise(() => undefined));
  await advanceTo(10);
  expect(await countCommands(cluster, 49_000)).toBe(0);
  expect(await countCommands(cluster, 2_000)).toBeLessThan(40);
  expect(await queue.stats()).toMatchObject({ ready: 299, active: 1 });
});
