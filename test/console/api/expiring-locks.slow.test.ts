/** Expiring locks in `quoratectl`, the console's API, the events and the metrics. */
import { describe, expect, it } from 'vitest';
import { NAMES_PER_ENTRY_MAX } from '../../../server/state/grant/grant-limits.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { inBackground, startTimedMember, tablesOf } from '../timed-member.ts';

const owner = 'checkout-17';
const NO_LEASE = '0000000000000000';

describe.runIf(requirePeer('quorate'))('an expiring lock', () => {
  it('is listed with its owner and remaining time, and can be forced', async () => {
    const { client, clock, ctl, json, screen } = await startTimedMember();
    const app = await client('app', '');
    await app.mutex('renewed').acquire();
    expect((await ctl('locks', 'ls')).output).not.toContain('OWNER');
    const lock = await app.mutex('order').acquire({ duration: 30_000, owner });
    await clock.advance(4_500);
    expect((await ctl('locks', 'ls')).output).toMatch(/OWNER +EXPIRES IN\norder .* checkout-17 +25s\nrenewed .* 0\n/);
    const { output } = await ctl('locks', 'show', 'order');
    expect(output).toMatch(/owner: +checkout-17\nexpires in: +25s\n/);
    expect(output).not.toContain('lease');
    const [holder] = (await json('locks', 'show', 'order')).granted;
    expect(holder).toMatchObject({ owner, lease: NO_LEASE, remainingMs: expect.closeTo(25_500, -3) });
    expect((await json('locks', 'show', 'renewed')).granted[0]).not.toHaveProperty('remainingMs');
    for (const shown of [await screen('locks'), await screen('lock', { name: 'mutex/order' })])
      expect(JSON.stringify(shown)).toMatch(/"Owner","Expires in".*checkout-17.*"25s"/);
    for (const shown of [await screen('lock', { name: 'mutex/order' }), await screen('client', { name: 'app' })])
      expect(JSON.stringify(shown)).not.toContain(NO_LEASE);
    expect(await ctl('locks', 'force', 'order', '--token', `${lock.token}`)).toMatchObject({ code: 0 });
    await clock.advance(500);
    expect(lock.state).toBe('lost');
    expect(JSON.stringify(await screen('lock', { name: 'mutex/order' }))).toContain('"forced"');
  });

  it('is neither lost nor released when it expires', async () => {
    const { client, clock, ctl, json, screen, metrics, findings } = await startTimedMember();
    const app = await client('app', '');
    await app.mutex('order').acquire({ duration: 1_000, owner, lockDelay: 2_000 });
    await clock.advance(2_000);
    const holders = JSON.stringify(tablesOf(await screen('lock', { name: 'mutex/order' }))[0]?.rows);
    for (const text of [holders, (await ctl('locks', 'show', 'order')).output]) expect(text).not.toContain('lost');
    await clock.advance(2_000);
    const former = JSON.stringify(await screen('lock', { name: 'mutex/order' }));
    expect(former).toContain('{"text":"duration over","tone":"neutral"}');
    expect(former).not.toContain('"warning"');
    const ended = (await metrics()).match(/^quorate_grants_ended_total.* [1-9]\d*$/gm);
    expect(ended).toEqual(['quorate_grants_ended_total{cause="duration_over"} 1']);
    expect(JSON.stringify(await json('events'))).not.toContain('grant');
    expect(await findings()).toEqual([]);
  });

  it('does not count as the oldest hold, which has an alert', async () => {
    const { client, clock, metrics } = await startTimedMember();
    const app = await client('app');
    await app.mutex('order').acquire({ duration: 60_000 });
    await clock.advance(2_000);
    await app.mutex('renewed').acquire();
    await clock.advance(1_000);
    const text = await metrics();
    expect(text).toContain('quorate_grant_oldest_hold_seconds{kind="mutex"} 1\n');
    expect(text).toContain('quorate_grants_held{kind="mutex"} 2\n');
  });

  it('is named by its owner and remaining time if requests keep timing out', async () => {
    const { client, clock, findings, ctl } = await startTimedMember();
    const [holder, other] = [await client('holder'), await client('other')];
    await holder.mutex('order').acquire({ duration: 3_600_000, owner });
    for (let count = 0; count < 5; count += 1) {
      inBackground(other.mutex('order').acquire({ timeout: 1_000 }));
      await clock.advance(16_000);
    }
    const [finding, ...others] = await findings();
    expect(others).toEqual([]);
    expect(finding).toMatchObject({
      code: 'lock-blocked',
      what: expect.stringMatching(/all behind its owner "checkout-17"$/),
      advice: expect.stringMatching(/^the lock expires in 58m, unless/),
    });
    const [, command = ''] = /`quoratectl (.*?)`/.exec(finding?.advice ?? '') ?? [];
    expect(await ctl(...command.split(' '))).toMatchObject({ code: 0 });
    expect(await findings()).toEqual([]);
  });

  it('ends a cycle of waiting owners, and doctor reports when', async () => {
    const { client, clock, findings } = await startTimedMember();
    const app = await client('app');
    await app.mutex('a').acquire({ duration: 600_000, owner: 'first' });
    await app.mutex('b').acquire({ duration: 30_000, owner: 'second' });
    inBackground((await client('one')).mutex('b').acquire({ duration: 1_000, owner: 'first' }));
    inBackground((await client('two')).mutex('a').acquire({ duration: 1_000, owner: 'second' }));
    await clock.advance(500);
    const effect = expect.stringMatching(/until one of the locks expires in 29s/);
    expect(await findings()).toMatchObject([{ code: 'waiting-circle', effect }]);
  });

  it('is not among the locks that revoking the leases of its client would end', async () => {
    const { client, json } = await startTimedMember();
    const app = await client('app');
    await app.mutex('renewed').acquire();
    await app.mutex('order').acquire({ duration: 30_000 });
    expect(await json('leases', 'revoke-all', 'client:app')).toMatchObject({ locks: 1 });
  });
});

describe.runIf(requirePeer('quorate'))('a client that leaks expiring locks', () => {
  it('is stopped at the limit and named by doctor, and other clients still get theirs', {
    tags: 'expensive',
  }, async () => {
    const { client, json } = await startTimedMember();
    const [leaky, good] = [await client('leaky'), await client('good')];
    const leak = async (): Promise<never> => {
      for (let count = 0; ; count += 1) {
        const names = Array.from({ length: NAMES_PER_ENTRY_MAX }, (_, at) => `${count}/${at}`);
        await leaky.multiLock(names).tryAcquire({ duration: 3_600_000 });
      }
    };
    await expect(leak()).rejects.toThrow('50048 expiring locks, at most 50000, and client:leaky has 50048');
    expect(await good.mutex('a').tryAcquire({ duration: 1_000 })).not.toBeNull();
    expect(await leaky.mutex('b').tryAcquire()).not.toBeNull();
    const { findings } = await json('doctor');
    expect(findings.filter(({ code }: { code: string }) => code.startsWith('many-'))).toMatchObject([
      {
        code: 'many-expiring',
        headline: 'client:leaky has 50048 expiring locks',
        what: expect.stringContaining('the limit is 50000'),
        advice: expect.stringContaining('A restart does not end them'),
      },
    ]);
  });
});
