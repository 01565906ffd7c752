/** A schedule is reported for its own faults, and not for long runs, deploys or forced releases. */
import { describe, expect, it } from 'vitest';
import type { CronJob, CronOptions } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { aborted, startCluster } from '../../../client/fixture.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { everyTenSeconds } from '../../../console/incidents.ts';
import { hang, startTimedMember } from '../../../console/timed-member.ts';

const MINUTE = 60_000;
const everyMinute = { rule: '* * * * *', timezone: 'UTC' };

async function start() {
  const member = await startTimedMember();
  const { clock, findings, freezable } = member;
  const codes = async (): Promise<string[]> => (await findings()).map(({ code }) => code);
  const sleep = (ms: number) => new Promise<void>((resolve) => clock.setTimer(resolve, ms));
  /** Returns the codes after each of `count` steps. */
  const codesEvery = async (ms: number, count: number): Promise<string[]> => {
    const seen: string[] = [];
    while (seen.length < count) seen.push(await clock.advance(ms).then(async () => (await codes()).join()));
    return seen;
  };
  /** Starts an instance whose job calls `onRun` with a function that kills the instance, and then hangs. */
  const join = async (
    name: string,
    onRun: (kill: () => void) => void,
    options: CronOptions = everyMinute,
  ): Promise<void> => {
    const { app, freeze } = await freezable(name);
    await app.cron('sync', options, () => (onRun(freeze), hang()));
  };
  return { ...member, codes, codesEvery, sleep, join };
}

describe.runIf(requirePeer('quorate'))('run-hung', () => {
  it('omits healthy runs after the first, which outlast more intervals than the history keeps', async () => {
    const { client, clock, codesEvery, sleep } = await start();
    await (await client('app')).cron('sync', { ...everyTenSeconds, keep: 2 }, () => sleep(95_000));
    await clock.advance(90_000);
    expect(new Set(await codesEvery(30_000, 10))).toEqual(new Set(['']));
  });

  it('lasts while the skipped runs pile up', async () => {
    const { client, codesEvery } = await start();
    let runs = 0;
    await (await client('app')).cron('sync', { ...everyTenSeconds, keep: 2 }, () => (runs += 1) > 1 && hang());
    expect(new Set(await codesEvery(MINUTE, 3))).toEqual(new Set(['run-hung']));
  });

  it('begins after an hour for a first run that blocks a later one', async () => {
    const { client, codesEvery } = await start();
    await (await client('app')).cron('sync', { ...everyMinute, rule: '*/5 * * * *' }, hang);
    expect(await codesEvery(59 * MINUTE, 1)).toEqual(['']);
    // The run's lock is also held for long, which is reported only at moments when a later run waits for it.
    expect(await codesEvery(7 * MINUTE, 1)).toEqual([expect.stringMatching(/^(long-hold,)?run-hung$/)]);
  });

  it('begins after three times the expectedDuration for a first run', async () => {
    const { client, codesEvery } = await start();
    await (await client('app')).cron('sync', { ...everyTenSeconds, keep: 2, expectedDuration: MINUTE }, hang);
    expect(await codesEvery(MINUTE, 4)).toEqual(['', '', '', 'run-hung']);
  });

  it('omits a run within its expectedDuration after short successes', async () => {
    const { client, codesEvery, sleep } = await start();
    let runs = 0;
    const options = { ...everyTenSeconds, expectedDuration: 2 * MINUTE };
    await (await client('app')).cron('sync', options, () => (runs += 1) === 2 && sleep(2 * MINUTE));
    expect(new Set(await codesEvery(30_000, 6))).toEqual(new Set(['']));
  });

  it.each([0, Infinity, '60s'])('rejects an expectedDuration of %s', async (expectedDuration) => {
    const app = await (await startCluster()).connect('app');
    const options = { ...everyTenSeconds, expectedDuration: expectedDuration as number };
    await expect(app.cron('sync', options, () => undefined)).rejects.toThrow(/expectedDuration.* must/);
  });
});

