/** The finding for a lock whose requests time out behind one holder. */
import { describe, expect, it } from 'vitest';
import type { TestClock } from '../../../../server/index.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { hang, inBackground, startTimedMember } from '../../../console/timed-member.ts';

const timeout = 3_000;

/** Starts a request every 5 s. */
async function keepRequesting(clock: TestClock, ms: number, request: () => Promise<unknown>): Promise<void> {
  for (let elapsed = 0; elapsed < ms; elapsed += 5_000) {
    inBackground(request());
    await clock.advance(5_000);
  }
}

/** Calls `cleanUp` as soon as `request` has failed, like a script that exits then. */
function afterFailure(request: Promise<unknown>, cleanUp: () => Promise<void>): void {
  inBackground(request.catch(cleanUp));
}

describe.runIf(requirePeer('quorate'))('a lock whose requests time out', () => {
  it('is reported after a minute behind one holder, until the command in the advice has released it', async () => {
    const { client, clock, findings, metrics, screen, ctl } = await startTimedMember();
    const [holder, other] = [await client('holder'), await client('other')];
    inBackground(holder.locks.request('checkout', hang));
    await clock.advance(100);
    const request = () => other.locks.request('checkout', { timeout }, () => undefined);
    await keepRequesting(clock, 55_000, request);
    expect(await findings()).toEqual([]);
    await keepRequesting(clock, 15_000, request);
    const [finding, ...others] = await findings();
    expect(others).toEqual([]);
    expect(finding).toMatchObject({
      code: 'lock-blocked',
      what: expect.stringMatching(/^14 requests for the lock shop\/mutex\/checkout .* holder holder$/),
      subjects: [{ kind: 'lock', name: 'shop/mutex/checkout' }],
    });
    expect(await metrics()).toContain('quorate_work_stuck_items{problem="lock-blocked"} 14\n');
    expect(JSON.stringify(await screen('overview'))).toContain('keep timing out');
    expect(finding?.advice).toMatch(/^first check .* whether its callback still makes progress/);
    const [, command = ''] = /`quoratectl (.*?)`/.exec(finding?.advice ?? '') ?? [];
    expect(await ctl(...command.split(' '))).toMatchObject({ code: 0 });
    expect(await findings()).toEqual([]);
  });

  it.each(['cron/', 'prod/cron/', 'cron/eu/'])('is reported in the namespace %s', async (namespace) => {
    const { client, clock, findings } = await startTimedMember();
    const [holder, other] = [await client('holder', namespace), await client('other', namespace)];
    await holder.mutex('checkout').acquire();
    await keepRequesting(clock, 70_000, () => other.locks.request('checkout', { timeout }, () => undefined));
    expect(await findings()).toMatchObject([{ code: 'lock-blocked' }]);
  });

  it('is reported for a hung semaphore and reader, to users who may read it', async () => {
    const { client, clock, enableAuth, toolsOf } = await startTimedMember();
    const [holder, other] = [await client('holder'), await client('other')];
    await holder.semaphore('pool', { permits: 1 }).acquire();
    await holder.rwLock('index').read();
    await keepRequesting(clock, 70_000, async () => {
      await (await other.rwLock('index').read()).release();
      inBackground(other.rwLock('index').write({ timeout }));
      await other.semaphore('pool', { permits: 1 }).acquire({ timeout });
    });
    await enableAuth({ pool: ['read', 'shop/semaphore/'] });
    const subjectsOf = async (user: string) =>
      (await (await toolsOf(user)).findings()).flatMap(({ subjects = [] }) => subjects.map(({ name }) => name)).sort();
    expect(await subjectsOf('root')).toEqual(['shop/rwLock/index', 'shop/semaphore/pool']);
    expect(await subjectsOf('pool')).toEqual(['shop/semaphore/pool']);
  });

  it('counts the deadline of a signal, but no other cancellation, and no standby that closes', async () => {
    const { client, clock, findings } = await startTimedMember();
    const [holder, other] = [await client('holder', 'shop/', true), await client('other')];
    const queued = holder.mutex('queued', { keepFor: 1_000 });
    await Promise.all([queued, holder.mutex('late'), holder.mutex('long')].map((mutex) => mutex.acquire()));
    const abortedWith = (reason?: unknown) => {
      const controller = new AbortController();
      clock.setTimer(() => controller.abort(reason), timeout);
      return { signal: controller.signal };
    };
    await keepRequesting(clock, 80_000, async () => {
      inBackground(other.mutex('late').acquire(abortedWith(new DOMException('late', 'TimeoutError'))));
      inBackground(other.mutex('long').acquire(abortedWith()));
      inBackground(queued.acquire(abortedWith()));
      const standby = await client('standby');
      inBackground(standby.mutex('long').acquire());
      clock.setTimer(() => void standby.close(), timeout);
    });
    expect(await findings()).toMatchObject([{ code: 'lock-blocked', subjects: [{ name: 'shop/mutex/late' }] }]);
  });

  it('is reported for scripts that close their client or revoke their lease after the timeout', async () => {
    const { client, clock, findings } = await startTimedMember();
    const [holder, other] = [await client('holder'), await client('other')];
    for (const name of ['closed', 'expiring', 'revoked']) await holder.mutex(name).acquire();
    await keepRequesting(clock, 80_000, async () => {
      const [first, second] = [await client('first'), await client('second')];
      const lease = await other.lease.grant({ ttl: 20_000 });
      afterFailure(first.mutex('closed').acquire({ timeout }), () => first.close());
      afterFailure(second.mutex('expiring').acquire({ timeout, duration: 30_000 }), () => second.close());
      afterFailure(other.mutex('revoked').acquire({ timeout, lease }), () => lease.revoke());
    });
    const names = (await findings()).flatMap(({ subjects = [] }) => subjects.map(({ name }) => name));
    expect(names.sort()).toEqual(['shop/mutex/closed', 'shop/mutex/expiring', 'shop/mutex/revoked']);
  });

  it.each(['cron/nightly', 'feed/import', 'election/count'])('is reported for the REST lock %s', async (name) => {
    const { client, clock, findings, url } = await startTimedMember();
    const holder = await client('holder', '');
    await holder.mutex(name).acquire();
    const waiting = async () => (await holder.locks.query()).pending.length;
    for (let count = 0; count < 5; count += 1) {
      const response = fetch(`${url}/locks/${encodeURIComponent(name)}?wait=3`, { method: 'POST' });
      await expect.poll(() => clock.advance(10).then(waiting)).toBe(1);
      await clock.advance(20_000);
      expect((await response).status).toBe(409);
    }
    expect(await findings()).toMatchObject([{ code: 'lock-blocked', subjects: [{ name: `mutex/${name}` }] }]);
  });

  it('is not reported for standby instances that close with a held lock-delay, or after they have canceled', async () => {
    const { client, clock, findings } = await startTimedMember();
    await (await client('holder')).mutex('long').acquire();
    await keepRequesting(clock, 80_000, async () => {
      const [canceling, delaying, expiring] = [await client('a'), await client('b'), await client('c')];
      const stop = new AbortController();
      afterFailure(canceling.mutex('long').acquire({ signal: stop.signal }), () => canceling.close());
      inBackground(expiring.mutex('long').acquire({ duration: 30_000 }));
      const lease = await delaying.lease.grant({ ttl: 20_000 });
      await delaying.mutex(`own/${lease.id}`).acquire({ lease, lockDelay: 1_000 });
      inBackground(delaying.mutex('long').acquire({ lease }));
      clock.setTimer(() => stop.abort(), timeout);
      for (const standby of [delaying, expiring]) clock.setTimer(() => void standby.close(), timeout);
    });
    expect(await findings()).toEqual([]);
  });

  it('is not reported for a healthy cron run that takes longer than its interval', async () => {
    const { client, clock, metrics } = await startTimedMember();
    const run = () => new Promise<void>((resolve) => clock.setTimer(resolve, 600_000));
    await (await client('app')).cron('sync', { rule: '* * * * *', timezone: 'UTC' }, run);
    await clock.advance(400_000);
    expect(await metrics()).toContain('quorate_work_stuck{problem="lock-blocked"} 0\n');
  });

  it('is not reported for a standby instance that restarts twice', async () => {
    const { client, clock, findings } = await startTimedMember();
    await (await client('holder')).mutex('long').acquire();
    for (const name of ['first', 'second']) {
      const standby = await client(name);
      inBackground(standby.mutex('long').acquire());
      await clock.advance(61_000);
      await standby.close();
    }
    expect(await findings()).toEqual([]);
  });

  it('is not reported for try-locks, candidates, queues that move, or the standby instances of a deploy', async () => {
    const { client, clock, findings } = await startTimedMember();
    const [holder, other] = [await client('holder'), await client('other')];
    const sleep = (ms: number) => new Promise<void>((resolve) => clock.setTimer(resolve, ms));
    await holder.mutex('long').acquire();
    await holder.election('leader').campaign();
    await holder.semaphore('pool', { permits: 2 }).acquire();
    const standbys = await Promise.all(['a', 'b', 'c', 'd'].map((name) => client(name)));
    for (const standby of standbys) inBackground(standby.mutex('long').acquire());
    for (const standby of standbys) {
      await keepRequesting(clock, 40_000, async () => {
        inBackground(other.locks.request('long', { ifAvailable: true }, () => undefined));
        inBackground(other.election('leader').campaign({ timeout }));
        inBackground(other.mutex('busy').run(() => sleep(20_000), { timeout }));
        await other.semaphore('pool', { permits: 2 }).run(() => sleep(20_000), { timeout });
      });
      await standby.close();
      inBackground((await client('replacement')).mutex('long').acquire());
      expect(await findings()).toEqual([]);
    }
  });
});
