/** Tests the test cluster as an application's tests use it. */
import { createServer } from 'node:http';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { put } from '../../client/index.ts';
import { type TestCluster, testCluster } from '../../testing/index.ts';

const started: TestCluster[] = [];
async function start(options = {}) {
  const cluster = await testCluster(options);
  started.push(cluster);
  return cluster;
}
afterEach(async () => {
  vi.useRealTimers();
  for (const cluster of started.splice(0)) await cluster.close();
});

const events = (cluster: TestCluster) => cluster.timeline.map((line) => line.replace(/^.*? s {2}/, ''));
const realDelay = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

describe('requests to an in-memory test cluster', () => {
  it('fail on a misspelled option name', async () => {
    const client = await (await start({ members: 1 })).connect('a');
    await expect(client.kv.get('k', { timeOut: 1 } as object)).rejects.toThrow('has no option "timeOut"');
  });

  it.each([1, 3, 7])('complete without the test advancing the virtual clock (%i members)', async (members) => {
    const cluster = await start({ members });
    const client = await cluster.connect('a');
    const watch = client.watch('k', { initial: true })[Symbol.asyncIterator]();
    await watch.next();
    await client.kv.put('k', 'v');
    expect((await watch.next()).value).toMatchObject({ events: [{ kv: { key: 'k' } }] });
    expect(await client.mutex('m').run(() => client.counter('c').add(2))).toMatchObject({ value: 2 });
    expect((await client.admin.members.list()).length).toBe(members);
    await client.close();
    expect(cluster.now).toBeLessThan(500);
  });

  it('deliver a large value and a large watch batch while the clock advances', async () => {
    const cluster = await start({ members: 1 });
    const client = await cluster.connect('a');
    for (let place = 0; place < 6; place += 1) await client.kv.put(`k${place}`, Buffer.alloc(500_000));
    const watch = client.watch({ prefix: 'k' }, { initial: true, prevKv: true })[Symbol.asyncIterator]();
    const [entry] = await Promise.all([client.kv.get('k0'), watch.next(), cluster.advance(60_000)]);
    expect(entry?.value.length).toBe(500_000);
    expect((await watch.next()).value).toHaveProperty('kind', 'synced');
    const [batch] = await Promise.all([watch.next(), client.kv.delete({ prefix: 'k' }), cluster.advance(60_000)]);
    expect(batch.value).toHaveProperty('events.length', 6);
  });

  it('take the same virtual time in every run, even with large values', { tags: 'expensive' }, async () => {
    const run = async () => {
      const cluster = await start();
      const client = await cluster.connect('a');
      for (let place = 0; place < 12; place += 1) await client.kv.put(`k${place}`, Buffer.alloc(500_000));
      let scanned = 0;
      for await (const _ of client.kv.scan({ prefix: 'k' })) scanned += 1;
      const result = [scanned, (await client.kv.list({ prefix: 'k' })).entries.length, cluster.now];
      // An open cluster that is idle during the second run would be reported as stalled.
      await cluster.close();
      return result;
    };
    const first = await run();
    expect(first.slice(0, 2)).toEqual([12, 12]);
    expect(await run()).toEqual(first);
  });

  it('complete when the test framework fakes all timers', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'setImmediate', 'Date', 'performance', 'queueMicrotask'] });
    const cluster = await start({ startsAt: new Date('2030-01-01T02:59:00Z') });
    const client = await cluster.connect('a');
    const runs: Date[] = [];
    await client.cron('report', { rule: '0 3 * * *', timezone: 'UTC' }, (run) => runs.push(run.scheduledAt));
    await cluster.advance(61_000);
    expect(runs).toEqual([new Date('2030-01-01T03:00:00Z')]);
    vi.useRealTimers();
  });
});

