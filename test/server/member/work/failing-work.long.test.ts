/** When the findings for failing elections and partitions begin and end, with real clients and a member on virtual time. */
import { describe, expect, it } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { DiagnosisDefinition } from '../../../../proto/gen/quorate/v1/diagnosis.ts';
import { aborted } from '../../../client/fixture.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { failWith } from '../../../console/incidents.ts';
import { hang, inBackground, startTimedMember } from '../../../console/timed-member.ts';

type Body = (handle: { readonly signal: AbortSignal }) => unknown;

const fail = failWith('disk full');
const untilLost: Body = ({ signal }) => aborted(signal);

const RECIPES = {
  'election-failing': (app: Client, body: Body, options = {}) =>
    inBackground(app.election('work').lead(body, { restart: true, ...options })),
  'partitions-failing': (app: Client, body: Body, options = {}) =>
    inBackground(app.partitions('work', { count: 1 }).run(body, options)),
};

async function startWatching(code: string) {
  const member = await startTimedMember();
  const { admin } = await member.client('operator');
  const problem = async () =>
    (await admin.rpc.read(DiagnosisDefinition, 'stuck', {})).response.work.find((one) => one.code === code);
  /** Advances the time, and returns the lengths of the periods without and with the finding, in turn. */
  const watch = async (seconds: number): Promise<number[]> => {
    const periods = [0];
    for (let second = 0; second < seconds; second += 1) {
      await member.clock.advance(1_000);
      if (((await problem()) === undefined) === (periods.length % 2 === 0)) periods.push(0);
      periods.push((periods.pop() ?? 0) + 1);
    }
    return periods;
  };
  const sleep = (ms: number) => new Promise<void>((resolve) => member.clock.setTimer(resolve, ms));
  return { ...member, problem, watch, sleep };
}

describe.runIf(requirePeer('quorate')).each(Object.entries(RECIPES))('%s', (code, start) => {
  it('begins at the third death of a process, and ends when a run lasts', async () => {
    const { freezable, client, problem, watch } = await startWatching(code);
    for (let deaths = 0; deaths < 3; deaths += 1) {
      expect(await problem()).toBeUndefined();
      const { app, freeze } = await freezable(`app-${deaths}`);
      start(app, () => (freeze(), hang()));
      await watch(12);
    }
    expect(await problem()).toMatchObject({ client: 'app-2', error: expect.stringContaining('its lease expired') });
    expect(await watch(120)).toEqual([0, 120]);
    start(await client('repaired'), untilLost);
    expect(await watch(30)).toEqual([0, expect.closeTo(20, -1), expect.any(Number)]);
  });

  it('is reported for a process that its work pauses until the lease expires', async () => {
    const { freezable, problem, watch } = await startWatching(code);
    const { app, freeze, resume } = await freezable('app');
    start(app, (handle) => (freeze(), untilLost(handle)));
    for (let pauses = 0; pauses < 4; pauses += 1) {
      await watch(15);
      resume();
    }
    await watch(5);
    expect(await problem()).toMatchObject({ error: expect.stringContaining('its lease expired') });
  });

  it('lasts while all processes hang, also beyond the ten minutes of work-stalled', async () => {
    const { client, watch, findings } = await startWatching(code);
    for (const name of ['a', 'b']) start(await client(name), hang, { progressTimeout: 5_000 });
    expect(await watch(700)).toEqual([expect.closeTo(72, -1), expect.any(Number)]);
    expect((await findings()).map((one) => one.code)).not.toContain('work-stalled');
    start(await client('c'), untilLost);
    expect(await watch(20)).toEqual([0, expect.closeTo(10, -1), expect.any(Number)]);
  });

  it('is continuous if some runs fail at once, and some after 30 s', async () => {
    const { client, watch, sleep } = await startWatching(code);
    let runs = 0;
    start(await client('app'), () => sleep((runs += 1) % 4 === 1 ? 30_000 : 0).then(fail));
    expect(await watch(400)).toEqual([expect.any(Number), expect.closeTo(365, -1)]);
  });

  it('ends at once when a run returns, even if its client closes next', async () => {
    const { client, clock, problem, watch } = await startWatching(code);
    const app = await client('app');
    let runs = 0;
    const isTerm = code === 'election-failing';
    start(app, () => ((runs += 1) <= 3 ? fail() : isTerm && clock.setTimer(() => void app.close(), 1)));
    // The three backoffs of a partition have jitter, and take up to 10.5 s.
    await watch(isTerm ? 9 : 12);
    expect([runs, await problem()]).toEqual([4, undefined]);
  });

  it('is shorter than its alert in a rolling deploy that kills eight processes', async () => {
    const { freezable, watch } = await startWatching(code);
    let freezeHolder = (): void => undefined;
    for (let index = 0; index < 9; index += 1) {
      const { app, freeze } = await freezable(`old-${index}`);
      start(app, (handle) => ((freezeHolder = freeze), untilLost(handle)));
    }
    let seconds = 0;
    for (let kills = 0; kills < 8; kills += 1) {
      const periods = await watch(90);
      seconds += periods.filter((_, index) => index % 2 === 1).reduce((sum, one) => sum + one, 0);
      freezeHolder();
    }
    expect(seconds).toBeLessThan(60);
    expect(await watch(200)).toEqual([200]);
  });

  it('is not reported when five processes are killed together', async () => {
    const { freezable, clock, watch } = await startWatching(code);
    const freezes: (() => void)[] = [];
    for (let index = 0; index < 5; index += 1) {
      const { app, freeze } = await freezable(`app-${index}`);
      start(app, untilLost);
      freezes.push(freeze);
      await clock.advance(600);
    }
    for (const freeze of freezes) freeze();
    expect(await watch(30)).toEqual([30]);
  });
});

