/** A client of the previous release and a current one share locks, barriers and schedules, on members of either. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, type CronRun, put } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { aborted, never } from '../../client/fixture.ts';
import { runCtl } from '../../ctl/fake-host.ts';
import { Cluster, type ClusterOptions } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE, releasedSdk } from './old-release.ts';

type Version = 'previous' | 'current';

const PATIENT = { timeout: 60_000 };
const BUILD_MS = 600_000;
const CART = Array.from({ length: 17 }, (_, index) => `item-${index}`);
const PAIRS: readonly [Version, Version][] = [
  ['previous', 'current'],
  ['current', 'previous'],
];

let endpoint: string;
const clients: Client[] = [];

/** Starts one member for the tests of the enclosing suite. */
function useMember(version: Version | 'etcd'): void {
  let cluster: Cluster | undefined;
  beforeAll(async () => {
    await releasedSdk();
    const options: ClusterOptions = { program: version === 'etcd' ? 'etcd' : 'quorate', size: 1 };
    cluster = await Cluster.start({
      ...options,
      ...(version === 'previous' && { main: await buildRelease(PREVIOUS_RELEASE) }),
    });
    endpoint = (await cluster.untilSettled()).leader.spec.endpoint;
  }, BUILD_MS);
  afterAll(async () => {
    await Promise.all(clients.splice(0).map((client) => client.close()));
    await cluster?.end();
  });
}

async function open(version: Version): Promise<Client> {
  const sdk = version === 'current' ? { connect } : await releasedSdk();
  const client = await sdk.connect(endpoint, { ...PATIENT, logger: silentLogger });
  clients.push(client);
  return client;
}

/** Passes a barrier with each group of clients. No group leaves before its clients close. */
async function passAbandonedBarrier(): Promise<void> {
  const enter = (client: Client): Promise<unknown> => client.barrier('b').enter({ count: 2, ...PATIENT });
  const { kv } = await open('current');
  for (const [one, other] of [
    ['previous', 'previous'],
    ['current', 'previous'],
    ['current', 'current'],
  ] as const) {
    const [first, second] = [await open(one), await open(other)];
    const entered = enter(first);
    await expect.poll(() => kv.count({ prefix: 'barrier/b/member/' }), PATIENT).toBe(1);
    await Promise.all([entered, enter(second)]);
    await Promise.all([first.close(), second.close()]);
    await expect.poll(() => kv.count({ prefix: 'barrier/b/' }), PATIENT).toBe(1);
  }
}

