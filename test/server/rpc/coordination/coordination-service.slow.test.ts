/** The Coordination service and session grant requests through a real gRPC client: fields, errors and limits. */
import { type Client, Metadata } from '@grpc/grpc-js';
import { LeaseDefinition } from '../../../../proto/gen/etcd/lease.ts';
import {
  CoordinationDefinition,
  GrantAcquireRequest,
  GrantDescribeRequest,
  GrantMode,
  GrantOrder,
  GrantObserveRequest,
  GrantObserveResponse,
} from '../../../../proto/gen/quorate/v1/coordination.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import { decodeMessage, encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import type { UnaryMethod } from '../../../../server/rpc/call/unary-calls.ts';
import { callOn } from '../call-on.ts';
import { refusalOf } from '../test-server.ts';
import { GrpcClient, request } from '../session-client.ts';
import { serveMember, type ServedMember } from '../served-member.ts';

const { acquire, release, proclaim, force, describe: describeNames, observe } = CoordinationDefinition.methods;
const passBytes = (bytes: Buffer): Buffer => bytes;

let member: ServedMember;
let client: Client;
beforeEach(async () => {
  member = await serveMember();
  client = member.connect();
  for (const ID of [1n, 2n, 3n])
    await callOn(client, LeaseDefinition, LeaseDefinition.methods.leaseGrant, { ID, TTL: 60n });
});

const call = <Request, Response>(method: UnaryMethod<Request, Response>, message: Request, timeoutMs?: number) =>
  callOn(client, CoordinationDefinition, method, message, timeoutMs);

function acquireRequest(attempt: string, lease: bigint, rest: Partial<GrantAcquireRequest> = {}): GrantAcquireRequest {
  return { ...GrantAcquireRequest.fromPartial({ attempt, lease, names: [Buffer.from('n')] }), ...rest };
}

const acquireLock = (attempt: string, lease: bigint, rest?: Partial<GrantAcquireRequest>) =>
  call(acquire, acquireRequest(attempt, lease, rest));

const queueOf = async (name = 'n') => {
  const { queues } = await call(describeNames, GrantDescribeRequest.fromPartial({ name: Buffer.from(name) }));
  const [queue] = queues;
  return { granted: queue?.granted ?? [], waiting: queue?.waiting ?? [] };
};

async function untilWaiting(count: number): Promise<void> {
  while ((await queueOf()).waiting.length < count) await new Promise((resolve) => setTimeout(resolve, 5));
}

