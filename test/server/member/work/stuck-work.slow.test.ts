/** Stages stuck and healthy work with the SDK, and reads it through `doctor`, the console and the metrics. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import type { Client } from '../../../../client/index.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { everyTenSeconds, failWith, stageDeadWorker, stageStuckWork } from '../../../console/incidents.ts';
import { hang, inBackground, startTimedMember } from '../../../console/timed-member.ts';

const value = z.string();
const fail = failWith('disk `full`');

async function stageIncidents({ client, clock }: Awaited<ReturnType<typeof startTimedMember>>): Promise<void> {
  const [app, other] = [await client('app'), await client('other')];
  await app.cron('daily/report', everyTenSeconds, fail);
  await app.cron('sync', { ...everyTenSeconds, keep: 2, expectedDuration: 1_000 }, hang);
  const mail = app.queue('mail', { value });
  inBackground(mail.process(fail, { attempts: 1 }));
  for (const job of ['a', 'b']) await mail.add(job);
  await app.queue('idle', { value }).add('ready');
  await app.queue('idle', { value }).add('due', { delay: 1_000 });
  await app.queue('idle', { value }).add('later', { delay: 3_600_000 });
  await stageStuckWork(app, other, clock, '100%41');
  await clock.advance(60_000);
}

async function runFeedOnce(app: Client, name: string, prefix: string): Promise<void> {
  const stop = new AbortController();
  const consume = ({ kind }: { kind: string }): void => {
    if (kind === 'synced') stop.abort();
  };
  await app.feed(name, { prefix }).consume(consume, { signal: stop.signal });
}

describe.runIf(requirePeer('quorate'))('stuck work', () => {
  it('becomes findings whose subjects open a screen, and metrics without names', async () => {
    const member = await startTimedMember();
    await stageIncidents(member);
    const findings = await member.findings();
    expect(Object.fromEntries(findings.map(({ code, what }) => [code, what]))).toEqual({
      'waiting-circle': expect.stringContaining('possible deadlock'),
      'schedule-failing': expect.stringMatching(
        /runs of the schedule shop\/cron\/daily\/report failed.* on app: .*disk `full`/,
      ),
      'run-hung': expect.stringMatching(/shop\/cron\/sync has been running for .* on app$/),
      'dead-letters': expect.stringMatching(/shop\/queue\/mail has 2 dead letters.*disk `full`/),
      'no-consumer': expect.stringContaining('shop/queue/idle has no consumer for 2 jobs'),
      'feed-stalled': expect.stringMatching(/shop\/feed\/search .* its consumer app/),
      'partitions-unowned': expect.stringContaining('1 partition of shop/partitions/orders'),
    });
    for (const { headline, subjects = [] } of findings) {
      expect(headline).toMatch(/^[^`]{10,62}$/);
      for (const { kind, name } of subjects) {
        const screen = JSON.stringify(await member.screen(kind, { name }));
        if (kind === 'lock') expect(screen).toContain('Possible deadlock');
      }
    }
    expect(JSON.stringify(await member.screen('feeds'))).toMatch(/"stalled for [^"]+","tone":"warning"/);
    await runFeedOnce(await member.client('late'), 'fresh', 'p/');
    const feeds: { state: string }[] = await member.json('feeds', 'list');
    expect(feeds.map((feed) => [feed.state, 'stalledMs' in feed])).toEqual([
      ['synced', false],
      ['synced', true],
    ]);
    expect([(await member.ctl('doctor')).code, (await member.ctl('doctor', '--strict')).code]).toEqual([0, 1]);
    expect((await member.ctl('status')).output).not.toContain('shop/queue');
    const metrics = await member.metrics();
    expect(metrics.match(/^quorate_work_stuck\{.*\} 1$/gm)).toHaveLength(6);
    expect(metrics).toContain('quorate_work_stuck_items{problem="dead-letters"} 2\n');
    expect(metrics).toContain('quorate_work_jobs{state="delayed"} 2\n');
    expect(metrics).not.toContain('shop');
  });

  it('is shown only to users who may read it', async () => {
    const member = await startTimedMember();
    await stageDeadWorker(await member.client('app'), 'abandoned');
    await stageIncidents(member);
    await member.enableAuth({
      shop: ['read', 'shop/'],
      part: ['read', 'shop/queue/mail/', 'shop/feed/', 'shop/mutex/price'],
      outsider: ['read', 'own/'],
    });
    const [shop, part, outsider] = [
      await member.toolsOf('shop'),
      await member.toolsOf('part'),
      await member.toolsOf('outsider'),
    ];
    expect(await shop.findings()).toHaveLength(8);
    expect(JSON.stringify(await shop.screen('locks', { namespace: 'shop/' }))).toContain('Possible deadlock');
    expect(JSON.stringify(await shop.screen('overview'))).toContain('shop/queue/mail');
    // The feed's state would reveal a change under a prefix that this user may not read.
    expect((await part.findings()).map(({ code }) => code)).toEqual(['dead-letters']);
    expect(await outsider.findings()).toEqual([]);
    expect(JSON.stringify(await outsider.screen('overview'))).not.toContain('shop');
    expect((await outsider.call('view/feed', { name: 'shop/feed/search' })).status).toBe(403);
  });

  it("reveals in the metrics nothing about keys that a feed's writer may not read", async () => {
    const member = await startTimedMember();
    await stageIncidents(member);
    await member.enableAuth({ shop: ['readwrite', 'shop/'] });
    expect(await member.metrics()).toContain('quorate_work_stuck{problem="feed-stalled"} 1');
    const { ctl } = await member.toolsOf('root');
    await ctl('role', 'revoke-permission', 'shop', '--prefix', 'shop/');
    await ctl('role', 'grant-permission', 'shop', 'readwrite', '--prefix', 'shop/feed/');
    await expect.poll(member.metrics).toContain('quorate_work_stuck{problem="feed-stalled"} 0');
  });

  it('is not reported for healthy work', { tags: 'expensive' }, async () => {
    const { client, clock, findings } = await startTimedMember();
    const app = await client('app');
    await app.queue('later', { value }).add('job', { delay: 3_600_000 });
    await app.kv.put('queue/foreign/ready/1', 'not a job');
    await runFeedOnce(app, 'stopped', 'quiet/');
    inBackground(app.feed('idle', { prefix: 'quiet/' }).consume(() => undefined));
    inBackground(app.feed('busy', { prefix: 'busy/' }).consume(() => undefined));
    let runs = 0;
    await app.cron('flaky', everyTenSeconds, () => ((runs += 1) % 3 === 0 ? undefined : fail()));
    const takes = (ms: number) => new Promise<void>((resolve) => clock.setTimer(resolve, ms));
    let slowRuns = 0;
    await app.cron('slow', everyTenSeconds, () => takes((slowRuns += 1) === 1 ? 15_000 : 40_000));
    const stop = new AbortController();
    const options = { count: 4, rebalanceDelay: 60_000 };
    inBackground(app.partitions('orders', options).run(() => undefined));
    inBackground((await client('other')).partitions('orders', options).run(() => undefined, { signal: stop.signal }));
    for (let step = 0; step < 16; step += 1) {
      if (step === 9) stop.abort();
      for (let key = 0; key < 20; key += 1) await app.kv.put(`busy/${key}`, '');
      await clock.advance(11_000);
      expect(await findings(), `step ${step}`).toEqual([]);
    }
  });

  it('is reported for a feed without a consumer once a change has waited, until a consumer catches up', async () => {
    const { client, clock, findings } = await startTimedMember();
    const app = await client('app', '');
    await runFeedOnce(app, 'search', 'p/');
    await clock.advance(60_000);
    for (const expected of [[], [], [{ code: 'feed-stalled', subjects: [{ kind: 'feed', name: 'search' }] }]]) {
      await app.kv.put('p/hot', '');
      await clock.advance(9_000);
      expect(await findings()).toMatchObject(expected);
    }
    inBackground(app.feed('search', { prefix: 'p/' }).consume(() => undefined));
    await clock.advance(1_000);
    expect(await findings()).toEqual([]);
  });

  it('is reported for a backlog only after its consumer has had the time to restart', async () => {
    const { client, clock, findings } = await startTimedMember();
    const app = await client('app');
    const queue = app.queue('mail', { value });
    for (const job of ['a', 'b']) await queue.add(job);
    inBackground(queue.process(hang));
    await clock.advance(60_000);
    await app.close({ timeout: 0 });
    await clock.advance(15_000);
    expect(await findings()).toEqual([]);
    await clock.advance(25_000);
    expect(await findings()).toMatchObject([{ code: 'no-consumer', what: expect.stringContaining('2 jobs') }]);
  });

  it('is reported for a schedule whose instances are gone, once a run has been due for a minute', async () => {
    const { client, clock, findings } = await startTimedMember();
    const app = await client('app');
    await app.cron('report', everyTenSeconds, () => undefined);
    await app.cron('spread', { ...everyTenSeconds, spread: 600_000 }, () => undefined);
    await clock.advance(15_000);
    await app.close();
    await clock.advance(60_000);
    expect(await findings()).toEqual([]);
    await clock.advance(10_000);
    expect(await findings()).toMatchObject([{ code: 'schedule-overdue', subjects: [{ name: 'shop/cron/report' }] }]);
  });

  it('is reported for a partition set whose last worker died, until a worker has run again', async () => {
    const { client, clock, findings, call, metrics } = await startTimedMember();
    const app = await client('app');
    await stageDeadWorker(app, 'orders');
    await clock.advance(20_000);
    expect(await findings()).toEqual([]);
    await clock.advance(20_000);
    const name = 'shop/partitions/orders';
    expect(await findings()).toMatchObject([
      { code: 'partitions-unowned', what: expect.stringMatching(/4 partitions .* worker-9/), subjects: [{ name }] },
    ]);
    expect((await call('view/partition-set', { name })).text).toContain('no workers');
    expect(await metrics()).toContain('quorate_work_stuck_items{problem="partitions-unowned"} 4\n');
    inBackground(app.partitions('orders', { count: 4 }).run(() => undefined));
    await clock.advance(1_000);
    expect(await findings()).toEqual([]);
    await stageDeadWorker(app, 'orders');
    await clock.advance(40_000);
    expect(await findings()).toEqual([]);
    await app.close();
    await clock.advance(40_000);
    expect(await findings()).toEqual([]);
  });

  it('names the client of a hung run that has left the history, for a schedule with a slash', async () => {
    const { client, clock, findings, json } = await startTimedMember();
    const app = await client('app');
    let runs = 0;
    await app.cron('db/sync', everyTenSeconds, () => (runs += 1) > 1 && hang());
    await clock.advance(25_000);
    expect(
      await app.kv.delete(`cron/db%2Fsync/runs/${new Date(clock.wallTime() - 5_000).toISOString()}`),
    ).toMatchObject({ deleted: 1 });
    await clock.advance(45_000);
    expect(await findings()).toMatchObject([{ code: 'run-hung', what: expect.stringMatching(/ on app$/) }]);
    expect(await json('cron', 'ls')).toMatchObject([{ currentRun: { by: 'app' } }]);
  });

  it('includes a hung run of a catch-up, but not the runs that a stopped instance has returned', async () => {
    const { client, clock, findings } = await startTimedMember();
    const app = await client('app');
    const options = { ...everyTenSeconds, missed: { all: 5 }, expectedDuration: 1_000 };
    for (const downMs of [55_000, 0]) {
      const finished = Promise.withResolvers<void>();
      const schedule = await app.cron('sync', options, () => finished.promise);
      await clock.advance(2_000);
      const closing = schedule.close();
      finished.resolve();
      await closing;
      await clock.advance(downMs);
    }
    expect(await findings()).toEqual([]);
    await app.cron('sync', options, hang);
    await clock.advance(90_000);
    expect(await findings()).toMatchObject([{ code: 'run-hung' }]);
  });

  it('is cut to 50 problems of a kind, with a hint', async () => {
    const { client, clock, json, findings } = await startTimedMember();
    const app = await client('app');
    for (let index = 0; index < 51; index += 1) await app.queue(`${'`long'.repeat(20)}${index}`, { value }).add('job');
    await clock.advance(30_000);
    const listed = await findings();
    expect(listed).toHaveLength(50);
    expect(listed[0]?.headline).toMatch(/^[^`]{10,60}$/);
    expect((await json('doctor')).findings).toContainEqual(expect.objectContaining({ code: 'work-unchecked' }));
  });
});
