/** A user cannot disturb the locks of another user through a lease. */
import { expect, it } from 'vitest';
import { putCommand } from '../../../server/member/concurrency/key-queue.ts';
import { acquireFrom } from '../../../server/rpc/coordination/grant-request.ts';
import { GrantAcquireRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import { MEMBER } from '../../../server/state/model/caller.ts';
import type { AuthChange, TxnOp } from '../../../server/state/model/command.ts';
import { hashRecord, hashWrite } from '../../../server/storage/codec/write-hash.ts';
import { decodeLease, encodeLease } from '../../../server/storage/codec/codec.ts';
import { stateOp } from '../../../server/storage/codec/record-ops.ts';
import { SdkCluster } from '../../client/sdk-cluster.ts';
import { codeOf } from '../../harness/error-codes.ts';

const DENIED = 'PERMISSION_DENIED';
const LEASE = 7n;
/** The first letters of the keys that each user may read and write. */
const USERS = { root: '', alice: 'as', colleague: 'asc', bob: 'bs' };
type User = keyof typeof USERS;

async function started() {
  const cluster = new SdkCluster(3);
  await cluster.startAll();
  const leader = await cluster.nodes.untilLeader();
  const change = (one: AuthChange) => cluster.run(leader.auth.change(one, { caller: MEMBER }));
  for (const [name, letters] of Object.entries(USERS)) {
    await change({ kind: 'addUser', name, password: '' });
    await change({ kind: 'addRole', name });
    await change({ kind: 'grantRole', user: name, role: name });
    for (const key of letters) {
      await change({
        kind: 'grantPermission',
        role: name,
        permission: { key, rangeEnd: `${key}~`, right: 'readWrite' },
      });
    }
  }
  await change({ kind: 'enable', tokenKey: 'key' });
  await cluster.clock.advance(100);
  const as = (user: User, { kv, leases, grants } = leader) => {
    const options = { caller: leader.node.machine.auth.user(user)?.login ?? 0 };
    const run = (work: Promise<unknown>) => cluster.run(codeOf(work));
    const acquireRequest = (names: string[]) =>
      GrantAcquireRequest.fromPartial({
        attempt: names.join(''),
        names: names.map((name) => Buffer.from(name)),
        lease: LEASE,
      });
    return {
      grant: () => run(leases.grant({ id: LEASE, ttl: 600n }, options)),
      revoke: () => run(leases.revoke(LEASE, options)),
      renew: () => run(leases.keepAlive(LEASE, options)),
      put: (key: string) => run(kv.put(putCommand(key, '', LEASE), options)),
      startTxn: (key: string) =>
        codeOf(kv.txn({ kind: 'txn', compares: [], success: [putCommand(key, '', LEASE)], failure: [] }, options)),
      txn: (success: TxnOp[], failure: TxnOp[]) =>
        run(kv.txn({ kind: 'txn', compares: [], success, failure }, options)),
      acquire: (...names: string[]) => run(grants.acquire(acquireFrom(acquireRequest(names)), options)),
    };
  };
  return { cluster, leader, as };
}

it("a user can neither revoke another user's lease nor attach keys or locks to it, even if it has no keys", async () => {
  const { as } = await started();
  const [alice, bob] = [as('alice'), as('bob')];
  await alice.grant();
  for (const key of ['b', 's']) expect([await bob.put(key), await bob.acquire(key)]).toEqual([DENIED, DENIED]);
  expect(await bob.revoke()).toBe(DENIED);
  expect([await alice.acquire('a'), await alice.revoke()]).toEqual(['ok', 'ok']);
});

it("a user can attach a key to another user's lease if the lease owner may also write that key", async () => {
  const { as } = await started();
  const [bob, colleague] = [as('bob'), as('colleague')];
  await as('alice').grant();
  expect([await colleague.put('c'), await colleague.put('s')]).toEqual([DENIED, 'ok']);
  expect([await bob.put('b'), await bob.acquire('s')]).toEqual([DENIED, DENIED]);
  expect([await bob.put('s2'), await bob.revoke()]).toEqual(['ok', 'ok']);
  await as('root').grant();
  expect([await bob.put('b'), await bob.revoke()]).toEqual(['ok', 'ok']);
});

it("a user can renew root's empty lease and attach a lock to it, but can revoke it only with that lock", async () => {
  const { as } = await started();
  const bob = as('bob');
  await as('root').grant();
  expect([await bob.revoke(), await bob.renew()]).toEqual([DENIED, 'ok']);
  expect([await bob.acquire('b'), await bob.revoke()]).toEqual(['ok', 'ok']);
});

it('lease ownership is checked in the failure branch of a Txn and in nested transactions', async () => {
  const { as } = await started();
  await as('alice').grant();
  const puts = [putCommand('s', '', LEASE)];
  const nested: TxnOp = { kind: 'txn', compares: [], success: puts, failure: [] };
  expect([await as('bob').txn([], puts), await as('bob').txn([nested], [])]).toEqual([DENIED, DENIED]);
  expect([await as('alice').txn([], puts), await as('alice').txn([nested], [])]).toEqual(['ok', 'ok']);
});

it("a user can acquire locks with another user's lease only if the lease owner has write permission on all of them", async () => {
  const { as } = await started();
  await as('alice').grant();
  const colleague = as('colleague');
  expect([await colleague.acquire('a', 'c'), await colleague.acquire('a', 's')]).toEqual([DENIED, 'ok']);
});

it("root can attach a key to another user's lease", async () => {
  const { as } = await started();
  await as('alice').grant();
  expect(await as('root').put('b')).toBe('ok');
});

it('every user can use a lease that has no owner', async () => {
  const { cluster, leader, as } = await started();
  await cluster.run(leader.leases.grant({ id: LEASE, ttl: 600n }, { caller: MEMBER }));
  expect([await as('bob').acquire('b'), await as('bob').revoke()]).toEqual(['ok', 'ok']);
});

it('lease ownership is enforced through a follower that has not yet applied the LeaseGrant', async () => {
  const { cluster, leader, as } = await started();
  const behind = cluster.nodes.member(cluster.nodes.ids.find((id) => id !== leader.node.id) ?? 0n);
  cluster.nodes.cutOneWay(leader.node.id, behind.node.id);
  await as('alice').grant();
  expect(behind.node.machine.leases.get(LEASE)).toBeUndefined();
  const attached = as('bob', behind).startTxn('b');
  cluster.nodes.heal();
  expect(await cluster.run(attached)).toBe(DENIED);
});

it('the owner of a lease is persisted, but excluded from the hash that members compare to detect divergence', () => {
  const lease = { id: LEASE, ttlMs: 9_000, remainingMs: 0, grantedIndex: 4 };
  const owned = { ...lease, owner: 12 };
  expect(decodeLease(Buffer.from(encodeLease(owned)))).toEqual(owned);
  for (const one of [owned, { ...lease, client: 'app' }])
    expect(hashWrite({ kind: 'putLease', lease: one })).toBe(hashRecord(stateOp(3, { kind: 'putLease', lease })));
});
