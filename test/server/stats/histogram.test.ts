import { expect, it } from 'vitest';
import { Histogram } from '../../../server/stats/histogram.ts';

it('Histogram.merge combines histograms into coarser buckets', () => {
  const [one, two] = [new Histogram([1, 2, 4, 8]), new Histogram([2, 8, 9])];
  for (const value of [1, 2, 3, 7, 100]) one.add(value);
  for (const value of [2, 8.5, 10]) two.add(value);
  const whole = Histogram.merge([one, two], [2, 8]);
  expect(whole.counts).toEqual([3, 2, 3]);
  expect([whole.count, whole.sum]).toEqual([8, 133.5]);
  one.add(1);
  expect(whole.count).toBe(8);
  expect(() => Histogram.merge([one], [3])).toThrow('lacks a bucket bound');
});
