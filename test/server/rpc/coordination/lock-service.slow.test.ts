/** The Lock and Election services through a real gRPC client. Keys, headers, status codes and texts match etcd's. */
import { type Client, Metadata, type ServiceError } from '@grpc/grpc-js';
import { ElectionDefinition, LeaderRequest, LeaderResponse } from '../../../../proto/gen/etcd/election.ts';
import { LeaseDefinition } from '../../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../../proto/gen/etcd/lock.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import { decodeMessage, encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import { keyQuery } from '../../../../server/state/key-query.ts';
import type { UnaryMethod } from '../../../../server/rpc/call/unary-calls.ts';
import { callOn, OpenStream } from '../call-on.ts';
import { refusalOf } from '../test-server.ts';
import { serveMember, type ServedMember } from '../served-member.ts';

const { lock, unlock } = LockDefinition.methods;
const { campaign, proclaim, leader, resign, observe } = ElectionDefinition.methods;
const passBytes = (bytes: Buffer): Buffer => bytes;

let member: ServedMember;
let client: Client;
beforeEach(async () => {
  member = await serveMember();
  client = member.connect();
});

const call = <Request, Response>(
  service: { readonly fullName: string },
  method: UnaryMethod<Request, Response>,
  request: Request,
  timeoutMs?: number,
): Promise<Response> => callOn(client, service, method, request, timeoutMs);

async function grant(id: bigint): Promise<void> {
  await call(LeaseDefinition, LeaseDefinition.methods.leaseGrant, { ID: id, TTL: 60n });
}

const lockOf = (name: string, lease: bigint, timeoutMs?: number) =>
  call(LockDefinition, lock, { name: Buffer.from(name), lease }, timeoutMs);

const keys = async (): Promise<readonly string[]> => {
  const range = { ...keyQuery('\0'), rangeEnd: '\0', serializable: true, keysOnly: true };
  return (await member.kv.range(range)).kvs.map(({ key }) => key);
};

async function until(condition: () => Promise<boolean>): Promise<void> {
  while (!(await condition())) await new Promise((resolve) => setTimeout(resolve, 5));
}

describe("etcd's Lock service", () => {
  it("returns the lock's key and revision, and blocks until the previous holder unlocks", async () => {
    await grant(171n);
    await grant(2n);
    const first = await lockOf('lk', 171n);
    expect(first.key.toString()).toBe('lk/ab');
    expect(first.header?.revision).toBe(2n);
    const second = lockOf('lk', 2n);
    await until(async () => (await keys()).length === 2);
    await call(LockDefinition, unlock, { key: first.key });
    expect((await second).key.toString()).toBe('lk/2');
    expect((await second).header?.revision).toBe(4n);
  });

  it('creates a lease if the request has none, and revokes it if the wait times out', async () => {
    const first = await lockOf('', 0n);
    const [, id = ''] = first.key.toString().split('/');
    const { TTL } = await call(LeaseDefinition, LeaseDefinition.methods.leaseTimeToLive, {
      ID: BigInt(`0x${id}`),
      keys: false,
    });
    expect(Number(TTL)).toBeGreaterThan(55);
    expect(await refusalOf(lockOf('', 0n, 300))).toMatchObject({ code: 4 });
    await until(async () => (await keys()).length === 1);
    const all = () => call(LeaseDefinition, LeaseDefinition.methods.leaseLeases, {});
    await until(async () => (await all()).leases.length === 1);
  });

  it("fails with etcd's status codes and messages", async () => {
    expect(await refusalOf(lockOf('lk', 99n))).toMatchObject({
      code: 2,
      text: 'etcdserver: requested lease not found',
      quorateCode: 'LEASE_NOT_FOUND',
    });
    const emptyKey = Buffer.alloc(0);
    expect(await refusalOf(call(LockDefinition, unlock, { key: emptyKey }))).toMatchObject({
      code: 2,
      text: 'etcdserver: key is not provided',
    });
    // Unlocking an unknown key succeeds.
    expect((await call(LockDefinition, unlock, { key: Buffer.from('nobody') })).header?.revision).toBe(1n);
    await grant(1n);
    await grant(2n);
    // The size limit applies to the Raft entry, which repeats the lock name many times.
    for (const bytes of [1_572_864, 200_000]) {
      expect(await refusalOf(lockOf('x'.repeat(bytes), 1n))).toMatchObject({
        code: 2,
        text: 'etcdserver: request is too large',
        quorateCode: 'REQUEST_TOO_LARGE',
      });
    }
    await lockOf('x'.repeat(100_000), 1n);
    await lockOf('lk', 1n);
    const waiter = refusalOf(lockOf('lk', 2n));
    await until(async () => (await keys()).length === 3);
    await call(LeaseDefinition, LeaseDefinition.methods.leaseRevoke, { ID: 2n });
    expect(await waiter).toMatchObject({ code: 2, text: 'mutex: session is expired' });
  });
});

