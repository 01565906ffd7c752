/** Checks every state of the Raft core within small bounds. */
import { describe, expect, test } from 'vitest';
import { SOUND } from './builds.ts';
import { searched, STATES_MAX, STILL } from './fixture.ts';
import { Search } from './search.ts';

describe('the Raft model checker on small state spaces', () => {
  test.each([
    { name: 'one election and a proposal', bounds: { campaigns: 1, proposals: 1 }, states: 20_000, committed: 2 },
    { name: 'one election and a crash each', bounds: { campaigns: 1, crashes: 3 }, states: 2_000, committed: 1 },
    { name: 'one election and two duplicates', bounds: { campaigns: 1, duplicates: 2 }, states: 2_000, committed: 1 },
    {
      name: 'two elections without pre-votes',
      bounds: { campaigns: 2, elections: 'forced' as const },
      states: 30_000,
      committed: 2,
    },
  ])('finds no violation in any state of $name', ({ bounds, states, committed }) => {
    const { result } = searched(bounds);
    expect(result).toMatchObject({ isComplete: true, violation: undefined, committed });
    expect(result.termsLed).toBe(bounds.campaigns);
    expect(result.states).toBeGreaterThan(states);
  });

  test('finds no violation while a fourth voter is added and one voter is removed', () => {
    const sizes = new Set<string>();
    const search = new Search({
      bounds: {
        ...STILL,
        spares: 1,
        opening: 'led',
        confChanges: [[{ kind: 'addVoter', id: 4n }], [1n, 2n, 3n, 4n].map((id) => ({ kind: 'remove', id }))],
      },
      build: SOUND,
      statesMax: STATES_MAX,
      onState: (members) => {
        for (const { role, voters, commitIndex } of members)
          if (role === 'leader') sizes.add(`${commitIndex}: ${voters.join(' ')}`);
      },
    });
    expect(search.run()).toMatchObject({ isComplete: true, violation: undefined, committed: 3 });
    expect([...sizes]).toEqual(expect.arrayContaining(['1: 1 2 3', '2: 1 2 3 4', '3: 1 3 4', '3: 1 2 4', '3: 1 2 3']));
  });

  test('reports an incomplete search when it reaches its state limit', () => {
    const search = new Search({ bounds: { ...STILL, campaigns: 1, proposals: 1 }, build: SOUND, statesMax: 1000 });
    expect(search.run()).toMatchObject({ isComplete: false, violation: undefined, states: 1000 });
  });
});
