/** The findings and events of work sets, with real workers and a member on virtual time. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import {
  type Client,
  put,
  RetryAfterError,
  type WorkItem,
  workSet,
  type WorkSetOptions,
  type WorkSetRunOptions,
} from '../../../../client/index.ts';
import { encodeFailure, encodeWorker, type WorkerRecord } from '../../../../common/recipes/sets.ts';
import { DiagnosisDefinition } from '../../../../proto/gen/quorate/v1/diagnosis.ts';
import { aborted } from '../../../client/fixture.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { failWith } from '../../../console/incidents.ts';
import { hang, inBackground, startTimedMember, tablesOf } from '../../../console/timed-member.ts';

type Body = (item: WorkItem<number>) => unknown;

const SET = 'shop/work-sets/connectors';
const LONG_KEY = 'long'.repeat(100);
const fail = failWith('no route');
const untilLost: Body = ({ signal }) => aborted(signal);

async function startSet(count: number, options: Partial<WorkSetOptions<number>> = {}) {
  const member = await startTimedMember();
  const operator = await member.client('operator');
  const puts = Array.from({ length: count }, (_, place) => put(`tenants/t${place}`, '1'));
  while (puts.length > 0)
    await operator
      .txn()
      .then(...puts.splice(0, 100))
      .commit();
  const run = (app: Client, body: Body, runOptions: WorkSetRunOptions = {}) => {
    const stopping = new AbortController();
    const set = workSet(app, 'connectors', { prefix: 'tenants/', value: z.number(), ...options });
    inBackground(set.run(body, { signal: stopping.signal, ...runOptions }));
    return () => stopping.abort();
  };
  const join = async (name: string, body: Body, runOptions?: WorkSetRunOptions) =>
    run(await member.client(name), body, runOptions);
  const problems = async () => (await operator.admin.rpc.read(DiagnosisDefinition, 'stuck', {})).response.work;
  /** Advances the time, and returns the successive combinations of findings other than `work-stalled`. */
  const watch = async (seconds: number): Promise<string[]> => {
    const seen: string[] = [];
    for (let second = 0; second < seconds; second += 1) {
      await member.clock.advance(1_000);
      const codes = (await problems()).flatMap(({ code }) => (code === 'work-stalled' ? [] : code)).join();
      if (seen.at(-1) !== codes) seen.push(codes);
    }
    return seen;
  };
  /** A body that checks every second whether it must fail. */
  const failingIf =
    (isBroken: (key: string) => boolean): Body =>
    async ({ key, signal }) => {
      while (!signal.aborted) {
        if (isBroken(key)) fail();
        await new Promise<void>((resolve) => member.clock.setTimer(resolve, 1_000));
      }
    };
  return { ...member, kv: operator.kv, run, join, problems, watch, failingIf };
}

