/** One name that is held as several locks, and one lock that is stored under several names. */
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { CoordinationDefinition } from '../../../proto/gen/quorate/v1/coordination.ts';
import { describe, expect, it } from 'vitest';
import type { Client } from '../../../client/index.ts';
import { startTimedMember, tablesOf } from '../../console/timed-member.ts';

async function post(url: string, body?: object): Promise<Record<string, string>> {
  return Object(await (await fetch(url, { method: 'POST', body: JSON.stringify(body ?? {}) })).json());
}

async function acquireRaw(client: Client, name: string): Promise<void> {
  const lease = BigInt(`0x${(await client.lease.grant({ ttl: 60_000 })).id}`);
  await client.admin.rpc.write(CoordinationDefinition, 'acquire', { attempt: name, names: [Buffer.from(name)], lease });
}

describe('a name that is held as different kinds of lock', () => {
  it.each([
    ['shop/ledger', 'no kind prefix'],
    ['shop/rwLock/ledger', 'shop/rwLock/ledger by'],
    ['shop/election/ledger', 'shop/election/ledger by'],
    ['etcd', "etcd's API under shop/ledger/"],
  ])('is reported by doctor and locks show: a mutex and %s', async (rival, text) => {
    const { url, client, ctl, findings } = await startTimedMember();
    const app = await client('app');
    const { token } = await app.mutex('ledger').acquire();
    await (rival === 'etcd' ? post(`${url}/v3/lock/lock`, { name: btoa('shop/ledger') }) : acquireRaw(app, rival));
    const what = expect.stringContaining(text);
    expect(await findings()).toMatchObject([{ code: 'mixed-lock-kinds', isAdvisory: true, what }]);
    expect(await ctl('locks', 'show', 'ledger', '--namespace', 'shop/')).toMatchObject({ code: 0, errors: what });
    const shown = await ctl('locks', 'show', 'shop/mutex/ledger', '-o', 'raw');
    expect(shown).toMatchObject({ code: 0, output: `${token}\n`, errors: what });
  });

  it('is not reported for REST locks, other namespaces, schedules, data, or one holder of both kinds', async () => {
    const { url, client, ctl, findings } = await startTimedMember();
    const app = await client('app', '');
    await post(`${url}/locks/ledger`);
    for (const name of ['other/rwLock/ledger', 'cron/ledger']) await acquireRaw(app, name);
    await app.kv.put('ledger/1', '', { ttl: 60_000 });
    await app.mutex('both').acquire();
    await app.semaphore('both', { permits: 2 }).acquire();
    expect(await findings()).toEqual([]);
    for (const name of ['ledger', 'both']) expect(await ctl('locks', 'show', name)).toMatchObject({ errors: '' });
  });

  it('is reported only to users who may read both locks', async () => {
    const { client, enableAuth, toolsOf } = await startTimedMember();
    for (const name of ['mutex/a', 'rwLock/a']) await acquireRaw(await client('app'), name);
    await enableAuth({ one: ['read', 'mutex/'], both: ['read', 'mutex/', 'rwLock/'] });
    const [one, both] = [await toolsOf('one'), await toolsOf('both')];
    expect(await one.ctl('locks', 'show', 'a')).toMatchObject({ code: 0, errors: '' });
    expect([await one.findings(), await both.findings()]).toMatchObject([[], [{ code: 'mixed-lock-kinds' }]]);
  });

  it('costs doctor a limited number of reads', async () => {
    const { client, findings, metrics } = await startTimedMember();
    const app = await client('app');
    await Promise.all(Array.from({ length: 150 }, (_, index) => app.mutex(`order-${index}`).acquire()));
    expect(await findings()).toEqual([]);
    expect(await metrics()).toMatch(/^grpc_server_started_total\{.*"Range".*\} 100$/m);
  });
});

describe('the lists of locks', () => {
  const names = ['ledger', 'nightly/report', 'cron/backup'];

  it.each(names)('have one row for the REST lock %s', async (name) => {
    const { url, json } = await startTimedMember();
    await post(`${url}/locks/${name}`);
    expect(await json('locks', 'ls')).toMatchObject([{ kind: 'mutex', name }]);
    expect(await json('locks', 'show', name)).toMatchObject({ kind: 'mutex', name });
  });

  it.each(names)('have one row for the REST lock %s of a 0.10.0 member, which has an alias', async (name) => {
    const { client, clock, ctl, json, screen } = await startTimedMember();
    const { rpc } = (await client('app', '')).admin;
    const { ID } = (await rpc.write(LeaseDefinition, 'leaseGrant', { TTL: 5n })).response;
    const lease = ID.toString(16);
    await rpc.write(CoordinationDefinition, 'acquire', {
      attempt: 'rest-1',
      names: [Buffer.from(`mutex/${name}`), Buffer.from(name)],
      lease: ID,
      metadata: Buffer.from('curl at 127.0.0.1'),
    });
    expect(await json('locks', 'ls')).toMatchObject([{ kind: 'mutex', name }]);
    // A name with a slash also selects the alias, and scripts rely on the resulting array.
    const printed = await json('locks', 'show', name);
    const [shown] = name.includes('/') ? printed : [printed];
    expect((await ctl('locks', 'show', name)).output).not.toContain('\n\n');
    expect(shown).toMatchObject({ kind: 'mutex', name });
    expect((await json('leases', 'show', lease)).grants).toEqual([{ kind: 'mutex', name }]);
    const rows = async (view: string, params: object, table: number) =>
      tablesOf(await screen(view, params)).at(table)?.rows;
    expect(await rows('locks', {}, 0)).toHaveLength(1);
    expect(await rows('locks', { search: name }, 0)).toHaveLength(1);
    expect(await rows('lease', { lease }, -1)).toHaveLength(1);
    expect(await rows('client', { name: shown.granted[0].metadata }, 0)).toHaveLength(1);
    await clock.advance(10_000);
    expect((await ctl('events')).output.match(/grant-expired/g)).toHaveLength(1);
  });

  it('have a row for each name of a multi-lock, and for a name without a kind', async () => {
    const { client, ctl } = await startTimedMember();
    const app = await client('app', '');
    await app.multiLock(['a', 'mutex/a']).acquire();
    await acquireRaw(app, 'b');
    expect((await ctl('locks', 'ls', '-o', 'raw')).output).toBe('b\na\nmutex/a\n');
  });
});

it('quoratectl elections observe warns if it uses a full name literally', async () => {
  const { ctl } = await startTimedMember();
  const { errors } = await ctl('elections', 'observe', 'shop/election/boss', '--events', '1');
  expect(errors).toContain('pass boss --namespace shop/');
});
