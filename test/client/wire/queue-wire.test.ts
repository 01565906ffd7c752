/** Compares the hand-written codecs of a queue's operations with the generated code. */
import {
  AddResponse,
  ClaimRequest,
  DispatchRequest,
  EnqueueRequest,
  GroupEnqueueRequest,
} from '../../../proto/gen/etcd/kv.ts';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { leaseIdFrom } from '../../../client/core/ids.ts';
import { ByteWriter } from '../../../client/wire/byte-writer.ts';
import { type QueueOp, readQueueResult, writeQueueRequest } from '../../../client/wire/queue-wire.ts';
import { ResponseReader } from '../../../client/wire/response-reader.ts';

const text = fc.string({ unit: 'grapheme' });
const count = fc.oneof(fc.constant(0), fc.nat(2 ** 32 - 1));
const flag = fc.boolean();
const prefix = Buffer.from('shop/queue/mail/');

function expectSameBytes(op: Omit<QueueOp, 'key'>, generated: { finish(): Uint8Array }): void {
  const writer = new ByteWriter();
  writeQueueRequest(writer, Buffer.from('shop/'), { ...op, key: 'queue/mail/' } as QueueOp);
  expect(writer.finish().toString('hex')).toBe(Buffer.from(generated.finish()).toString('hex'));
}

it('encodes a new job like the generated code', async () => {
  const value = fc.uint8Array().map((bytes) => Buffer.from(bytes));
  const extras = { rerun: flag, maxGroupDepth: count, leavesGroup: flag };
  await fc.assert(
    fc.property(fc.record({ value, place: text, id: text, maxDepth: count, ...extras }), (fields) => {
      const texts = { place: Buffer.from(fields.place), id: Buffer.from(fields.id) };
      expectSameBytes({ kind: 'groupEnqueue', fields }, GroupEnqueueRequest.encode({ prefix, ...fields, ...texts }));
      for (const kind of ['enqueue', 'rerun'] as const)
        expectSameBytes({ kind, fields }, EnqueueRequest.encode({ prefix, ...fields, ...texts }));
    }),
  );
});

it('encodes a claim like the generated code', async () => {
  const lease = fc.oneof(fc.constant(0n), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n));
  await fc.assert(
    fc.property(
      fc.record({ consumer: text, slot: count, lease, token: fc.maxSafeNat(), done: flag, id: text }),
      (claim) => {
        const fields = { ...claim, lease: claim.lease === 0n ? undefined : leaseIdFrom(claim.lease) };
        const converted = {
          consumer: Buffer.from(claim.consumer),
          id: Buffer.from(claim.id),
          token: BigInt(claim.token),
        };
        expectSameBytes({ kind: 'claim', fields }, ClaimRequest.encode({ prefix, ...claim, ...converted }));
      },
    ),
  );
});

it.each([undefined, 0, 1_000])('encodes a dispatch with the limit %s like the generated code', (limit) => {
  const generated = DispatchRequest.encode({ prefix, limit, group: Buffer.from('acme') });
  expectSameBytes({ kind: 'dispatch', fields: { limit, group: 'acme' } }, generated);
});

it('decodes the depth of a queue', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 10 ** 15 }), flag, fc.maxSafeNat(), (value, applied, revision) => {
      const response = AddResponse.fromPartial({
        header: { revision: BigInt(revision) },
        value: BigInt(value),
        applied,
      });
      const reader = new ResponseReader(AddResponse.encode(response).finish());
      expect(readQueueResult(reader)).toEqual({ ok: applied, value, revision });
    }),
  );
});
