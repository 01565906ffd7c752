/** Tests how the instances of a schedule cooperate, on a whole cluster in virtual time. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { CronJob, CronOptions, CronRun } from '../../../../client/index.js';
import type { Transport } from '../../../../client/transport/transport.js';
import { plain } from '../../plain-members.js';
import { type Instance, Instances, timeOf } from './instances.js';

let all: Instances;
beforeEach(async () => {
  all = new Instances();
  await all.startCluster();
});

const never = new Promise<void>(() => undefined);
const every10s = { rule: '*/10 * * * * *' };
const every20s = { rule: '*/20 * * * * *' };

/** Wraps a transport so that it drops watch responses while `isHeld` returns true. */
function withDroppedWatchEvents(transport: Transport, isHeld: () => boolean): Transport {
  return {
    connect(address) {
      const connection = transport.connect(address);
      return {
        unary: (...call) => connection.unary(...call),
        stream: (method, metadata, handler) =>
          connection.stream(method, metadata, {
            onMessage: (bytes) => {
              if (!method.endsWith('/Watch') || !isHeld()) handler.onMessage(bytes);
            },
            onEnd: (status) => handler.onEnd(status),
          }),
        close: () => connection.close(),
      };
    },
  };
}

/** Returns the instance that ran last. It claims first, so it also runs the next slot. */
function runner(instances: Readonly<Record<string, Instance>>): Instance {
  const instance = instances[all.starts.at(-1)?.by ?? ''];
  if (instance === undefined) throw new Error('nobody has run');
  return instance;
}

async function startThree(...rest: Parameters<Instances['start']> extends [string, ...infer R] ? R : never) {
  const instances: Record<string, Instance> = {};
  for (const name of ['a', 'b', 'c']) instances[name] = await all.start(name, ...rest);
  return instances;
}

describe('three instances', () => {
  it('run once for each slot, on time, in order, with rising tokens', async () => {
    await startThree();
    await all.until(21.5);
    const seconds = all.starts.map(({ slot }) => Number(slot.slice(-2)));
    expect(seconds.length).toBeGreaterThan(17);
    expect(seconds).toEqual(seconds.map((_, place) => (seconds[0] ?? 0) + place));
    const tokens = all.starts.map(({ token }) => token);
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
    for (const { at, slot } of all.starts.slice(1)) expect(at - Number(slot.slice(-2)) * 1_000).toBeLessThan(50);
    expect(all.warnings).toEqual([]);
  });

  it('go on within a second when the one that ran last stands still, and it does not repeat a slot', async () => {
    const instances = await startThree(every10s);
    await all.until(15);
    const stopped = runner(instances);
    stopped.process.pause();
    await all.until(35);
    stopped.process.resume();
    await all.until(55);
    expect(new Set(all.slots).size).toBe(all.slots.length);
    expect(all.slots.slice(0, 5)).toEqual(['00:00:10', '00:00:20', '00:00:30', '00:00:40', '00:00:50']);
    for (const { at, slot } of all.starts) expect(at - Number(slot.slice(-2)) * 1_000).toBeLessThan(1_000);
  });

  it('do not repeat a run whose instance has died, unless there are retries', async () => {
    const instances = await startThree(every10s, () => never);
    await all.until(11);
    runner(instances).process.end();
    await all.until(19);
    expect(all.slots).toEqual(['00:00:10']);
  });

  it('repeat it with a new token where there are retries, as often as these allow', async () => {
    const instances = await startThree({ rule: '0 * * * * *', retries: 1 }, () => never);
    await all.until(61);
    runner(instances).process.end();
    await all.until(80);
    expect(all.starts).toMatchObject([
      { slot: '00:01:00', attempt: 1 },
      { slot: '00:01:00', attempt: 2 },
    ]);
    expect(all.starts[1]?.token).toBeGreaterThan(all.starts[0]?.token ?? 0);
    runner(instances).process.end();
    await all.until(100);
    expect(all.starts).toHaveLength(2);
  });
});