describe('Coordination.Acquire', () => {
  it('returns a fencing token, and blocks while another client holds the lock', async () => {
    expect(await acquireLock('a', 1n)).toMatchObject({ place: 1n, token: 1n, slots: [] });
    const second = acquireLock('b', 2n);
    await untilWaiting(1);
    expect(await call(release, { attempt: 'a', to: '' })).toMatchObject({ released: true });
    expect(await second).toMatchObject({ place: 2n, token: 2n });
    expect(await acquireLock('b', 2n)).toMatchObject({ place: 2n, token: 2n });
  });

  it("observes the lock-delay after Lease.LeaseRevoke has ended the holder's lease", async () => {
    await acquireLock('a', 1n, { lockDelayMs: 600_000 });
    await callOn(client, LeaseDefinition, LeaseDefinition.methods.leaseRevoke, { ID: 1n });
    expect(await acquireLock('b', 2n, { noWait: true })).toMatchObject({ token: 0n });
  });

  it('does not queue the caller for a held lock if noWait is set', async () => {
    await acquireLock('a', 1n);
    expect(await acquireLock('b', 2n, { noWait: true })).toMatchObject({ place: 0n, token: 0n });
    expect((await queueOf()).waiting).toEqual([]);
  });

  it("keeps a caller in the lock's wait queue after its gRPC deadline expires, until it calls Release", async () => {
    await acquireLock('a', 1n);
    expect(await refusalOf(call(acquire, acquireRequest('b', 2n), 300))).toMatchObject({ code: 4 });
    await untilWaiting(1);
    await call(release, { attempt: 'b', to: '' });
    expect((await queueOf()).waiting).toEqual([]);
  });

  it("fails at once if the caller's lease ends while the caller waits for the lock", async () => {
    await acquireLock('a', 1n);
    const second = refusalOf(call(acquire, acquireRequest('b', 2n)));
    await untilWaiting(1);
    await member.leases.revoke(2n);
    expect(await second).toMatchObject({ code: 5, text: expect.stringContaining('quorate: no such grant') });
  });

  it('gives a caller the requested number of semaphore permits, and rejects a caller with a different total', async () => {
    const shared = { mode: GrantMode.SHARED, capacity: 3 };
    expect(await acquireLock('a', 1n, { ...shared, weight: 2 })).toMatchObject({ slots: [0, 1] });
    expect(await acquireLock('b', 2n, shared)).toMatchObject({ slots: [2] });
    await call(release, { attempt: 'a', to: '' });
    expect(await acquireLock('c', 3n, shared)).toMatchObject({ slots: [0] });
    expect(await refusalOf(acquireLock('d', 3n, { ...shared, capacity: 4 }))).toMatchObject({ code: 3 });
  });

  it('acquires several locks atomically, with their names in any order', async () => {
    const names = [Buffer.from('y'), Buffer.from('n')];
    await acquireLock('a', 1n);
    expect(await acquireLock('b', 2n, { names, noWait: true })).toMatchObject({ token: 0n });
    await call(release, { attempt: 'a', to: '' });
    expect(await acquireLock('b', 2n, { names })).toMatchObject({ token: 2n });
    expect((await queueOf('y')).granted).toMatchObject([{ attempt: 'b', token: 2n }]);
  });

  it.each([
    ['no attempt ID', { attempt: '' }, 'no attempt id'],
    ['an oversized attempt ID', { attempt: 'x'.repeat(65) }, 'of 65 bytes, at most 64'],
    ['no name', { names: [] }, 'no name'],
    ['an empty name', { names: [Buffer.alloc(0)] }, 'an empty name'],
    ['a long name', { names: [Buffer.alloc(1025)] }, 'of 1025 bytes, at most 1024'],
    ['a duplicate name', { names: [Buffer.from('n'), Buffer.from('n')] }, 'names that do not rise'],
    [
      '129 names',
      { names: Array.from({ length: 129 }, (_, place) => Buffer.from(`${place}`)) },
      '129 names, at most 128',
    ],
    ['a steal of two locks', { mode: GrantMode.STEAL, names: [Buffer.from('m'), Buffer.from('n')] }, 'at most 1'],
    ['a steal that must not wait', { mode: GrantMode.STEAL, noWait: true }, 'a steal cannot be a try-lock'],
    ['a steal with a priority', { mode: GrantMode.STEAL, priority: 3 }, 'cannot have a priority of 3'],
    ['an unknown mode', { mode: 7 as GrantMode }, 'mode 7'],
    ['a weight on an exclusive lock', { weight: 2 }, 'a weight of 2, from 1 to 1'],
    ['a weight above the capacity', { mode: GrantMode.SHARED, capacity: 2, weight: 3 }, 'a weight of 3, from 1 to 2'],
    ['too much capacity', { mode: GrantMode.SHARED, capacity: 1025 }, 'a capacity of 1025, from 0 to 1024'],
    ['a priority too high', { priority: 1_000_001 }, 'a priority of 1000001, from -1000000 to 1000000'],
    ['a lock-delay too long', { lockDelayMs: 3_600_001 }, 'of 3600001, from 0 to 3600000'],
    ['too many tokens', { tokens: 257 }, 'a number of tokens of 257, from 1 to 256'],
    ['several tokens for a shared lock', { mode: GrantMode.SHARED, tokens: 2 }, 'a number of tokens of 2, from 1 to 1'],
    ['long metadata', { metadata: Buffer.alloc(4097) }, 'metadata of 4097 bytes, at most 4096'],
    ['a long value', { value: Buffer.alloc(4097) }, 'a value of 4097 bytes, at most 4096'],
    ['a long owner', { owner: 'o'.repeat(129) }, 'an owner of 129 bytes, at most 128'],
    ['an unknown lease', { lease: 9n }, 'etcdserver: requested lease not found'],
  ])('rejects a request with %s', async (_, rest, text) => {
    expect(await refusalOf(acquireLock('a', 1n, rest))).toMatchObject({ text: expect.stringContaining(text) });
    expect((await queueOf()).granted).toEqual([]);
  });

  it('fails immediately if the same owner already holds the lock', async () => {
    await acquireLock('a', 1n, { owner: 'me' });
    const refused = { code: 9, text: expect.stringContaining('owner me waits for it or holds it') };
    expect(await refusalOf(acquireLock('b', 2n, { owner: 'me' }))).toMatchObject(refused);
  });
});

