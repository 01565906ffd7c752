/** The hand-written keepalive codec agrees with the generated code. */
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from '../../../../proto/gen/etcd/lease.ts';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Header } from '../../../../server/member/member.ts';
import { decodeMessage, encodeMessage, MalformedMessage } from '../../../../server/rpc/framing/codec.ts';
import { headerToWire } from '../../../../server/rpc/kv/kv-response.ts';
import { decodeRenewal, RenewalEncoder } from '../../../../server/rpc/lease/renewal-codec.ts';

const int64 = fc.oneof(
  fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  fc.constantFrom(0n, 1n, 127n, 128n, -1n, 2n ** 31n, 2n ** 32n, 2n ** 63n - 1n, -(2n ** 63n)),
);
const ids = { clusterId: 2n ** 64n - 1n, memberId: 7n };

it('the hand-written LeaseKeepAlive decoder reads the lease ID despite unknown or repeated fields', async () => {
  await fc.assert(
    fc.property(int64, (ID) => {
      const bytes = encodeMessage(LeaseKeepAliveRequest, { ID });
      expect(decodeRenewal(bytes).ID).toBe(ID);
      // An unknown field; the lease named twice, of which the last counts.
      expect(decodeRenewal(Buffer.concat([bytes, Buffer.from([0x10, 5])])).ID).toBe(ID);
      expect(decodeRenewal(Buffer.concat([Buffer.from([0x08, 9]), bytes])).ID).toBe(ID === 0n ? 9n : ID);
    }),
  );
});

it('the hand-written LeaseKeepAlive decoder matches the generated protobuf decoder on arbitrary bytes', async () => {
  const outcome = (decode: () => bigint): unknown => {
    try {
      return decode();
    } catch (error) {
      return error instanceof MalformedMessage ? error.message : error;
    }
  };
  const bytes = fc.uint8Array({ maxLength: 14 }).map((array) => Buffer.from(array));
  const named = bytes.map((rest) => Buffer.concat([Buffer.from([0x08]), rest]));
  await fc.assert(
    fc.property(fc.oneof(bytes, named), (message) => {
      expect(outcome(() => decodeRenewal(message).ID)).toEqual(
        outcome(() => decodeMessage(LeaseKeepAliveRequest, message).ID),
      );
    }),
    { numRuns: 3_000 },
  );
});

it('the hand-written LeaseKeepAlive encoder matches the generated one across changes of revision and term', async () => {
  const header: fc.Arbitrary<Header> = fc.record({
    clusterId: fc.constant(ids.clusterId),
    memberId: fc.constant(ids.memberId),
    revision: fc.constantFrom(1, 2, Number.MAX_SAFE_INTEGER),
    raftTerm: fc.constantFrom(1, 2),
  });
  const response = fc.record({ header, id: int64, ttl: int64 });
  await fc.assert(
    fc.property(fc.array(response), (answers) => {
      const encoder = new RenewalEncoder();
      const encoded = answers.map((each) => encoder.encode(each));
      for (const [at, { header: shown, id, ttl }] of answers.entries()) {
        const message = { header: headerToWire(shown), ID: id, TTL: ttl };
        expect(Buffer.concat(encoded[at] ?? [])).toEqual(encodeMessage(LeaseKeepAliveResponse, message));
      }
    }),
  );
});
