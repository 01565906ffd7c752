import { describe, expect, it } from 'vitest';
import { backoffDelayMs } from '../../../client/core/backoff.ts';

const lowest = { below: () => 0 };
const highest = { below: (bound: number) => bound - 1 };

describe('backoffDelayMs', () => {
  it('multiplies the delay for each failure, up to the maximum', () => {
    const delays = (growth?: number): number[] =>
      [1, 2, 3, 4, 1e6].map((failures) =>
        backoffDelayMs({ baseMs: 100, maxMs: 500, ...(growth && { growth }) }, failures),
      );
    expect(delays()).toEqual([100, 200, 400, 500, 500]);
    expect(delays(1.5)).toEqual([100, 150, 225, 337.5, 500]);
  });

  it('returns 0 for a base of 0 after any number of failures', () => {
    expect(backoffDelayMs({ baseMs: 0, maxMs: 500 }, 1e6)).toBe(0);
  });

  it.each([
    ['full', [0, 301]],
    ['addHalf', [301, 451]],
  ] as const)('applies the jitter %s after the maximum', (jitter, range) => {
    const policy = { baseMs: 100, maxMs: 301, jitter };
    expect([lowest, highest].map((random) => backoffDelayMs(policy, 9, random))).toEqual(range);
  });
});
