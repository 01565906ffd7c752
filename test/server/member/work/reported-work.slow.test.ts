/** The failures and stalls that clients report, as `quoratectl`, the console and the metrics show them. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { campaign } from '../../../../client/integrations/nestjs/campaign.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { REPORT_SERVICE } from '../../../../client/wire/report-wire.ts';
import { aborted } from '../../../client/fixture.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { failWith } from '../../../console/incidents.ts';
import { hang, inBackground, startTimedMember } from '../../../console/timed-member.ts';

const fail = failWith('disk full');

describe.runIf(requirePeer('quorate'))('an election whose terms end with an error', () => {
  it('is shown during its backoff without a write, until a term lasts', async () => {
    const { client, clock, findings, ctl, json, screen, metrics } = await startTimedMember();
    const app = await client('app');
    const revision = async () => (await app.kv.list({ prefix: '' })).revision;
    const revisionBefore = await revision();
    let isBroken = true;
    inBackground(
      app.election('indexer').lead(({ signal }) => (isBroken ? fail() : aborted(signal)), { restart: true }),
    );
    await clock.advance(2_900);
    expect((await ctl('elections', 'ls')).output).not.toContain('indexer');
    await clock.advance(17_100);
    const name = 'shop/election/indexer';
    const text = '5 recent terms ended with an error, most recently on app: disk full';
    expect(await findings()).toMatchObject([
      { code: 'election-failing', what: expect.stringContaining(text), subjects: [{ kind: 'lock', name }] },
    ]);
    expect(await json('elections', 'ls')).toMatchObject([{ name, granted: [], failing: { terms: 5, client: 'app' } }]);
    expect(await json('elections', 'ls', '--namespace=shop/')).toMatchObject([{ name: 'indexer' }]);
    expect(await json('elections', 'ls', '--namespace=other/')).toEqual([]);
    expect(await json('elections', 'ls', 'other')).toEqual([]);
    for (const command of [['ls'], ['show', name]]) expect((await ctl('elections', ...command)).output).toContain(text);
    for (const shown of [screen('overview'), screen('locks'), screen('lock', { name })])
      expect(JSON.stringify(await shown)).toContain(text);
    expect(await metrics()).toContain('quorate_work_stuck{problem="election-failing"} 1\n');
    expect(await revision()).toBe(revisionBefore);
    isBroken = false;
    await clock.advance(25_000);
    expect(await findings()).toEqual([]);
    await app.close();
    await clock.advance(5_000);
    expect(await findings()).toEqual([]);
  });

  it('is not reported if terms that returned lie between the errors of one request', async () => {
    const { client, clock, findings } = await startTimedMember();
    const election = (await client('app')).election('indexer');
    const work = (): void => undefined;
    for (const body of [work, work, fail, work, fail, work, fail, work]) await election.lead(body).catch(work);
    await clock.advance(7_000);
    expect(await findings()).toEqual([]);
  });

  it('ends with a short term that returns after its signal option has aborted', async () => {
    const { client, clock, findings } = await startTimedMember();
    const election = (await client('app')).election('indexer');
    for (const body of [fail, fail, fail]) await election.lead(body).catch(() => undefined);
    await clock.advance(4_000);
    expect(await findings()).toHaveLength(1);
    const stop = new AbortController();
    await election.lead(() => stop.abort(), { signal: stop.signal });
    await clock.advance(4_000);
    expect(await findings()).toEqual([]);
  });

  it('is not reported under fake timers, because a unary call would leave a grpc-js timer pending', async () => {
    const { server, client, clock, findings } = await startTimedMember();
    // Count unary calls instead of fake timers, because channels that other tests have closed can still set timers.
    const unary = vi.spyOn(server.inProcess, 'unary');
    const app = await client('app');
    unary.mockClear();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const election = app.election('indexer');
    for (const body of [() => undefined, fail, fail, fail]) await election.lead(body).catch(() => undefined);
    await app.kv.put('k', 'v');
    await clock.advance(4_000);
    expect(unary.mock.calls.map(([method]) => method)).toEqual([]);
    vi.useRealTimers();
    expect(await findings()).toEqual([]);
  });

  it('is reported for processes that exit after one term each, until a term of another one returns', async () => {
    const { client, clock, findings } = await startTimedMember();
    const leadOnce = async (body: () => void): Promise<void> => {
      const app = await client('app');
      await app
        .election('indexer')
        .lead(body)
        .catch(() => undefined);
      await app.close();
    };
    for (const body of [fail, fail, () => undefined, fail, fail]) await leadOnce(body);
    expect(await findings()).toEqual([]);
    await leadOnce(fail);
    await clock.advance(60_000);
    expect(await findings()).toMatchObject([{ code: 'election-failing' }]);
    await leadOnce(() => undefined);
    expect(await findings()).toEqual([]);
  });

  it('is reported for @LeaderOnly, which catches the error of its method', async () => {
    const { client, clock, findings } = await startTimedMember();
    const job = { decorator: '@LeaderOnly', name: 'indexer', method: 'Jobs.index', options: {}, call: fail } as const;
    inBackground(campaign(await client('app'), job, silentLogger, new AbortController().signal));
    await clock.advance(20_000);
    expect(await findings()).toMatchObject([
      { code: 'election-failing', what: expect.stringContaining('5 recent terms') },
    ]);
  });

  it('stays reported while each term fails after 40 s', async () => {
    const { client, clock, findings } = await startTimedMember();
    const lead = () => new Promise<void>((resolve) => clock.setTimer(resolve, 40_000)).then(fail);
    inBackground((await client('app')).election('indexer').lead(lead, { restart: true }));
    await clock.advance(125_000);
    for (let step = 0; step < 3; step += 1) {
      expect(await findings()).toMatchObject([{ code: 'election-failing' }]);
      await clock.advance(17_000);
    }
  });
});

describe.runIf(requirePeer('quorate'))('reported work', () => {
  it('counts the failing partitions of a set, until they run again', async () => {
    const { client, clock, findings, metrics } = await startTimedMember();
    let isBroken = true;
    const partitions = (await client('app')).partitions('mail', { count: 4 });
    inBackground(partitions.run(({ index, signal }) => (isBroken && index > 1 ? fail() : aborted(signal))));
    await clock.advance(30_000);
    const what = expect.stringMatching(
      /2 partitions of shop\/partitions\/mail .* on app for partition [23]: disk full/,
    );
    expect(await findings()).toMatchObject([{ code: 'partitions-failing', what }]);
    expect(await metrics()).toContain('quorate_work_stuck_items{problem="partitions-failing"} 2\n');
    isBroken = false;
    // The fifth backoff ends within 30 s, and the next run must last 10 s.
    await clock.advance(41_000);
    expect(await findings()).toEqual([]);
  });

  it('includes calls that time out in the local queue of a mutex', async () => {
    const { client, clock, findings } = await startTimedMember();
    const mutex = (await client('app', 'shop/', true)).mutex('checkout', { keepFor: 1_000 });
    inBackground(mutex.run(hang));
    for (let step = 0; step < 14; step += 1) {
      inBackground(mutex.run(() => undefined, { timeout: 3_000 }));
      await clock.advance(5_000);
    }
    expect(await findings()).toMatchObject([{ code: 'lock-blocked', what: expect.stringMatching(/^14 requests/) }]);
  });

  it('names a stalled lock and its client only to its readers, and accepts reports only from its writers', async () => {
    const { server, client, clock, enableAuth, toolsOf } = await startTimedMember();
    inBackground((await client('app')).mutex('export').run(hang, { progressTimeout: 5_000 }));
    await clock.advance(6_000);
    await enableAuth({ reader: ['read', 'shop/'], outsider: ['readwrite', 'own/'] });
    const fields = { kind: 'lock-stalled', partition: 0, token: 1, count: 0, durationMs: 0, error: '' } as const;
    for (const username of ['reader', 'outsider']) {
      const user = await connect(server, { clock, auth: { user: username, password: 'secret' } });
      onTestFinished(() => user.close({ timeout: 0 }));
      const names = ['shop/mutex/a', 'own/mutex/a'].map((name) => Buffer.from(name));
      await user.admin.rpc.write(REPORT_SERVICE, 'report', {
        outcomes: names.map((name) => ({ ...fields, name, client: username })),
      });
    }
    const seenBy = async (user: string) => {
      const { findings, json, screen } = await toolsOf(user);
      const events: { kind: string; lock?: string; client?: string }[] = await json('events');
      return {
        findings: (await findings()).map(({ code, subjects }) => `${code} ${subjects?.[0]?.name}`),
        events: events
          .filter(({ kind, lock }) => kind === 'grant-stalled' && lock)
          .map((one) => `${one.lock} ${one.client}`),
        isInOverview: JSON.stringify(await screen('overview')).includes('export'),
      };
    };
    expect(await seenBy('reader')).toEqual({
      findings: ['work-stalled shop/mutex/export'],
      events: ['shop/mutex/export app'],
      isInOverview: true,
    });
    expect(await seenBy('outsider')).toEqual({
      findings: ['work-stalled own/mutex/a'],
      events: ['own/mutex/a outsider'],
      isInOverview: false,
    });
  });
});