describe('a lock holder in the Coordination service', () => {
  it("can update the lock's value with Proclaim, but not after handing the lock to a waiter", async () => {
    const { token } = await acquireLock('a', 1n, { value: Buffer.from('one') });
    const others = [acquireLock('b', 2n), untilWaiting(1).then(() => acquireLock('c', 3n))] as const;
    await untilWaiting(2);
    await call(proclaim, { attempt: 'a', token, value: Buffer.from('two') });
    expect((await queueOf()).granted[0]?.value.toString()).toBe('two');
    await call(release, { attempt: 'a', to: 'c' });
    expect(await others[1]).toMatchObject({ token: 2n });
    expect(await refusalOf(call(proclaim, { attempt: 'a', token, value: Buffer.alloc(0) }))).toMatchObject({ code: 5 });
    await call(release, { attempt: 'c', to: '' });
    expect(await others[0]).toMatchObject({ token: 3n });
  });

  it("is evicted by the Force RPC only if the request has the holder's fencing token", async () => {
    await acquireLock('a', 1n);
    const name = Buffer.from('n');
    expect(await refusalOf(call(force, { name, token: 9n, reason: '' }))).toMatchObject({ code: 5 });
    await call(force, { name, token: 1n, reason: 'it hangs' });
    expect((await queueOf()).granted).toEqual([]);
    expect(await acquireLock('b', 2n)).toMatchObject({ token: 2n });
  });
});

describe('Coordination.Describe', () => {
  it('rejects a lock listing above the response size limit, but serves it with a page limit', {
    tags: 'expensive',
  }, async () => {
    const [metadata, value] = [Buffer.alloc(4_096), Buffer.alloc(4_096)];
    // The listing repeats each holder and waiter, with all its names, for each of its 16 locks.
    const session = new GrpcClient(client);
    session.open();
    for (let number = 1; number <= 360; number += 1) {
      const names = Array.from({ length: 16 }, (_, place) => Buffer.alloc(1_024, 32 + (number % 4) * 16 + place));
      session.send([
        request(
          number,
          { $case: 'grantAcquire', value: acquireRequest(`a${number}`, 1n, { names, metadata, value }) },
          number,
        ),
      ]);
    }
    await session.until(({ replies }) => replies.length === 360);
    session.call.end();
    await expect(call(describeNames, GrantDescribeRequest.create())).rejects.toThrow('at most 134217728: use a limit');
    expect((await call(describeNames, GrantDescribeRequest.fromPartial({ limit: 1 }))).more).toBe(true);
  });

  it('lists locks in name order up to the limit, and reports which waiter waits for which holder', async () => {
    for (const [place, name] of ['x', 'y', 'z'].entries())
      await acquireLock(`${place}`, 1n, { names: [Buffer.from(name)], owner: name });
    void acquireLock('w', 2n, { names: [Buffer.from('y')], owner: 'me' }).catch(() => undefined);
    while ((await queueOf('y')).waiting.length === 0) await new Promise((resolve) => setTimeout(resolve, 5));
    const all = await call(describeNames, GrantDescribeRequest.fromPartial({ limit: 2 }));
    expect(all.queues.map(({ name }) => name.toString())).toEqual(['x', 'y']);
    expect(all.more).toBe(true);
    expect(all.waits).toMatchObject([{ attempt: 'w', owner: 'me', holder: '1', holderOwner: 'y' }]);
    const some = await call(
      describeNames,
      GrantDescribeRequest.fromPartial({ name: Buffer.from('y'), rangeEnd: Buffer.from([0]) }),
    );
    expect([some.queues.map(({ name }) => name.toString()), some.more]).toEqual([['y', 'z'], false]);
  });
});

describe('Coordination.Describe with a sort order', () => {
  const ranked = async (fields: Partial<GrantDescribeRequest>) => {
    const { queues, more, next } = await call(describeNames, GrantDescribeRequest.fromPartial(fields));
    return { names: queues.map(({ name }) => name.toString()), more, next };
  };

  it('lists the locks with the most waiters first, in pages', async () => {
    const waiters = { a: 0, b: 1, c: 3, d: 1, e: 2 };
    for (const [name, count] of Object.entries(waiters)) {
      const names = [Buffer.from(name)];
      await acquireLock(name, 1n, { names });
      for (let place = 0; place < count; place += 1)
        void acquireLock(`${name}${place}`, 2n, { names }).catch(() => undefined);
    }
    for (const [name, count] of Object.entries(waiters)) {
      while ((await queueOf(name)).waiting.length < count) await new Promise((resolve) => setTimeout(resolve, 5));
    }
    const order = GrantOrder.MOST_AWAITED;
    const first = await ranked({ order, limit: 3 });
    expect(first).toMatchObject({ names: ['c', 'e', 'b'], more: true });
    const second = await ranked({ order, limit: 3, after: first.next });
    expect(second).toEqual({ names: ['d'], more: false, next: Buffer.alloc(0) });
    const some = await ranked({ order, name: Buffer.from('b'), rangeEnd: Buffer.from('d') });
    expect(some.names).toEqual(['c', 'b']);
  });

  it('rejects an unknown order and an invalid page token', async () => {
    const refusal = { code: 3, quorateCode: 'INVALID_GRANT' };
    expect(await refusalOf(ranked({ order: 7 as GrantOrder }))).toMatchObject({ ...refusal, detail: 'order 7' });
    const after = Buffer.from('what?');
    expect(await refusalOf(ranked({ order: GrantOrder.OLDEST, after }))).toMatchObject(refusal);
  });
});

