import { expect, it } from 'vitest';
import { nextSlice } from '../../../server/rpc/call/time-slices.ts';
import { drive } from '../../../testing/virtual/event-loop.ts';

it('the virtual event loop drains all microtasks between two steps', async () => {
  const seen: string[] = [];
  let step = 0;
  await drive(() => {
    step += 1;
    seen.push(`step ${step}`);
    const now = step;
    void (async () => {
      for (let deep = 0; deep < 20; deep += 1) await Promise.resolve();
      seen.push(`end of ${now}`);
    })();
    return step < 3;
  });
  expect(seen.slice(0, 5)).toEqual(['step 1', 'end of 1', 'step 2', 'end of 2', 'step 3']);
});

it('the virtual-time event loop waits for work that is split into chunks before it runs the next event', async () => {
  let [steps, isEncoded] = [0, false];
  await drive(() => {
    steps += 1;
    if (steps === 1)
      void nextSlice()
        .then(nextSlice)
        .then(() => (isEncoded = true));
    return !isEncoded;
  });
  expect(steps).toBe(2);
});

it('the virtual event loop rejects with the error that a step throws', async () => {
  await expect(
    drive(() => {
      throw new RangeError('broken');
    }),
  ).rejects.toThrow('broken');
});

it('the virtual event loop yields to the real event loop periodically', async () => {
  let turns = 0;
  const count = (): void => {
    turns += 1;
    setImmediate(count);
  };
  let left = 20_000;
  setImmediate(count);
  await drive(() => {
    left -= 1;
    return left > 0;
  });
  expect(turns).toBeGreaterThan(2);
});
