import { PutRequest } from '@quorate/proto/etcd/kv.js';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { readPut } from '../../../../server/rpc/kv/put-reader.js';
import { wireFault } from '../../../../server/rpc/framing/wire-check.js';
import { damaged } from '../../storage/wire-arbitraries.js';

const bytes = fc.uint8Array({ maxLength: 300 }).map((each) => Buffer.from(each));
const request = fc.record({
  key: bytes,
  value: bytes,
  lease: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  prevKv: fc.boolean(),
  ignoreValue: fc.boolean(),
  ignoreLease: fc.boolean(),
});
const wireOf = (put: PutRequest): Buffer => Buffer.from(PutRequest.encode(put).finish());

test('the hand-written PutRequest decoder decodes every valid request', () => {
  fc.assert(
    fc.property(request, (put) => {
      expect(readPut(wireOf(put))).toEqual(put);
    }),
  );
});

test('on corrupt input, the hand-written PutRequest decoder either gives up or agrees with the generated one', () => {
  let count = 0;
  fc.assert(
    fc.property(damaged(request.map(wireOf)), (wire) => {
      const read = readPut(wire);
      if (read === undefined) return;
      count += 1;
      expect(wireFault(wire, {})).toBeUndefined();
      expect(read).toEqual(PutRequest.decode(wire));
    }),
    { numRuns: 3000 },
  );
  expect(count).toBeGreaterThan(100);
});
