/** Tests etcd's lock recipe on a cluster: one holder at a time, FIFO order, and no waiters with dead keys. */
import { afterEach, describe, expect, it } from 'vitest';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import type { Member } from '../../../../server/member/member.ts';
import { type Ownership, KeyQueue } from '../../../../server/member/concurrency/key-queue.ts';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { get, put } from '../../node/requests.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

async function start(members: number): Promise<RunningMember> {
  cluster = new NodeCluster(members);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  for (const id of [1n, 2n, 3n]) await cluster.run(leader.leases.grant({ id, ttl: 60n }));
  return leader;
}

const queueOn = ({ kv }: RunningMember): KeyQueue => new KeyQueue({ kv, watches: kv }, 'lock');

/** The outcome of a call so far. */
interface TrackedCall {
  outcome: Ownership | string | undefined;
}

function track(call: Promise<Ownership>): TrackedCall {
  const result: TrackedCall = { outcome: undefined };
  call.then(
    (ownership) => (result.outcome = ownership),
    (error: unknown) => (result.outcome = error instanceof QuorateError ? error.code : String(error)),
  );
  return result;
}

async function enter(member: RunningMember, lease: bigint, signal?: AbortSignal): Promise<TrackedCall> {
  const result = track(queueOn(member).enter(lease, undefined, signal && { signal }));
  await cluster.clock.advance(100);
  return result;
}

const ownershipOf = ({ outcome }: TrackedCall): Ownership => {
  if (typeof outcome !== 'object') throw new Error(`no turn: ${outcome}`);
  return outcome;
};

async function keysOf(member: RunningMember): Promise<readonly string[]> {
  const { kvs } = await cluster.run(member.kv.range({ ...get('lock/'), rangeEnd: 'lock0' }));
  return kvs.map(({ key }) => key);
}

function follower(): RunningMember {
  const [member] = cluster.followers();
  if (member === undefined) throw new Error('no follower');
  return member;
}