describe('a run that somebody asks for', () => {
  const yearly = { rule: '0 0 1 1 *', spread: 60_000 };

  it('starts at once on one instance, beside the rule', async () => {
    const { a } = await startThree(every10s);
    await all.until(23);
    const at = await all.cluster.run((a as Instance).client.schedules.trigger('job'));
    await all.until(31);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:23', '00:00:30']);
    expect(all.starts[2]?.at).toBeLessThan(24_000);
    const history = await all.cluster.run((a as Instance).client.schedules.history('job'));
    expect(history[1]).toMatchObject({ scheduledAt: at, state: 'succeeded' });
  });

  it('starts where the rule names no time for long, however it spreads its runs', async () => {
    await startThree(yearly);
    await all.until(10);
    const operator = await all.cluster.connect();
    for (const seconds of [11, 12]) {
      await all.cluster.run(operator.schedules.trigger('job'));
      await all.until(seconds);
    }
    expect(all.slots).toEqual(['00:00:10', '00:00:11']);
  });

  it('waits for an instance to be there', async () => {
    const { schedule } = await all.start('a', yearly);
    await all.until(5);
    await all.cluster.run(schedule.close());
    const operator = await all.cluster.connect();
    const at = await all.cluster.run(operator.schedules.trigger('job'));
    expect(await all.cluster.run(operator.schedules.trigger('job'))).toBeInstanceOf(Date);
    expect((await all.cluster.run(operator.schedules.list()))[0]?.next).toEqual(new Date(Date.UTC(1971, 0, 1)));
    await all.until(100);
    await all.start('b', yearly);
    await all.until(110);
    expect(all.starts).toMatchObject([{ by: 'b', slot: timeOf(at) }]);
  });

  it('is not forgotten when an instance comes with another rule', async () => {
    const { schedule } = await all.start('a', yearly);
    await all.until(5);
    await all.cluster.run(schedule.close());
    const operator = await all.cluster.connect();
    await all.cluster.run(operator.schedules.trigger('job'));
    await all.until(100);
    await all.start('b', { rule: '0 0 2 1 *' });
    await all.until(110);
    expect(all.starts).toMatchObject([{ by: 'b' }]);
  });

  it('starts also when it is asked for right after the schedule was made', async () => {
    const { client } = await all.start('a', yearly);
    const at = await all.cluster.run(client.schedules.trigger('job'));
    await all.until(5);
    expect(all.starts).toMatchObject([{ by: 'a', slot: timeOf(at) }]);
  });

  it('is refused when the schedule is closed before the cluster has heard of it', async () => {
    const { client, schedule } = await all.start('a', yearly);
    const asked = client.schedules.trigger('job');
    void schedule.close();
    await expect(all.cluster.run(asked)).rejects.toMatchObject({ code: 'KEY_NOT_FOUND' });
  });

  it('is refused for a schedule that nobody has registered', async () => {
    const operator = await all.cluster.connect();
    await expect(all.cluster.run(operator.schedules.trigger('other'))).rejects.toMatchObject({
      code: 'KEY_NOT_FOUND',
      detail: 'no instance of client.cron has registered a schedule "other"',
    });
  });
});

describe('a cluster that takes long to answer', () => {
  it('still runs something where the next slot is always claimed before a run can begin', async () => {
    await startThree();
    await all.until(10);
    all.cluster.nodes.network = () => [200];
    await all.until(40);
    expect(all.starts.filter(({ at }) => at > 20_000).length).toBeGreaterThan(3);
    expect(all.slots).toEqual([...new Set(all.slots)].sort());
  });
});

