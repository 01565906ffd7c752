import { setImmediate as round } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { nextSlice } from '../../../../server/rpc/call/time-slices.ts';

it('long-running tasks that yield to the event loop resume one per iteration, in FIFO order', async () => {
  const taken: string[] = [];
  const work = async (name: string): Promise<void> => {
    for (let slice = 1; slice <= 2; slice += 1) {
      await nextSlice();
      taken.push(`${name}${slice}`);
    }
  };
  const done = Promise.all(['a', 'b', 'c'].map(work));
  for (let count = 1; count <= 6; count += 1) {
    await round();
    expect(taken).toHaveLength(count);
  }
  await done;
  expect(taken).toEqual(['a1', 'b1', 'c1', 'a2', 'b2', 'c2']);
});
