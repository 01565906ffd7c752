import { describe, expect, it } from 'vitest';
import { expiredEntries } from '../../../../client/recipes/cron/retention.ts';

const STATES = { S: 'succeeded', F: 'failed', R: 'running', o: 'overlapped', m: 'missed' } as const;

describe('the retention of a cron history', () => {
  it.each([
    ['the newest runs', 'SFSSS', 3, '..SSS'],
    ['the newest failures', 'SFFFF', 3, '..FFF'],
    ['failed and lost runs instead of skipped ones', 'FooRmmFoo', 4, 'F..R..F.o'],
    ['the newest record in any case', 'FFFo', 1, '...o'],
    ['no failure that a success has followed', 'FFSooo', 3, '...ooo'],
  ])('keeps %s', (_, before, keep, after) => {
    const letters = before.split('') as (keyof typeof STATES)[];
    const history = letters.map((letter) => ({ key: letter, run: { state: STATES[letter] } }));
    const expired = expiredEntries(history, keep);
    expect(history.map((entry) => (expired.includes(entry) ? '.' : entry.key)).join('')).toBe(after);
  });
});