describe.runIf(requirePeer('quorate'))('schedule-failing', () => {
  it('begins at the third run that has killed its instance', async () => {
    const { clock, codes, join } = await start();
    const seen: string[][] = [];
    for (const _ of [1, 2, 3]) {
      await join('app', (kill) => kill());
      await clock.advance(seen.length === 0 ? 90_000 : MINUTE);
      seen.push(await codes());
    }
    expect(seen).toEqual([['run-interrupted'], ['run-interrupted'], ['schedule-failing']]);
  });

  it.each([
    { rule: '* * * * *', ms: MINUTE, expected: ['run-interrupted'] },
    { rule: '*/30 * * * *', ms: 30 * MINUTE, expected: ['schedule-failing'] },
  ])('is $expected if three old instances are killed in their runs of $rule', async ({ rule, ms, expected }) => {
    const { clock, codes, join } = await start();
    let runs = 0;
    for (const name of 'abc') await join(name, (kill) => ((runs += 1), kill()), { rule, timezone: 'UTC' });
    for (let step = 0; step < 200 && runs < 3; step += 1) await clock.advance(Math.min(ms / 4, MINUTE / 2));
    await clock.advance(20_000);
    expect([runs, await codes()]).toEqual([3, expected]);
  });

  it('omits a deploy that kills instances which joined after the first lost run was due', async () => {
    const { clock, codes, freezable } = await start();
    const running: (() => void)[] = [];
    for (const name of 'abc') {
      const { app, freeze } = await freezable(name);
      await app.cron('sync', everyMinute, () => (running.push(freeze), hang()));
      await clock.advance(name === 'a' ? MINUTE + 5_000 : 5_000);
    }
    for (const place of [0, 1, 2]) {
      running[place]?.();
      await clock.advance(MINUTE);
    }
    expect([running.length, await codes()]).toEqual([3, ['run-interrupted']]);
  });

  it.each<[string, CronJob]>([
    ['abandon their runs', hang],
    ['make their runs throw', ({ stopSignal }) => aborted(stopSignal).then(() => stopSignal.throwIfAborted())],
  ])('omits stops that %s', async (_, job) => {
    const { client, clock, codes, json } = await start();
    for (const name of 'abc') {
      const app = await client(name);
      await app.cron('sync', everyTenSeconds, job);
      await clock.advance(11_000);
      await Promise.all([app.close({ timeout: 1_000 }), clock.advance(9_000)]);
    }
    const history: { state: string }[] = await json('cron', 'history', 'sync', '--namespace', 'shop/');
    expect(history.filter(({ state }) => state === 'lost' || state === 'failed')).toHaveLength(3);
    expect(await codes()).toEqual(['run-interrupted']);
  });

  it('counts failed runs that outlast more intervals than the history keeps', async () => {
    const { client, clock, codesEvery, sleep } = await start();
    const job: CronJob = () => sleep(65_000).then(() => Promise.reject(new Error('the import has failed')));
    await (await client('app')).cron('sync', { ...everyTenSeconds, keep: 5 }, job);
    await clock.advance(3.5 * MINUTE);
    expect(new Set(await codesEvery(20_000, 4))).toEqual(new Set(['schedule-failing']));
  });

  it('omits forced releases', async () => {
    const { client, clock, codes, ctl } = await start();
    let token = 0;
    const job: CronJob = (run) => ((token = run.token), aborted(run.signal).then(() => run.signal.throwIfAborted()));
    await (await client('app')).cron('sync', everyTenSeconds, job);
    await clock.advance(2_000);
    for (const _ of [1, 2, 3]) {
      await clock.advance(10_000);
      expect(await ctl('locks', 'force', 'shop/cron/sync', '--token', `${token}`)).toMatchObject({ code: 0 });
    }
    await clock.advance(2_000);
    expect(await codes()).toEqual(['run-interrupted']);
  });

  it('counts runs that block their process beyond the TTL', async () => {
    const { clock, codes, freezable, sleep } = await start();
    const { app, freeze, resume } = await freezable('app');
    await app.cron(
      'sync',
      everyMinute,
      () => (
        freeze(),
        sleep(20_000)
          .then(resume)
          .then(() => sleep(1_000))
      ),
    );
    await clock.advance(3.5 * MINUTE);
    expect(await codes()).toEqual(['schedule-failing']);
  });

  it('counts runs that block their process into the outageGrace, and then check their lock', async () => {
    const { clock, codes, freezable, sleep } = await start();
    const { app, freeze, resume } = await freezable('app');
    await app.cron('sync', { ...everyMinute, outageGrace: MINUTE }, async (run) => {
      freeze();
      await sleep(20_000);
      try {
        run.assertHeld();
      } finally {
        clock.setTimer(resume, 0);
      }
    });
    await clock.advance(3.5 * MINUTE);
    expect(await codes()).toEqual(['schedule-failing']);
  });

  it('omits runs that check their lock in an outage', async () => {
    const cluster = await startCluster();
    const app = await cluster.connect('app', { logger: silentLogger });
    const blocked = Promise.withResolvers<void>();
    await app.cron('sync', { ...everyMinute, outageGrace: MINUTE }, (run) =>
      blocked.promise.then(() => run.assertHeld()),
    );
    await cluster.advance(MINUTE + 2_000);
    const heal = cluster.isolate(app);
    await cluster.advance(15_000);
    blocked.resolve();
    await cluster.advance(1_000);
    heal();
    await cluster.advance(20_000);
    expect(await app.schedules.history('sync')).toMatchObject([{ state: 'failed', wasInterrupted: true }]);
  });
});