describe.runIf(requirePeer('quorate'))('items-failing', () => {
  it('has no gap while an item moves between workers, and ends after its repair', async () => {
    const { join, watch, failingIf, findings, metrics } = await startSet(9);
    let isBroken = true;
    const body = failingIf((key) => isBroken && key === 't4');
    const stops = [await join('a', body), await join('b', body), await join('c', body)];
    expect(await watch(200)).toEqual(['', 'items-failing']);
    for (const [place, stop] of stops.entries()) {
      await join(`new-${place}`, body);
      stop();
      expect(await watch(45)).toEqual(['items-failing']);
    }
    expect(await findings()).toMatchObject([
      { what: expect.stringMatching(/"t4": no route$/), subjects: [{ kind: 'work-set', name: SET }] },
    ]);
    expect(await metrics()).toMatch(/quorate_work_stuck_items\{problem="items-failing"\} 1\n/);
    isBroken = false;
    expect(await watch(50)).toEqual(['items-failing', '']);
  });

  it('names 300 items in doctor, the events and the console, and the rare error first', async () => {
    const { join, clock, findings, ctl, screen } = await startSet(300);
    const body: Body = ({ key }) => failWith(key === 't299' ? 'bad password' : 'database is down')();
    for (const name of ['a', 'b', 'c']) await join(name, body);
    await clock.advance(13_000);
    const [finding, ...others] = await findings();
    expect(others).toEqual([]);
    expect(finding?.what).toMatch(
      /^300 items .*\. "t299": bad password; ("t\d+",? ){5}and 294 more: database is down$/,
    );
    expect(finding?.advice).toContain(`quoratectl work-sets show ${SET}`);
    expect(new Set(finding?.items?.map(({ name }) => name)).size).toBe(300);
    const events = (await ctl('events')).output;
    const shown = JSON.stringify(await screen('events'));
    for (const text of [events, shown]) expect(new Set(text.match(/\bt\d+/g)).size).toBe(300);
    expect(events.match(/\bt\d+/g)).toHaveLength(300);
    expect(events).toContain('"t299": bad password');
    const link = `{"screen":"work-set","name":"${SET}"}`;
    const overview = JSON.stringify(await screen('overview'));
    for (const text of [shown, overview]) expect(text).toContain(link);
    expect(overview).not.toContain('Locks lost');
  });

  it('keeps the rare error of a large set, and all items of a smaller one, at the limit of a response', async () => {
    const { client, kv, problems } = await startSet(0);
    const lease = await (await client('app')).lease.grant({ ttl: 600_000 });
    const fields = { kind: 'error', failures: 3, client: 'a', tried: [], backoffMs: 0, longestMs: 0 } as const;
    const failed = (set: string, item: string, error: string) =>
      [`work-sets/${set}/failures/${item}`, encodeFailure({ ...fields, error })] as const;
    const many = (set: string, length: number) =>
      Array.from({ length }, (_, place) => failed(set, `t${place}`, 'down'));
    const failures = [...many('large', 1_200), failed('large', 'tlast', 'rare'), ...many('small', 300)];
    await Promise.all(failures.map(([key, value]) => kv.put(key, value, { lease })));
    expect((await problems()).map(({ count, items }) => [count, items.length, items[0]?.error])).toEqual([
      [1_201, 700, 'rare'],
      [300, 300, 'down'],
    ]);
  });

  it('names a stalled item, also in work-stalled and its event', async () => {
    const { join, kv, watch, findings, ctl } = await startSet(6);
    await kv.put('tenants/eu/acme', '1');
    for (const name of ['a', 'b'])
      await join(name, ({ key }) => key === 'eu/acme' && hang(), { progressTimeout: 15_000 });
    expect(await watch(400)).toEqual(['', 'items-failing']);
    expect(await findings()).toMatchObject([
      { what: expect.stringMatching(/"eu\/acme": .*progress/) },
      { what: expect.stringMatching(/Stalled items: "eu\/acme"$/), subjects: [{ kind: 'work-set' }] },
    ]);
    expect((await ctl('events')).output).toContain(`"${SET}", item "eu/acme", token`);
  });

  it('reports an invalid value through a crash of its owner, until it is repaired', async () => {
    const { join, run, freezable, kv, clock, watch, findings } = await startSet(2);
    const { app, freeze } = await freezable('a');
    run(app, untilLost);
    await kv.put('tenants/t1', '"text"');
    expect(await watch(30)).toEqual(['', 'items-failing']);
    await clock.advance(660_000);
    freeze();
    await join('b', untilLost);
    expect(await watch(60)).toEqual(['items-failing']);
    expect(await findings()).toMatchObject([
      { items: [{ name: 't1', client: 'b', error: expect.stringContaining('number') }] },
    ]);
    await kv.put('tenants/t1', '2');
    expect(await watch(13)).toEqual(['']);
  });

  it('names an invalid item that was hidden among more than a finding names', async () => {
    const { join, client, kv, clock, problems } = await startSet(0);
    const app = await client('import');
    for (let batch = 0; batch < 21; batch += 1) {
      const puts = Array.from({ length: 100 }, (_, place) => put(`tenants/import-${batch}-${place}`, '"text"'));
      await app
        .txn()
        .then(...puts)
        .commit();
    }
    await join('a', untilLost);
    await clock.advance(10_000);
    await kv.put('tenants/zeta', '"text"');
    await clock.advance(25_000);
    expect(await problems()).toMatchObject([{ count: 2_101, invalid: 2_101 }]);
    await kv.delete({ prefix: 'tenants/import-' });
    await clock.advance(1_000);
    expect(await problems()).toMatchObject([{ count: 1, items: [{ name: Buffer.from('zeta') }] }]);
  });

  it('agrees with the list, the items and the filter, also without workers and after repairs', async () => {
    const { run, client, freezable, kv, clock, findings, json, screen } = await startSet(4);
    const { app, freeze } = await freezable('a');
    await kv.put('tenants/t0', '"text"');
    run(app, (item) => (item.key === 't1' ? fail() : untilLost(item)));
    const set = workSet(await client('reader'), 'connectors', { prefix: 'tenants/', value: z.number() });
    const expectStates = async (states: readonly string[], headlines: readonly string[]): Promise<void> => {
      const countOf = (wanted: string): number => states.filter((state) => state === wanted).length;
      const counts = { invalid: countOf('invalid'), failing: countOf('failing'), unowned: countOf('unowned') };
      expect(await json('work-sets', 'list')).toMatchObject([
        { name: SET, items: 4, ...counts, failing: counts.failing + counts.invalid },
      ]);
      for (const [state, count] of Object.entries(counts))
        expect(tablesOf(await screen('work-set', { name: SET, state })).at(-1)?.rows).toHaveLength(count);
      for (const [place, state] of states.entries()) {
        const item = await json('work-sets', 'show', SET, `t${place}`);
        expect([item.state, 'error' in item]).toEqual([state, state === 'invalid' || state === 'failing']);
      }
      expect((await set.status('t0'))?.state).toBe(states[0]);
      expect((await findings()).map(({ headline }) => headline.replace(/^.* has /, ''))).toEqual(headlines);
    };
    await clock.advance(30_000);
    await expectStates(['invalid', 'failing', 'running', 'running'], ['1 failing and 1 invalid item']);
    await kv.put('tenants/t0', '"text"');
    await clock.advance(5_000);
    await expectStates(['invalid', 'failing', 'running', 'running'], ['1 failing and 1 invalid item']);
    await kv.put('tenants/t0', '"other"');
    await clock.advance(25_000);
    freeze();
    await clock.advance(60_000);
    await expectStates(
      ['invalid', 'failing', 'unowned', 'unowned'],
      ['2 items without a worker', '1 failing and 1 invalid item'],
    );
    await kv.put('tenants/t0', '2');
    await expectStates(['unowned', 'failing', 'unowned', 'unowned'], ['3 items without a worker', '1 failing item']);
    await kv.put('tenants/t1', '2');
    await expectStates(['unowned', 'unowned', 'unowned', 'unowned'], ['4 items without a worker']);
  });

  it.each([true, false])('names a waiting item until it is released, if a worker runs: %s', async (hasWorker) => {
    const { join, clock, watch, ctl, json, screen } = await startSet(2);
    let runs = 0;
    const body: Body = (item) => {
      if (item.key === 't0' && (runs += 1) === 1)
        throw new RetryAfterError(Infinity, { cause: new Error('bad password') });
      return untilLost(item);
    };
    const stop = await join('a', body);
    expect(await watch(30)).toEqual(['', 'items-failing']);
    if (!hasWorker) stop();
    expect(await watch(5)).toEqual(['items-failing']);
    expect(await json('work-sets', 'list')).toMatchObject([{ failing: 1, unowned: hasWorker ? 0 : 1 }]);
    expect((await ctl('work-sets', 'show', SET, 't0')).output).toMatch(/bad password[^]*waits until: a new value/);
    expect((await ctl('work-sets', 'show', SET)).output).toMatch(
      /t0 +failing .*a new value or a release +bad password/,
    );
    expect(JSON.stringify(await screen('work-set', { name: SET }))).toContain('a new value or a release');
    expect((await ctl('work-sets', 'release', SET, 't0')).code).toBe(0);
    if (!hasWorker) await join('b', body);
    await clock.advance(1_000);
    expect([runs, await watch(25)]).toEqual([2, ['']]);
  });

  it('has the same pages in the console for a large set as for a search that reads all items', async () => {
    const { join, kv, clock, screen } = await startSet(2_010);
    await kv.put('tenants/t9', '"text"');
    await join('a', (item) => (item.key === 't70' ? fail() : undefined));
    await clock.advance(5_000);
    const contentOf = async (params: object) => {
      const { blocks } = await screen('work-set', { name: SET, ...params });
      return JSON.stringify(blocks).replaceAll(/,"search":"t"|"search":"t",/g, '');
    };
    for (const params of [{}, { from: '50' }, { from: '2000' }, { state: 'invalid' }, { state: 'running' }])
      expect(JSON.parse(await contentOf(params))).toEqual(JSON.parse(await contentOf({ ...params, search: 't' })));
  });

  it('has no further gap after a relapse of an item whose runs fail after different times', async () => {
    const { join, clock, watch } = await startSet(1);
    let runs = 0;
    await join('a', async () => {
      if (runs++ % 3 === 0) await new Promise<void>((resolve) => clock.setTimer(resolve, 30_000));
      fail();
    });
    await clock.advance(90_000);
    expect(await watch(120)).toEqual(['items-failing']);
  });

  it('is not reported for a value that only the newest worker accepts', async () => {
    const { join, client, kv, watch } = await startSet(0);
    for (const name of ['a', 'b', 'c']) await join(name, untilLost);
    inBackground(
      workSet(await client('d'), 'connectors', { prefix: 'tenants/', value: z.string() }).run(() => undefined),
    );
    for (const key of ['w', 'x', 'y', 'z']) await kv.put(`tenants/${key}`, '"text"');
    expect(await watch(60)).toEqual(['']);
  });

  it('ends when the value changes', async () => {
    const { join, kv, watch } = await startSet(1);
    await join('a', (item) => (item.value === 1 ? fail() : untilLost(item)));
    expect(await watch(120)).toEqual(['', 'items-failing']);
    await kv.put('tenants/t0', '2');
    expect(await watch(13)).toEqual(['']);
  });

  it.each([true, false])('ends with the deletion of the key, if a worker runs: %s', async (hasWorker) => {
    const { join, kv, watch } = await startSet(0);
    await kv.put('tenants/eu/büro', '1');
    const stop = await join('a', fail);
    await watch(15);
    if (!hasWorker) stop();
    expect(await watch(30)).toEqual(['items-failing']);
    await kv.delete('tenants/eu/büro');
    expect(await watch(5)).toEqual(['']);
  });

  it('ends when the workers have dropped a deleted item whose ID is a digest', async () => {
    const { join, kv, watch } = await startSet(0);
    await kv.put(`tenants/${LONG_KEY}`, '1');
    await join('a', fail);
    expect(await watch(60)).toEqual(['', 'items-failing']);
    await kv.delete(`tenants/${LONG_KEY}`);
    expect(await watch(25)).toEqual(['']);
  });

  it('names an item that kills its workers, which show and the console then list without any worker', async () => {
    const { run, freezable, kv, watch, json, screen } = await startSet(1);
    for (let deaths = 0; deaths < 3; deaths += 1) {
      const { app, freeze } = await freezable(`app-${deaths}`);
      run(app, () => (freeze(), hang()));
      await watch(12);
    }
    await kv.put('tenants/new', '1');
    expect(await json('work-sets', 'show', SET)).toMatchObject({
      workers: [],
      items: [
        {
          key: 't0',
          state: 'failing',
          failures: 3,
          failedOn: 'app-2',
          error: expect.stringContaining('lease expired'),
        },
        { key: 'new', state: 'unowned' },
      ],
    });
    expect(JSON.stringify(await screen('work-set', { name: SET }))).toContain('lease expired');
  });
});