describe('an instance that is behind', () => {
  it('runs no slot again that another one has had since it last looked', async () => {
    let isBehind = false;
    const transport = withDroppedWatchEvents(all.cluster.network, () => isBehind);
    const { process } = await all.start('a', { missed: { all: 3 } });
    await all.start('b', { missed: { all: 3 } }, undefined, { transport });
    await all.until(10.5);
    isBehind = true;
    await all.until(13.5);
    process.pause();
    await all.until(20);
    expect(all.starts.filter(({ by }) => by === 'b').length).toBeGreaterThan(0);
    expect(new Set(all.slots).size).toBe(all.slots.length);
  });

  it('does not try again what has ended since it last looked', async () => {
    const minutely = { rule: '0 * * * * *', retries: 1 };
    let isBehind = false;
    const transport = withDroppedWatchEvents(all.cluster.network, () => isBehind);
    const dying = await all.start('a', minutely, () => never);
    await all.until(61);
    await all.start('b', minutely, undefined, { transport });
    const { kv } = await all.cluster.connect();
    dying.process.end();
    const isAlive = async (): Promise<boolean> =>
      (await all.cluster.run(kv.list({ prefix: 'cron/job/live/' }))).entries.length > 0;
    while (await isAlive()) await all.cluster.clock.advance(20);
    isBehind = true;
    const [run] = (await all.cluster.run(kv.list({ prefix: 'cron/job/runs/' }))).entries;
    if (run === undefined) throw new Error('there is no run');
    await all.cluster.run(kv.put(run.key, run.text().replace('running', 'succeeded')));
    await all.cluster.clock.advance(3_000);
    expect(all.starts).toHaveLength(1);
  });

  it('leaves a slot out when a newer one has run since its claim', async () => {
    const instances = { a: await all.start('a'), b: await all.start('b') };
    await all.until(10.002);
    const stopped = runner(instances);
    stopped.process.pause();
    await all.until(11.95);
    stopped.process.resume();
    await all.until(15);
    expect(all.slots).not.toContain('00:00:10');
    expect(all.slots).toEqual([...new Set(all.slots)].sort());
  });
});

describe('a job that fails', () => {
  it('is tried again after a while, with its error in the history', async () => {
    const { client } = await all.start('a', { rule: '0 * * * * *', retries: 3 }, ({ attempt }) => {
      if (attempt < 3) throw new Error(`no luck\nat ${attempt}`);
    });
    await all.until(60.9);
    const failed = await all.cluster.run(client.schedules.history('job'));
    expect(failed).toMatchObject([{ state: 'failed', attempt: 1, error: 'Error: no luck', by: 'a' }]);
    await all.until(80);
    expect(all.starts.map(({ attempt }) => attempt)).toEqual([1, 2, 3]);
    expect(await all.cluster.run(client.schedules.history('job'))).toMatchObject([{ state: 'succeeded', attempt: 3 }]);
  });
});

describe('a run that outlasts the next slots', () => {
  let end: () => void;
  const long = (): Promise<void> =>
    new Promise((resolve) => {
      end = resolve;
    });

  it('leaves them out where overlap is forbidden', async () => {
    const instances = await startThree(every10s, long);
    await all.until(39);
    end();
    await all.until(41);
    // The instance waited to learn whether the previous runner had died, so its run is late.
    expect(all.slots).toEqual(['00:00:10', '00:00:30']);
    const history = await all.cluster.run(runner(instances).client.schedules.history('job'));
    expect(history.map(({ scheduledAt, state }) => [timeOf(scheduledAt), state])).toEqual([
      ['00:00:40', 'running'],
      ['00:00:30', 'running'],
      ['00:00:20', 'overlapped'],
      ['00:00:10', 'succeeded'],
    ]);
  });

  it('is followed at once by the newest one where they queue', async () => {
    await startThree({ ...every10s, overlap: 'queue' }, long);
    await all.until(35);
    end();
    await all.until(37);
    expect(all.slots).toEqual(['00:00:10', '00:00:30']);
  });

  it('does not keep them where overlap is allowed', async () => {
    await startThree({ ...every10s, overlap: 'allow' }, long);
    await all.until(35);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:30']);
  });

  it('is not waited for in vain when its instance has died', async () => {
    const instances = await startThree(every20s, long);
    await all.until(39);
    runner(instances).process.end();
    await all.until(59);
    expect(all.slots).toEqual(['00:00:20', '00:00:40']);
  });
});

