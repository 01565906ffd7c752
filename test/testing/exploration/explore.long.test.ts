import assert from 'node:assert/strict';
import { pbkdf2, randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { runInThisContext } from 'node:vm';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../client/index.ts';
import { type ExploreOptions, explore, type Fault, ScenarioError, type TestCluster } from '../../../testing/index.ts';

const failureOf = (...args: Parameters<typeof explore>): Promise<ScenarioError> =>
  explore(...args).then(
    () => expect.fail('no seed failed'),
    (error: ScenarioError) => error,
  );

/** Runs `scenario` with exactly these faults, and returns the timeline without times and Raft leaders. */
async function replayed(replay: readonly Fault[], scenario: (cluster: TestCluster) => Promise<unknown>) {
  let lines: string[] = [];
  const report = await explore({ seeds: 1, replay, virtualGlobals: true }, async (cluster) => {
    await scenario(cluster);
    lines = cluster.timeline.filter((line) => !line.includes('Raft')).map((line) => line.slice(12));
  });
  return { report, lines };
}

describe('explore', () => {
  const workers = async (cluster: TestCluster) => {
    for (const name of ['a', 'b'])
      cluster.spawn(name, async (client, { sleep, random }) => {
        for (;;)
          await client
            .mutex('m')
            .run(() => sleep(random() * 2_000))
            .catch(() => undefined);
      });
    await cluster.advance(60_000);
  };
  const timelineOf = async (options: ExploreOptions) => {
    const lines: string[] = [];
    await explore(options, (cluster) => workers(cluster).then(() => lines.push(...cluster.timeline)));
    return lines.join('\n');
  };

  it('produces the same run for the same seed, and injects every kind of fault', async () => {
    const timeline = await timelineOf({ seeds: 6 });
    expect(await timelineOf({ seeds: [1, 2, 3, 4, 5, 6] })).toBe(timeline);
    for (const fault of [
      '[ab] is paused',
      ' [ab] is cut off',
      'reply to',
      'is killed',
      'crashes',
      'm. is paused',
      'm..* cut off',
    ])
      expect(timeline).toMatch(new RegExp(fault));
  });

  it('injects only the listed kinds of faults', async () => {
    const timeline = await timelineOf({ seeds: 1, faults: ['killClient'] });
    expect(timeline).toContain('is killed');
    expect(timeline).not.toMatch(/paused|cut off|crashes|reply/);
  });

  it('reports the seed and a short timeline when a scenario fails', async () => {
    const cause = new Error('two\nlines');
    const error = await explore({ seeds: [5] }, async (cluster) => {
      await workers(cluster);
      cluster.note('\x1b[2Jthe\nend');
      throw cause;
    }).catch((reason) => reason);
    expect(error).toBeInstanceOf(ScenarioError);
    expect(error).toMatchObject({ seed: 5, cause, message: expect.stringContaining('{ seeds: [5] }') });
    expect(error.message).toContain(' s   [2Jthe end\n');
    expect(error.message.split('\n').length).toBeLessThan(50);
    expect(error.timeline.length).toBeGreaterThan(50);
  });

  it('counts no handover if the same client gets a lock again', async () => {
    const { report } = await replayed([], async (cluster) => {
      const mutex = (await cluster.connect('a')).mutex('m');
      for (const _ of [1, 2]) await mutex.run(() => undefined);
    });
    expect(report.lockHandovers).toBe(0);
  });

  it('fails a scenario that never ends', async () => {
    const never = explore({ seeds: 1, timeLimit: 5_000 }, () => new Promise(() => undefined));
    await expect(never).rejects.toMatchObject({ cause: { code: 'TIME_LIMIT' } });
  });
});

describe('a fault at an event', () => {
  const fault = (kind: Fault['kind'], event: 'request' | 'reply' | 'grant', count: number): Fault => ({
    kind,
    targets: ['a'],
    duration: 20_000,
    at: { client: 'a', event, count },
  });
  /** Writes two keys, and notes which exist after a second. */
  const twoPuts = async (cluster: TestCluster) => {
    const checker = await cluster.connect('checker');
    cluster.spawn('a', async (client) => {
      for (const key of ['x', 'y']) await client.kv.put(key, '').then(() => cluster.note(`${key} is acknowledged`));
    });
    await cluster.advance(1_000);
    for (const key of ['x', 'y']) if (await checker.kv.get(key)) cluster.note(`${key} exists`);
  };

  it.each([
    ['killClient', 'a is killed'],
    ['pauseClient', 'a is paused'],
  ] as const)('keeps a request from being sent: %s', async (kind, line) => {
    const { lines } = await replayed([fault(kind, 'request', 2)], twoPuts);
    expect(lines).toEqual(['x is acknowledged', 'a is about to send a put', line, 'x exists']);
  });

  it.each([
    ['killClient', ['a is killed']],
    ['dropReply', ['a reply to a is lost', 'a is cut off']],
  ] as const)('comes between the commit and the reply: %s', async (kind, effects) => {
    const { lines } = await replayed([fault(kind, 'reply', 1)], twoPuts);
    expect(lines).toEqual(['the cluster has executed a put of a', ...effects, 'x exists']);
  });

  it('comes after the callback of a lock has started, also for a client that waited', async () => {
    const { lines, report } = await replayed([fault('pauseClient', 'grant', 1)], async (cluster) => {
      const b = await cluster.connect('b');
      const lock = await b.mutex('m').acquire();
      cluster.spawn('a', (client) =>
        client.mutex('m').run(async () => {
          cluster.note('a begins');
          await new Promise((resolve) => setTimeout(resolve, 1));
          cluster.note('a ends');
        }),
      );
      await cluster.advance(1_000);
      await lock.release();
      await b.mutex('m').acquire();
    });
    expect(lines.filter((line) => !line.includes('waits for')).slice(3, 7)).toEqual([
      'a begins',
      'a starts to use mutex/m',
      'a is paused',
      'a loses mutex/m',
    ]);
    expect(report).toMatchObject({ lockHandovers: 2, locksLost: 1, faults: { pauseClient: 1, killClient: 0 } });
  });

  it.each([
    ['request', 5, 'a is about to send a transaction'],
    ['request', 7, 'a is about to send a put'],
    ['reply', 5, 'the cluster has executed a transaction of a'],
    ['reply', 7, 'the cluster has executed a put of a'],
  ] as const)(
    'keeps the numbers of the events of once, to which recorded replays refer: %s %i',
    async (event, count, line) => {
      const { lines } = await replayed([fault('killClient', event, count)], (cluster) => {
        cluster.spawn('a', (client) => client.once('k', () => 1).then(() => client.kv.put('x', '')));
        return cluster.advance(1_000);
      });
      expect(lines).toContain(line);
    },
  );

  it('comes before the reply to a read', async () => {
    const { lines } = await replayed([fault('killClient', 'reply', 1)], (cluster) => {
      cluster.spawn('a', (client) => client.kv.get('x'));
      return cluster.advance(1_000);
    });
    expect(lines).toEqual(['the cluster has executed a read of a', 'a is killed']);
  });

  it('does not kill a client that cannot restart, or pause a client twice', async () => {
    const faults = (['killClient', 'pauseClient', 'pauseClient'] as const).map((kind) => fault(kind, 'request', 1));
    const { report } = await replayed(faults, async (cluster) =>
      (await cluster.connect('a')).kv.put('x', '', { timeout: Infinity }),
    );
    expect(report.faults).toMatchObject({ killClient: 0, pauseClient: 1 });
  });

  it('finds a blind retry in a scenario without instances that takes under a second', async () => {
    const error = await failureOf({ seeds: 20 }, async (cluster) => {
      const client = await cluster.connect('app');
      for (let paid = 0; paid < 10; paid += 1) while (!(await client.kv.add('paid', 1).catch(() => false)));
      await cluster.recover();
      assert.equal((await client.kv.get('paid'))?.text(), '10');
    });
    expect(error.faults).toHaveLength(1);
  });

  it('does not fail a setup that handles no errors, and still hits the instances', async () => {
    let runs = 0;
    const report = await explore({ seeds: 12, faults: ['dropReply'] }, async (cluster) => {
      runs += 1;
      const setup = await cluster.connect('setup');
      for (const key of 'abc') await setup.kv.put(key, '');
      await new Promise<void>((resolve) => {
        cluster.spawn('a', async (client) => {
          for (const key of 'abcdef') await client.kv.put(key, '').catch(() => undefined);
          resolve();
        });
      });
    });
    expect(runs).toBeGreaterThan(12);
    expect(report).toMatchObject({ seeds: 12, warnings: [] });
  });

  it('outlasts a long TTL', async () => {
    const report = await explore(
      { seeds: 6, members: 1, faults: ['pauseClient'], virtualGlobals: true },
      (cluster) =>
        new Promise((done) =>
          cluster.spawn('a', async (client, { sleep }) => {
            await client
              .mutex('m')
              .run(() => sleep(1), { ttl: 60_000 })
              .catch(() => undefined);
            done(undefined);
          }),
        ),
    );
    expect(report.locksLost).toBeGreaterThan(0);
  });

  it('fails a seed if a function in process.run does not handle a timeout', async () => {
    const error = await failureOf({ seeds: 12, faults: ['dropReply'] }, async (cluster) => {
      const client = await cluster.connect('a');
      await cluster.processOf(client).run(() => client.kv.put('x', ''));
    });
    expect(error.cause).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
  });

  it('does not start during tracked I/O, in which it could not end', async () => {
    const { report } = await replayed([fault('pauseClient', 'request', 1)], async (cluster) => {
      const client = await cluster.connect('a');
      await cluster.track(client.kv.put('x', ''));
    });
    expect(report.faults.pauseClient).toBe(0);
  });
});

describe('the warnings of explore', () => {
  const onePut = async (cluster: TestCluster) => (await cluster.connect('a')).kv.put('x', '');

  it('report untested seeds, also as a process warning', async () => {
    const emitted: string[] = [];
    const listener = ({ message }: Error) => emitted.push(message);
    process.on('warning', listener);
    onTestFinished(() => void process.off('warning', listener));
    const report = await explore({ seeds: 3, eventFaults: false, faults: ['crashMember'] }, async (cluster) => {
      if (cluster.seed < 3) return onePut(cluster);
      await cluster.advance(20_000);
      return (await cluster.connect('a', { timeout: 300_000 })).kv.put('x', '');
    });
    expect(report).toMatchObject({
      untestedSeeds: 2,
      warnings: [expect.stringContaining('2 of 3 seeds tested nothing')],
    });
    await expect.poll(() => emitted).toContain(`explore: ${report.warnings[0]}`);
  });

  it('become a failure if no seed has a fault', async () => {
    await expect(explore({ seeds: 3, eventFaults: false }, onePut)).rejects.toMatchObject({
      code: 'UNTESTED',
      message: expect.stringContaining('3 of 3 seeds tested nothing'),
    });
  });

  it('become a failure if the faults of all seeds came after the work', async () => {
    const exploring = explore({ seeds: 2, eventFaults: false, faults: ['pauseClient'] }, async (cluster) => {
      await onePut(cluster);
      await cluster.advance(20_000);
      await cluster.recover();
      expect(cluster.timeline.join()).toContain('is paused');
      await (await cluster.connect('checker')).kv.get('x');
    });
    await expect(exploring).rejects.toMatchObject({ code: 'UNTESTED' });
  });

  it.each([
    ['node:assert', new assert.AssertionError({ message: 'wrong' })],
    ['Jest', Object.assign(new Error('wrong'), { matcherResult: {} })],
  ])('become a failure if the SDK catches an assertion of %s', async (_, error) => {
    const { cause } = await failureOf({ seeds: 1, faults: [], virtualGlobals: true }, (cluster) => {
      cluster.spawn('a', (client) =>
        client.cron('c', { rule: '* * * * * *', timezone: 'UTC' }, () => Promise.reject(error)),
      );
      return cluster.advance(2_000);
    });
    expect(cause).toBe(error);
  });

  it('report that no lock was ever lost', async () => {
    const { warnings } = await explore({ seeds: 80, members: 1, faults: ['pauseClient'] }, async (cluster) => {
      cluster.spawn('a', (client) => client.mutex('m').acquire());
      await cluster.advance(100);
    });
    expect(warnings).toContainEqual(expect.stringMatching(/no lock was lost in \d+ seeds/));
  });

  it('are absent if the test asks for no faults', async () => {
    expect((await explore({ seeds: 1, faults: [] }, onePut)).warnings).toEqual([]);
  });

  it('report a scenario without instances that does not handle a timeout', async () => {
    await expect(explore({ seeds: 12, faults: ['dropReply'] }, onePut)).rejects.toThrow(
      /tested nothing.*Warning: .*did not handle DEADLINE_EXCEEDED/s,
    );
  });

  it('report every replayed fault that no longer hits', async () => {
    const pause = (name: string) => ({ kind: 'pauseClient', targets: [name], duration: 1, at: 0 }) as const;
    const { report } = await replayed(['gone', 'too'].map(pause), onePut);
    expect(report.warnings).toEqual([expect.stringMatching(/had no effect: \{ kind: 'pauseClient'.*'gone'.*'too'/)]);
  });

  it('name the instance and the line that set a real timer, also in a failure', async () => {
    const sleepy = (cluster: TestCluster) =>
      new Promise((resolve) => cluster.spawn('a', () => void setTimeout(resolve, 5_000)));
    const text = /"a" waited on a real timer at .*explore\.long\.test\.ts.*virtualGlobals/;
    const { warnings } = await explore({ seeds: 1, faults: [] }, (cluster) =>
      Promise.race([sleepy(cluster), cluster.advance(1_000)]),
    );
    expect(warnings).toEqual([expect.stringMatching(text)]);
    expect((await failureOf({ seeds: 1, faults: [], timeLimit: 1_000 }, sleepy)).message).toMatch(text);
  });

  it.each([
    ['waited on real I/O at', () => readFile(import.meta.filename)],
    ['waited on real I/O at', () => promisify(pbkdf2)('a', 'b', 1, 8, 'sha256')],
    [
      'a TypeError was thrown in a job of "a", where the SDK catches it: wrong',
      (client: Client) =>
        client.cron('c', { rule: '* * * * * *', timezone: 'UTC' }, () => Promise.reject(new TypeError('wrong'))),
    ],
  ])('report: %s', async (text, main) => {
    const { warnings } = await explore({ seeds: 1, faults: [], virtualGlobals: true }, (cluster) => {
      cluster.spawn('a', main);
      return cluster.advance(2_000);
    });
    expect(warnings).toEqual([expect.stringContaining(text)]);
  });

  it.each([
    ['the application', '() => void setTimeout(() => {}, 1)', 'explore.long.test.ts'],
    [
      'a library if it is the only caller',
      '() => void Promise.resolve().then(() => setTimeout(() => {}, 1))',
      'library.js',
    ],
  ])('name the line of %s for a timer of a library', async (_, code, file) => {
    const library = runInThisContext(code, '/app/node_modules/library.js');
    const { warnings } = await explore({ seeds: 1, faults: [] }, (cluster) => {
      cluster.spawn('a', () => library());
      return cluster.advance(1_000);
    });
    expect(warnings).toEqual([expect.stringContaining(file)]);
  });

  it('report a queue at module level that an ended instance blocks', async () => {
    let queue: Promise<unknown> = Promise.resolve();
    const { warnings } = await explore({ seeds: 2, faults: [], virtualGlobals: true }, (cluster) => {
      cluster.spawn('a', async (client, { sleep }) => {
        for (;;) await (queue = queue.then(() => sleep(300)).then(() => client.kv.put('x', '')));
      });
      return cluster.advance(1_000);
    });
    expect(warnings).toEqual([expect.stringContaining('seed 1 ran differently')]);
  });

  it('ignore synchronous calls, and real timers of tracked I/O', async () => {
    const { warnings } = await explore({ seeds: 1, faults: [] }, async (cluster) => {
      cluster.spawn('b', () => randomBytes(8));
      await cluster.advance(1_000);
      cluster.spawn('a', (_, { track }) => track(new Promise((resolve) => setTimeout(resolve, 1))));
      await cluster.advance(1_000);
    });
    expect(warnings).toEqual([]);
  });
});

describe('shrinking', () => {
  /** Fails if the instance was killed and a member crashed, and in another place if only a member crashed. */
  const needsTwo = async (cluster: TestCluster) => {
    cluster.spawn('a', () => undefined);
    await cluster.advance(90_000);
    const has = (text: string) => cluster.timeline.some((line) => line.includes(text));
    assert(!(has('is killed') && has('crashes')), 'both');
    assert(!has('crashes'), 'another failure');
  };
  const options = { seeds: [1], members: 1, faults: ['killClient', 'crashMember', 'isolateClient'] } as const;

  it('keeps the faults that the same failure needs, and prints options that repeat the run', async () => {
    const error = await failureOf(options, needsTwo);
    expect(error.faults.map(({ kind }) => kind).toSorted()).toEqual(['crashMember', 'killClient']);
    expect(error.message).toMatch(/both\n[^]*Shrunk from \d\d faults to 2/);
    const printed = runInThisContext(`({${error.message.slice(error.message.indexOf('  seeds: ['))}})`);
    expect((await failureOf({ ...options, ...printed }, needsTwo)).timeline).toEqual(error.timeline);
  });

  it('distinguishes two callers of a built-in function that throws', async () => {
    const error = await failureOf(options, async (cluster) => {
      await cluster.advance(90_000);
      if (cluster.timeline.join().includes('crashes')) JSON.parse('after a crash');
      JSON.parse('another failure');
    });
    expect(error.faults).toMatchObject([{ kind: 'crashMember' }]);
  });

  it('moves a fault to an early event if it causes the failure alone there', async () => {
    const error = await failureOf({ ...options, faults: ['killClient'], eventFaults: false }, async (cluster) => {
      let [starts, writes] = [0, 0];
      cluster.spawn('a', async (client) => {
        assert(++starts < 3 && starts === writes + 1);
        await client.kv.put('x', '');
        writes += 1;
      });
      await cluster.advance(90_000);
    });
    expect(error.faults).toMatchObject([{ kind: 'killClient', at: { event: 'request', count: 1 } }]);
  });

  it('does not run the scenario again with shrink: false', async () => {
    let runs = 0;
    const error = await failureOf({ ...options, shrink: false }, (cluster) => ((runs += 1), needsTwo(cluster)));
    expect([runs, error.faults.length > 2]).toEqual([1, true]);
  });

  it('reports a failure that needs no fault', async () => {
    const error = await failureOf(options, (cluster) => cluster.advance(20_000).then(() => assert.fail()));
    expect(error).toMatchObject({ faults: [], message: expect.stringContaining('fails without any fault') });
  });

  it('reports a failure that does not repeat', async () => {
    let runs = 0;
    const error = await failureOf(options, (cluster) => cluster.advance(20_000).then(() => assert(runs++ > 0)));
    expect(error.message).toContain('did not occur again');
  });
});

const pause = { kind: 'pauseClient', targets: ['a'], duration: 1, at: 0 };
it.each([
  ['seeds must be a whole number from 1', { seeds: 0 }],
  ['faults must be a list of', { faults: ['fire'] }],
  ['virtualGlobals must be true or false, not "yes"', { virtualGlobals: 'yes' }],
  ['shrink must be true or false, not 3', { shrink: 3 }],
  ['replay must be a list', { replay: pause }],
  ['not "fire"', { replay: [{ ...pause, kind: 'fire' }] }],
  ['pauseClient must have one target', { replay: [{ ...pause, targets: ['a', 'b'] }] }],
  ["a fault's duration must be from 0", { replay: [{ ...pause, duration: -1 }] }],
  ["a fault's time must be from 0", { replay: [{ ...pause, at: 'now' }] }],
  ['stepFaults must be true or false', { stepFaults: 1 }],
  ["a fault's step must be a whole number from 1", { replay: [{ ...pause, step: 0 }] }],
  ['must have at: 0, not 5', { replay: [{ ...pause, at: 5, step: 1 }] }],
  ['a fault at a step must be one of', { replay: [{ ...pause, kind: 'isolateClient', step: 1 }] }],
  ['deploy must be stopFirst or startFirst', { replay: [{ ...pause, deploy: 'stopFirst' }] }],
  ['not "commit"', { replay: [{ ...pause, at: { client: 'a', event: 'commit', count: 1 } }] }],
])('explore rejects bad input: %s', async (message, options) => {
  const expected = { code: 'INVALID_ARGUMENT', message: expect.stringContaining(message) };
  await expect(explore({ seeds: 1, ...options } as never, () => undefined)).rejects.toMatchObject(expected);
});
