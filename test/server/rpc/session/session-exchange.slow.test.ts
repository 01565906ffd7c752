/** A session exchange over an in-memory transport and a fake member: requests, replies, limits and errors. */
import {
  CompactionRequest,
  Compare,
  DeleteRangeRequest,
  type RangeRequest_SortOrder,
  TxnRequest,
} from '../../../../proto/gen/etcd/kv.ts';
import { ClientFrame, type Request } from '../../../../proto/gen/quorate/v1/session.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { CallStats } from '../../../../server/stats/call-stats.ts';
import { encodeLargeRange } from '../../../../server/rpc/kv/large-response.ts';
import { encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import { LongCalls } from '../../../../server/rpc/call/long-calls.ts';
import { bytesHeldMax, RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';
import { requestsInFlightMax } from '../../../../server/rpc/session/session-exchange.ts';
import { MemberSessions } from '../../../../server/rpc/session/session-service.ts';
import type { KeyValue } from '../../../../server/state/model/result.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';
import { NO_GRANTS } from '../fake-grants.ts';
import { FakeLeases } from '../fake-leases.ts';
import { FakeMember, header } from '../fake-member.ts';
import { FakeSessions, LEADERSHIP, sessionInfo } from '../fake-sessions.ts';
import {
  type Asked,
  formatFailure,
  MemoryClient,
  openFrame,
  putting,
  reading,
  request,
  requestsFrame,
} from '../session-client.ts';

let clock: VirtualClock;
let member: FakeMember;
let sessions: FakeSessions;
let leases: FakeLeases;
let limiter: RequestLimiter;
let longCalls: LongCalls;
let source: MemberSessions;
let errors: string[];
let stats: CallStats;

beforeEach(() => {
  clock = new VirtualClock();
  member = new FakeMember();
  sessions = new FakeSessions();
  leases = new FakeLeases();
  limiter = new RequestLimiter();
  longCalls = new LongCalls();
  errors = [];
  const logger = { ...silentLogger, error: (message: string) => errors.push(message) };
  const limits = { maxRequestBytes: 1000, maxTxnOps: 2 };
  stats = new CallStats();
  const grants = NO_GRANTS;
  source = new MemberSessions({ member, sessions, leases, grants, limiter, longCalls, clock, logger, limits, stats });
});

/** Runs the pending promise callbacks. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn += 1) await Promise.resolve();
}

async function opened(): Promise<MemoryClient> {
  const client = new MemoryClient(source);
  client.open();
  await settle();
  return client;
}

function goodbye({ received }: MemoryClient): string | undefined {
  return received.goodbye?.failure && formatFailure(received.goodbye.failure);
}

function puts(from: number, count: number): Request[] {
  return Array.from({ length: count }, (_, at) => request(from + at, putting('k'), from + at));
}

function kv(bytes: number): KeyValue {
  return { key: 'k', value: 'x'.repeat(bytes), createRevision: 1, modRevision: 1, version: 1, lease: 0n };
}

function completeRead(read: number, ...kvs: readonly KeyValue[]): void {
  sessions.reads[read]?.answer.resolve({ header, kvs, more: false, count: kvs.length });
}

describe('opening an SDK session stream', () => {
  it('registers a new session, and returns its limits and the current leader', async () => {
    const { received } = await opened();
    expect(sessions.registered).toEqual(['test']);
    expect(received.welcome).toEqual({
      protocolVersion: 1,
      sessionId: 7n,
      clusterId: header.clusterId,
      memberId: header.memberId,
      leadership: { leaderId: 2n, term: 5n, clientUrls: ['http://two'], memberUrls: ['http://two'] },
      sessionTtlMs: 300_000n,
      windowReplies: 1024,
      windowBytes: 1_048_576n,
      requestsInFlight: 1024,
      appliedSequence: 0n,
      requestBytesMax: 1000,
    });
  });

  it('resumes an existing session, and returns its last applied sequence number', async () => {
    sessions.onFind = async (id) => sessionInfo(id, { applied: 41, settled: 40, ttlMs: 9 });
    const client = new MemoryClient(source);
    client.open({ sessionId: 12n });
    await settle();
    expect(client.received.welcome).toMatchObject({ sessionId: 12n, appliedSequence: 41n, sessionTtlMs: 9n });
    client.send(puts(42, 1));
    expect(sessions.writes[0]?.stamp).toEqual({ session: 12, sequence: 42, settled: 40 });
  });

  it('holds back requests that arrive during session registration, and then submits them in order', async () => {
    const client = new MemoryClient(source);
    client.open();
    client.send(puts(1, 2));
    client.send(puts(3, 1));
    expect(client.isPaused).toBe(true);
    expect(sessions.writes).toHaveLength(0);
    await settle();
    expect(sessions.writes.map(({ stamp }) => stamp.sequence)).toEqual([1, 2, 3]);
    expect(client.isPaused).toBe(false);
  });

  it.each<[string, () => Parameters<MemoryClient['open']>[0], string]>([
    ['an unsupported protocol version', () => ({ protocolVersion: 2 }), 'UNSUPPORTED_VERSION NOT_APPLIED'],
    [
      'an unknown session ID',
      () => {
        sessions.onFind = async () => undefined;
        return { sessionId: 12n };
      },
      'SESSION_EXPIRED NOT_APPLIED',
    ],
    [
      'the session ID of another client',
      () => {
        sessions.onFind = async (id) => sessionInfo(id, { clientName: 'other' });
        return { sessionId: 12n };
      },
      'SESSION_EXPIRED NOT_APPLIED',
    ],
    ['an out-of-range session ID', () => ({ sessionId: 2n ** 64n - 1n }), 'SESSION_EXPIRED NOT_APPLIED'],
    [
      'a registration timeout',
      () => {
        sessions.onRegister = () => Promise.reject(new QuorateError('DEADLINE_EXCEEDED'));
        return {};
      },
      'DEADLINE_EXCEEDED NOT_APPLIED again',
    ],
    [
      'a learner as the server',
      () => {
        member.isLearner = true;
        return {};
      },
      'NOT_ON_LEARNER NOT_APPLIED again',
    ],
  ])('fails, and the stream executes no request, in the case of %s', async (_, open, code) => {
    const client = new MemoryClient(source);
    const known = sessions.onFind;
    sessions.onFind = async (id) => (Number.isSafeInteger(id) ? known(id) : undefined);
    client.open(open());
    await settle();
    expect(goodbye(client)).toBe(code);
    expect(client.received.isEnded).toBe(true);
    client.send(puts(1, 1));
    expect(sessions.writes).toHaveLength(0);
  });
});

describe('an invalid frame on an SDK session stream', () => {
  it.each<[string, () => Buffer]>([
    ['garbage', () => Buffer.from([0xff])],
    ['a second Open frame', () => openFrame()],
    ['a reused request number', () => requestsFrame(puts(1, 1))],
    ['a decreasing request number', () => requestsFrame([request(9, putting('k'), 2), request(8, putting('k'), 3)])],
    ['a number above 2^53', () => requestsFrame([request(2 ** 60, putting('k'), 2)])],
    ['an acknowledged sequence number above 2^53', () => requestsFrame([], 2n ** 63n)],
  ])('ends the stream with INVALID_FRAME: %s', async (_, frame) => {
    const client = await opened();
    client.send(puts(1, 1));
    client.exchange.receive(frame());
    expect(goodbye(client)).toBe('INVALID_FRAME NOT_APPLIED');
    expect(client.received.isEnded).toBe(true);
    expect(sessions.writes[0]?.isAbandoned).toBe(true);
    expect(limiter.bytesHeld).toBe(0);
    sessions.answerWrites();
    await settle();
    expect(client.received.replies).toEqual([]);
  });

  it('ends the stream if it is a request before the opening handshake, or has an unknown type', async () => {
    const early = new MemoryClient(source);
    early.send(puts(1, 1));
    expect(goodbye(early)).toBe('INVALID_FRAME NOT_APPLIED');
    const client = await opened();
    client.exchange.receive(Buffer.from([0x7a, 0]));
    expect(goodbye(client)).toBe('UNIMPLEMENTED NOT_APPLIED');
  });
});

describe('requests on an SDK session stream', () => {
  it('are submitted in order if they arrive in one batch, and get one batch of replies', async () => {
    const client = await opened();
    client.send(puts(1, 3), 0n);
    expect(sessions.writes.map(({ stamp }) => stamp)).toEqual(
      [1, 2, 3].map((sequence) => ({ session: 7, sequence, settled: 0 })),
    );
    sessions.answerWrites();
    await settle();
    expect(client.received.batches.map((batch) => batch.map(({ number }) => Number(number)))).toEqual([[1, 2, 3]]);
    expect(client.received.replyTo(2)).toMatchObject({
      $case: 'put',
      value: { header: { revision: 9007199254740991n } },
    });
  });

  it('get their replies in order of completion', async () => {
    const client = await opened();
    client.send([request(1, reading('a')), ...puts(2, 1)]);
    sessions.answerWrites();
    await settle();
    completeRead(0, kv(1));
    await settle();
    expect(client.received.replies.map(({ number }) => Number(number))).toEqual([2, 1]);
  });

  it('are submitted with the highest sequence number that the client has acknowledged so far', async () => {
    const client = await opened();
    client.send(puts(10, 1), 9n);
    client.send(puts(11, 1), 4n);
    expect(sessions.writes.map(({ stamp }) => stamp.settled)).toEqual([9, 9]);
  });

  it("get a deadline of their arrival time plus the client's timeout", async () => {
    const client = await opened();
    await clock.advance(1000);
    client.send([request(1, putting('k'), 1, 250), request(2, putting('k'), 2), request(3, reading('k'), 0, 30)]);
    expect(sessions.writes.map(({ options }) => options?.deadline)).toEqual([1250, undefined]);
    expect(sessions.reads[0]?.options?.deadline).toBe(1030);
  });

  it('are dispatched by type, and get a reply of the matching type', async () => {
    const client = await opened();
    const read = TxnRequest.fromPartial({
      success: [{ request: { $case: 'requestRange', value: { key: Buffer.from('k') } } }],
    });
    const calls: readonly (readonly [Asked, number])[] = [
      [putting('k', 'v', { lease: 5n, prevKv: true }), 1],
      [{ $case: 'deleteRange', value: DeleteRangeRequest.fromPartial({ key: Buffer.from('k') }) }, 2],
      [{ $case: 'txn', value: read }, 3],
      [{ $case: 'compact', value: CompactionRequest.fromPartial({ revision: 4n, physical: true }) }, 4],
      [{ $case: 'leaseGrant', value: { ID: 0n, TTL: 9n } }, 5],
      [{ $case: 'leaseRevoke', value: { ID: 8n } }, 6],
      [{ $case: 'void', value: {} }, 7],
      [{ $case: 'keepSession', value: {} }, 8],
      [{ $case: 'txn', value: read }, 0],
      [{ $case: 'leaseKeepAlive', value: { ID: 8n } }, 0],
      [{ $case: 'leaseTimeToLive', value: { ID: 8n, keys: true } }, 0],
    ];
    client.send(calls.map(([each, sequence], at) => request(at + 1, each, sequence)));
    expect(sessions.writes.map(({ command, physical }) => [command.kind, physical])).toEqual([
      ['put', false],
      ['deleteRange', false],
      ['txn', false],
      ['compact', true],
      ['leaseGrant', false],
      ['leaseRevoke', false],
      ['void', false],
      ['void', false],
    ]);
    expect(sessions.writes[0]?.command).toMatchObject({ key: 'k', value: 'v', lease: 5n, prevKv: true });
    expect(sessions.writes[4]?.command).toEqual({ kind: 'leaseGrant', id: 77n, ttlMs: 9000 });
    const answers = [
      { kind: 'put', answer: { header, prevKv: kv(1) } },
      { kind: 'deleteRange', answer: { header, deleted: 3, prevKvs: [] } },
      { kind: 'txn', answer: { header, succeeded: true, results: [] } },
      { kind: 'compact', header },
      { kind: 'leaseGrant', answer: { header, id: 77n, ttl: 9n } },
      { kind: 'leaseRevoke', header },
      { kind: 'void' },
      { kind: 'void' },
    ] as const;
    answers.forEach((each, at) => sessions.writes[at]?.answer.resolve(each));
    await settle();
    const kinds = [...client.received.replies]
      .sort((a, b) => Number(a.number - b.number))
      .map(({ reply }) => reply?.$case);
    expect(kinds).toEqual([
      ...['put', 'deleteRange', 'txn', 'compact', 'leaseGrant', 'leaseRevoke', 'void', 'void'],
      ...['txn', 'leaseKeepAlive', 'leaseTimeToLive'],
    ]);
    expect(member.calls).toMatchObject([{ method: 'txn' }]);
    expect(leases.calls).toEqual([
      ['keepAlive', 8n],
      ['timeToLive', { id: 8n, keys: true }],
    ]);
  });

  it('fail with UNIMPLEMENTED, without leaving a sequence gap, if a member is too old to apply them', async () => {
    const client = await opened();
    client.send([request(1, { $case: 'compact', value: CompactionRequest.fromPartial({ revision: 4n }) }, 1)]);
    sessions.writes[0]?.answer.reject(new QuorateError('UNIMPLEMENTED', 'member 3 runs an older release'));
    await settle();
    expect(sessions.writes.map(({ command, stamp }) => [command.kind, stamp.sequence])).toEqual([
      ['compact', 1],
      ['void', 1],
    ]);
    sessions.writes[1]?.answer.resolve({ kind: 'void' });
    await settle();
    expect(client.received.replies.map(({ reply }) => reply)).toMatchObject([
      { $case: 'failure', value: { code: 'UNIMPLEMENTED', detail: 'member 3 runs an older release' } },
    ]);
  });

  it.each([
    [undefined, { kind: 'linearizable' }],
    [{ $case: 'linearizable', value: {} } as const, { kind: 'linearizable' }],
    [{ $case: 'serializable', value: {} } as const, { kind: 'serializable' }],
    [{ $case: 'session', value: { seenRevision: 12n } } as const, { kind: 'session', seenRevision: 12 }],
    [{ $case: 'maxStalenessMs', value: 900n } as const, { kind: 'maxStaleness', ms: 900 }],
  ])('are executed with the read consistency that the client requested: %o', async (consistency, expected) => {
    const client = await opened();
    client.send([request(1, reading('k', consistency, { revision: 3n }))]);
    expect(sessions.reads[0]).toMatchObject({ consistency: expected, query: { key: 'k', revision: 3 } });
  });
});

describe('a rejected request on an SDK session', () => {
  const deep = TxnRequest.fromPartial({
    success: [{ request: { $case: 'requestPut', value: { key: Buffer.from('a') } } }],
  });
  it.each<[string, Asked | undefined, number, string]>([
    ['a write without a sequence number', putting('k'), 0, 'INVALID_SEQUENCE NOT_APPLIED'],
    ['a read with a sequence number', reading('k'), 4, 'INVALID_SEQUENCE NOT_APPLIED'],
    ['a writing Txn without a sequence number', { $case: 'txn', value: deep }, 0, 'INVALID_SEQUENCE NOT_APPLIED'],
    ['a number above 2^53', putting('k'), 2 ** 60, 'INVALID_SEQUENCE NOT_APPLIED'],
    ['a read without a key', reading(''), 0, 'EMPTY_KEY NOT_APPLIED'],
    [
      'a read with an invalid sort order',
      reading('k', undefined, { sortOrder: 9 as RangeRequest_SortOrder }),
      0,
      'INVALID_SORT_OPTION NOT_APPLIED',
    ],
  ])('is never executed if it is invalid: %s', async (_, calls, sequence, code) => {
    const client = await opened();
    client.send([request(1, calls, sequence)]);
    await settle();
    expect(client.received.failureOf(1)).toBe(code);
    expect([sessions.writes, sessions.reads, member.calls]).toEqual([[], [], []]);
  });

  it.each<[string, Asked | undefined, string]>([
    ['without a key', putting(''), 'EMPTY_KEY'],
    ['that is too large', putting('k', 'x'.repeat(1000)), 'REQUEST_TOO_LARGE'],
    [
      'with too many operations',
      {
        $case: 'txn',
        value: TxnRequest.fromPartial({ compare: [1, 2, 3].map(() => Compare.fromPartial({ key: Buffer.from('k') })) }),
      },
      'TOO_MANY_OPS',
    ],
    ['with an excessive lease TTL', { $case: 'leaseGrant', value: { ID: 1n, TTL: 101n } }, 'LEASE_TTL_TOO_LARGE'],
    ['of an unknown type', undefined, 'UNIMPLEMENTED'],
  ])('uses up its sequence number, so that later writes are not blocked: a write %s', async (_, calls, code) => {
    const client = await opened();
    client.send([request(1, calls, 1), request(2, putting('k'), 2)]);
    expect(sessions.writes.map(({ command, stamp }) => [command.kind, stamp.sequence])).toEqual([
      ['void', 1],
      ['put', 2],
    ]);
    sessions.writes[0]?.answer.resolve({ kind: 'void' });
    await settle();
    expect(client.received.failureOf(1)).toBe(`${code} NOT_APPLIED`);
  });

  it('is not applied if the client resends it with the same sequence number', async () => {
    const client = await opened();
    client.send([request(1, putting('k'), 1)]);
    sessions.writes[0]?.answer.resolve({ kind: 'void' });
    await settle();
    expect(client.received.failureOf(1)).toBe('SEQUENCE_SETTLED NOT_APPLIED');
  });

  it("gets the earlier write's cached reply if it reuses the sequence number of an applied write", async () => {
    const client = await opened();
    client.send([request(1, putting(''), 1), request(2, putting(''), 2)]);
    sessions.writes[0]?.answer.resolve({ kind: 'put', answer: { header, prevKv: undefined } });
    sessions.writes[1]?.answer.reject(new QuorateError('OUTCOME_UNKNOWN'));
    await settle();
    expect(client.received.replyTo(1)?.$case).toBe('put');
    expect(client.received.failureOf(2)).toBe('EMPTY_KEY NOT_APPLIED');
  });

  it('reports whether it may have been applied and whether it is retryable', async () => {
    const client = await opened();
    client.send(puts(1, 3));
    client.send([request(4, reading('k'))]);
    sessions.writes[0]?.answer.reject(new QuorateError('OUTCOME_UNKNOWN'));
    sessions.writes[1]?.answer.reject(new QuorateError('SEQUENCE_GAP', '2, the next one is 1'));
    sessions.writes[2]?.answer.reject(new TypeError('secret'));
    sessions.reads[0]?.answer.reject(new TypeError('secret'));
    await settle();
    expect([1, 2, 3, 4].map((number) => client.received.failureOf(number))).toEqual([
      'OUTCOME_UNKNOWN UNKNOWN again',
      'SEQUENCE_GAP NOT_APPLIED again',
      'OUTCOME_UNKNOWN UNKNOWN again',
      'OUTCOME_UNKNOWN NOT_APPLIED again',
    ]);
    expect(client.received.replyTo(2)).toMatchObject({ value: { detail: '2, the next one is 1' } });
    expect(JSON.stringify(client.received.frames, (_, value: unknown) => String(value))).not.toContain('secret');
    expect(errors).toHaveLength(2);
  });
});

describe('canceling a request on an SDK session', () => {
  it('abandons the request, and sends no reply', async () => {
    const client = await opened();
    client.send(puts(1, 2));
    client.send([request(3, reading('k'))]);
    client.send([
      request(4, { $case: 'cancel', value: { number: 1n } }),
      request(5, { $case: 'cancel', value: { number: 3n } }),
    ]);
    expect(sessions.writes.map(({ isAbandoned }) => isAbandoned)).toEqual([true, false]);
    sessions.answerWrites();
    completeRead(0);
    await settle();
    expect(client.received.replies.map(({ number }) => Number(number))).toEqual([2]);
    expect(limiter.bytesHeld).toBe(0);
  });

  it('has no effect on an unknown or completed request', async () => {
    const client = await opened();
    client.isWritable = false;
    client.send(puts(1, 1));
    sessions.answerWrites();
    client.send([request(2, { $case: 'cancel', value: { number: 99n } })]);
    await settle();
    client.send([request(3, { $case: 'cancel', value: { number: 1n } })]);
    expect(client.received.replies.map(({ number }) => Number(number))).toEqual([1]);
  });
});

describe('flow control on an SDK session stream', () => {
  it(`pauses reading at ${requestsInFlightMax} in-flight requests, and resumes as they complete`, async () => {
    const client = await opened();
    client.send(puts(1, requestsInFlightMax - 1));
    expect(client.isPaused).toBe(false);
    client.send(puts(requestsInFlightMax, 40));
    expect(sessions.writes).toHaveLength(requestsInFlightMax);
    expect(client.isPaused).toBe(true);
    sessions.writes[0]?.answer.resolve({ kind: 'void' });
    await settle();
    expect(sessions.writes).toHaveLength(requestsInFlightMax + 1);
    expect(client.isPaused).toBe(true);
    sessions.answerWrites();
    await settle();
    sessions.answerWrites();
    await settle();
    expect(client.received.replies).toHaveLength(requestsInFlightMax + 39);
    expect(client.isPaused).toBe(false);
    expect(limiter.bytesHeld).toBe(0);
  });

  it('pauses reading while the client does not read its replies', async () => {
    const client = await opened();
    client.isWritable = false;
    client.exchange.drained();
    client.send(puts(1, 1));
    sessions.answerWrites();
    await settle();
    expect(client.received.replies).toHaveLength(1);
    client.send(puts(2, requestsInFlightMax));
    sessions.answerWrites();
    await settle();
    expect(client.received.replies).toHaveLength(1);
    expect(client.isPaused).toBe(true);
    client.isWritable = true;
    client.exchange.drained();
    await settle();
    expect(client.received.replies).toHaveLength(requestsInFlightMax + 1);
    expect(client.isPaused).toBe(false);
  });

  it('cannot be bypassed by canceling requests whose replies are unread', async () => {
    const client = await opened();
    client.isWritable = false;
    client.send([request(1, reading('k'))]);
    completeRead(0);
    await settle();
    const each = 500;
    for (let round = 0; round < 4; round += 1) {
      const from = 2 + round * each * 2;
      const reads = Array.from({ length: each }, (_, at) => request(from + at, reading('k')));
      client.send(reads);
      for (const read of sessions.reads) read.answer.resolve({ header, kvs: [], more: false, count: 0 });
      await settle();
      client.send(reads.map(({ number }, at) => request(from + each + at, { $case: 'cancel', value: { number } })));
    }
    expect(sessions.reads).toHaveLength(1 + requestsInFlightMax);
    expect(client.isPaused).toBe(true);
  });

  it('frees all reserved memory exactly once if an invalid request ends the stream while replies are pending', async () => {
    const client = await opened();
    for (let number = 1; number <= requestsInFlightMax; number += 1) client.send([request(number, reading('k'))]);
    client.send([request(1, reading('k'))]);
    completeRead(0);
    completeRead(1);
    await settle();
    expect(goodbye(client)).toMatch(/^INVALID_FRAME/);
    expect(limiter.bytesHeld).toBe(0);
  });

  it('rejects each request of a batch when the server-wide memory limit is reached', async () => {
    const client = await opened();
    const other = await opened();
    limiter.hold(bytesHeldMax);
    client.send(puts(1, 2));
    await settle();
    expect([1, 2].map((number) => client.received.failureOf(number))).toEqual([
      'TOO_MANY_REQUESTS NOT_APPLIED again',
      'TOO_MANY_REQUESTS NOT_APPLIED again',
    ]);
    limiter.release(bytesHeldMax);
    other.send(puts(1, 1));
    expect(sessions.writes).toHaveLength(1);
  });

  it('counts a large reply against the memory limit until the client reads it', async () => {
    const client = await opened();
    client.isWritable = false;
    client.send([request(1, reading('a')), request(2, reading('b'))]);
    const frame = limiter.bytesHeld;
    completeRead(0, kv(100_000));
    completeRead(1, kv(100_000));
    await settle();
    expect(client.received.replies).toHaveLength(1);
    expect(limiter.bytesHeld).toBeGreaterThan(200_000 + frame);
    client.exchange.drained();
    await settle();
    expect(limiter.bytesHeld).toBeGreaterThan(100_000);
    expect(limiter.bytesHeld).toBeLessThan(150_000);
    client.exchange.close();
    expect(limiter.bytesHeld).toBe(0);
    client.exchange.drained();
    expect(limiter.bytesHeld).toBe(0);
  });
});

it('a large session reply counts against the memory limit until encoding ends, even after a disconnect', async () => {
  const client = await opened();
  client.send([request(1, reading('a')), request(2, reading('b'))]);
  completeRead(0, kv(300_000), kv(300_000));
  completeRead(1, kv(300_000));
  await settle();
  expect(limiter.bytesHeld).toBeGreaterThan(900_000);
  client.exchange.close();
  expect(limiter.bytesHeld).toBeGreaterThan(600_000);
  expect(limiter.bytesHeld).toBeLessThan(700_000);
  await expect.poll(() => limiter.bytesHeld).toBe(0);
});

describe('replies on an SDK session stream', () => {
  it('are written in frames of bounded size, over several event loop iterations', async () => {
    const client = await opened();
    const count = 200;
    client.send(Array.from({ length: count }, (_, at) => request(at + 1, reading('k'))));
    for (let read = 0; read < count; read += 1) completeRead(read, kv(10_000));
    await settle();
    expect(client.received.batches.length).toBeGreaterThan(5);
    expect(client.received.replies.length).toBeLessThan(count);
    expect(Math.max(...client.received.batches.map((batch) => batch.length))).toBeLessThan(10);
    await clock.settle();
    expect(client.received.replies).toHaveLength(count);
  });

  it('can overtake an earlier large reply, which is sent in a separate frame', async () => {
    const client = await opened();
    client.send([request(1, reading('a')), request(2, reading('b')), request(3, putting('k'), 1)]);
    const many = Array.from({ length: 300 }, () => kv(10_000));
    completeRead(0, ...many);
    completeRead(1, kv(1));
    await settle();
    sessions.answerWrites();
    await settle();
    expect(client.received.batches.map((batch) => batch.map(({ number }) => Number(number)))).toEqual([[2], [3]]);
    await expect.poll(() => client.received.replies.length).toBe(3);
    expect(client.received.replyTo(1)).toMatchObject({ $case: 'range', value: { count: 300n } });
    const large = client.received.replyTo(1);
    expect(large?.$case === 'range' && large.value.kvs.length).toBe(300);
    expect(limiter.bytesHeld).toBe(0);
  });

  it('carry the time at which they were written', async () => {
    const start = 1_767_268_800_000;
    sessions.time = () => ({ timeMs: start + clock.now(), leadMs: 0 });
    const client = await opened();
    client.isWritable = false;
    client.send([request(1, reading('a')), request(2, putting('k'), 1)]);
    const kvs = Array.from({ length: 300 }, () => kv(10_000));
    completeRead(0, ...kvs);
    await settle();
    sessions.answerWrites();
    // The large reply is ready when another one like it is, and waits for the client.
    await encodeLargeRange({ header, kvs, more: false, count: kvs.length }, { isGone: false });
    await clock.advance(5_000);
    expect(client.received.times).toEqual([start]);
    client.exchange.drained();
    await settle();
    expect(client.received.times).toEqual([start, start + 5_000]);
  });

  it('are replaced by a RESPONSE_TOO_LARGE error if they exceed the size limit', async () => {
    const client = await opened();
    const value = 'x'.repeat(1024 * 1024);
    const huge = Array.from({ length: 130 }, () => ({ ...kv(0), value }));
    client.send([request(1, reading('a')), request(2, putting('k'), 1)]);
    completeRead(0, ...huge);
    sessions.writes[0]?.answer.resolve({ kind: 'deleteRange', answer: { header, deleted: 130, prevKvs: huge } });
    await settle();
    expect(client.received.failureOf(1)).toBe('RESPONSE_TOO_LARGE NOT_APPLIED');
    expect(client.received.failureOf(2)).toBe('RESPONSE_TOO_LARGE APPLIED');
  });
});

describe('leader and membership updates on an SDK session stream', () => {
  it('are sent only when the leader or the member URLs change', async () => {
    const client = await opened();
    const notify = (leadership: typeof LEADERSHIP): void =>
      sessions.listeners.forEach((listener) => listener(leadership));
    notify(LEADERSHIP);
    notify({ ...LEADERSHIP, leader: 0n });
    await settle();
    notify({ ...LEADERSHIP, leader: 3n, term: 6 });
    await settle();
    const named = {
      ...LEADERSHIP,
      leader: 3n,
      term: 6,
      members: [{ id: 3n, name: '', peerUrls: [], clientUrls: ['http://three'] }],
    };
    notify(named);
    await settle();
    // A client needs the URLs of the other members before its own member fails.
    notify({ ...named, members: [...named.members, { id: 4n, name: '', peerUrls: [], clientUrls: ['http://four'] }] });
    await settle();
    expect(client.received.leaderships).toEqual([
      { leaderId: 0n, term: 5n, clientUrls: [], memberUrls: ['http://two'] },
      { leaderId: 3n, term: 6n, clientUrls: [], memberUrls: ['http://two'] },
      { leaderId: 3n, term: 6n, clientUrls: ['http://three'], memberUrls: ['http://three'] },
      { leaderId: 3n, term: 6n, clientUrls: ['http://three'], memberUrls: ['http://three', 'http://four'] },
    ]);
    client.exchange.close();
    expect(sessions.listeners.size).toBe(0);
  });

  it('are coalesced into the latest one under backpressure', async () => {
    const client = await opened();
    client.isWritable = false;
    client.send(puts(1, 1));
    sessions.answerWrites();
    await settle();
    for (const term of [6, 7, 8]) sessions.listeners.forEach((listener) => listener({ ...LEADERSHIP, term }));
    await settle();
    client.exchange.drained();
    await settle();
    expect(client.received.leaderships.map(({ term }) => Number(term))).toEqual([8]);
  });
});

describe('closing an SDK session stream', () => {
  it('shutdown completes in-flight requests, executes no new ones, and ends with STOPPED', async () => {
    const client = await opened();
    client.send(puts(1, 2));
    const stopped = limiter.close();
    longCalls.stop();
    expect(client.isPaused).toBe(true);
    client.send(puts(3, 1));
    await settle();
    expect(client.received.goodbye).toBeUndefined();
    sessions.answerWrites();
    await settle();
    await stopped;
    expect(client.received.replies.map(({ number, reply }) => [Number(number), reply?.$case])).toEqual([
      [1, 'put'],
      [2, 'put'],
    ]);
    expect(goodbye(client)).toBe('STOPPED NOT_APPLIED again');
    expect(client.received.isEnded).toBe(true);
  });

  it('shutdown rejects queued requests with a retryable STOPPED', async () => {
    const client = await opened();
    client.send(puts(1, requestsInFlightMax + 2));
    void limiter.close();
    longCalls.stop();
    await settle();
    expect(client.received.failureOf(requestsInFlightMax + 2)).toBe('STOPPED NOT_APPLIED again');
    sessions.answerWrites();
    await settle();
    expect(client.received.replies).toHaveLength(requestsInFlightMax + 2);
    expect(client.received.isEnded).toBe(true);
  });

  it('shutdown immediately ends streams that are new or still opening', async () => {
    const opening = new MemoryClient(source);
    sessions.onRegister = () => new Promise(() => undefined);
    opening.open();
    longCalls.stop();
    expect(goodbye(opening)).toBe('STOPPED NOT_APPLIED again');
    expect(goodbye(new MemoryClient(source))).toBe('STOPPED NOT_APPLIED again');
  });

  it('a half-close ends the stream after the pending replies', async () => {
    const client = await opened();
    client.send(puts(1, 1));
    client.exchange.halfClosed();
    await settle();
    expect(client.received.isEnded).toBe(false);
    sessions.answerWrites();
    await settle();
    expect(client.received.replies).toHaveLength(1);
    expect(client.received.isEnded).toBe(true);
    expect(client.received.goodbye).toBeUndefined();
  });

  it('a disconnect abandons in-flight requests and drops queued ones', async () => {
    const client = await opened();
    client.send(puts(1, requestsInFlightMax));
    client.send(puts(requestsInFlightMax + 1, 10));
    client.exchange.close();
    client.exchange.close();
    expect(sessions.writes.every(({ isAbandoned }) => isAbandoned)).toBe(true);
    expect(limiter.bytesHeld).toBe(0);
    await settle();
    expect(client.received.replies).toEqual([]);
    longCalls.stop();
    expect(client.received.goodbye).toBeUndefined();
  });

  it('a disconnect during session registration executes nothing and leaks nothing', async () => {
    const client = new MemoryClient(source);
    client.open();
    client.send(puts(1, 1));
    client.exchange.close();
    await settle();
    expect(client.received.frames).toEqual([]);
    expect([sessions.writes, sessions.listeners.size, limiter.bytesHeld]).toEqual([[], 0, 0]);
  });
});

it('a client can acknowledge replies on a session stream by sending a batch without requests', async () => {
  const client = await opened();
  client.exchange.receive(
    encodeMessage(ClientFrame, { frame: { $case: 'requests', value: { requests: [], settled: 5n } } }),
  );
  client.send(puts(6, 1));
  expect(sessions.writes[0]?.stamp.settled).toBe(5);
  sessions.answerWrites();
  await settle();
  expect(limiter.bytesHeld).toBe(0);
});
