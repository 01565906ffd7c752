import { describe, expect, it } from 'vitest';
import { parseDuration } from '../../common/flag-values.ts';

describe('parseDuration', () => {
  it.each([
    ['1h30m', 5_400_000],
    ['1.001s', 1_001],
    ['1500us', 1.5],
    ['2000000ns', 2],
  ])('parses %s as %d ms', (text, ms) => {
    expect(parseDuration(text)).toBe(ms);
  });

  it.each(['', '5', '-1s', '1 s', '1w'])('returns undefined for "%s"', (text) => {
    expect(parseDuration(text)).toBeUndefined();
  });

  it('accepts a duration in days only if the option allowsDays is set', () => {
    expect(parseDuration('1d1h')).toBeUndefined();
    expect(parseDuration('1d1h', { allowsDays: true })).toBe(90_000_000);
  });
});
