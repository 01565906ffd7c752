/**
 * For `npm run test:nightly`: searches each space of searches.ts for a minute or two (main.ts goes further). No space is
 * exhausted, so the test requires only that there is no violation and that the search reached interesting states.
 */
import { describe, expect, test } from 'vitest';
import { SOUND } from './builds.ts';
import { Search } from './search.ts';
import { SEARCHES, type SearchName } from './searches.ts';
import { formatViolation } from './trace.ts';
import { needsNightly } from '../../../harness/requirements.ts';

describe.runIf(needsNightly())('the Raft model checker on large state spaces', () => {
  test.each<{ name: SearchName; statesMax: number; depth: number; termsLed: number; committed: number }>([
    { name: 'elections', statesMax: 2_500_000, depth: 14, termsLed: 1, committed: 1 },
    { name: 'forced', statesMax: 2_000_000, depth: 15, termsLed: 2, committed: 2 },
    { name: 'succession', statesMax: 1_500_000, depth: 20, termsLed: 2, committed: 3 },
    { name: 'membership', statesMax: 1_500_000, depth: 17, termsLed: 2, committed: 3 },
  ])('finds no violation in the scenario $name', ({ name, statesMax, ...atLeast }) => {
    const search = new Search({ bounds: SEARCHES[name], build: SOUND, statesMax });
    const result = search.run();
    const trace = result.violation === undefined ? [] : formatViolation(search.graph, result.violation);
    expect(trace.join('\n')).toBe('');
    expect(result.states).toBe(statesMax);
    expect(result.depth).toBeGreaterThanOrEqual(atLeast.depth);
    expect(result.termsLed).toBeGreaterThanOrEqual(atLeast.termsLed);
    expect(result.committed).toBeGreaterThanOrEqual(atLeast.committed);
  });

  test('finds no violation in any state of two elections with pre-vote', () => {
    const bounds = { ...SEARCHES.elections, proposals: 0, crashes: 0, duplicates: 0 };
    const result = new Search({ bounds, build: SOUND, statesMax: 2_000_000 }).run();
    expect(result).toMatchObject({ isComplete: true, violation: undefined, termsLed: 2, committed: 2 });
  });
});
