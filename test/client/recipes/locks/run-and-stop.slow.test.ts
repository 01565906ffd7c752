/** Tests `run` and `tryRun` of all locks, the stop signals, `client.state` and the replacement of a schedule. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { Client, CronRun, LockCallback, TryRunResult } from '../../../../client/index.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { aborted, startCluster } from '../../fixture.ts';

let cluster: TestCluster;
let a: Client;
let b: Client;
beforeEach(async () => {
  cluster = await startCluster({ members: 3 });
  [a, b] = [await cluster.connect('a'), await cluster.connect('b')];
});

const sleep = (ms: number) => cluster.processOf(a).sleep(ms);

interface Runnable {
  run<Result>(body: LockCallback<Result>): Promise<Result>;
  tryRun<Result>(body: LockCallback<Result>): Promise<TryRunResult<Result>>;
}
const locks: Record<string, (client: Client) => Runnable> = {
  mutex: (client) => client.mutex('x'),
  multiLock: (client) => client.multiLock(['x', 'y']),
  semaphore: (client) => client.semaphore('x', { permits: 1 }),
};

describe.each(Object.entries(locks))('a lock created with client.%s', (_, lockOf) => {
  it('is held during run(), so that tryRun() fails even on the same object, and is then released', async () => {
    const own = lockOf(a);
    const running = own.run(() => sleep(1_000).then(() => 'done'));
    await cluster.advance(500);
    expect(await lockOf(b).tryRun(() => 1)).toEqual({ acquired: false });
    expect(await own.tryRun(() => 1)).toEqual({ acquired: false });
    expect(await cluster.advanceUntil(running)).toBe('done');
    await expect(own.tryRun(() => Promise.reject(new Error('failed')))).rejects.toThrow('failed');
    expect(await lockOf(b).tryRun(() => null)).toEqual({ acquired: true, result: null });
  });

  it('rejects with GRANT_LOST if it was lost during the callback', async () => {
    const running = lockOf(a).tryRun(({ signal }) => {
      cluster.isolate(a);
      return aborted(signal);
    });
    await expect(cluster.advanceUntil(running)).rejects.toMatchObject({ code: 'GRANT_LOST' });
  });

  it('stays held while the client closes, until the callback ends', async () => {
    const running = lockOf(a).run((grant) => sleep(2_000).then(() => grant.state));
    await cluster.advance(500);
    expect(await cluster.advanceUntil(Promise.all([running, a.close()]))).toEqual(['held', undefined]);
  });
});

it('a read-write lock shares reads, and rejects an upgrade instead of deadlocking', async () => {
  const lock = a.rwLock('x');
  await lock.read();
  expect((await b.rwLock('x').read()).state).toBe('held');
  await expect(lock.write()).rejects.toMatchObject({ code: 'GRANT_OWNED' });
});

it('the event timeline of a test cluster names a lock holder by its metadata, or else by its client name', async () => {
  await a.mutex('x').acquire();
  await b.mutex('y').acquire({ metadata: 'import 7' });
  await (await cluster.connect('n'.repeat(5_000))).mutex('z').acquire();
  expect(cluster.timeline.join('\n')).toMatch(/ a acquires mutex\/x.*\n.* import 7 acquires mutex\/y.*\n.* nnnn/);
});

it('aborting election.lead aborts term.stopSignal, but keeps leadership until the callback returns', async () => {
  const shutdown = new AbortController();
  const leading = a.election('e').lead(
    async (term) => {
      await aborted(term.stopSignal);
      await sleep(1_000);
      return [term.stopSignal.reason, term.signal.aborted, term.state];
    },
    { signal: shutdown.signal },
  );
  await cluster.advance(500);
  shutdown.abort('SIGTERM');
  expect(await cluster.advanceUntil(leading)).toEqual(['SIGTERM', false, 'held']);
});

it("an election leader's term.stopSignal is aborted when it loses the leadership", async () => {
  const reason = new Promise((resolve) => {
    void a.election('e').lead((term) => aborted(term.stopSignal).then(() => resolve(term.stopSignal.reason)));
  });
  await cluster.advance(500);
  cluster.isolate(a);
  expect(await cluster.advanceUntil(reason)).toMatchObject({ code: 'GRANT_LOST' });
});

describe('a cron schedule', () => {
  const every10s = { rule: '*/10 * * * * *', timezone: 'UTC' };
  const states = async () => (await b.schedules.history('job')).map(({ state }) => state).toReversed();

  it.each(['schedule', 'client'])('aborts the stopSignal of a running job when the %s closes', async (what) => {
    const seen: unknown[] = [];
    const schedule = await a.cron('job', every10s, async (run: CronRun) => {
      await aborted(run.stopSignal);
      seen.push(run.stopSignal.reason.code, run.signal.aborted, run.state);
    });
    await cluster.advance(12_000);
    await (what === 'schedule' ? schedule : a).close();
    expect(seen).toEqual(['CLOSED', false, 'held']);
    expect(await states()).toEqual(['failed']);
  });

  it('replaces a schedule of the same name if `replace` is set, and lets the old job finish', async () => {
    const runs: string[] = [];
    await a.cron('job', every10s, () => sleep(3_000).then(() => runs.push('old')));
    await cluster.advance(11_000);
    await expect(a.cron('job', every10s, () => undefined)).rejects.toThrow('runs the schedule "job" already');
    await expect(a.cron('job', { ...every10s, rule: 'x', replace: true }, () => undefined)).rejects.toThrow('rule');
    await a.cron('job', { ...every10s, replace: true }, () => sleep(3_000).then(() => runs.push('new')));
    await cluster.advance(10_000);
    await a.cron('job', { ...every10s, replace: true }, () => undefined);
    await cluster.advanceUntil(a.close());
    expect(runs).toEqual(['old', 'new']);
    expect(await states()).toEqual(['succeeded', 'succeeded']);
  });

  it.each([
    { newerRun: 'has ended', jobMs: 1 },
    { newerRun: 'is running', jobMs: 1_900 },
  ])('records a run as missed if its start is delayed until the run of the next tick $newerRun', async ({ jobMs }) => {
    const every2s = { ...every10s, rule: '*/2 * * * * *' };
    await a.cron('job', every2s, () => undefined);
    await cluster.advance(3_000);
    await b.cron('job', every2s, () => cluster.processOf(b).sleep(jobMs));
    // The next reply to `a` confirms its claim of the run at 4 s. `a` gets it only after `b` has started the run at 6 s.
    cluster.dropNextReply(a, { isolateFor: 3_000 });
    await cluster.advance(9_500);
    expect((await states()).slice(0, 3)).toEqual(['succeeded', 'missed', 'succeeded']);
  });
});

it('client.state reports connected, leaderless, reconnecting and closed as each occurs', async () => {
  expect(a.state).toBe('connected');
  const { leader } = cluster;
  for (const member of cluster.members) if (member !== leader) await member.crash();
  await cluster.advance(2_900);
  expect(a.state).toBe('leaderless');
  await leader.crash();
  expect(a.state).toBe('reconnecting');
  await cluster.recover();
  expect(a.state).toBe('connected');
  const closed = a.close();
  expect(a.state).toBe('closed');
  await closed;
});
