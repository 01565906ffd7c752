/** Tests authenticated clients on a cluster: changes to users and roles never fail a call that is still permitted. */
import { expect, it, onTestFinished, vi } from 'vitest';
import type { Client, ConnectOptions } from '../../../client/index.ts';
import { cmp, get, isQuorateError, put } from '../../../client/index.ts';
import { Logins } from '../../../server/member/auth/logins.ts';
import type { AuthChange } from '../../../server/state/model/command.ts';
import { MEMBER } from '../../../server/state/model/caller.ts';
import { codeOf } from '../../harness/error-codes.ts';
import type { ClusterOptions } from '../../server/node/node-cluster.ts';
import { fileWith } from '../auth-fixture.ts';
import { SdkCluster, SLOW_TICKS } from '../sdk-cluster.ts';

const OWN = { caller: MEMBER };
/** Long enough for any auth token to expire. */
const TOKEN_MS = 6 * 60_000;
const as = (user: string, password = `${user}'s`): ConnectOptions => ({ auth: { user, password } });

async function started(
  options: ClusterOptions = {},
): Promise<{ cluster: SdkCluster; change: (...changes: AuthChange[]) => Promise<void> }> {
  const cluster = new SdkCluster(3, options);
  await cluster.startAll();
  const leader = await cluster.nodes.untilLeader();
  const change = async (...changes: AuthChange[]): Promise<void> => {
    for (const one of changes) await cluster.run(leader.auth.change(one, OWN));
  };
  for (const name of ['root', 'alice']) {
    await cluster.run(leader.auth.changePassword({ kind: 'addUser', name, password: `${name}'s` }, OWN));
  }
  await change(
    { kind: 'grantRole', user: 'root', role: 'root' },
    { kind: 'addRole', name: 'as' },
    { kind: 'grantPermission', role: 'as', permission: { key: 'a', rangeEnd: 'b', right: 'readWrite' } },
    // Lock names have their own prefix for permissions, separate from keys.
    { kind: 'grantPermission', role: 'as', permission: { key: 'mutex/a', rangeEnd: 'mutex/b', right: 'readWrite' } },
    { kind: 'grantRole', user: 'alice', role: 'as' },
  );
  return { cluster, change };
}

const enable: AuthChange = { kind: 'enable', tokenKey: 'key' };

it('a client applies every write exactly once while authentication is being enabled', async () => {
  const { cluster, change } = await started();
  const client = await cluster.connect(as('alice'));
  const counted: Promise<unknown>[] = [];
  const count = async (key: string): Promise<void> => {
    for (let number = 1; number <= 20; number += 1) await client.kv.put(key, `${number}`);
  };
  for (const key of ['a1', 'a2', 'a3']) counted.push(count(key));
  await cluster.clock.advance(3);
  await change(enable);
  await cluster.run(Promise.all(counted));
  for (const key of ['a1', 'a2', 'a3']) {
    const entry = await cluster.run(client.kv.get(key));
    expect([entry?.text(), entry?.version]).toEqual(['20', 20]);
  }
  await cluster.run(client.close());
});

it('a client gets PERMISSION_DENIED outside its role, and AUTHENTICATION_FAILED for a bad password', async () => {
  const { cluster, change } = await started();
  await change(enable);
  const alice = await cluster.connect(as('alice'));
  expect(await cluster.run(codeOf(alice.kv.put('a1', 'v')))).toBe('ok');
  expect(await cluster.run(codeOf(alice.kv.put('b1', 'v')))).toBe('PERMISSION_DENIED');
  expect(await cluster.run(codeOf(alice.kv.get('b1')))).toBe('PERMISSION_DENIED');
  // The rejected write consumed its sequence number, so later writes are not blocked.
  expect(await cluster.run(codeOf(alice.kv.put('a2', 'v')))).toBe('ok');
  expect(await cluster.run(codeOf(cluster.connect(as('alice', 'wrong'))))).toBe('AUTHENTICATION_FAILED');
  expect(await cluster.run(codeOf(cluster.connect()))).toBe('AUTHENTICATION_FAILED');
  await cluster.run(alice.close());
});