describe('a client of an in-memory test cluster', () => {
  it('loses its lock while paused, and detects the loss from its own clock as soon as it resumes', async () => {
    const cluster = await start();
    const [a, b] = [await cluster.connect('a'), await cluster.connect('b')];
    const lock = await a.mutex('m').acquire();
    let hasSlept = false;
    const { sleep } = cluster.processOf(a);
    void sleep(1_000).then(() => (hasSlept = true));
    cluster.pause(a);
    expect((await cluster.advanceUntil(b.mutex('m').acquire())).token).toBeGreaterThan(lock.token);
    expect([hasSlept, lock.signal.aborted]).toEqual([false, false]);
    cluster.resume(a);
    expect(() => lock.assertHeld()).toThrow(expect.objectContaining({ code: 'GRANT_LOST' }));
    await cluster.advance(0);
    expect([hasSlept, lock.signal.aborted]).toEqual([true, true]);
    expect(events(cluster).slice(1)).toEqual([
      'a acquires mutex/m with token 1',
      'a is paused',
      'b waits for mutex/m',
      'a loses mutex/m',
      'b acquires mutex/m with token 2',
      'a resumes',
      expect.stringContaining('lost the lock "mutex/m"'),
    ]);
  });

  it('times out while isolated from the network, and works once the partition is healed', async () => {
    const cluster = await start();
    const a = await cluster.connect('a');
    cluster.isolate(a);
    await expect(cluster.advanceUntil(a.kv.put('k', '1'))).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await expect(cluster.advanceUntil(a.admin.members.list())).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    cluster.heal();
    expect(await cluster.advanceUntil(a.kv.get('k', { timeout: 60_000 }))).toBeNull();
  });

  it('applies a write once although its reply is lost', async () => {
    const cluster = await start();
    const a = await cluster.connect('a');
    await cluster.advance(100);
    cluster.dropNextReply(a);
    expect(await a.counter('c').add(1)).toMatchObject({ value: 1 });
    expect(a.stats()).toMatchObject({ retries: 1, reconnects: 1 });
  });

  it('gets an unknown outcome if it stays isolated after a lost reply', async () => {
    const cluster = await start();
    const [a, b] = [await cluster.connect('a'), await cluster.connect('b')];
    cluster.dropNextReply('a', { isolateFor: 8_000 });
    await expect(cluster.advanceUntil(a.kv.put('k', 'v'))).rejects.toMatchObject({ outcome: 'unknown' });
    expect((await b.kv.get('k'))?.text()).toBe('v');
  });

  it('that is paused inside mutex.run() loses the lock to another client, and run() rejects', async () => {
    const cluster = await start();
    const [a, b] = [await cluster.connect('a'), await cluster.connect('b')];
    const overtaken = a.mutex('m').run(async () => {
      cluster.pause(a);
      await cluster.advanceUntil(b.mutex('m').acquire());
    });
    await expect(overtaken).rejects.toThrow('the lock was lost while the callback ran');
  });

  it.each([1, 2, 3, 4, 5, 6])(
    'can read right after cluster.recover() ends a partition during which it was idle (seed %i)',
    async (seed) => {
      const cluster = await start({ seed });
      const a = await cluster.connect('a');
      cluster.isolate(a);
      await cluster.advance(1_000);
      await cluster.recover();
      expect(await a.kv.get('k')).toBeNull();
    },
  );

  it('that is killed keeps its lock until the lease expires, and its client name can be reused', async () => {
    const cluster = await start();
    const a = await cluster.connect('a');
    await a.mutex('m').acquire();
    await expect(cluster.connect('a')).rejects.toThrow('the name "a" is in use');
    cluster.kill(a);
    await expect(a.kv.get('k')).rejects.toMatchObject({ code: 'CLOSED' });
    const again = await cluster.connect('a');
    await cluster.advance(9_000);
    expect(await again.mutex('m').tryAcquire()).toBeNull();
    await cluster.advance(2_000);
    expect(await again.mutex('m').tryAcquire()).not.toBeNull();
    await a.close();
  });
});

describe('the members of an in-memory test cluster', () => {
  it('elect a new leader after a crash, and keep a held lock', async () => {
    const cluster = await start();
    const a = await cluster.connect('a');
    const lock = await a.mutex('m').acquire();
    const old = cluster.leader;
    await old.crash();
    expect(() => cluster.leader).toThrow(expect.objectContaining({ code: 'NO_LEADER' }));
    await cluster.advance(15_000);
    expect([old.isRunning, cluster.leader === old]).toEqual([false, false]);
    expect((await a.txn().require(lock).then(put('k', 'v')).commit()).ok).toBe(true);
  });

  it('keep acknowledged writes when all of them lose power', async () => {
    const cluster = await start();
    const a = await cluster.connect('a');
    await a.kv.put('k', 'v');
    for (const member of cluster.members) cluster.kill(member);
    await cluster.recover();
    expect((await a.kv.get('k'))?.text()).toBe('v');
  });

  it('transfer the leadership when they stop', async () => {
    const cluster = await start();
    const a = await cluster.connect('a');
    for (const member of cluster.members) {
      await member.stop();
      expect(cluster.leader).not.toBe(member);
      await cluster.advanceUntil(a.counter('c').add(1));
      await member.restart();
      await cluster.advance(1_000);
    }
    expect(await a.counter('c').get()).toBe(3);
  });

  it('on the minority side of a partition accept no write', async () => {
    const cluster = await start();
    const [a, b] = [await cluster.connect('a'), await cluster.connect('b')];
    const heal = cluster.partition([cluster.leader, a]);
    await expect(cluster.advanceUntil(a.kv.put('k', 'a'))).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await cluster.advanceUntil(b.kv.put('k', 'b', { timeout: 60_000 }));
    heal();
    expect((await cluster.advanceUntil(a.kv.get('k', { timeout: 60_000 })))?.text()).toBe('b');
  });

  it('catch up from a snapshot after a long absence', async () => {
    const cluster = await start();
    const a = await cluster.connect('a');
    const [absent, other] = cluster.members.filter((member) => member !== cluster.leader);
    await absent?.crash();
    await cluster.advance(5_000);
    for (let count = 0; count < 600; count += 1) await a.kv.put('k', String(count));
    await cluster.advance(1_000);
    await absent?.restart();
    await other?.crash();
    await cluster.advanceUntil(a.kv.put('k', 'v'));
    expect(events(cluster)).toContain(`${absent?.name} catches up from a snapshot of ${cluster.leader.name}`);
  });
});