describe.runIf(requirePeer('quorate'))('items-unowned', () => {
  it('is reported after the last worker has died, until the items are deleted', async () => {
    const { run, freezable, kv, watch, findings } = await startSet(5);
    const { app, freeze } = await freezable('a');
    run(app, untilLost);
    await watch(2);
    freeze();
    expect(await watch(40)).toEqual(['', 'items-unowned']);
    expect(await findings()).toMatchObject([{ what: expect.stringMatching(/5 items .* on a, expired$/) }]);
    await kv.delete({ prefix: 'tenants/' });
    expect(await watch(1)).toEqual(['']);
  });

  it('is not reported during a rebalanceDelay of any length, or after the last worker has stopped', async () => {
    const { join, watch, clock, json } = await startSet(6, { rebalanceDelay: 400_000 });
    const [stopA, stopB] = [await join('a', untilLost), await join('b', untilLost)];
    await clock.advance(450_000);
    stopA();
    expect(await watch(380)).toEqual(['']);
    expect(await json('work-sets', 'list')).toMatchObject([{ items: 6, unowned: 3 }]);
    expect(await watch(60)).toEqual(['']);
    stopB();
    expect(await watch(40)).toEqual(['']);
  });

  it('names the items beyond maxKeys, and the limit', async () => {
    const { join, kv, watch, findings } = await startSet(3, { maxKeys: 3 });
    await join('a', untilLost);
    expect(await watch(30)).toEqual(['']);
    await kv.put('tenants/eu/late', '1');
    expect(await watch(90)).toEqual(['', 'items-unowned']);
    expect(await findings()).toMatchObject([{ what: expect.stringMatching(/maxKeys is 3.*items: "eu\/late"$/) }]);
    await kv.delete('tenants/t0');
    expect(await watch(35)).toEqual(['items-unowned', '']);
  });

  it('finds an item whose owner key belongs to no worker, until it is released', async () => {
    const { join, kv, watch, ctl } = await startSet(3);
    await kv.put('work-sets/connectors/owners/t1', 'left by another program');
    await join('a', untilLost);
    expect(await watch(330)).toEqual(['', 'items-unowned']);
    expect((await ctl('work-sets', 'release', SET, 't1')).code).toBe(0);
    expect(await watch(2)).toEqual(['']);
  });
});