it('PERMISSION_DENIED names the user, the operation and the key range', async () => {
  const { cluster, change } = await started();
  await change(enable);
  const alice = await cluster.connect(as('alice'));
  const detailOf = (work: Promise<unknown>): Promise<unknown> => cluster.run(work.catch(({ detail }) => detail));
  expect(await detailOf(alice.kv.put('b1', 'v'))).toBe('the user "alice" may not write the key "b1"');
  expect(await detailOf(alice.kv.list({ prefix: 'b' }))).toBe(
    'the user "alice" may not read all keys that begin with "b"',
  );
  expect(await detailOf(alice.kv.list({ prefix: '' }))).toBe('the user "alice" may not read all keys');
  const mixed = alice
    .txn()
    .if(cmp('a1').exists())
    .then(put('a1', ''))
    .else(get({ start: 'a', end: 'c' }));
  expect(await detailOf(mixed.commit())).toBe('the user "alice" may not read all keys from "a" up to "c"');
  const lock = 'the user "alice" may not write all keys that begin with "mutex/stock/"';
  expect(await detailOf(alice.mutex('stock').acquire())).toBe(lock);
  await cluster.run(alice.close());
});

it('a user can acquire only the locks whose names its role covers', async () => {
  const { cluster, change } = await started();
  await change(enable);
  const alice = await cluster.connect(as('alice'));
  expect(await cluster.run(alice.mutex('a lock').run((grant) => Promise.resolve(grant.token)))).toBe(1);
  expect(await cluster.run(codeOf(alice.mutex('b lock').tryAcquire()))).toBe('PERMISSION_DENIED');
  await cluster.run(alice.close());
});

it('a watch fails with PERMISSION_DENIED within a second after its role is revoked', async () => {
  const { cluster, change } = await started();
  await change(enable);
  const alice = await cluster.connect(as('alice'));
  const seen: string[] = [];
  const watching = (async () => {
    for await (const batch of alice.watch({ prefix: 'a' })) seen.push(batch.kind);
  })().catch((error: unknown) => seen.push(isQuorateError(error) ? error.code : String(error)));
  await cluster.clock.advance(500);
  await cluster.run(alice.kv.put('a1', 'v'));
  await cluster.clock.advance(100);
  await change({ kind: 'revokeRole', user: 'alice', role: 'as' });
  await cluster.clock.advance(1_000);
  await watching;
  expect(seen).toEqual(['synced', 'events', 'PERMISSION_DENIED']);
  await cluster.run(alice.close());
});

it('a lagging follower allows a watch whose permission was just granted, and keeps the order of requests', async () => {
  const { cluster, change } = await started();
  await change(enable);
  const { nodes } = cluster;
  const id = nodes.followers()[0]?.node.id;
  for (const address of cluster.addresses.filter((_, at) => nodes.ids[at] !== id)) cluster.network.refuse(address);
  const alice = await cluster.connect(as('alice'));
  nodes.network = ({ to }) => [to === id ? 200 : 1];
  await change({ kind: 'grantPermission', role: 'as', permission: { key: 'c', rangeEnd: 'd', right: 'read' } });
  const firsts = ['c', 'x', 'a'].map((prefix) => alice.watch({ prefix })[Symbol.asyncIterator]().next());
  expect(await cluster.run(Promise.allSettled(firsts))).toMatchObject([
    { status: 'fulfilled' },
    { reason: { code: 'PERMISSION_DENIED' } },
    { status: 'fulfilled' },
  ]);
  await cluster.run(alice.close());
});

it('a client keeps its other leases when it loses the permission to renew one', async () => {
  const { cluster, change } = await started();
  await change(
    { kind: 'addRole', name: 'cs' },
    { kind: 'grantPermission', role: 'cs', permission: { key: 'c', rangeEnd: 'd', right: 'readWrite' } },
    { kind: 'grantRole', user: 'alice', role: 'cs' },
    enable,
  );
  const alice = await cluster.connect(as('alice'));
  const leases = [];
  for (const key of ['a1', 'c1', 'c2']) {
    const lease = await cluster.run(alice.lease.grant({ ttl: 9_000 }));
    await cluster.run(alice.kv.put(key, 'v', { lease: lease.id }));
    leases.push(lease);
  }
  await change({ kind: 'revokeRole', user: 'alice', role: 'as' });
  await cluster.clock.advance(60_000);
  expect(leases.map(({ signal }) => signal.aborted)).toEqual([true, false, false]);
  await cluster.run(alice.close());
});