describe('slots at which no instance was there', () => {
  const away = async (missed: 'once' | 'skip' | { all: number }): Promise<readonly string[]> => {
    const { client } = await all.start('a', { ...every20s, missed });
    await all.until(25);
    await all.cluster.run(client.close());
    await all.until(95);
    all.starts.length = 0;
    await all.start('b', { ...every20s, missed });
    await all.until(98);
    return all.slots;
  };

  it('run once, for the newest of them', async () => expect(await away('once')).toEqual(['00:01:20']));
  it('run for the last ones in order', async () =>
    expect(await away({ all: 3 })).toEqual(['00:00:40', '00:01:00', '00:01:20']));
  it('are left out on request', async () => expect(await away('skip')).toEqual([]));
});

describe('an outage of the cluster', () => {
  it('is made up for by one run, although each instance has asked for an older slot all the while', async () => {
    await startThree({ rule: '*/20 * * * * *' });
    await all.until(39.9);
    const { nodes } = all.cluster;
    for (const id of nodes.ids) all.cluster.crash(id);
    await all.until(230);
    for (const id of nodes.ids) await all.cluster.start(id);
    await all.until(255);
    expect(all.slots).toEqual(['00:00:20', '00:03:40', '00:04:00']);
  });
});

describe('a new rule', () => {
  it('is followed by all instances, and makes up for nothing before it', async () => {
    await startThree({ rule: '30 * * * * *' });
    await all.until(45);
    await all.start('d', every20s);
    await all.until(95);
    expect(all.slots).toEqual(['00:00:30', '00:01:00', '00:01:20']);
    expect(all.warnings.filter((text) => text.includes('another instance'))).toHaveLength(3);
  });

  it('of a lower version changes nothing', async () => {
    await all.start('a', { ...every10s, version: 2 });
    await all.start('b', { rule: '* * * * * *', version: 1 });
    await all.until(25);
    expect(all.slots).toEqual(['00:00:10', '00:00:20']);
  });
});

describe('keys that an operator has written or deleted', () => {
  it.each(['spec', 'last'])('%s: the schedule goes on', async (key) => {
    const { client } = await all.start('a', every10s);
    await all.until(15);
    await all.cluster.run(client.kv.put(`cron/job/${key}`, 'hello'));
    await all.until(25);
    await all.cluster.run(client.kv.delete(`cron/job/${key}`));
    await all.until(35);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:30']);
  });
});

describe('the history', () => {
  it('does not forget a run that is under way, however many slots pass by', async () => {
    const instances = await startThree({ keep: 2 }, () => never);
    await all.until(25);
    const history = await all.cluster.run(runner(instances).client.schedules.history('job'));
    expect(history.filter(({ state }) => state === 'overlapped').length).toBeGreaterThan(2);
    expect(history.map(({ scheduledAt, state }) => `${timeOf(scheduledAt)} ${state}`)).toContain(
      `${all.starts[0]?.slot} running`,
    );
  });

  it('keeps as many runs as it is told to', async () => {
    const { client } = await all.start('a', { keep: 3 });
    await all.until(10.5);
    const runs = await all.cluster.run(client.schedules.history('job'));
    expect(runs).toHaveLength(3);
    expect(runs.every(({ state, lateMs = -1 }) => state === 'succeeded' && lateMs >= 0 && lateMs < 50)).toBe(true);
  });
});

describe('the end of an instance', () => {
  it('waits for its job, whose end is noted', async () => {
    let seen: CronRun | undefined;
    const { schedule, client } = await all.start('a', { ...every10s, retries: 1 }, async (run) => {
      seen = run;
      await new Promise<void>((resolve) => all.cluster.clock.setTimer(resolve, 3_000));
    });
    await all.until(11);
    await all.cluster.run(schedule.close());
    expect(seen?.state).toBe('released');
    expect(await all.cluster.run(client.schedules.list())).toMatchObject([
      { name: 'job', rule: every10s.rule, timezone: 'UTC', failures: 0, lastRun: { state: 'succeeded' } },
    ]);
    await all.until(45);
    expect(all.starts).toHaveLength(1);
  });

  it('does not wait for the job that asks for it, which would wait for itself', async () => {
    const instance = await all.start('a', every10s, () => instance.schedule.close());
    await all.until(25);
    expect(await all.cluster.run(instance.client.schedules.list())).toMatchObject([
      { lastRun: { state: 'succeeded' } },
    ]);
    expect(all.starts).toHaveLength(1);
  });

  it('does not wait for the job that closes the client either', async () => {
    const { clock } = all.cluster;
    let tookMs = Infinity;
    const instance = await all.start('a', every10s, async () => {
      const since = clock.now();
      await instance.client.close();
      tookMs = clock.now() - since;
    });
    await all.until(25);
    expect(tookMs).toBeLessThan(1_000);
    const { client } = await all.start('b', every10s);
    expect((await all.cluster.run(client.schedules.history('job'))).at(-1)).toMatchObject({ state: 'lost', by: 'a' });
  });
});

