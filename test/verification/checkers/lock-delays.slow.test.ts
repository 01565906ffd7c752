/** Tests that the lock-delay checker detects early grants and overdue delays. */
import { describe, expect, it } from 'vitest';
import type { GrantEntry } from '../../../server/state/model/grant-entry.ts';
import type { ProvenProgress } from './lease-lateness.ts';
import { LockDelays } from './lock-delays.ts';

const DELAY_MS = 2200;
const at = (index: number, atMs: number) => ({ term: 1, index, atMs });

function entry(attempt: string, rest: Partial<GrantEntry> = {}): GrantEntry {
  const place = attempt.charCodeAt(0);
  const wish = { attempt, names: ['n'], owner: '', lease: 1n, mode: 'exclusive', weight: 1, capacity: 0 } as const;
  const asked = { ...wish, priority: 0, lockDelayMs: DELAY_MS, tokens: 1, metadata: '', value: '' };
  const stands = { place, isFirst: false, cameMs: 0, grantedMs: 0, token: 0, slots: [], barsUntilMs: 0 };
  return { ...asked, ...stands, ...rest };
}

const bar = (rest: Partial<GrantEntry> = {}): GrantEntry => entry('a', { token: 1, barsUntilMs: 1, ...rest });

/** Returns a checker that has seen a grant lost at 10,000 ms, in entry 5. */
function lost(rest: Partial<GrantEntry> = {}): LockDelays {
  const delays = new LockDelays();
  expect(delays.changed(at(4, 9000), [entry('a', { token: 1, ...rest }), entry('b')])).toEqual([]);
  expect(delays.changed(at(5, 10_000), [bar(rest), entry('b')])).toEqual([]);
  return delays;
}

/** Returns the progress of a leader elected at 0 ms with an exact clock. Apply times follow from the log index. */
function proven(provenMs: number): ProvenProgress {
  return {
    term: 1,
    rate: 1,
    firstIndex: 1,
    sinceMs: 0,
    resumedMs: -Infinity,
    provenMs,
    appliedMs: (index) => 5000 + 1000 * index,
  };
}

describe('the checker of lock delays (the wait after a holder loses its lease)', () => {
  it.each([
    ['after the delay', 12_000, 'n', 'exclusive', 'exclusive', []],
    ['of another lock', 10_001, 'm', 'exclusive', 'exclusive', []],
    ['shared after shared', 10_001, 'n', 'shared', 'shared', []],
    ['exclusive after exclusive', 11_900, 'n', 'exclusive', 'exclusive', ['lock-delay']],
    ['shared after exclusive', 11_900, 'n', 'exclusive', 'shared', ['lock-delay']],
    ['exclusive after shared', 11_900, 'n', 'shared', 'exclusive', ['lock-delay']],
  ] as const)(
    'reports only conflicting acquisitions during the delay (acquisition: %s)',
    (_, atMs, name, before, after, expected) => {
      const delays = lost({ mode: before });
      const granted = entry('b', { names: [name], token: 2, mode: after });
      expect(delays.changed(at(6, atMs), [granted]).map(({ checker }) => checker)).toEqual(expected);
      expect(delays.changed(at(7, atMs), [granted])).toEqual([]);
    },
  );

  it('reports a leader that takes too long to end a delay', () => {
    const delays = lost();
    const isLate = (provenMs: number): boolean => delays.proven(proven(provenMs)).length > 0;
    expect([isLate(10_999), isLate(11_000)]).toEqual([false, true]);
    delays.timeAdvanced(at(6, 10_100));
    expect([isLate(11_999), isLate(12_000)]).toEqual([false, true]);
    delays.timeAdvanced(at(7, 10_200));
    expect([isLate(15_199), isLate(15_200)]).toEqual([false, true]);
    delays.changed(at(8, 12_500), []);
    expect(isLate(100_000)).toBe(false);
  });

  it('does not report a leader as late right after its election or after a pause', () => {
    const delays = lost();
    const late = { ...proven(20_000), firstIndex: 6 };
    expect(delays.proven({ ...late, sinceMs: 19_001 })).toEqual([]);
    expect(delays.proven({ ...late, resumedMs: 19_001 })).toEqual([]);
    expect(delays.proven({ ...late, sinceMs: 19_000 })).toHaveLength(1);
  });
});