describe.runIf(requirePeer('quorate'))('schedule-pinned', () => {
  it('is a hint from ten minutes after the last instance of a higher version, until one starts', async () => {
    const { client, clock, codes, codesEvery, findings } = await start();
    const yearly = { rule: '0 0 1 1 *', timezone: 'UTC', version: 2 };
    await (await client('stable')).cron('sync', everyMinute, () => {});
    const app = await client('canary');
    const canary = await app.cron('sync', yearly, () => {});
    await clock.advance(MINUTE);
    await canary.close();
    expect([await codesEvery(9.9 * MINUTE, 1), await codesEvery(2.1 * MINUTE, 1)]).toEqual([[''], ['schedule-pinned']]);
    const what = expect.stringMatching('shop/cron/sync .*stored version is 2, and an instance has version 0');
    expect(await findings()).toMatchObject([{ level: 'hint', what }]);
    await app.cron('sync', yearly, () => {});
    await clock.advance(1_000);
    expect(await codes()).toEqual([]);
  });
});

describe.runIf(requirePeer('quorate'))('run-interrupted', () => {
  const throwsAtStop: CronJob = ({ stopSignal }) => aborted(stopSignal).then(() => stopSignal.throwIfAborted());

  /** Starts an instance, and closes it `ms` later. */
  async function deploy(
    { client, clock }: Awaited<ReturnType<typeof start>>,
    options: CronOptions,
    job: CronJob,
    ms: number,
  ) {
    const app = await client('old');
    await app.cron('sync', options, job);
    await clock.advance(ms);
    await Promise.all([app.close({ timeout: 1_000 }), clock.advance(3_000)]);
  }

  it.each<[string, CronJob]>([
    ['the run was lost', hang],
    ['the schedule is closing', throwsAtStop],
  ])('is a hint until the next success, if %s', async (error, job) => {
    const member = await start();
    const { client, clock, codes, ctl, findings, metrics, screen } = member;
    await deploy(member, everyMinute, job, MINUTE + 2_000);
    const what = expect.stringMatching(`shop/cron/sync has had 1 interrupted run .* on old: .*${error}`);
    expect(await findings()).toMatchObject([{ code: 'run-interrupted', level: 'hint', what }]);
    expect(JSON.stringify(await screen('overview'))).toContain('1 interrupted run');
    expect(await metrics()).toContain('quorate_work_stuck{problem="run-interrupted"} 1\n');
    const { output } = await ctl('cron', 'history', 'shop/cron/sync');
    expect(output).toContain(job === hang ? 'lost' : '(interrupted)');

    let runs = 0;
    await (await client('new')).cron('sync', everyMinute, () => (runs += 1) === 1 && Promise.reject(new Error('down')));
    await clock.advance(MINUTE);
    expect([runs, await codes()]).toEqual([1, ['run-interrupted']]);
    await clock.advance(MINUTE);
    expect([runs, await codes()]).toEqual([2, []]);
  });

  it('omits a run until its last retry is interrupted too', async () => {
    const member = await start();
    const options = { ...everyMinute, retries: 1 };
    await deploy(member, options, throwsAtStop, MINUTE + 2_000);
    expect(await member.codes()).toEqual([]);
    await deploy(member, options, throwsAtStop, 3_000);
    expect(await member.codes()).toEqual(['run-interrupted']);
  });

  it('names a run whose retry a newer run has replaced', async () => {
    const member = await start();
    const options = { ...everyMinute, retries: 1 };
    await deploy(member, options, throwsAtStop, MINUTE + 2_000);
    await member.clock.advance(MINUTE);
    await (await member.client('new')).cron('sync', options, hang);
    expect(await member.codesEvery(2_000, 1)).toEqual(['run-interrupted']);
  });
});

describe.runIf(requirePeer('quorate'))('the history', () => {
  it('has one run more than `keep` at most, if long runs succeed', async () => {
    const { client, clock, sleep } = await start();
    const app = await client('app');
    await app.cron('sync', { ...everyTenSeconds, keep: 10 }, () => sleep(65_000));
    const sizes: number[] = [];
    while (sizes.length < 24) {
      await clock.advance(10_000);
      sizes.push((await app.schedules.history('sync')).filter(({ state }) => state !== 'running').length);
    }
    expect(Math.max(...sizes)).toBeLessThanOrEqual(11);
  });

  it('does not grow if each long run kills its instance', async () => {
    const cluster = await startCluster();
    const reader = await cluster.connect('reader');
    const sizes: number[] = [];
    while (sizes.length < 7) {
      const app = await cluster.connect(`app-${sizes.length}`);
      const started = Promise.withResolvers<void>();
      await app.cron('sync', { ...everyTenSeconds, keep: 5 }, () => (started.resolve(), hang()));
      await cluster.advanceUntil(started.promise);
      await cluster.advance(45_000);
      sizes.push((await reader.schedules.history('sync')).length);
      cluster.kill(app);
    }
    // Three lost runs are kept besides the current run and the runs that it has made skip.
    expect(Math.max(...sizes)).toBeLessThanOrEqual(9);
  });
});
