import { describe, expect, it } from 'vitest';
import { type Cycle, checkCycles } from './mutual-exclusion.ts';

const cycle = (fromUs: number, toUs: number, token?: number): Cycle => ({
  worker: fromUs,
  fromUs,
  toUs,
  read: 0,
  token,
  isOverdue: false,
});

describe('the mutual exclusion checker', () => {
  it('accepts sequential holders, reported in any order', () => {
    const cycles = [cycle(20, 30, 5), cycle(10, 20, 4), cycle(31, 40, 6)];
    expect(checkCycles(cycles, 3)).toEqual({ lost: 0, overlaps: [], tokens: [], overdue: 0 });
    expect(checkCycles([cycle(1, 2), cycle(3, 4)], 2)).toEqual({ lost: 0, overlaps: [], tokens: [], overdue: 0 });
  });

  it('reports a lost update if a lock-protected counter is lower than the number of increments', () => {
    expect(checkCycles([cycle(1, 2), cycle(3, 4)], 1).lost).toBe(1);
  });

  it('detects overlapping lock holders, even if another holder held the lock briefly in between', () => {
    expect(checkCycles([cycle(10, 20), cycle(19, 25)], 2).overlaps).toHaveLength(1);
    expect(checkCycles([cycle(10, 50), cycle(11, 12), cycle(30, 40)], 3).overlaps).toHaveLength(2);
  });

  it('detects a fencing token that does not increase', () => {
    expect(checkCycles([cycle(1, 2, 5), cycle(3, 4, 5)], 2).tokens).toEqual(['5, then 5']);
    expect(checkCycles([cycle(1, 2, 5), cycle(3, 4, 4)], 2).tokens).toEqual(['5, then 4']);
  });

  it('counts the critical sections that outlasted the lease of their lock', () => {
    expect(checkCycles([{ ...cycle(1, 2), isOverdue: true }], 1).overdue).toBe(1);
  });
});