it('a client still reads from every member after its auth token has expired', async () => {
  const { cluster, change } = await started({ heartbeatMs: 250 });
  await change(enable);
  const client = await cluster.connect(as('alice'));
  await cluster.clock.advance(TOKEN_MS);
  const answering = new Set<string>();
  cluster.network.fault = (address, direction) => {
    if (direction === 'reply') answering.add(address);
    return 'none';
  };
  for (let second = 0; second < 5; second += 1) {
    answering.clear();
    for (let count = 0; count < 6; count += 1) await cluster.run(client.kv.get('a1', { consistency: 'session' }));
    await cluster.clock.advance(1_000);
  }
  expect([...answering].sort()).toEqual(cluster.addresses);
  await cluster.run(client.close());
});

it('a client follows a leader change after its auth token has expired', async () => {
  const { cluster, change } = await started({ heartbeatMs: 250 });
  await change(enable);
  const client = await cluster.connect(as('alice'));
  const connected: string[] = [];
  void (async () => {
    for await (const status of client.status()) if (status.kind === 'connected') connected.push(status.member);
  })();
  await cluster.clock.advance(TOKEN_MS);
  const leader = await cluster.nodes.untilLeader();
  const next = cluster.nodes.ids.find((id) => id !== leader.node.id) ?? 0n;
  expect(leader.node.transferLeadership(next)).toBe(true);
  await cluster.clock.advance(5_000);
  expect(connected.at(-1)).toBe(`m${next}:1`);
  await cluster.run(client.close());
});

it('a client gets AUTHENTICATION_FAILED after a password change, until the old password is restored', async () => {
  const { cluster, change } = await started();
  await change(enable);
  const alice = await cluster.connect(as('alice'));
  expect(await cluster.run(codeOf(alice.kv.put('a1', 'v')))).toBe('ok');
  const leader = await cluster.nodes.untilLeader();
  const setPassword = (password: string): Promise<unknown> =>
    cluster.run(leader.auth.changePassword({ kind: 'setPassword', name: 'alice', password }, OWN));
  await setPassword('new');
  expect(await cluster.run(codeOf(alice.kv.put('a1', 'w')))).toBe('AUTHENTICATION_FAILED');
  // `acquire` has no deadline, so it must fail instead of retrying forever.
  expect(await cluster.run(codeOf(alice.mutex('a lock').acquire()))).toBe('AUTHENTICATION_FAILED');
  await setPassword("alice's");
  await cluster.clock.advance(2_000);
  expect(await cluster.run(codeOf(alice.kv.put('a1', 'w')))).toBe('ok');
  await cluster.run(alice.close());
});

it('a client whose password file is outdated logs in at most every 2 s', async () => {
  const { cluster, change } = await started();
  await change(enable);
  const alice = await cluster.connect({ auth: { user: 'alice', passwordFile: fileWith("alice's") } });
  await cluster.run(alice.mutex('a lock').acquire());
  const leader = await cluster.nodes.untilLeader();
  await cluster.run(leader.auth.changePassword({ kind: 'setPassword', name: 'alice', password: 'new' }, OWN));
  const logins = vi.spyOn(Logins.prototype, 'check');
  onTestFinished(() => logins.mockRestore());
  expect(await cluster.run(codeOf(alice.kv.put('a1', 'v', { timeout: 20_000 })))).toBe('DEADLINE_EXCEEDED');
  expect(logins.mock.calls.length).toBeGreaterThan(5);
  expect(logins.mock.calls.length).toBeLessThan(12);
  await cluster.run(alice.close());
});

it('a client without credentials works again after authentication is disabled', async () => {
  const { cluster, change } = await started();
  const nobody = await cluster.connect();
  expect(await cluster.run(codeOf(nobody.kv.put('a1', 'v')))).toBe('ok');
  await change(enable);
  expect(await cluster.run(codeOf(nobody.kv.put('a1', 'w')))).toBe('AUTHENTICATION_FAILED');
  await change({ kind: 'disable' });
  await cluster.clock.advance(2_000);
  expect(await cluster.run(codeOf(nobody.kv.put('a1', 'w')))).toBe('ok');
  await cluster.run(nobody.close());
});

it('a client logs in again transparently after its auth token has expired', async () => {
  const { cluster, change } = await started(SLOW_TICKS);
  await change(enable);
  const client: Client = await cluster.connect(as('alice'));
  await cluster.run(client.kv.put('a1', 'v'));
  await cluster.clock.advance(30 * 60_000);
  expect(await cluster.run(codeOf(client.kv.put('a1', 'w')))).toBe('ok');
  await cluster.run(client.close());
});