describe.runIf(requirePeer('quorate'))('a partition that throws on every worker', () => {
  it('is reported without a gap while it moves and its new owner waits for the backoff', async () => {
    const { client, watch } = await startWatching('partitions-failing');
    const body = ({ index }: { index: number }) => index === 0 && fail();
    for (const name of ['a', 'b']) inBackground((await client(name)).partitions('work', { count: 6 }).run(body));
    expect(await watch(300)).toEqual([expect.closeTo(5, -1), expect.any(Number)]);
  });
});

describe.runIf(requirePeer('quorate'))('a stalled partition', () => {
  it('is named by doctor and the event, which the console links to its set', async () => {
    const { client, clock, findings, ctl, screen } = await startTimedMember();
    const partitions = (await client('app')).partitions('tenants', { count: 40 });
    inBackground(partitions.run(({ index }) => index === 37 && hang(), { progressTimeout: 5_000 }));
    await clock.advance(6_000);
    expect(await findings()).toMatchObject([{ what: expect.stringMatching(/Stalled partitions: 37$/) }]);
    expect((await ctl('events')).output).toContain('"shop/partitions/tenants", partition 37');
    expect((await ctl('partitions', 'show', 'shop/partitions/tenants')).output).toMatch(/\nfailing: +37\n/);
    expect(JSON.stringify(await screen('events'))).toContain(
      '{"screen":"partition-set","name":"shop/partitions/tenants"}',
    );
    expect(JSON.stringify(await screen('partition-set', { name: 'shop/partitions/tenants' }))).toContain('app');
  });

  it('is failing only a minute after its rebalanceDelay, and no longer once the set is smaller', async () => {
    const { client, watch, problem } = await startWatching('partitions-failing');
    const app = await client('app');
    const body = ({ index }: { index: number }) => index === 1 && hang();
    inBackground(app.partitions('work', { count: 2, rebalanceDelay: 90_000 }).run(body, { progressTimeout: 5_000 }));
    expect(await watch(160)).toEqual([154, 6]);
    await app.close({ timeout: 0 });
    expect(await watch(15)).toEqual([0, 15]);
    inBackground((await client('next')).partitions('work', { count: 1 }).run(untilLost));
    await watch(2);
    expect(await problem()).toBeUndefined();
  });
});
