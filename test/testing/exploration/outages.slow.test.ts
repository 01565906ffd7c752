/** Tests the outages of `explore`, with a service that writes under a lock. */
import assert from 'node:assert/strict';
import { runInThisContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { type AcquireOptions, type Grant, isLockLost, whenHeld } from '../../../client/index.ts';
import { explore, type ExploreOptions, type Fault, type TestCluster } from '../../../testing/index.ts';
import { failureOf, finish, OPTIONS } from '../instance-fixture.ts';

const GRACE = { outageGrace: 120_000 };
const OUTAGES = { ...OPTIONS, seeds: 6, outages: true, faults: [] } as const;
const ALL_FAULTS = { ...OPTIONS, seeds: 10, outages: true };

const service = (guard: 'signal' | 'fence' | 'whenHeld', options: AcquireOptions) => async (cluster: TestCluster) => {
  let newest = 0;
  const write = async ({ token }: Grant) => {
    if (token >= newest) newest = token;
    else if (guard !== 'fence') cluster.fail(new Error('stale write'));
  };
  for (const name of ['a', 'b']) {
    cluster.spawn(name, async (client, { sleep, track }) => {
      const work = async (lock: Grant) => {
        while (!lock.signal.aborted) {
          if (guard === 'whenHeld') await whenHeld(lock);
          await track(() => write(lock));
          await sleep(1_000);
        }
      };
      for (;;)
        await client
          .mutex('m')
          .run(work, options)
          .catch((error) => assert(isLockLost(error), error));
    });
  }
  await cluster.advance(80_000);
};

describe('explore with outages', () => {
  it('finds, shrinks and replays an unfenced write under outageGrace', async () => {
    const scenario = service('signal', GRACE);
    const { seed, faults, message, timeline } = await failureOf(OUTAGES, scenario);
    expect(message).toMatch(/stale write.*Shrunk from/s);
    expect(faults).toMatchObject([{ kind: 'isolateClient' }]);
    expect((await failureOf({ ...OUTAGES, seeds: [seed], replay: faults }, scenario)).timeline).toEqual(timeline);
  });

  it.each([1, 2, 3])('prints a replay that repeats the outage of seed %i', async (seed) => {
    const scenario = (cluster: TestCluster) => service('fence', GRACE)(cluster).then(() => assert.fail('the end'));
    const { message, timeline } = await failureOf({ ...OUTAGES, seeds: [seed], shrink: false }, scenario);
    const printed = runInThisContext(`({${/seeds: \[.*\]/s.exec(message)?.[0]}})`) as ExploreOptions;
    expect((await failureOf({ ...OPTIONS, faults: [], ...printed }, scenario)).timeline).toEqual(timeline);
  });

  it('shrinks to the outage if the failure needs no late client', { tags: 'expensive' }, async () => {
    const { faults } = await failureOf({ ...OUTAGES, members: 3 }, async (cluster) => {
      const check = () =>
        assert(
          cluster.members.some(({ isRunning }) => isRunning),
          'all are down',
        );
      await Promise.all([service('fence', GRACE)(cluster), cluster.advance(10_000).then(check)]);
    });
    expect(faults).toMatchObject([{ kind: 'crashMember', targets: ['m1', 'm2', 'm3'], outage: true }]);
  });

  it.each([
    ['the unfenced write without outageGrace', OUTAGES, service('signal', {})],
    ['a write after whenHeld', OUTAGES, service('whenHeld', GRACE)],
    ['a fenced write', OUTAGES, service('fence', GRACE)],
    ['a fenced write under all other faults too', ALL_FAULTS, service('fence', GRACE)],
  ])('passes %s', { tags: 'expensive' }, async (_, options, scenario) => {
    const { outages, locksLost, warnings } = await explore(options, scenario);
    expect(warnings).toEqual([]);
    expect(outages).toBeGreaterThan(1);
    expect(locksLost).toBeGreaterThan(1);
  });

  it('finds a pause between whenHeld and an unfenced write', async () => {
    expect((await failureOf(ALL_FAULTS, service('whenHeld', GRACE))).faults).toMatchObject([{ kind: 'pauseClient' }]);
  });

  it('warns if the scenario is shorter than an outage', async () => {
    await expect(explore(OUTAGES, (cluster) => cluster.advance(10_000))).rejects.toThrow(
      'Warning: no seed ran until the end of an outage',
    );
  });

  it.each([
    [{ outages: 1 }, 'outages must be true or false'],
    [{ replay: [{ kind: 'pauseMember', targets: ['m1'], duration: 1, at: 0, outage: true }] }, 'kind of an outage'],
  ])('rejects %j', async (options, message) => {
    await expect(explore({ seeds: 1, ...options } as ExploreOptions, () => undefined)).rejects.toThrow(message);
  });
});

describe.each<[string, typeof whenHeld]>([
  ['function', whenHeld],
  ['method', (owner, options) => (owner as Grant).whenHeld(options)],
])('the %s whenHeld', (_, wait) => {
  it.each(['lock', 'lease'])('of a %s is a step once it resolves, and keeps its options', async (sort) => {
    const replay: Fault[] = [
      { kind: 'crashMember', targets: ['m1'], duration: 15_000, at: 1_000, outage: true },
      { kind: 'pauseClient', targets: ['a'], duration: 100, at: 0, step: 2, stepName: 'check' },
    ];
    const { warnings } = await explore({ ...OPTIONS, seeds: 1, replay }, async (cluster) => {
      await finish(cluster, 'a', async (client, { sleep }) => {
        const held = await (sort === 'lock'
          ? client.mutex('m').acquire(GRACE)
          : client.lease.grant({ ttl: 10_000, ...GRACE }));
        await sleep(12_000);
        await assert.rejects(wait(held, { timeout: 1_000 }), { code: 'DEADLINE_EXCEEDED' });
        await wait(held);
        await sleep(10);
      });
      expect(cluster.timeline.join()).toMatch(
        /m1 restarts.*a has checked its lock at test.testing.exploration.outages/,
      );
    });
    expect(warnings).toEqual([]);
  });
});
