/** The rows of `cron ls`, `locks ls`, `elections ls` and `leases ls`, and their order. */
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { describe, expect, it } from 'vitest';
import { hang, inBackground, startTimedMember, tablesOf } from '../../console/timed-member.ts';
import { requirePeer } from '../../harness/etcd.ts';

describe.runIf(requirePeer('quorate'))('quoratectl', () => {
  it.each([
    { overlap: 'forbid', keep: 100 },
    { overlap: 'queue', keep: 100 },
    { overlap: 'queue', keep: 2 },
  ] as const)('cron ls and the console show a hung run instead of its successor, with %o', async (policy) => {
    const { client, clock, ctl, json, screen } = await startTimedMember();
    const options = { rule: '*/10 * * * * *', timezone: 'UTC', ...policy };
    let scheduledAt = '';
    const first = await (await client('worker 1')).cron('db/sync', options, (run) => {
      scheduledAt = run.scheduledAt.toISOString();
      return hang();
    });
    await clock.advance(15_000);
    inBackground(first.close({ timeout: Infinity }));
    await (await client('worker 2')).cron('db/sync', options, hang);
    await clock.advance(56_000);

    expect((await ctl('cron', 'ls')).output).toMatch(/running \w+ ago +worker 1 /);
    expect(await json('cron', 'ls', '--namespace=shop/')).toMatchObject([
      { currentRun: { scheduledAt, by: 'worker 1' }, lastRun: { by: 'worker 2' } },
    ]);
    expect(JSON.stringify(tablesOf(await screen('schedules')))).toMatch(/running.*worker 1/);
    const name = 'shop/cron/db/sync';
    expect((await ctl('cron', 'history', name)).output).toMatch(/waiting +1 +worker 2/);
    expect(JSON.stringify(tablesOf(await screen('schedule', { name })))).toContain('waiting');
  });

  it('lists and shows the locks and elections of a user with one prefix, without --namespace', {
    tags: 'expensive',
  }, async () => {
    const { client, clock, enableAuth, toolsOf } = await startTimedMember();
    const [own, other] = [await client('api'), await client('other', 'hidden/')];
    // More than one page, and the oldest lock has the last name.
    const names = Array.from({ length: 1_001 }, (_, place) => `a${1_000 + place}`);
    for (const one of [own, other]) {
      await one.mutex('stock').acquire();
      inBackground(one.election('boss').lead(hang, { value: 'ann' }));
    }
    inBackground((await client('waiter')).mutex('stock').acquire());
    await clock.advance(30_000);
    await Promise.all(names.map((name) => own.mutex(name).acquire()));
    await enableAuth({ ann: ['read', 'shop/'] });
    const { ctl } = await toolsOf('ann');
    const raw = (line: string) => ctl(...line.split(' '), '-o', 'raw');

    const output = [...names, 'stock'].map((name) => `shop/mutex/${name}\n`).join('');
    expect(await raw('elections ls')).toMatchObject({ code: 0, output: 'shop/election/boss\n' });
    expect(await raw('locks ls')).toMatchObject({ code: 0, output });
    expect(await raw('elections show shop/election/boss')).toMatchObject({ code: 0, output: 'ann\n' });
    expect((await ctl('locks', 'show', 'shop/mutex/stock')).output).toContain('1 waiter');
    for (const line of ['locks ls --namespace hidden/', 'locks show hidden/mutex/stock', 'locks show stock'])
      expect((await raw(line)).errors, line).toContain('permission denied');
  });

  it('shows a user with one prefix their lease, and an empty list instead of a permission error', async () => {
    const { client, enableAuth, toolsOf } = await startTimedMember();
    const own = await client('api');
    const lease = await own.lease.grant({ ttl: 60_000 });
    await own.mutex('stock').acquire({ lease });
    await (await client('other', '')).registry('hidden').register({ address: '127.0.0.1:1' });
    await enableAuth({ ann: ['read', 'shop/'] });
    const { ctl } = await toolsOf('ann');
    expect.soft((await ctl('leases', 'show', lease.id)).output).toContain('holds mutex shop/mutex/stock');
    expect.soft((await ctl('locks', 'show', 'shop/mutex/free')).errors).toContain('no holder');
    for (const noun of ['services', 'queues', 'feeds', 'partitions', 'cron', 'elections'])
      expect.soft(await ctl(noun, 'ls', '-o', 'raw'), noun).toMatchObject({ code: 0, output: '' });
  });

  it('cron ls warns a user who may read a schedule but not its directory', async () => {
    const { client, enableAuth, toolsOf } = await startTimedMember();
    await (await client('api')).cron('report', { rule: '0 0 1 1 *', timezone: 'UTC' }, () => undefined);
    await enableAuth({ ann: ['read', 'shop/cron/report/'] });
    expect((await (await toolsOf('ann')).ctl('cron', 'ls')).errors).toContain('may not read all of shop/cron/');
  });

  it('leases ls orders by the time left, and then by the displayed ID', async () => {
    const { client, ctl } = await startTimedMember();
    const { rpc } = (await client('api')).admin;
    for (const ID of [16n, -1n, 2n]) await rpc.write(LeaseDefinition, 'leaseGrant', { ID, TTL: ID === 2n ? 90n : 60n });
    const { output } = await ctl('leases', 'ls', '-o', 'raw');
    expect(output).toBe('0000000000000010\nffffffffffffffff\n0000000000000002\n');
  });
});