describe.runIf(requirePeer('quorate'))('worker-suspect', () => {
  it('lasts through all trials of a broken worker, and ends after its repair', async () => {
    const { join, watch, failingIf, findings, ctl } = await startSet(9);
    let isBroken = false;
    for (const name of ['a', 'b', 'c'])
      await join(
        name,
        failingIf(() => isBroken && name === 'b'),
      );
    await watch(5);
    isBroken = true;
    expect(await watch(400)).toEqual(['', 'worker-suspect']);
    expect(await findings()).toMatchObject([{ what: expect.stringContaining('fail on the worker b,') }]);
    expect((await ctl('work-sets', 'show', SET)).output).toMatch(/\nb +suspect +0 /);
    isBroken = false;
    expect(await watch(200)).toEqual(['worker-suspect', '']);
  });

  it('is not reported for a trial that fails together with the other workers', async () => {
    const { client, watch } = await startSet(0);
    const { kv, lease: leases } = await client('app');
    const lease = await leases.grant({ ttl: 600_000 });
    const store = (name: string, fields: Partial<WorkerRecord>) =>
      kv.put(`work-sets/connectors/workers/${name}`, encodeWorker({ name, prefix: 'tenants/', ...fields }), { lease });
    await store('a', {});
    await store('b', { stalled: true, quota: 1 });
    await store('b', { stalled: true });
    await store('a', { stalled: true });
    await watch(30);
    await store('a', {});
    expect(await watch(60)).toEqual(['']);
  });

  it("is not reported in or after an outage of the application's database", async () => {
    const { join, watch, failingIf } = await startSet(12);
    let isDown = false;
    const body = failingIf(() => isDown);
    for (const name of ['a', 'b']) await join(name, body);
    await watch(5);
    isDown = true;
    expect(await watch(60)).toEqual(['', 'items-failing']);
    await join('c', body);
    expect(await watch(200)).toEqual(['items-failing']);
    isDown = false;
    expect(await watch(200)).toEqual(['items-failing', '']);
  });
});