describe('a test that uses an in-memory cluster', () => {
  it('fails with an explanation if it awaits a held lock or a sleep without advancing the virtual clock', async () => {
    const cluster = await start({ stallTimeout: 50 });
    const [a, b] = [await cluster.connect('a'), await cluster.connect('b')];
    await a.mutex('m').acquire();
    const waits = [b.mutex('m').acquire(), cluster.processOf(a).sleep(1_000)];
    for (const outcome of await Promise.allSettled(waits))
      expect(outcome).toMatchObject({ reason: { message: expect.stringContaining('only virtual time can deliver') } });
    await expect(cluster.close()).rejects.toMatchObject({ code: 'STALLED' });
  });

  it('fails if the promise passed to advanceUntil() does not settle within the time limit', async () => {
    const cluster = await start();
    const never = new Promise(() => undefined);
    await expect(cluster.advanceUntil(never, { timeLimit: 1_000 })).rejects.toMatchObject({ code: 'TIME_LIMIT' });
  });

  it('receives the error of a spawned process from advance(), or else from close()', async () => {
    const [first, second] = [await start(), await start()];
    const client = await first.connect('b');
    first.spawn('a', () => Promise.reject(new Error('boom')));
    await expect(first.advance(1_000)).rejects.toThrow('boom');
    await client.close();
    const thrown = new Promise((resolve) =>
      second.spawn('a', () => Promise.reject(new Error('boom')).finally(() => resolve(0))),
    );
    await thrown;
    await realDelay(0);
    await expect(second.close()).rejects.toThrow('boom');
  });

  it('gets CLOSED from a closed cluster and its clients', async () => {
    const cluster = await start();
    const a = await cluster.connect('a');
    await cluster.close();
    await expect(cluster.advance(1)).rejects.toMatchObject({ code: 'CLOSED' });
    await expect(a.kv.get('k')).rejects.toMatchObject({ code: 'CLOSED' });
    await a.close();
  });
});

describe('cluster.track (which makes a virtual-time test wait for real I/O)', () => {
  it('suspends advance() and the detection of stalled tests until the I/O has finished', async () => {
    const cluster = await start({ stallTimeout: 20 });
    const before = cluster.now;
    const finishedAt = cluster.track(realDelay(100)).then(() => cluster.now);
    await cluster.advance(5_000);
    expect((await finishedAt) - before).toBeLessThan(100);
  });

  it('lets an HTTP handler call the cluster while the tracked HTTP request is pending', async () => {
    const cluster = await start();
    const a = await cluster.connect('a');
    const server = createServer(
      (_, response) =>
        void a
          .counter('c')
          .add(1)
          .then(({ value }) => response.end(String(value))),
    );
    await cluster.track(new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve)));
    try {
      const { port } = server.address() as { port: number };
      expect(await cluster.track(fetch(`http://127.0.0.1:${port}`).then((response) => response.text()))).toBe('1');
    } finally {
      server.close();
    }
  });
});

it.each<[string, (cluster: TestCluster) => unknown]>([
  ['members must be a whole number from 1 to 7, not 8', () => testCluster({ members: 8 })],
  ['has no option "memebers"', () => testCluster({ memebers: 3 } as never)],
  ['startsAt must be a Date', () => testCluster({ startsAt: new Date(Number.NaN) })],
  ['has no option "transport"', (cluster) => cluster.connect('a', { transport: {} } as never)],
  ['the name "m1" is in use', (cluster) => cluster.connect('m1')],
  ['no client or member is named "x"', (cluster) => cluster.pause('x')],
  ['not NaN', (cluster) => cluster.advance(Number.NaN)],
  ['expected a promise', (cluster) => cluster.track((() => undefined) as never)],
])('quorate/testing rejects bad input: %s', async (message, call) => {
  const cluster = await start({ members: 1 });
  const expected = { code: 'INVALID_ARGUMENT', message: expect.stringContaining(message) };
  await expect((async () => call(cluster))()).rejects.toMatchObject(expected);
});
