/**
 * Shutdown with long-running calls open. Lock waits, campaigns, observers, keepalives and watches fail at once, and
 * shutdown does not wait for them.
 */
import type { Client } from '@grpc/grpc-js';
import { ElectionDefinition, LeaderRequest } from '../../../proto/gen/etcd/election.ts';
import { LeaseDefinition, LeaseKeepAliveRequest } from '../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import { WatchRequest } from '../../../proto/gen/etcd/watch.ts';
import { CoordinationDefinition } from '../../../proto/gen/quorate/v1/coordination.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import { encodeMessage } from '../../../server/rpc/framing/codec.ts';
import { keyQuery } from '../../../server/state/key-query.ts';
import { callOn, OpenStream } from './call-on.ts';
import { refusalOf } from './test-server.ts';
import { serveMember, type ServedMember } from './served-member.ts';

/** A shutdown that waits for this grace period exceeds the test timeout. */
const graceMs = 3_600_000;
const stopped = { code: 14, text: 'etcdserver: server stopped', quorateCode: 'STOPPED' };
const name = Buffer.from('n');

let member: ServedMember;
let client: Client;
beforeEach(async () => {
  member = await serveMember();
  client = member.connect();
  for (const id of [1n, 2n]) {
    await callOn(client, LeaseDefinition, LeaseDefinition.methods.leaseGrant, { ID: id, TTL: 60n });
  }
});

const keys = async (): Promise<readonly string[]> => {
  const range = { ...keyQuery('\0'), rangeEnd: '\0', serializable: true, keysOnly: true };
  return (await member.kv.range(range)).kvs.map(({ key }) => key);
};

const lock = (lease: bigint) => callOn(client, LockDefinition, LockDefinition.methods.lock, { name, lease }, 60_000);
const campaign = (lease: bigint) => {
  const request = { name, lease, value: Buffer.from('v') };
  return callOn(client, ElectionDefinition, ElectionDefinition.methods.campaign, request, 60_000);
};

describe('member shutdown', () => {
  it.each([
    ['a lock', lock],
    ['an election', campaign],
  ])('fails a call that is waiting for %s, and removes the caller from the wait queue', async (_, enter) => {
    await enter(1n);
    const waiter = refusalOf(enter(2n));
    await expect.poll(keys).toEqual(['n/1', 'n/2']);
    await member.server.stop(graceMs);
    expect(await waiter).toMatchObject(stopped);
    await expect.poll(keys).toEqual(['n/1']);
  });

  it('revokes the lease that the server created for a lock waiter', async () => {
    await lock(1n);
    const waiter = refusalOf(lock(0n));
    await expect.poll(async () => (await keys()).length).toBe(2);
    await member.server.stop(graceMs);
    expect(await waiter).toMatchObject(stopped);
    await expect.poll(() => [...member.node.machine.leases.all()].map(({ id }) => id)).toEqual([1n, 2n]);
  });

  it.each([
    [
      'observes an election',
      () =>
        OpenStream.server(
          client,
          `/${ElectionDefinition.fullName}/${ElectionDefinition.methods.observe.name}`,
          encodeMessage(LeaderRequest, { name }),
        ),
    ],
    [
      'keeps a lease alive',
      () =>
        OpenStream.bidi(client, '/etcdserverpb.Lease/LeaseKeepAlive', [
          encodeMessage(LeaseKeepAliveRequest, { ID: 1n }),
        ]),
    ],
    [
      'watches a key',
      () => {
        const request = WatchRequest.fromPartial({
          requestUnion: { $case: 'createRequest', value: { key: Buffer.from('k') } },
        });
        return OpenStream.bidi(client, '/etcdserverpb.Watch/Watch', [encodeMessage(WatchRequest, request)]);
      },
    ],
  ])('ends a long-lived stream with the error STOPPED, for a client that %s', async (_, open) => {
    await campaign(1n);
    const stream = open();
    await expect.poll(() => stream.told).toBe(1);
    await member.server.stop(graceMs);
    expect(await stream.ended).toEqual(stopped);
  });

  it('ends an Observe stream that has not sent its request yet', async () => {
    const { observe } = CoordinationDefinition.methods;
    const stream = OpenStream.bidi(client, `/${CoordinationDefinition.fullName}/${observe.name}`, []);
    // A later call on the same connection proves that the member has received the stream.
    await callOn(client, LeaseDefinition, LeaseDefinition.methods.leaseGrant, { ID: 3n, TTL: 60n });
    await member.server.stop(graceMs);
    expect(await stream.ended).toEqual(stopped);
  });
});