describe('the end of an instance at the very moment of a slot', () => {
  it.each([0, 1, 2, 3, 4, 5, 7, 9])('%i ms later neither loses nor repeats the run', async (laterMs) => {
    const instances = await startThree(every10s);
    await all.until(20 + laterMs / 1_000);
    await all.cluster.run(runner(instances).client.close());
    await all.until(25);
    expect(all.slots).toEqual(['00:00:10', '00:00:20']);
  });
});

describe('what makes no sense', () => {
  const refusal = async (name: unknown, options: object, job: unknown = () => undefined): Promise<string> => {
    const client = await all.cluster.connect();
    const refused = await client.cron(name as string, options as CronOptions, job as CronJob).catch(String);
    return typeof refused === 'string' ? refused : 'accepted';
  };

  it.each([
    ['', {}, 'a schedule needs a name of 1 to 512 bytes'],
    ['x'.repeat(513), {}, 'not 513 bytes'],
    ['x', { rule: '61 * * * *' }, 'rule "61 * * * *": '],
    ['x', { rule: '0 0 31 2 *' }, 'impossible'],
    ['x', { rule: 5 }, 'not 5'],
    ['x', { timezone: 'Europe/Atlantis' }, 'Europe/Atlantis'],
    ['x', { timezone: undefined }, 'timezone'],
    ['x', { startWithin: 5_000 }, 'startWithin must be a whole number from 10000, not 5000'],
    ['x', { missed: { all: 51 } }, 'missed.all must be a whole number from 1 to 50, not 51'],
    ['x', { missed: 'all' }, 'not "all"'],
    ['x', { overlap: 'maybe' }, 'not "maybe"'],
    ['x', { retries: -1 }, 'retries must be a whole number from 0 to 100, not -1'],
    ['x', { keep: 0 }, 'keep'],
  ])('%j %j is refused', async (name, options, text) => {
    const refused = await refusal(name, { rule: '* * * * *', timezone: 'UTC', ...options });
    expect(refused).toContain('INVALID_ARGUMENT');
    expect(refused).toContain(text);
  });

  it('two of a name in one client', async () => {
    const { client, schedule } = await all.start('a');
    const again = () => client.cron('job', { rule: '* * * * *', timezone: 'UTC' }, () => undefined);
    await expect(again()).rejects.toThrow('runs the schedule "job" already');
    await all.cluster.run(schedule.close());
    await again();
  });

  it('members that keep no grants', async () => {
    const client = await all.cluster.connect({ transport: plain(all.cluster.network) });
    const started = client.cron('x', { rule: '* * * * *', timezone: 'UTC' }, () => undefined);
    await expect(started).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  });
});

describe('a machine whose clock is wrong', () => {
  it('claims no run before its time when it is a day ahead', async () => {
    await all.start('a', every10s, undefined, { aheadMs: 86_400_000 });
    await all.start('b', every10s);
    await all.until(35);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:30']);
    expect(all.warnings).toEqual([expect.stringContaining('a: the clock of this machine is 86400 s ahead of')]);
  });

  it('keeps nobody from running when it is a day behind', async () => {
    await all.start('a', every10s, undefined, { aheadMs: -86_400_000 });
    await all.start('b', every10s);
    await all.until(35);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:30']);
  });
});
