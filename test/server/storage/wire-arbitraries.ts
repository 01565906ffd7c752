/** Generators for testing hand-written codecs: integers of every varint length, and nearly valid messages. */
import * as fc from 'fast-check';
import { mutationsOf } from '../../harness/fuzz.ts';

export const safeNumber = fc.oneof(
  fc.nat(300),
  fc.maxSafeNat(),
  fc.tuple(fc.nat(52), fc.integer({ min: -2, max: 2 })).map(([bits, more]) => Math.max(0, 2 ** bits + more)),
);

/** Mutations of valid messages, and sometimes the message itself. */
export function damaged(whole: fc.Arbitrary<Buffer>): fc.Arbitrary<Buffer> {
  return whole.chain((bytes) => fc.option(mutationsOf(bytes), { nil: bytes }));
}
