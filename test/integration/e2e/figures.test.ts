import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../server/lib/random.js';
import { percentile, mannWhitneyZ, spreadOf } from './figures.js';

describe('statistics', () => {
  it('spreadOf computes the median of an odd and of an even number of values', () => {
    expect(spreadOf([9, 1, 5])).toEqual({ count: 3, min: 1, median: 5, max: 9 });
    expect(spreadOf([9, 1, 5, 7])).toEqual({ count: 4, min: 1, median: 6, max: 9 });
  });

  it('percentile uses the nearest-rank method', () => {
    const hundred = Array.from({ length: 100 }, (_, index) => 100 - index);
    expect([percentile(hundred, 0.99), percentile(hundred, 0.5), percentile([3], 0.99)]).toEqual([99, 50, 3]);
  });

  it('mannWhitneyZ is 0 for equal samples, and high when all values are larger', () => {
    const low = [1, 2, 3, 4, 5, 6, 7, 8];
    const high = low.map((value) => value + 8);
    expect(mannWhitneyZ(low, low)).toBe(0);
    // U is 64, its expected value is 32, and its standard deviation is sqrt(64 * 17 / 12).
    expect(mannWhitneyZ(high, low)).toBeCloseTo(32 / Math.sqrt((64 * 17) / 12), 10);
    expect(mannWhitneyZ(low, high)).toBe(-mannWhitneyZ(high, low));
  });

  it('mannWhitneyZ rarely exceeds 3 for equal distributions, and usually does for 50 % larger values', () => {
    const random = seededRandom(1);
    const draw = (scale: number): number[] => Array.from({ length: 11 }, () => scale * (1_000 + random.below(900)));
    const share = (scale: number): number => {
      const draws = Array.from({ length: 2_000 }, () => mannWhitneyZ(draw(scale), draw(1)));
      return draws.filter((excess) => excess > 3).length / draws.length;
    };
    expect(share(1)).toBeLessThan(0.003);
    expect(share(1.5)).toBeGreaterThan(0.8);
  });
});
