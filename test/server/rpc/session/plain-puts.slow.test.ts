/** The hand-written decoder for frames of puts agrees with the generated code, and declines every other frame. */
import { ClientFrame, Request } from '@quorate/proto/quorate/v1/session.js';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { putFrom } from '../../../../server/rpc/kv/kv-request.js';
import { readPlainPuts } from '../../../../server/rpc/session/plain-puts.js';

const number = fc.oneof(fc.nat(300), fc.maxSafeNat()).map(BigInt);
const bytes = (minLength: number) => fc.uint8Array({ minLength, maxLength: 300 }).map((each) => Buffer.from(each));
const put = fc.record({
  key: bytes(1),
  value: bytes(0),
  lease: fc.constant(0n),
  prevKv: fc.boolean(),
  ignoreValue: fc.constant(false),
  ignoreLease: fc.boolean(),
});
const timeoutMs = fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 2 ** 32 - 1 }));
const digits = (length: number) =>
  fc.string({ unit: fc.nat(15).map((digit) => digit.toString(16)), minLength: length, maxLength: length });
const traceparent = fc.oneof(
  fc.constant(''),
  fc.tuple(digits(32), digits(16)).map(([trace, span]) => `00-${trace}-${span}-01`),
);
const request = fc
  .record({ number, sequence: number, timeoutMs, traceparent, put })
  .map(({ put: value, ...rest }): Request => {
    return { ...rest, request: { $case: 'put', value } };
  });

function frameOf(requests: Request[], settled = 0n): Buffer {
  return Buffer.from(ClientFrame.encode({ frame: { $case: 'requests', value: { requests, settled } } }).finish());
}

test('the fast decoder for puts on an SDK session reads what the generated protobuf encoder writes', () => {
  fc.assert(
    fc.property(fc.array(request, { maxLength: 5 }), number, (requests, settled) => {
      const read = readPlainPuts(frameOf(requests, settled));
      expect(read?.settled).toBe(settled);
      const expected = requests.map((one) => {
        if (one.request?.$case !== 'put') throw new Error('no put');
        return { ...one, request: { $case: 'plainPut', value: putFrom(one.request.value) } };
      });
      expect(read?.requests.map((one) => one.request)).toEqual(expected);
      expect(read?.requests.map((one) => one.bytes)).toEqual(
        requests.map((one) => Request.encode(one).finish().length),
      );
    }),
  );
});

test('the fast decoder for puts on an SDK session falls back to generated code for leased puts and non-puts', () => {
  const plain = fc.sample(request, 1)[0] as Request;
  const value = {
    key: Buffer.from('k'),
    value: Buffer.from('v'),
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
  const leased: Request = { ...plain, request: { $case: 'put', value: { ...value, lease: 7n } } };
  const other: Request = { ...plain, request: { $case: 'void', value: {} } };
  const far: Request = { ...plain, number: 2n ** 60n };
  const foreign: Request = { ...plain, traceparent: 'später' };
  for (const one of [leased, other, far, foreign]) expect(readPlainPuts(frameOf([plain, one]))).toBeUndefined();
  const open = { protocolVersion: 1, sessionId: 0n, clientName: '' };
  expect(
    readPlainPuts(Buffer.from(ClientFrame.encode({ frame: { $case: 'open', value: open } }).finish())),
  ).toBeUndefined();
});

test('the fast decoder for puts on an SDK session returns no result for a truncated frame or trailing bytes', () => {
  const whole = frameOf(fc.sample(request, 3), 5n);
  for (let length = 0; length < whole.length; length += 1)
    expect(readPlainPuts(whole.subarray(0, length))).toBeUndefined();
  expect(readPlainPuts(Buffer.concat([whole, Buffer.from([0x08, 0x01])]))).toBeUndefined();
});
