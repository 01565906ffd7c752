import { expect, it } from 'vitest';
import { longestSilence } from './silence.js';

it.each([
  ['between two writes', [110, 150, 160], 40],
  ['before the first one', [170, 180], 70],
  ['after the last one', [110, 120], 80],
  ['all the time', [], 100],
])('finds the longest silence %s', (_, writes, longest) => {
  expect(longestSilence(writes, 100, 200)).toBe(longest);
});
