/** The hand-written reply encoder produces the same bytes as the generated code. */
import { RangeResponse } from '../../../../proto/gen/etcd/kv.ts';
import { type Replies, ServerFrame } from '../../../../proto/gen/quorate/v1/session.ts';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { putToWire, rangeToWire } from '../../../../server/rpc/kv/kv-response.ts';
import { isPlainRange } from '../../../../server/rpc/session/plain-response.ts';
import {
  responseField,
  type FramedReply,
  largeReplyFrame,
  repliesFrame,
} from '../../../../server/rpc/session/session-frames.ts';

const number = fc.oneof(fc.nat(300), fc.maxSafeNat());
const id = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
const byteString = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes).toString('latin1'));
const header = fc.record({ clusterId: id, memberId: id, revision: number, raftTerm: number });
const numbers = { createRevision: number, modRevision: number, version: number };
const kv = fc.record({ key: byteString, value: byteString, ...numbers, lease: fc.constant(0n) });
const range = fc.record({ header, kvs: fc.array(kv, { maxLength: 3 }), more: fc.boolean(), count: number });

/** Each reply as input for the fast encoder (`framed`) and for the generated encoder (`wire`). */
const reply = fc.oneof(
  fc.record({ number, header }).map(({ number: of, header: putHeader }) => ({
    framed: { number: of, plain: { kind: 'put', header: putHeader } } satisfies FramedReply,
    wire: {
      number: BigInt(of),
      reply: { $case: 'put', value: putToWire({ header: putHeader, prevKv: undefined }) } as const,
    },
  })),
  fc.record({ number, range }).map(({ number: of, range: answer }) => ({
    framed: { number: of, plain: { kind: 'range', answer } } satisfies FramedReply,
    wire: { number: BigInt(of), reply: { $case: 'range', value: rangeToWire(answer) } as const },
  })),
  number.map((of) => {
    const wire = { number: BigInt(of), reply: { $case: 'void', value: {} } as const };
    return { framed: wire satisfies FramedReply, wire };
  }),
);

function generated(value: Replies): Buffer {
  return Buffer.from(ServerFrame.encode({ frame: { $case: 'replies', value } }).finish());
}

test('the fast encoder for session replies matches the generated encoder for batches', async () => {
  await fc.assert(
    fc.property(fc.array(reply, { maxLength: 5 }), number, number, (replies, timeMs, leadMs) => {
      const expected = generated({
        replies: replies.map(({ wire }) => wire),
        wallTimeMs: BigInt(timeMs),
        leadMs: BigInt(leadMs),
      });
      const framed = replies.map((each) => each.framed);
      expect(repliesFrame(framed, { timeMs, leadMs })).toEqual(expected);
    }),
  );
});

test('the encoder for a single large session reply matches the generated encoder', async () => {
  await fc.assert(
    fc.property(number, range, number, number, (of, answer, timeMs, leadMs) => {
      const value = rangeToWire(answer);
      const reply = { number: BigInt(of), reply: { $case: 'range', value } as const };
      const encoded = Buffer.from(RangeResponse.encode(value).finish());
      const expected = generated({ replies: [reply], wallTimeMs: BigInt(timeMs), leadMs: BigInt(leadMs) });
      expect(largeReplyFrame(of, responseField.range, encoded, { timeMs, leadMs })).toEqual(expected);
    }),
  );
});

test('the fast encoder for SDK session replies falls back to generated code for ranges with leased keys', () => {
  const answer = { header: { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 }, more: false, count: 1 };
  const free = { key: 'k', value: 'v', createRevision: 1, modRevision: 1, version: 1, lease: 0n };
  expect(isPlainRange({ ...answer, kvs: [free] })).toBe(true);
  expect(isPlainRange({ ...answer, kvs: [free, { ...free, lease: 7n }] })).toBe(false);
});
