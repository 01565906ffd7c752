/** Peer messages survive encoding and decoding unchanged. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { PeerFrame, StateCheckPurpose } from '../../../../proto/gen/quorate/internal/peer.ts';
import type { ForwardRefusal, PeerMessage } from '../../../../server/node/ports.ts';
import { message } from '../../node/arbitraries.ts';
import {
  encodeFrames as encodePieces,
  channelOf,
  messagesFrom,
  estimateMessageBytes,
} from '../../../../server/rpc/peer/peer-frames.ts';

const safe = fc.maxSafeNat();
const id = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
const questions: fc.Arbitrary<PeerMessage> = fc.record({
  kind: fc.constant('leaseQuestions' as const),
  boot: safe,
  asks: fc.array(
    fc.record({ number: safe, id, renew: fc.boolean(), caller: fc.constantFrom(undefined, '10.0.0.1:1', '[::1]:2') }),
    { maxLength: 5 },
  ),
});
const encodeFrames = (messages: readonly PeerMessage[]): readonly Buffer[] =>
  encodePieces(messages).map((frame) => Buffer.concat(frame));
const answers: fc.Arbitrary<PeerMessage> = fc.record({
  kind: fc.constant('leaseAnswers' as const),
  boot: safe,
  answers: fc.array(fc.record({ number: safe, ttlMs: safe, leftMs: safe }), { maxLength: 5 }),
  refused: fc.array(safe, { maxLength: 5 }),
});

it('a client report round-trips', () => {
  const sent: PeerMessage[] = [{ kind: 'clientReport', connectedMs: 2 ** 40 }];
  expect(encodeFrames(sent).flatMap(messagesFrom)).toEqual(sent);
});

describe('peer encoding of Raft messages', () => {
  it('round-trips in order, with a separate frame for each message that carries log entries', async () => {
    const raft = message.map((sent): PeerMessage => ({ kind: 'raft', message: sent }));
    await fc.assert(
      fc.property(fc.array(fc.oneof(raft, questions), { maxLength: 8 }), (sent) => {
        const frames = encodeFrames(sent);
        expect(frames.flatMap(messagesFrom)).toEqual(sent);
        for (const frame of frames) {
          const inIt = messagesFrom(frame);
          if (inIt.some((one) => channelOf(one) === 'bulk')) expect(inIt).toHaveLength(1);
        }
      }),
    );
  });
});

describe('peer encoding of forwarded proposals', () => {
  const proposals = fc.array(fc.record({ attempt: safe, data: fc.uint8Array().map((bytes) => Buffer.from(bytes)) }));
  const forward: fc.Arbitrary<PeerMessage> = fc.record({
    kind: fc.constant('forward' as const),
    term: safe,
    boot: safe,
    level: fc.nat(3),
    proposals,
  });
  const refused = fc.record({
    attempt: safe,
    reason: fc.constantFrom<ForwardRefusal[]>('retry', 'tooManyRequests'),
  });
  const result: fc.Arbitrary<PeerMessage> = fc.record({
    kind: fc.constant('forwardResult' as const),
    term: safe,
    boot: safe,
    accepted: fc.array(fc.record({ attempt: safe, index: safe })),
    refused: fc.array(refused),
  });

  it('round-trips, and uses a separate frame type for proposals that need a feature level', async () => {
    await fc.assert(
      fc.property(fc.oneof(forward, result), (sent) => {
        const [frame = Buffer.alloc(0)] = encodeFrames([sent]);
        expect(messagesFrom(frame)).toEqual([sent]);
        const isKnownToAll = sent.kind !== 'forward' || sent.level === 0;
        expect(PeerFrame.decode(frame).frame?.$case === 'leveledForward').toBe(!isKnownToAll);
      }),
    );
  });
});

describe('peer encoding of the messages that compare state hashes', () => {
  const check: fc.Arbitrary<PeerMessage> = fc.record({
    kind: fc.constant('stateCheck' as const),
    purpose: fc.constantFrom('ask', 'answer', 'refute'),
    index: safe,
    sum: fc.record({ origin: safe, sum: fc.nat(2 ** 32 - 1) }),
  });

  it('round-trips, and assigns them to the stream for control messages', async () => {
    await fc.assert(
      fc.property(check, (sent) => {
        expect(encodeFrames([sent]).flatMap(messagesFrom)).toEqual([sent]);
        expect(channelOf(sent)).toBe('control');
      }),
    );
  });

  it('drops a received message whose type or hash format is unknown', () => {
    for (const value of [
      { purpose: StateCheckPurpose.ASK, index: 1n, sum: undefined },
      { purpose: 9 as StateCheckPurpose, index: 1n, sum: { origin: 0n, sum: 1 } },
    ]) {
      const frame = PeerFrame.encode({ frame: { $case: 'stateCheck', value } }).finish();
      expect(messagesFrom(Buffer.from(frame))).toEqual([]);
    }
  });
});

describe('peer encoding of lease messages', () => {
  it('round-trips in order, and assigns them to the stream for control messages', async () => {
    await fc.assert(
      fc.property(fc.array(fc.oneof(questions, answers), { maxLength: 4 }), (messages) => {
        const arrived = encodeFrames(messages).flatMap(messagesFrom);
        expect(arrived).toEqual(messages);
        for (const message of messages) expect(channelOf(message)).toBe('control');
      }),
    );
  });

  it('estimates the size from the number of leases in a message', () => {
    const ask = { number: 1, id: 1n, renew: true };
    const many: PeerMessage = { kind: 'leaseQuestions', boot: 1, asks: Array.from({ length: 1000 }, () => ask) };
    const bytes = encodeFrames([many]).reduce((sum, frame) => sum + frame.length, 0);
    expect(estimateMessageBytes(many)).toBeGreaterThan(bytes);
    const answer = { number: 1, ttlMs: 1, leftMs: 1 };
    const some: PeerMessage = { kind: 'leaseAnswers', boot: 1, answers: [answer], refused: [1, 2] };
    expect(estimateMessageBytes(some) - estimateMessageBytes({ ...some, refused: [] })).toBe(48);
  });

  it('rounds the remaining TTL down to whole milliseconds', () => {
    const message: PeerMessage = {
      kind: 'leaseAnswers',
      boot: 1,
      answers: [{ number: 1, ttlMs: 5000, leftMs: 4999.9 }],
      refused: [],
    };
    const [frame] = encodeFrames([message]);
    expect(messagesFrom(frame ?? Buffer.alloc(0))).toMatchObject([{ answers: [{ leftMs: 4999 }] }]);
  });
});
