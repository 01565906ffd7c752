import { KVDefinition, RangeRequest } from '../../../../proto/gen/etcd/kv.ts';
import { LockDefinition, LockRequest } from '../../../../proto/gen/etcd/lock.ts';
import { GrantAcquireRequest } from '../../../../proto/gen/quorate/v1/coordination.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { type MethodStats, CallStats } from '../../../../server/stats/call-stats.ts';
import type { GrantMember } from '../../../../server/member/grant-member.ts';
import type { WatchSource } from '../../../../server/member/member.ts';
import { type Caller, NOBODY } from '../../../../server/state/model/caller.ts';
import { WatchHub } from '../../../../server/watch/watch-hub.ts';
import { TestServer, refusalOf } from '../test-server.ts';
import { NO_GRANTS } from '../fake-grants.ts';
import { header } from '../fake-member.ts';
import { openAuth } from '../open-auth.ts';
import { GrpcClient, putting, request } from '../session-client.ts';
import { WatchClient } from '../watch-client.ts';

const stats = new CallStats();
let fixture: TestServer;

beforeAll(async () => {
  fixture = await TestServer.open({ stats });
});
afterAll(() => fixture.close());

function counted({ started: startedCount, ended, durations }: MethodStats): Record<string, number> {
  const codes = ended.flatMap((count, code) => (count > 0 ? [[`code ${code}`, count] as const] : []));
  return { startedCount, ...Object.fromEntries(codes), timed: durations.count };
}

async function until(holds: () => boolean): Promise<void> {
  while (!holds()) await new Promise((resolve) => setImmediate(resolve));
}

/** Resolves once the calls that were begun have ended on the member's side too. */
function untilEnded(methodStats: MethodStats): Promise<void> {
  return until(() => methodStats.ended.reduce((sum, count) => sum + count, 0) === methodStats.started);
}

it('call metrics count unary calls by status code, on every transport', async () => {
  const range = stats.method('/etcdserverpb.KV/Range', 'unary');
  const read = (key: string, metadata = {}): Promise<unknown> =>
    fixture.call(KVDefinition, KVDefinition.methods.range, RangeRequest.fromPartial({ key: Buffer.from(key) }), {
      metadata,
    });
  await read('k');
  // With this header, grpc-js serves the call.
  await read('k', { hasleader: 'false' });
  expect((await refusalOf(read(''))).quorateCode).toBe('EMPTY_KEY');
  expect(counted(range)).toEqual({ startedCount: 3, 'code 0': 2, 'code 3': 1, timed: 3 });
  expect(stats.refusals.get('EMPTY_KEY')).toBe(1);
  await new Promise<void>((resolve) => {
    const bytes = Buffer.from(RangeRequest.encode(RangeRequest.fromPartial({ key: Buffer.from('k') })).finish());
    fixture.server.inProcess.unary('/etcdserverpb.KV/Range', bytes, { timeoutMs: 5_000 }, () => resolve());
  });
  expect(counted(range)).toMatchObject({ startedCount: 4, 'code 0': 3 });
});

it('call metrics exclude Lock calls from the latency histogram', async () => {
  fixture.leases.failure = new QuorateError('NO_LEADER');
  const request = LockRequest.fromPartial({ name: Buffer.from('a') });
  await refusalOf(fixture.call(LockDefinition, LockDefinition.methods.lock, request));
  const lock = stats.method('/v3lockpb.Lock/Lock', 'unary');
  expect(lock.started).toBe(1);
  expect(lock.durations.count).toBe(0);
});

it('call metrics count a timed-out lock wait as CANCELLED, although the client gets DEADLINE_EXCEEDED', async () => {
  const counts = new CallStats();
  const grants: GrantMember = {
    ...NO_GRANTS,
    acquire: async () => ({ header, place: 1, token: 0, slots: [], change: 1 }),
    granted: async (_, { signal } = {}) => {
      await until(() => signal?.aborted === true);
      throw signal?.reason;
    },
  };
  const busy = await TestServer.open({ stats: counts, grants });
  const acquireRequest = { attempt: 'one', names: [Buffer.from('a')], lease: 1n };
  const bytes = GrantAcquireRequest.encode(GrantAcquireRequest.fromPartial(acquireRequest)).finish();
  const finalStatus = await new Promise<string>((resolve) => {
    const { inProcess: local } = busy.server;
    local.unary('/quorate.v1.Coordination/Acquire', bytes, { timeoutMs: 20 }, ({ name }) => resolve(name));
  });
  expect(finalStatus).toBe('DEADLINE_EXCEEDED');
  const acquire = counts.method('/quorate.v1.Coordination/Acquire', 'unary');
  expect(counted(acquire)).toEqual({ startedCount: 1, 'code 1': 1, timed: 0 });
  await busy.close();
});

it('call metrics count a watch stream that the client cancels as CANCELLED', async () => {
  const watch = stats.method('/etcdserverpb.Watch/Watch', 'bidi_stream');
  const client = new WatchClient(fixture.client);
  client.create('k');
  await until(() => watch.received === 1);
  expect(counted(watch)).toEqual({ startedCount: 1, timed: 0 });
  client.call.cancel();
  await untilEnded(watch);
  expect(counted(watch)).toEqual({ startedCount: 1, 'code 1': 1, timed: 0 });
});

it('call metrics count rejected streams and rejected watch creations by error code', async () => {
  const refused = new CallStats();
  const wake = (): void => queueMicrotask(() => hub.takeReadable()?.reader.readable());
  const hub = new WatchHub({ revision: 1, wake });
  const watches: WatchSource = {
    watch: (reader) => hub.open(reader, () => ({ code: 'PERMISSION_DENIED', detail: '' })),
    header: (revision) => ({ ...header, revision }),
    isReady: true,
    onReadyChange: () => () => undefined,
  };
  let isKnown = true;
  const callerOf = (): Caller => {
    if (isKnown) return NOBODY;
    throw new QuorateError('INVALID_AUTH_TOKEN');
  };
  const guarded = await TestServer.open({ stats: refused, watches, auth: { ...openAuth, callerOf } });
  const client = new WatchClient(guarded.client);
  client.create('k');
  await client.told(1);
  expect(Object.fromEntries(refused.refusals)).toEqual({ PERMISSION_DENIED: 1 });
  isKnown = false;
  const [stranger, session] = [new WatchClient(guarded.client), new GrpcClient(guarded.client)];
  await stranger.until(() => stranger.error !== undefined);
  await session.until(() => session.error !== undefined);
  expect(Object.fromEntries(refused.refusals)).toEqual({ PERMISSION_DENIED: 1, INVALID_AUTH_TOKEN: 2 });
  client.call.cancel();
  await guarded.close();
});

it("call metrics count both the SDK's multiplexed request stream and each request on it", async () => {
  const exchange = stats.method('/quorate.v1.Session/Exchange', 'bidi_stream');
  const client = new GrpcClient(fixture.client);
  client.open();
  await client.until(() => client.received.welcome !== undefined);
  client.send([request(1, putting(''))]);
  await client.until(() => client.received.replies.length === 1);
  expect(counted(stats.request('put'))).toMatchObject({ 'code 3': 1, timed: 1 });
  client.call.end();
  await untilEnded(exchange);
  expect([exchange.received, exchange.sent]).toEqual([2, 2]);
  expect(counted(exchange)).toEqual({ startedCount: 1, 'code 0': 1, timed: 0 });
});
