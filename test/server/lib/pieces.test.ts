import { expect, it } from 'vitest';
import { append } from '../../../server/lib/pieces.ts';

const BYTES = 10_000;

it.each([
  ['equals the size hint', BYTES],
  ['exceeds the size hint', 5],
])('appending byte by byte reallocates a buffer fewer than 20 times (case: the final size %s)', (_, expected) => {
  let memory: Buffer = Buffer.alloc(0);
  let moves = 0;
  for (let filled = 0; filled < BYTES; filled += 1) {
    const next = append(memory, filled, Buffer.of(filled), expected);
    if (next !== memory) moves += 1;
    memory = next;
  }
  expect(moves).toBeLessThan(20);
  expect(memory.length).toBeLessThanOrEqual(2 * BYTES);
  expect(memory.subarray(0, BYTES)).toEqual(Buffer.from(Array.from({ length: BYTES }, (_, place) => place)));
});