describe.runIf(requirePeer('quorate') && needsHistory()).each(['previous', 'current'] as const)(
  'on a %s member',
  (member) => {
    useMember(member);

    it('old and new clients lose no update under a contended lock', async () => {
      const both = [await open('previous'), await open('current')];
      const read = async (client: Client): Promise<number> => Number((await client.kv.get('count'))?.text() ?? 0);
      const increment = (client: Client): Promise<unknown> =>
        client.mutex('count').run(async (lock) => {
          await client
            .txn()
            .require(lock)
            .then(put('count', String((await read(client)) + 1)))
            .commit();
        });
      await Promise.all(Array.from({ length: 20 }, () => both.map(increment)).flat());
      expect(await Promise.all(both.map(read))).toEqual([40, 40]);
    });

    it.each(PAIRS)('a forced release reaches a %s holder and a %s waiter', async (holder, waiter) => {
      const held = await (await open(holder)).mutex('forced').acquire();
      const lost = aborted(held.signal);
      const next = (await open(waiter)).mutex('forced').run(({ token }) => token);
      const environment = { QUORATE_ENDPOINTS: endpoint };
      expect(await runCtl(['locks', 'force', 'forced', '--token', String(held.token)], { environment })).toMatchObject({
        code: 0,
      });
      await lost;
      expect(held.signal.reason).toMatchObject({ code: 'GRANT_LOST' });
      expect(await next).toBeGreaterThan(held.token);
    });

    it.each(PAIRS)('a %s client gives up a lock with keepFor for a %s waiter', async (holder, waiter) => {
      const kept = await (await open(holder)).mutex('kept', { keepFor: 600_000 }).run(({ token }) => token);
      expect(await (await open(waiter)).mutex('kept').run(({ token }) => token, PATIENT)).toBeGreaterThan(kept);
    });

    it('the lockDelay applies when a current client closes beside its running callback', async () => {
      const [holder, waiter] = [await open('current'), await open('previous')];
      const [ttl, lockDelay] = [3_000, 4_000];
      const started = Promise.withResolvers<void>();
      const work = (): Promise<never> => {
        started.resolve();
        return never();
      };
      holder.mutex('delayed').run(work, { ttl, lockDelay }).catch(started.reject);
      await started.promise;
      const closedAt = performance.now();
      await holder.close({ timeout: 200 });
      // This is a lower bound, which a slow machine cannot violate.
      expect(await waiter.mutex('delayed').run(() => performance.now() - closedAt)).toBeGreaterThanOrEqual(lockDelay);
    });

    it('client.locks sees and waits for the mutex of an old client, and learns that it waits', async () => {
      const [old, { locks }] = [await open('previous'), await open('current')];
      const held = await old.mutex('web').acquire();
      expect(await locks.request('web', { ifAvailable: true }, (lock) => lock)).toBeNull();
      const granted = locks.request('web', async (lock) => {
        await aborted(lock.wantedSignal);
        return lock.token;
      });
      const one = [{ name: 'web', mode: 'exclusive' }];
      await expect.poll(() => locks.query({ name: 'web' })).toMatchObject({ held: one, pending: one });
      await held.release();
      expect(await old.mutex('web').run(({ token }) => token)).toBeGreaterThan(await granted);
    });

    it('a steal and a multiLock of 17 names exclude an old client', async () => {
      const [old, current] = [await open('previous'), await open('current')];
      const held = await old.mutex('stolen').acquire();
      await current.locks.request('stolen', { steal: true }, () => aborted(held.signal));
      expect(held.signal.reason).toMatchObject({ code: 'GRANT_LOST' });
      await current.multiLock(CART).acquire();
      expect(await old.mutex('item-16').tryAcquire()).toBeNull();
    });

    it.each(PAIRS)('a cron catch-up passes from a %s instance to a %s instance', async (from, to) => {
      const [first, second] = [await open(from), await open(to)];
      const options = { rule: '0 0 1 1 *', timezone: 'UTC', missed: { all: 3 } };
      // The schedule was registered long ago, and has missed every run.
      const since = '2000-01-01T00:00:00.000Z';
      await first.kv.put(`cron/${from}/spec`, JSON.stringify({ ...options, since }));
      await first.kv.put(`cron/${from}/last`, `${since} {"claim":"gone"}`);
      const runs: CronRun[] = [];
      await first.cron(from, options, (run) => {
        runs.push(run);
        return aborted(run.stopSignal);
      });
      await expect.poll(() => runs.length, PATIENT).toBe(1);
      await first.close(PATIENT);
      expect(runs).toHaveLength(1);
      await second.cron(from, options, (run) => runs.push(run));
      await expect.poll(() => runs.map(({ attempt }) => attempt), PATIENT).toEqual([1, 1, 1]);
      expect(new Set(runs.map(({ scheduledAt }) => scheduledAt.getTime())).size).toBe(3);
    });

    it('a schedule changes from a rule to an interval and back while old instances run it', async () => {
      const [rule, every] = [{ rule: '* * * * * *', timezone: 'UTC' }, 1_100];
      const { kv } = await open('current');
      const runs: { readonly by: Client; readonly at: number }[] = [];
      const join = async (version: Version, timing: typeof rule | { every: number }): Promise<Client> => {
        const by = await open(version);
        const schedule = await by.cron('deployed', timing, (run) => runs.push({ by, at: run.scheduledAt.getTime() }));
        await schedule.registered;
        return by;
      };
      const expectRun = async (client: Client, intervalMs: number): Promise<void> => {
        const now = Date.now();
        const next = () => runs.find(({ by, at }) => by === client && at > now);
        await expect.poll(next, PATIENT).toBeDefined();
        expect((next()?.at ?? NaN) % intervalMs).toBe(0);
      };

      const old = await join('previous', rule);
      const upgraded = await join('current', { every });
      await upgraded.close();
      await expectRun(old, every);
      const reverted = await join('current', rule);
      await old.close();
      await expectRun(reverted, 1_000);
      // The previous release stores an interval together with the rule that it has replaced.
      const rolledBack = await join('previous', { every });
      await rolledBack.close();
      await expectRun(reverted, every);
      // No instance has overwritten the registration of a later one.
      const spec = await kv.get('cron/deployed/spec');
      expect(spec?.version).toBe(4);
      expect(spec?.text()).not.toContain('isRevocable');
      expect(new Set(runs.map(({ at }) => at)).size).toBe(runs.length);
      await reverted.close();
    });

    it('new and mixed groups pass a barrier that an earlier group did not leave', passAbandonedBarrier);
  },
);

describe.runIf(requirePeer('etcd') && needsHistory())('on etcd', () => {
  useMember('etcd');
  it('new and mixed groups pass a barrier that an earlier group did not leave', passAbandonedBarrier);
});