describe("etcd's Election service", () => {
  const name = Buffer.from('e');
  const run = (lease: bigint, value: string) =>
    call(ElectionDefinition, campaign, { name, lease, value: Buffer.from(value) });

  it('supports Campaign, Proclaim, Leader, Observe and Resign', async () => {
    await grant(1n);
    await grant(2n);
    const seen: string[] = [];
    const path = `/${ElectionDefinition.fullName}/${observe.name}`;
    const stream = client.makeServerStreamRequest(
      path,
      passBytes,
      passBytes,
      encodeMessage(LeaderRequest, { name }),
      new Metadata(),
    );
    stream.on('data', (bytes: Buffer) => {
      const { kv, header } = decodeMessage(LeaderResponse, bytes);
      seen.push(`${kv?.value.toString()}@${header?.revision}`);
    });
    const ended = new Promise<ServiceError>((resolve) => stream.on('error', resolve));

    const won = await run(1n, 'a');
    expect(won).toMatchObject({ leader: { rev: 2n, lease: 1n }, header: { revision: 2n } });
    expect(won.leader?.key.toString()).toBe('e/1');
    await call(ElectionDefinition, proclaim, { leader: won.leader, value: Buffer.from('b') });
    await until(() => Promise.resolve(seen.length > 0));
    const next = run(2n, 'c');
    await until(async () => (await keys()).length === 2);
    expect((await call(ElectionDefinition, leader, { name })).kv?.value.toString()).toBe('b');
    await call(ElectionDefinition, resign, { leader: won.leader });
    // The header has the revision at which the candidate joined the queue.
    expect(await next).toMatchObject({ leader: { rev: 4n }, header: { revision: 4n } });
    await until(() => Promise.resolve(seen.at(-1)?.startsWith('c') ?? false));
    expect(seen.slice(-2)).toEqual(['b@3', 'c@5']);
    stream.cancel();
    expect((await ended).code).toBe(1);
    await until(() => Promise.resolve(member.kv.watchers === 0));
  });

  it("Proclaim attaches the key to a new lease if the request's LeaderKey has no lease ID", async () => {
    await grant(1n);
    const { leader: proof } = await run(1n, 'a');
    if (proof === undefined) throw new Error('no proof');
    const value = Buffer.from('b');
    await call(ElectionDefinition, proclaim, { leader: { ...proof, lease: 0n }, value });
    const lease = (await call(ElectionDefinition, leader, { name })).kv?.lease ?? 0n;
    expect([0n, 1n]).not.toContain(lease);
    const past = { ...proof, rev: 77n, lease: 0n };
    expect((await refusalOf(call(ElectionDefinition, proclaim, { leader: past, value }))).code).toBe(2);
    const all = () => call(LeaseDefinition, LeaseDefinition.methods.leaseLeases, {});
    await until(async () => (await all()).leases.length === 2);
    const left = await call(LeaseDefinition, LeaseDefinition.methods.leaseTimeToLive, { ID: lease, keys: false });
    expect(Number(left.TTL)).toBeGreaterThan(50);
  });

  it("fails with etcd's status codes and messages", async () => {
    const huge = 'x'.repeat(1_572_864);
    expect(await refusalOf(run(1n, huge))).toMatchObject({ code: 2, text: 'etcdserver: request is too large' });
    const proofOfNothing = { name, key: Buffer.from('e/1'), rev: 1n, lease: 1n };
    expect(
      await refusalOf(call(ElectionDefinition, proclaim, { leader: proofOfNothing, value: Buffer.from(huge) })),
    ).toMatchObject({ code: 2, text: 'etcdserver: request is too large' });
    expect(await refusalOf(call(ElectionDefinition, leader, { name }))).toMatchObject({
      code: 2,
      text: 'election: no leader',
    });
    expect(await refusalOf(run(99n, 'a'))).toMatchObject({ code: 2, text: 'etcdserver: requested lease not found' });
    const value = Buffer.from('b');
    expect(await refusalOf(call(ElectionDefinition, proclaim, { leader: undefined, value }))).toMatchObject({
      code: 2,
      text: '"leader" field must be provided',
    });
    const past = { name, key: Buffer.from('e/1'), rev: 7n, lease: 1n };
    expect(await refusalOf(call(ElectionDefinition, proclaim, { leader: past, value }))).toMatchObject({
      code: 2,
      text: 'election: not leader',
    });
    expect((await call(ElectionDefinition, resign, { leader: past })).header?.revision).toBe(1n);
  });
});

describe('Election.Observe without a Raft leader', () => {
  it('fails with hasleader=true, and otherwise keeps waiting', async () => {
    const leaderless = await serveMember({ voters: 3 });
    const connection = leaderless.connect();
    const path = `/${ElectionDefinition.fullName}/${observe.name}`;
    const request = encodeMessage(LeaderRequest, { name: Buffer.from('e') });
    const metadata = new Metadata();
    metadata.set('hasleader', 'true');
    const ordinary = OpenStream.server(connection, path, request);
    const requiringLeader = OpenStream.server(connection, path, request, metadata);
    expect(await requiringLeader.ended).toEqual({ code: 14, text: 'etcdserver: no leader', quorateCode: 'NO_LEADER' });
    await leaderless.server.stop(5_000);
    expect(await ordinary.ended).toMatchObject({ quorateCode: 'STOPPED' });
  });
});
