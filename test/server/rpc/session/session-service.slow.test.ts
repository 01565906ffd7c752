/** Sessions over gRPC on a real member: exactly-once writes across reconnects, backpressure, and shutdown. */
import type { Client } from '@grpc/grpc-js';
import { TxnRequest } from '../../../../proto/gen/etcd/kv.ts';
import { Reply } from '../../../../proto/gen/quorate/v1/session.ts';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import { requestsInFlightMax } from '../../../../server/rpc/session/session-exchange.ts';
import { type Asked, formatFailure, GrpcClient, MemoryClient, putting, reading, request } from '../session-client.ts';
import { serveMember, type ServedMember } from '../served-member.ts';

let member: ServedMember;
let client: Client;
beforeEach(async () => {
  member = await serveMember();
  client = member.connect();
});

async function opened(sessionId = 0n): Promise<{ session: GrpcClient; id: bigint }> {
  const session = new GrpcClient(client);
  session.open({ sessionId });
  await session.until(({ welcome, isEnded }) => welcome !== undefined || isEnded);
  return { session, id: session.received.welcome?.sessionId ?? 0n };
}

/** Records the flow control between the member's next session and its gRPC stream. */
function observeNextSession() {
  const flow = { isReadPaused: false, isWriteBlocked: false, framesRead: 0, writesWhileBlocked: 0 };
  const { sessions } = member.server;
  const open = sessions.open.bind(sessions);
  vi.spyOn(sessions, 'open').mockImplementationOnce((sink, ...rest) => {
    const observed: typeof sink = {
      write(frame) {
        if (flow.isWriteBlocked) flow.writesWhileBlocked += 1;
        flow.isWriteBlocked = !sink.write(frame);
        return !flow.isWriteBlocked;
      },
      pause() {
        flow.isReadPaused = true;
        sink.pause();
      },
      resume() {
        flow.isReadPaused = false;
        sink.resume();
      },
      end: () => sink.end(),
    };
    const exchange = open(observed, ...rest);
    return {
      receive(frame) {
        flow.framesRead += 1;
        exchange.receive(frame);
      },
      drained() {
        flow.isWriteBlocked = false;
        exchange.drained();
      },
      halfClosed: () => exchange.halfClosed(),
      close: () => exchange.close(),
    };
  });
  return flow;
}

const txn: Asked = {
  $case: 'txn',
  value: TxnRequest.fromPartial({
    success: [
      { request: { $case: 'requestPut', value: { key: Buffer.from('a'), value: Buffer.from('2'), prevKv: true } } },
      { request: { $case: 'requestRange', value: { key: Buffer.from('a') } } },
    ],
  }),
};

describe('an SDK session stream over gRPC', () => {
  it('returns identical replies to writes that are retried after a reconnect, and applies them once', async () => {
    const { session, id } = await opened();
    const writes = [putting('a', '1'), txn, { $case: 'void', value: {} } as const];
    const send = (to: GrpcClient): void => to.send(writes.map((write, at) => request(at + 1, write, at + 1)));
    send(session);
    await session.until(({ replies }) => replies.length === writes.length);
    session.call.cancel();
    const { session: again } = await opened(id);
    expect(again.received.welcome).toMatchObject({ sessionId: id, appliedSequence: 3n });
    send(again);
    await again.until(({ replies }) => replies.length === writes.length);
    const bytesOf = ({ received }: GrpcClient) =>
      received.replies.map((reply) => encodeMessage(Reply, reply).toString('hex'));
    expect(bytesOf(again)).toEqual(bytesOf(session));
    expect(member.node.machine.revision).toBe(3);
  });

  it('can be resumed over the in-process transport, which also deduplicates a retried write', async () => {
    const { session, id } = await opened();
    session.send([request(1, putting('a', '1'), 1)]);
    await session.until(({ replies }) => replies.length === 1);
    const inside = new MemoryClient(member.server.sessions);
    inside.open({ sessionId: id });
    inside.send([request(1, putting('a', '1'), 1), request(2, reading('a'))]);
    await expect.poll(() => inside.received.replies.length).toBe(2);
    const [reply] = session.received.replies;
    expect(inside.received.replies.find(({ number }) => number === 1n)).toEqual(reply);
    expect(inside.received.replyTo(2)).toMatchObject({ $case: 'range', value: { kvs: [{ version: 1n }] } });
  });

  it('ends with a SESSION_EXPIRED frame, not a gRPC error, for an unknown session ID', async () => {
    const { session } = await opened(99n);
    await session.until(({ isEnded }) => isEnded);
    expect(session.received.goodbye?.failure && formatFailure(session.received.goodbye.failure)).toBe(
      'SESSION_EXPIRED NOT_APPLIED',
    );
    expect(session.error).toBeUndefined();
  });

  it('applies 3,000 pipelined writes in order', async () => {
    const { session } = await opened();
    const count = 3_000;
    for (let from = 1; from <= count; from += 100) {
      const batch = Array.from({ length: 100 }, (_, at) => request(from + at, putting('k', `${from + at}`), from + at));
      session.send(batch, BigInt(Math.max(0, from - 900)));
    }
    await session.until(({ replies }) => replies.length === count);
    expect(session.received.replies.every(({ reply }) => reply?.$case === 'put')).toBe(true);
    session.send([request(count + 1, reading('k'))]);
    await session.until(({ replies }) => replies.length === count + 1);
    const last = session.received.replyTo(count + 1);
    const [kv] = last?.$case === 'range' ? last.value.kvs : [];
    expect([kv?.version, Buffer.from(kv?.value ?? []).toString()]).toEqual([BigInt(count), `${count}`]);
  });

  it('stops reading requests while the client reads no replies, and delivers all replies later', {
    tags: 'expensive',
  }, async () => {
    const value = 'x'.repeat(20_000);
    const flow = observeNextSession();
    const { session } = await opened();
    session.send([request(1, putting('k', value), 1)]);
    await session.until(({ replies }) => replies.length === 1);
    session.call.pause();
    const count = 3 * requestsInFlightMax;
    for (let at = 0; at < count; at += 1)
      session.send([request(2 + at, reading('k', { $case: 'serializable', value: {} }))]);
    await expect.poll(() => (flow.isReadPaused && flow.isWriteBlocked) || flow.framesRead > count).toBe(true);
    // Another session on the same connection is served meanwhile.
    expect((await opened()).id).not.toBe(0n);
    expect(flow.framesRead).toBeLessThan(2 * requestsInFlightMax);
    session.call.resume();
    await session.until(({ replies }) => replies.length === count + 1);
    expect(flow.writesWhileBlocked).toBe(0);
  });

  it('ends with a retryable STOPPED at shutdown, without delaying the shutdown', async () => {
    const { session } = await opened();
    session.send([request(1, putting('k'), 1)]);
    await session.until(({ replies }) => replies.length === 1);
    // A shutdown that waits for this grace period exceeds the test timeout.
    await member.server.stop(3_600_000);
    await session.until(({ isEnded }) => isEnded);
    expect(session.received.goodbye?.failure && formatFailure(session.received.goodbye.failure)).toBe(
      'STOPPED NOT_APPLIED again',
    );
  });
});