describe('Coordination.Observe', () => {
  it('streams the state of a lock after each change', async () => {
    const bytes = encodeMessage(GrantObserveRequest, { name: Buffer.from('n'), change: 0n });
    const path = `/${CoordinationDefinition.fullName}/${observe.name}`;
    const stream = client.makeBidiStreamRequest(path, passBytes, passBytes, new Metadata());
    stream.write(bytes);
    const tokens: (bigint | undefined)[] = [];
    stream.on('error', () => undefined);
    stream.on('data', (response: Buffer) =>
      tokens.push(decodeMessage(GrantObserveResponse, response).queue?.granted[0]?.token),
    );
    const until = async (token: bigint | undefined) => {
      while (tokens.length === 0 || tokens.at(-1) !== token) await new Promise((resolve) => setTimeout(resolve, 5));
    };
    await acquireLock('a', 1n);
    await until(1n);
    await call(release, { attempt: 'a', to: '' });
    await until(undefined);
    await acquireLock('b', 2n);
    await until(2n);
    stream.cancel();
  });
});

describe("lock requests on the SDK's multiplexed request stream", () => {
  it('acquiring a held lock returns a queue position at once, and a second request waits for the lock', async () => {
    const session = new GrpcClient(client);
    session.open();
    await session.until(({ welcome }) => welcome !== undefined);
    session.send([
      request(1, { $case: 'grantAcquire', value: acquireRequest('a', 1n) }, 1),
      request(2, { $case: 'grantAcquire', value: acquireRequest('b', 2n) }, 2),
    ]);
    await session.until(({ replies }) => replies.length === 2);
    session.send([request(3, { $case: 'grantAcquire', value: acquireRequest('b', 2n) }, 2)]);
    await session.until(({ replies }) => replies.length === 3);
    const results = [1, 2, 3].map((number) => session.received.replyTo(number));
    expect(results).toMatchObject([
      { $case: 'grantAcquire', value: { token: 1n } },
      { $case: 'grantAcquire', value: { place: 2n, token: 0n } },
      { $case: 'grantAcquire', value: { place: 2n, token: 0n } },
    ]);
    const value = { attempt: 'b', name: Buffer.from('n'), change: 2n, untilLost: false, untilWanted: false, read: [] };
    session.send([
      request(4, { $case: 'grantAwait', value }),
      request(5, { $case: 'grantRelease', value: { attempt: 'a', to: '' } }, 3),
    ]);
    await session.until(({ replies }) => replies.length === 5);
    expect(session.received.replyTo(4)).toMatchObject({ $case: 'grantAwait', value: { token: 2n } });
    expect(session.received.replyTo(5)).toMatchObject({ $case: 'grantRelease', value: { released: true } });
    session.send([
      request(6, { $case: 'grantProclaim', value: { attempt: 'b', token: 2n, value: Buffer.from('v') } }, 4),
    ]);
    session.send([request(7, { $case: 'grantAwait', value: { ...value, attempt: 'gone' } })]);
    await session.until(({ replies }) => replies.length === 7);
    expect(session.received.replyTo(6)).toMatchObject({ $case: 'grantProclaim' });
    expect(session.received.failureOf(7)).toBe('GRANT_NOT_FOUND NOT_APPLIED');
    session.call.end();
  });

  it.each([
    { role: 'holder', attempt: 'a', untilLost: true },
    { role: 'waiter', attempt: 'b', untilLost: false },
  ])('server shutdown does not wait for the pending long poll of a lock $role', async ({ attempt, untilLost }) => {
    const session = new GrpcClient(client);
    session.open();
    await session.until(({ welcome }) => welcome !== undefined);
    const value = { attempt, name: Buffer.from('n'), change: 2n, untilLost, untilWanted: false, read: [] };
    session.send([
      request(1, { $case: 'grantAcquire', value: acquireRequest('a', 1n) }, 1),
      request(2, { $case: 'grantAcquire', value: acquireRequest('b', 2n) }, 2),
      request(3, { $case: 'grantAwait', value }),
    ]);
    await session.until(({ replies }) => replies.length === 2);
    // A shutdown that waits for the long poll sends a third reply when the poll times out.
    await member.server.stop(3_600_000);
    await session.until(({ isEnded }) => isEnded);
    expect(session.received.replies).toHaveLength(2);
    expect(session.received.goodbye?.failure?.code).toBe('STOPPED');
  });
});
