/** The reserve above each limit on a count, and the owners of leases, locks and sessions. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../client/lib/logger.ts';
import { HeapAccount } from '../../../server/lib/heap-account.ts';
import { isHeapReserved, withReserve } from '../../../server/lib/owners.ts';
import { AS_MEMBER } from '../../../server/member/member.ts';
import { STATE_LIMITS } from '../../../server/member/owner-limits.ts';
import type { Command } from '../../../server/state/model/command.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { SdkCluster } from '../../client/sdk-cluster.ts';
import { acquire, lockNames } from '../state/grant-commands.ts';

async function start() {
  const cluster = new SdkCluster(1);
  await cluster.startAll();
  onTestFinished(() => expect(cluster.nodes.fatals).toEqual([]));
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  const connect = (name: string) => cluster.connect({ name, logger });
  const member = cluster.nodes.member(1n);
  return { cluster, connect, warnings, member, machine: member.node.machine };
}

it('at the limit on leases, only an owner that uses little gets one, until the reserve is used up', async () => {
  const { cluster, connect, machine, warnings } = await start();
  const [leaky, good] = [await connect('leaky'), await connect('good')];
  const { limit } = STATE_LIMITS.leases;
  machine.leases.owners.add('leaky', limit, 0);
  const size = vi.spyOn(machine.leases, 'size', 'get').mockReturnValue(limit);
  const grant = (client: typeof good) => cluster.run(client.lease.grant({ ttl: 60_000 }));
  await expect(grant(leaky)).rejects.toThrow('1000000 leases, at most 1000000, and client:leaky has 1000000');
  await grant(good);
  size.mockReturnValue(withReserve(limit));
  await expect(grant(good)).rejects.toMatchObject({ code: 'TOO_MANY_LEASES' });
  expect(warnings).toEqual([expect.stringContaining('refused a request with TOO_MANY_LEASES')]);
});

it('the limit on sessions has a reserve', async () => {
  const { cluster, connect, machine, warnings } = await start();
  const open: Command = { kind: 'sessionOpen', clientName: 'leaky 0123456789abcdef', ttlMs: 300_000 };
  while (machine.sessions.size < STATE_LIMITS.sessions.limit - 1) machine.apply(open);
  await cluster.clock.advance(500);
  await connect('leaky');
  await expect(connect('leaky')).rejects.toThrow('TOO_MANY_SESSIONS');
  expect(warnings).toEqual([expect.stringContaining('client:leaky has 65536')]);
  const [good] = await Promise.allSettled([connect('good')]);
  expect(good.status).toBe('fulfilled');
});

it('the limit on lock names has a reserve', async () => {
  const { cluster, connect, machine } = await start();
  const [leaky, good] = [await connect('leaky'), await connect('good')];
  for (let n = 0; n < 10; n += 1) await cluster.run(leaky.lease.grant({ ttl: 60_000 }));
  for (const { id } of machine.leases.all())
    for (let n = 0; n < 625; n += 1) machine.apply(acquire(`${id}/${n}`, id, { names: lockNames(16, `${id}/${n}/`) }));
  await cluster.clock.advance(500);
  await expect(cluster.run(leaky.mutex('a').acquire())).rejects.toThrow('100000 locks, at most 100000');
  const [lock] = await Promise.allSettled([cluster.run(good.mutex('a').acquire())]);
  expect(lock.status).toBe('fulfilled');
});

it('a log from below feature level 7 replays without the reserve of sessions', () => {
  const machine = StateMachine.create({ members: [] });
  const open: Command = { kind: 'sessionOpen', clientName: 'app', ttlMs: 300_000 };
  machine.apply({ kind: 'raiseLevel', level: 6 });
  while (machine.sessions.size < STATE_LIMITS.sessions.limit) machine.apply(open);
  expect(machine.apply(open).outcome.ok).toBe(false);
  machine.apply({ kind: 'raiseLevel', level: 7 });
  expect(machine.apply(open).outcome.ok).toBe(true);
});

it('the owners survive a restart, and are forgotten with their last item', async () => {
  const { cluster, connect } = await start();
  const client = await connect('app');
  await cluster.run(client.mutex('m').acquire());
  await cluster.nodes.stop(1n);
  await cluster.start(1n);
  const { node, diagnosis, leases } = await cluster.nodes.untilLeader();
  const owners = () => Object.values(STATE_LIMITS).flatMap((one) => [...one.tally(node.machine).owners()]);
  expect(owners()).toEqual(['app', 'app', 'app', 'app']);
  const owned = await cluster.run(diagnosis.ownedLeases('client:app', false, AS_MEMBER));
  expect(owned).toMatchObject({ leases: 1, keys: 0, locks: 1 });
  await cluster.run(leases.revoke(owned.ids[0] ?? 0n));
  expect(owners()).toEqual(['app']);
});

async function startWithUser() {
  const { cluster, member } = await start();
  const { auth } = member;
  for (const name of ['root', 'alice'])
    await cluster.run(auth.changePassword({ kind: 'addUser', name, password: name }, AS_MEMBER));
  await cluster.run(auth.change({ kind: 'grantRole', user: 'root', role: 'root' }, AS_MEMBER));
  await cluster.run(auth.change({ kind: 'enable', tokenKey: 'key' }, AS_MEMBER));
  const client = await cluster.connect({ name: 'app', auth: { user: 'alice', password: 'alice' } });
  const denied = () =>
    expect(client.kv.put('k', 'v')).rejects.toMatchObject({ code: 'PERMISSION_DENIED', outcome: 'notApplied' });
  return { cluster, client, denied, ...member };
}

it('with authentication, the owner is the user, and only root sees owners and clients', async () => {
  const { cluster, client, node, diagnosis } = await startWithUser();
  await cluster.run(client.lease.grant({ ttl: 60_000 }));
  const reportFor = (user: string) => cluster.run(diagnosis.report(node.machine.auth.user(user)?.login ?? 0));
  const { resources, clients } = await reportFor('root');
  expect(resources.map(({ owner }) => owner)).toEqual(['user:alice', 'user:alice']);
  expect(clients).toContainEqual({ client: 'client:app (user:alice)', requests: 1 });
  expect(await reportFor('alice')).toMatchObject({ resources: [{ owner: '' }, { owner: '' }], clients: [] });
});

it('writes that lack permission add no Raft log entry, and the writes between them succeed', async () => {
  const { cluster, client, node, denied } = await startWithUser();
  const { lastIndex } = node.status();
  await cluster.run(Promise.all(Array.from({ length: 2_000 }, denied)));
  expect(node.status().lastIndex).toBe(lastIndex);
  await cluster.run(
    Promise.all(Array.from({ length: 50 }).flatMap(() => [denied(), client.lease.grant({ ttl: 60_000 })])),
  );
  expect(node.machine.leases.size).toBe(50);
});

it('a session whose writes all lack permission does not expire', async () => {
  const { cluster, node, denied } = await startWithUser();
  for (let n = 0; n < 20; n += 1) {
    await cluster.run(denied());
    await cluster.clock.advance(20_000);
  }
  expect(node.machine.sessions).toMatchObject({ size: 1, lastId: 1 });
});

it.each([
  { used: 76, history: 0, own: 7, isRefused: true },
  { used: 76, history: 50, own: 7, isRefused: false },
  { used: 82, history: 0, own: 6, isRefused: false },
  { used: 83.5, history: 0, own: 4, isRefused: true },
  { used: 83.5, history: 0, own: 3, isRefused: false },
])('an owner of $own % of a heap that is $used % full, $history % with history, is refused: $isRefused', (row) => {
  const heap = new HeapAccount(1e9);
  const history = { heapBytes: row.history * 1e7 };
  heap.track(() => ({ heapBytes: row.used * 1e7 - heap.budget.baseBytes, deletableKeys: 0, history }));
  expect(isHeapReserved({ count: 1e5, bytes: row.own * 1e7 }, heap)).toBe(row.isRefused);
});

it('a refusal does not reveal the user who owns the lease of a lock', async () => {
  const { cluster, member, machine } = await start();
  vi.spyOn(machine.leases, 'get').mockReturnValue({ id: 1n, ttlMs: 1, remainingMs: 0, grantedIndex: 1, owner: 77 });
  vi.spyOn(machine.grants, 'size', 'get').mockReturnValue(withReserve(STATE_LIMITS.entries.limit));
  await expect(cluster.run(member.grants.acquire(acquire('a', 1n)))).rejects.toThrow("the lease's owner has 0");
});

it('names in their lock-delay count for the limit on expiring locks', async () => {
  const { cluster, connect, machine } = await start();
  const [leaky, good] = [await connect('leaky'), await connect('good')];
  const options = { duration: 3_000, lockDelay: 600_000 };
  await cluster.run(leaky.multiLock(['a', 'b']).acquire(options));
  await cluster.clock.advance(4_000);
  expect(machine.grants.hasExpiringHolders).toBe(false);
  machine.grants.expiringOwners.add('leaky', STATE_LIMITS.expiring.limit - 2, 0);
  await expect(cluster.run(leaky.mutex('c').tryAcquire(options))).rejects.toThrow('client:leaky has 50000');
  expect(await cluster.run(good.mutex('c').tryAcquire(options))).not.toBeNull();
});

it('the names of a renewed lock count for the owner of its lease until its lock-delay ends', async () => {
  const { cluster, connect, member, machine } = await start();
  const client = await connect('leaky');
  const lease = await cluster.run(client.lease.grant({ ttl: 60_000 }));
  await cluster.run(client.multiLock(['a', 'b']).acquire({ lease, lockDelay: 5_000 }));
  for (const { id } of [...machine.leases.all()]) await cluster.run(member.leases.revoke(id, undefined, 'operator'));
  expect([machine.leases.size, machine.grants.owners.of('leaky').count]).toEqual([0, 2]);
  await cluster.clock.advance(30_000);
  expect([machine.grants.size, machine.grants.owners.total.count]).toEqual([0, 0]);
});