describe("KeyQueue (etcd's lock recipe)", () => {
  it('grants the lock in FIFO order across members', async () => {
    const leader = await start(3);
    const first = await enter(leader, 2n);
    const second = await enter(follower(), 1n);
    const third = await enter(leader, 3n);
    expect(ownershipOf(first)).toMatchObject({
      key: 'lock/2',
      lease: 2n,
      createRevision: 2,
      acquiredHeader: { revision: 2 },
    });
    expect([second.outcome, third.outcome]).toEqual([undefined, undefined]);

    await cluster.run(leader.kv.deleteRange({ kind: 'deleteRange', key: 'lock/2', rangeEnd: '', prevKv: false }));
    await cluster.clock.advance(100);
    expect(ownershipOf(second)).toMatchObject({ key: 'lock/1', createRevision: 3, acquiredHeader: { revision: 5 } });
    expect(third.outcome).toBeUndefined();

    // Revoking the holder's lease also releases the lock.
    await cluster.run(leader.leases.revoke(1n));
    await cluster.clock.advance(100);
    expect(ownershipOf(third)).toMatchObject({ createRevision: 4 });
  });

  it('reuses the existing key for a second call with the same lease', async () => {
    const leader = await start(1);
    const first = ownershipOf(await enter(leader, 1n));
    const again = ownershipOf(await enter(leader, 1n));
    expect(again).toMatchObject({ key: first.key, createRevision: first.createRevision });
    const { kvs } = await cluster.run(leader.kv.range(get(first.key)));
    expect(kvs).toMatchObject([{ value: '', lease: 1n, version: 2 }]);
    const waiting = await enter(leader, 2n);
    const waitingAgain = await enter(leader, 2n);
    await cluster.run(leader.leases.revoke(1n));
    await cluster.clock.advance(100);
    expect(ownershipOf(waitingAgain).createRevision).toBe(ownershipOf(waiting).createRevision);
  });

  it('names the key after the hexadecimal lease ID, as etcd does', async () => {
    const leader = await start(1);
    for (const [id, key] of [
      [171n, 'lock/ab'],
      [-7n, 'lock/-7'],
    ] as const) {
      await cluster.run(leader.leases.grant({ id, ttl: 60n }));
      const place = await enter(leader, id);
      expect(await keysOf(leader)).toEqual([key]);
      expect(ownershipOf(place).key).toBe(key);
      await cluster.run(leader.leases.revoke(id));
    }
  });

  it('fails with LEASE_NOT_FOUND for an unknown lease', async () => {
    const leader = await start(1);
    expect((await enter(leader, 99n)).outcome).toBe('LEASE_NOT_FOUND');
  });

  // etcd#19597: in etcd the waiter keeps waiting, and then holds the lock with a deleted key.
  it('fails a waiter as soon as its lease is revoked', async () => {
    const leader = await start(3);
    await enter(leader, 1n);
    const waiter = await enter(follower(), 2n);
    await cluster.run(leader.leases.revoke(2n));
    await cluster.clock.advance(100);
    expect(waiter.outcome).toBe('TURN_LOST');
    expect(await keysOf(leader)).toEqual(['lock/1']);
  });

  it('fails a waiter whose key was deleted and recreated', async () => {
    const leader = await start(1);
    await enter(leader, 1n);
    const waiter = await enter(leader, 2n);
    await cluster.run(leader.kv.deleteRange({ kind: 'deleteRange', key: 'lock/2', rangeEnd: '', prevKv: false }));
    await cluster.run(leader.kv.put({ ...put('lock/2', ''), lease: 2n }));
    await cluster.clock.advance(100);
    expect(waiter.outcome).toBe('TURN_LOST');
  });

  it('deletes the key of a canceled Lock call only if that call created the key', async () => {
    const leader = await start(3);
    await enter(leader, 1n);
    const [kept, canceled] = [new AbortController(), new AbortController()];
    const second = await enter(follower(), 2n, canceled.signal);
    const third = await enter(leader, 3n, kept.signal);
    canceled.abort();
    await cluster.clock.advance(100);
    expect(second.outcome).toBe('CANCELED');
    expect(await keysOf(leader)).toEqual(['lock/1', 'lock/3']);
    // Canceling a second call with the same lease does not delete the first call's key.
    const double = new AbortController();
    await enter(leader, 3n, double.signal);
    double.abort();
    await cluster.clock.advance(100);
    await cluster.run(leader.leases.revoke(1n));
    await cluster.clock.advance(100);
    expect(ownershipOf(third).key).toBe('lock/3');
  });

  // A client that cancels on one member and retries on another reuses its key. The first member's late cleanup must not
  // delete the key after the client has been given the lock.
  it('keeps the key of a canceled call if a retry with the same lease has acquired the lock', async () => {
    const leader = await start(3);
    await enter(leader, 1n);
    const partitioned = follower();
    const canceled = new AbortController();
    const given = await enter(partitioned, 2n, canceled.signal);
    cluster.isolate(partitioned.node.id);
    canceled.abort();
    await cluster.clock.advance(10);
    expect(given.outcome).toBe('CANCELED');
    await cluster.run(leader.leases.revoke(1n));
    const second = await enter(leader, 2n);
    const { key, createRevision } = ownershipOf(second);
    cluster.heal();
    await cluster.clock.advance(5_000);
    const { kvs } = await cluster.run(leader.kv.range(get(key)));
    expect(kvs).toMatchObject([{ key: 'lock/2', createRevision }]);
  });

  it('leaves no key behind for a call that is already canceled', async () => {
    const leader = await start(1);
    const gone = new AbortController();
    gone.abort();
    expect((await enter(leader, 1n, gone.signal)).outcome).toBe('CANCELED');
    expect(await keysOf(leader)).toEqual([]);
  });

  it('grants the lock to a waiter after a compaction', async () => {
    const leader = await start(3);
    await enter(leader, 1n);
    const waiter = await enter(follower(), 2n);
    for (let count = 0; count < 20; count += 1) await cluster.run(leader.kv.put(put('other', `${count}`)));
    await cluster.run(leader.kv.compact({ kind: 'compact', revision: leader.node.machine.revision }, false));
    await cluster.run(leader.leases.revoke(1n));
    await cluster.clock.advance(100);
    expect(ownershipOf(waiter).key).toBe('lock/2');
  });

  it('keeps a waiter queued while its reads time out', async () => {
    const leader = await start(1);
    await enter(leader, 1n);
    let unconfirmed = 0;
    const kv: Pick<Member, 'txn'> = {
      txn: (command) => {
        if (command.compares.length > 0 || unconfirmed >= 3) return leader.kv.txn(command);
        unconfirmed += 1;
        return Promise.reject(new QuorateError('TIMEOUT'));
      },
    };
    const waiter = track(new KeyQueue({ kv, watches: leader.kv }, 'lock').enter(2n, undefined, undefined));
    await cluster.clock.advance(100);
    expect([unconfirmed, waiter.outcome]).toEqual([3, undefined]);
    await cluster.run(leader.leases.revoke(1n));
    await cluster.clock.advance(100);
    expect(ownershipOf(waiter).key).toBe('lock/2');
  });

  it('grants the lock to a waiter after a Raft leader change', async () => {
    const leader = await start(3);
    await enter(leader, 1n);
    const [one, other] = cluster.followers();
    if (one === undefined || other === undefined) throw new Error('no followers');
    const waiter = await enter(one, 2n);
    cluster.isolate(leader.node.id);
    await cluster.until(() => cluster.leader() !== undefined && cluster.leader()?.node.id !== leader.node.id, 20_000);
    await cluster.run(one.kv.deleteRange({ kind: 'deleteRange', key: 'lock/1', rangeEnd: '', prevKv: false }));
    await cluster.clock.advance(1000);
    expect(ownershipOf(waiter).key).toBe('lock/2');
  });
});
