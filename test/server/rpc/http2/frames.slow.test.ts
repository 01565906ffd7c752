import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type Frame, FRAME_BYTES_MAX, FRAME_HEAD_BYTES, FrameSplitter } from '../../../../server/rpc/http2/frames.ts';
import { frame, NOTHING } from './loopback.ts';

const payloadBytes = fc.oneof(fc.nat(30), fc.nat(FRAME_BYTES_MAX), fc.constant(FRAME_BYTES_MAX));
const chunkBytes = fc.oneof(fc.nat(20), fc.nat(70_000), fc.constant(FRAME_HEAD_BYTES + FRAME_BYTES_MAX));

it('FrameSplitter delivers each HTTP/2 frame once and in order, for any chunking and pauses', async () => {
  const endless = <T>(item: fc.Arbitrary<T>) => fc.iterator(item, { minLength: Infinity });
  const sizes = fc.array(payloadBytes, { maxLength: 12 });
  await fc.assert(
    fc.property(sizes, endless(chunkBytes), endless(fc.boolean()), (lengths, cuts, answers) => {
      const wire = Buffer.concat(lengths.map((length, at) => frame('data', at + 1, Buffer.alloc(length, at + 1))));
      const splitter = new FrameSplitter();
      const received: Buffer[] = [];
      const add = (chunk: Buffer): void => {
        let isWanted = true;
        splitter.add(chunk, ({ type, stream, payload, flags }: Frame) => {
          expect(isWanted).toBe(true);
          received.push(frame(type, stream, payload, flags));
          isWanted = answers.next().value ?? true;
          return isWanted;
        });
      };
      let rest = wire;
      for (const cut of cuts) {
        if (rest.length === 0) break;
        add(rest.subarray(0, cut));
        rest = rest.subarray(cut);
      }
      // Adding empty chunks delivers the frames that were held back.
      for (const _ of lengths) add(NOTHING);
      expect(received).toHaveLength(lengths.length);
      expect(Buffer.concat(received).equals(wire)).toBe(true);
    }),
    { numRuns: 300 },
  );
});
