/** Tests how the instances of a schedule cooperate, on a whole cluster in virtual time. */
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { CronJob, CronOptions, CronRun } from '../../../../client/index.ts';
import type { Transport } from '../../../../client/transport/transport.ts';
import { asEtcd } from '../../etcd-transport.ts';
import { type Instance, Instances, timeOf } from './instances.ts';
import { PeerNetwork } from '../../../../testing/peer-network.ts';
import { connectCustom } from '../../fixture-internals.ts';

let all: Instances;
beforeEach(async () => {
  all = await Instances.create();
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

describe('client.cron on three instances', () => {
  it('runs each tick once, on time and in order, with increasing fencing tokens', async () => {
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

  it('fails over within a second when the instance that ran the last tick is paused, and repeats no tick', async () => {
    const instances = await startThree(every10s);
    await all.until(15);
    const stopped = runner(instances);
    all.cluster.pause(stopped.name);
    await all.until(35);
    all.cluster.resume(stopped.name);
    await all.until(55);
    expect(new Set(all.slots).size).toBe(all.slots.length);
    expect(all.slots.slice(0, 5)).toEqual(['00:00:10', '00:00:20', '00:00:30', '00:00:40', '00:00:50']);
    for (const { at, slot } of all.starts) expect(at - Number(slot.slice(-2)) * 1_000).toBeLessThan(1_000);
  });

  it('does not repeat the run of a killed instance by default', async () => {
    const instances = await startThree(every10s, () => never);
    await all.until(11);
    all.cluster.kill(runner(instances).name);
    await all.until(19);
    expect(all.slots).toEqual(['00:00:10']);
  });

  it('repeats the run of a killed instance with a new fencing token, up to `retries` times', async () => {
    const instances = await startThree({ rule: '0 * * * * *', retries: 1 }, () => never);
    await all.until(61);
    all.cluster.kill(runner(instances).name);
    await all.until(80);
    expect(all.starts).toMatchObject([
      { slot: '00:01:00', attempt: 1 },
      { slot: '00:01:00', attempt: 2 },
    ]);
    expect(all.starts[1]?.token).toBeGreaterThan(all.starts[0]?.token ?? 0);
    all.cluster.kill(runner(instances).name);
    await all.until(100);
    expect(all.starts).toHaveLength(2);
  });
});

describe('triggering a cron job manually', () => {
  const yearly = { rule: '0 0 1 1 *', spread: 60_000 };

  it('starts an extra run at once on one instance', async () => {
    const { a } = await startThree(every10s);
    await all.until(23);
    const at = await all.cluster.advanceUntil((a as Instance).client.schedules.trigger('job'));
    await all.until(31);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:23', '00:00:30']);
    expect(all.starts[2]?.at).toBeLessThan(24_000);
    const history = await (a as Instance).client.schedules.history('job');
    expect(history[1]).toMatchObject({ scheduledAt: at, state: 'succeeded' });
  });

  it('starts a run of a yearly schedule at once, without the jitter of the `spread` option', async () => {
    await startThree(yearly);
    await all.until(10);
    const operator = await all.cluster.connect('operator');
    for (const seconds of [11, 12]) {
      await all.cluster.advanceUntil(operator.schedules.trigger('job'));
      await all.until(seconds);
    }
    expect(all.slots).toEqual(['00:00:10', '00:00:11']);
  });

  it('keeps the run pending until an instance starts', async () => {
    const { schedule } = await all.start('a', yearly);
    await all.until(5);
    await all.cluster.advanceUntil(schedule.close());
    const operator = await all.cluster.connect('operator');
    const at = await all.cluster.advanceUntil(operator.schedules.trigger('job'));
    expect(await all.cluster.advanceUntil(operator.schedules.trigger('job'))).toBeInstanceOf(Date);
    expect((await operator.schedules.list())[0]?.next).toEqual(new Date(Date.UTC(1971, 0, 1)));
    await all.until(100);
    await all.start('b', yearly);
    await all.until(110);
    expect(all.starts).toMatchObject([{ by: 'b', slot: timeOf(at) }]);
  });

  it('while no instance is up runs the job on the next instance, even if the cron rule has changed', async () => {
    const { schedule } = await all.start('a', yearly);
    await all.until(5);
    await all.cluster.advanceUntil(schedule.close());
    const operator = await all.cluster.connect('operator');
    await all.cluster.advanceUntil(operator.schedules.trigger('job'));
    await all.until(100);
    await all.start('b', { rule: '0 0 2 1 *' });
    await all.until(110);
    expect(all.starts).toMatchObject([{ by: 'b' }]);
  });

  it('starts a run even if the schedule has only just been created', async () => {
    const { client } = await all.start('a', yearly);
    const at = await all.cluster.advanceUntil(client.schedules.trigger('job'));
    await all.until(5);
    expect(all.starts).toMatchObject([{ by: 'a', slot: timeOf(at) }]);
  });

  it('rejects with KEY_NOT_FOUND if the schedule is closed before it is registered', async () => {
    const { client, schedule } = await all.start('a', yearly);
    const requested = client.schedules.trigger('job');
    void schedule.close();
    await expect(all.cluster.advanceUntil(requested)).rejects.toMatchObject({ code: 'KEY_NOT_FOUND' });
  });

  it('rejects with KEY_NOT_FOUND for an unknown schedule', async () => {
    const operator = await all.cluster.connect('operator');
    await expect(all.cluster.advanceUntil(operator.schedules.trigger('other'))).rejects.toMatchObject({
      code: 'KEY_NOT_FOUND',
      detail: 'no instance of client.cron has registered a schedule "other"',
    });
  });
});

describe('client.cron on a slow cluster', () => {
  it('still runs jobs when starting a run takes longer than the interval between ticks', {
    tags: 'expensive',
  }, async () => {
    await startThree();
    await all.until(10);
    const latency = vi.spyOn(PeerNetwork.prototype, 'latencyMs').mockReturnValue(200);
    onTestFinished(() => latency.mockRestore());
    await all.until(40);
    expect(all.starts.filter(({ at }) => at > 20_000).length).toBeGreaterThan(3);
    expect(all.slots).toEqual([...new Set(all.slots)].sort());
  });
});

describe('a cron instance with stale state', () => {
  it('does not repeat a tick that another instance has run', async () => {
    let isBehind = false;
    const wrapTransport = (transport: Transport) => withDroppedWatchEvents(transport, () => isBehind);
    await all.start('a', { missed: { all: 3 } });
    await all.start('b', { missed: { all: 3 } }, undefined, { wrapTransport });
    await all.until(10.5);
    isBehind = true;
    await all.until(13.5);
    all.cluster.pause('a');
    await all.until(20);
    expect(all.starts.filter(({ by }) => by === 'b').length).toBeGreaterThan(0);
    expect(new Set(all.slots).size).toBe(all.slots.length);
  });

  it('does not retry a run that has succeeded in the meantime', async () => {
    const minutely = { rule: '0 * * * * *', retries: 1 };
    let isBehind = false;
    const wrapTransport = (transport: Transport) => withDroppedWatchEvents(transport, () => isBehind);
    const dying = await all.start('a', minutely, () => never);
    await all.until(61);
    await all.start('b', minutely, undefined, { wrapTransport });
    const { kv } = await all.cluster.connect('operator');
    all.cluster.kill(dying.name);
    const isAlive = async (): Promise<boolean> => (await kv.list({ prefix: 'cron/job/live/' })).entries.length > 0;
    while (await isAlive()) await all.cluster.advance(20);
    isBehind = true;
    const [run] = (await kv.list({ prefix: 'cron/job/runs/' })).entries;
    if (run === undefined) throw new Error('there is no run');
    await kv.put(run.key, run.text().replace('running', 'succeeded'));
    await all.cluster.advance(3_000);
    expect(all.starts).toHaveLength(1);
  });

  it('skips its claimed tick if a newer tick ran while it was paused', async () => {
    const instances = { a: await all.start('a'), b: await all.start('b') };
    await all.until(10.002);
    const stopped = runner(instances);
    all.cluster.pause(stopped.name);
    await all.until(11.95);
    all.cluster.resume(stopped.name);
    await all.until(15);
    expect(all.slots).not.toContain('00:00:10');
    expect(all.slots).toEqual([...new Set(all.slots)].sort());
  });
});

describe('a cron job that throws', () => {
  it('is retried after a backoff, and its error is recorded in the history', async () => {
    const { client } = await all.start('a', { rule: '0 * * * * *', retries: 3 }, ({ attempt }) => {
      if (attempt < 3) throw new Error(`no luck\nat ${attempt}`);
    });
    await all.until(60.9);
    const failed = await client.schedules.history('job');
    expect(failed).toMatchObject([{ state: 'failed', attempt: 1, error: 'Error: no luck', by: 'a' }]);
    await all.until(80);
    expect(all.starts.map(({ attempt }) => attempt)).toEqual([1, 2, 3]);
    expect(await client.schedules.history('job')).toMatchObject([{ state: 'succeeded', attempt: 3 }]);
  });
});

describe('a cron run that outlasts the next ticks', () => {
  let end: () => void;
  const long = (): Promise<void> =>
    new Promise((resolve) => {
      end = resolve;
    });

  it('causes ticks to be skipped and recorded as `overlapped` by default', async () => {
    const instances = await startThree(every10s, long);
    await all.until(39);
    end();
    await all.until(41);
    // The instance waited to learn whether the previous runner had died, so its run is late.
    expect(all.slots).toEqual(['00:00:10', '00:00:30']);
    const history = await runner(instances).client.schedules.history('job');
    expect(history.map(({ scheduledAt, state }) => [timeOf(scheduledAt), state])).toEqual([
      ['00:00:40', 'running'],
      ['00:00:30', 'running'],
      ['00:00:20', 'overlapped'],
      ['00:00:10', 'succeeded'],
    ]);
  });

  it("is followed at once by the latest tick with overlap: 'queue'", async () => {
    await startThree({ ...every10s, overlap: 'queue' }, long);
    await all.until(35);
    end();
    await all.until(37);
    expect(all.slots).toEqual(['00:00:10', '00:00:30']);
  });

  it("does not block them with overlap: 'allow'", async () => {
    await startThree({ ...every10s, overlap: 'allow' }, long);
    await all.until(35);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:30']);
  });

  it('stops blocking later ticks once its instance is killed', async () => {
    const instances = await startThree(every20s, long);
    await all.until(39);
    all.cluster.kill(runner(instances).name);
    await all.until(59);
    expect(all.slots).toEqual(['00:00:20', '00:00:40']);
  });
});

describe('cron ticks that were missed while no instance was running', () => {
  const away = async (missed: 'once' | 'skip' | { all: number }): Promise<readonly string[]> => {
    const { client } = await all.start('a', { ...every20s, missed });
    await all.until(25);
    await all.cluster.advanceUntil(client.close());
    await all.until(95);
    all.starts.length = 0;
    await all.start('b', { ...every20s, missed });
    await all.until(98);
    return all.slots;
  };

  it("cause one run, for the latest tick, with missed: 'once'", async () =>
    expect(await away('once')).toEqual(['00:01:20']));
  it('run in order with missed: { all: 3 }', async () =>
    expect(await away({ all: 3 })).toEqual(['00:00:40', '00:01:00', '00:01:20']));
  it("are skipped with missed: 'skip'", async () => expect(await away('skip')).toEqual([]));
});

describe('client.cron after a cluster outage', () => {
  it('runs only the latest missed tick', async () => {
    await startThree({ rule: '*/20 * * * * *' });
    await all.until(39.9);
    for (const member of all.cluster.members) all.cluster.kill(member);
    await all.until(230);
    for (const member of all.cluster.members) all.cluster.restart(member);
    await all.until(255);
    expect(all.slots).toEqual(['00:00:20', '00:03:40', '00:04:00']);
  });
});

describe('a changed cron rule', () => {
  it('is adopted by all instances, without catch-up runs for earlier times', async () => {
    await startThree({ rule: '30 * * * * *' });
    await all.until(45);
    await all.start('d', every20s);
    await all.until(95);
    expect(all.slots).toEqual(['00:00:30', '00:01:00', '00:01:20']);
    expect(all.warnings.filter((text) => text.includes('another instance'))).toHaveLength(3);
  });

  it('is ignored if its `version` is lower', async () => {
    await all.start('a', { ...every10s, version: 2 });
    await all.start('b', { rule: '* * * * * *', version: 1 });
    await all.until(25);
    expect(all.slots).toEqual(['00:00:10', '00:00:20']);
  });
});

describe('client.cron with corrupted state', () => {
  it.each(['spec', 'last'])('keeps running after its key "%s" is overwritten and deleted', async (key) => {
    const { client } = await all.start('a', every10s);
    await all.until(15);
    await client.kv.put(`cron/job/${key}`, 'hello');
    await all.until(25);
    await client.kv.delete(`cron/job/${key}`);
    await all.until(35);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:30']);
  });
});

describe('the run history of a cron schedule', () => {
  it('never prunes a run that is still in progress', async () => {
    const instances = await startThree({ keep: 2 }, () => never);
    await all.until(25);
    const history = await runner(instances).client.schedules.history('job');
    expect(history.filter(({ state }) => state === 'overlapped').length).toBeGreaterThan(2);
    expect(history.map(({ scheduledAt, state }) => `${timeOf(scheduledAt)} ${state}`)).toContain(
      `${all.starts[0]?.slot} running`,
    );
  });

  it('retains only as many recent runs as the `keep` option specifies', async () => {
    const { client } = await all.start('a', { keep: 3 });
    await all.until(10.5);
    const runs = await client.schedules.history('job');
    expect(runs).toHaveLength(3);
    expect(runs.every(({ state, lateMs = -1 }) => state === 'succeeded' && lateMs >= 0 && lateMs < 50)).toBe(true);
  });
});

describe('closing a cron schedule', () => {
  it('waits for the running job, and records its result', async () => {
    let seen: CronRun | undefined;
    const { schedule, client } = await all.start('a', { ...every10s, retries: 1 }, async (run) => {
      seen = run;
      await all.sleep(3_000);
    });
    await all.until(11);
    await all.cluster.advanceUntil(schedule.close());
    expect(seen?.state).toBe('released');
    expect(await client.schedules.list()).toMatchObject([
      { name: 'job', rule: every10s.rule, timezone: 'UTC', failures: 0, lastRun: { state: 'succeeded' } },
    ]);
    await all.until(45);
    expect(all.starts).toHaveLength(1);
  });

  it('does not deadlock when the job itself calls schedule.close()', async () => {
    const instance = await all.start('a', every10s, () => instance.schedule.close());
    await all.until(25);
    expect(await instance.client.schedules.list()).toMatchObject([{ lastRun: { state: 'succeeded' } }]);
    expect(all.starts).toHaveLength(1);
  });

  it('does not deadlock when the job itself calls client.close()', async () => {
    let tookMs = Infinity;
    const instance = await all.start('a', every10s, async () => {
      const since = all.cluster.now;
      await instance.client.close();
      tookMs = all.cluster.now - since;
    });
    await all.until(25);
    expect(tookMs).toBeLessThan(1_000);
    const { client } = await all.start('b', every10s);
    expect((await client.schedules.history('job')).at(-1)).toMatchObject({ state: 'succeeded', by: 'a' });
  });
});

describe('closing a cron instance', () => {
  it.each([0, 1, 2, 3, 4, 5, 7, 9])('%i ms after a tick neither loses nor repeats the run', async (laterMs) => {
    const instances = await startThree(every10s);
    await all.until(20 + laterMs / 1_000);
    await all.cluster.advanceUntil(runner(instances).client.close());
    await all.until(25);
    expect(all.slots).toEqual(['00:00:10', '00:00:20']);
  });
});

describe('client.cron validation', () => {
  const refusal = async (name: unknown, options: object, job: unknown = () => undefined): Promise<string> => {
    const client = await all.cluster.connect('client');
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
    ['x', { startWithin: 5_000 }, 'startWithin, in milliseconds, must be a whole number from 10000, not 5000'],
    ['x', { missed: { all: 51 } }, 'missed.all must be a whole number from 1 to 50, not 51'],
    ['x', { missed: 'all' }, 'not "all"'],
    ['x', { overlap: 'maybe' }, 'not "maybe"'],
    ['x', { retries: -1 }, 'retries must be a whole number from 0 to 100, not -1'],
    ['x', { keep: 0 }, 'keep'],
  ])('rejects an invalid schedule name or option: name %j, options %j', async (name, options, text) => {
    const refused = await refusal(name, { rule: '* * * * *', timezone: 'UTC', ...options });
    expect(refused).toContain('INVALID_ARGUMENT');
    expect(refused).toContain(text);
  });

  it('rejects a second schedule with the same name until the first is closed', async () => {
    const { client, schedule } = await all.start('a');
    const again = () => client.cron('job', { rule: '* * * * *', timezone: 'UTC' }, () => undefined);
    await expect(again()).rejects.toThrow('runs the schedule "job" already');
    await all.cluster.advanceUntil(schedule.close());
    await again();
  });

  it('rejects with UNSUPPORTED on etcd', async () => {
    const client = await connectCustom(all.cluster, 'etcd', { wrapTransport: asEtcd });
    const started = client.cron('x', { rule: '* * * * *', timezone: 'UTC' }, () => undefined);
    await expect(started).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  });
});

describe('a cron instance with a skewed clock', () => {
  it('starts no run early, and logs a warning, when it is a day ahead', async () => {
    await all.start('a', every10s, undefined, { aheadMs: () => 86_400_000 });
    await all.start('b', every10s);
    await all.until(35);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:30']);
    expect(all.warnings).toEqual([expect.stringContaining('a: the clock of this machine is 86400 s ahead of')]);
  });

  it('does not delay any run when it is a day behind', async () => {
    await all.start('a', every10s, undefined, { aheadMs: () => -86_400_000 });
    await all.start('b', every10s);
    await all.until(35);
    expect(all.slots).toEqual(['00:00:10', '00:00:20', '00:00:30']);
  });
});
