import { expect, it } from 'vitest';
import { longestSilence } from './silence.ts';

it.each([
  ['between two writes', [110, 150, 160], 40],
  ['before the first write', [170, 180], 70],
  ['after the last write', [110, 120], 80],
  ['if there are no writes', [], 100],
])('the downtime measurement of failure drills finds the longest period without a write %s', (_, writes, longest) => {
  expect(longestSilence(writes, 100, 200)).toBe(longest);
});