describe.runIf(requirePeer('quorate'))('the findings of a work set with authentication', () => {
  const own = 'shop/work-sets/';

  it.each([
    ['read', 1],
    ['readwrite', 0],
  ] as const)(
    'reveal its items only to users of the prefix, beside a user with %s on the set',
    async (right, exported) => {
      const { join, clock, enableAuth, toolsOf, metrics } = await startSet(3, { maxKeys: 2 });
      await join('a', ({ key }) => key === 't0' && fail(), { ttl: 600_000 });
      await clock.advance(30_000);
      await enableAuth({ app: ['readwrite', 'shop/'], half: [right, own], other: ['read', 'other/'] });
      const codesOf = async (user: string) => (await (await toolsOf(user)).findings()).map(({ code }) => code);
      expect(await codesOf('app')).toEqual(['items-unowned', 'items-failing']);
      expect(await codesOf('half')).toEqual(['items-failing']);
      expect(await codesOf('other')).toEqual([]);
      expect(await metrics()).toContain(`quorate_work_stuck{problem="items-unowned"} ${exported}\n`);
      expect(await metrics()).toContain('quorate_work_stuck{problem="items-failing"} 1\n');
      const [half, other] = [await toolsOf('half'), await toolsOf('other')];
      expect((await half.ctl('events')).output).toContain('"t0": no route');
      expect((await other.ctl('events')).output).not.toMatch(/t0|connectors/);
      expect(await half.ctl('work-sets', 'show', SET, '-o', 'raw')).toMatchObject({
        output: 't0\nt1\n',
        errors: expect.stringContaining('may not read their prefix'),
      });
    },
  );

  it('do not show whether a key exists to a user who may write the set, but not read its prefix', async () => {
    const { join, clock, enableAuth, toolsOf } = await startSet(1);
    const stop = await join('a', fail);
    await clock.advance(15_000);
    stop();
    await clock.advance(1_000);
    await enableAuth({ half: ['readwrite', own] });
    expect((await (await toolsOf('root')).ctl('del', 'shop/tenants/t0')).code).toBe(0);
    await clock.advance(2_000);
    expect(await (await toolsOf('half')).findings()).toMatchObject([{ code: 'items-failing' }]);
  });
});
