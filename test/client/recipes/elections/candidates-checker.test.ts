import { describe, expect, it } from 'vitest';
import { gapLimitMs, gapsOf, checkObservations, checkTerms, type Outage, type Term } from './candidates/checker.ts';

const term = (token: number, from: number, to: number, candidate = `c${token}`): Term => ({
  token,
  candidate,
  from,
  to,
});

describe('the test checker for recorded election histories', () => {
  it('accepts non-overlapping terms in any input order', () => {
    expect(checkTerms([term(9, 30, 40), term(4, 10, 20), term(5, 21, 29)])).toEqual([]);
  });

  it('detects overlapping terms, decreasing tokens and a duplicate token', () => {
    expect(checkTerms([term(4, 10, 20), term(5, 19, 30)])).toHaveLength(1);
    expect(checkTerms([term(5, 10, 20), term(4, 30, 40)])).toHaveLength(1);
    expect(checkTerms([term(4, 10, 20, 'a'), term(4, 30, 40, 'b')])).toEqual(['token 4 of a and b']);
  });

  it('detects an observer that sees an older leader, and observers that disagree', () => {
    const a = { token: 4, leader: 'a' };
    const b = { token: 5, leader: 'b' };
    expect(checkObservations([[a, undefined, b], [b], [a]], [])).toEqual([]);
    expect(checkObservations([[b, a]], [])).toHaveLength(1);
    expect(checkObservations([[a], [{ token: 4, leader: 'b' }]], [])).toHaveLength(1);
    expect(checkObservations([[a]], [term(4, 1, 2, 'b')])).toHaveLength(1);
  });

  it('measures the time without a leader', () => {
    expect(gapsOf([term(5, 25, 30), term(4, 10, 20)])).toEqual([{ from: 20, ms: 5 }]);
  });

  it('tolerates a longer period without an elected leader only if the cluster was down in that period', () => {
    const gapLimits = { ttlMs: 20, graceMs: 10, silentMs: 40 };
    const outage = (from: number, leadsAt: number, to = leadsAt): Outage => ({
      from,
      leadsAt,
      to,
      isSilent: to > leadsAt,
    });
    expect(gapLimitMs(100, [], gapLimits)).toBe(30);
    expect(gapLimitMs(100, [outage(50, 90), outage(140, 150)], gapLimits)).toBe(30);
    expect(gapLimitMs(100, [outage(95, 105)], gapLimits)).toBe(35);
    expect(gapLimitMs(100, [outage(125, 135)], gapLimits)).toBe(65);
    expect(gapLimitMs(100, [outage(125, 135), outage(150, 160)], gapLimits)).toBe(90);
    // The Raft leader is paused while candidates are still connected to it.
    expect(gapLimitMs(100, [outage(50, 60, 101)], gapLimits)).toBe(70);
  });
});
