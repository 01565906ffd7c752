import { describe, expect, it } from 'vitest';
import { policyNames } from './lease-policies.js';
import { judgeRound, type LeaseSeen, type Verdict } from './judge.js';
import type { LeaseReport } from './messages.js';

/** Checks a lease with a TTL of 2,000 ms, requested at 1,000 and renewed at 1,700 and 2,400, so valid until 4,400. */
function judgeOne(
  told: { readonly passes?: readonly number[]; readonly signalledAt?: number; readonly turns?: readonly number[] },
  seen: Partial<LeaseSeen> = {},
): Verdict {
  const { passes = [], signalledAt, turns = [] } = told;
  const lease = {
    id: 'a',
    ttlMs: 2_000,
    requestedAt: 1_000,
    passes: Object.fromEntries(policyNames.map((name) => [name, Float64Array.from(passes)])),
    signalledAt,
  } as LeaseReport;
  const [verdict] = judgeRound({ leases: [lease], turns: Float64Array.from(turns) }, () => ({
    renewedAt: [1_700, 2_400],
    goneAt: undefined,
    ...seen,
  }));
  if (verdict === undefined) throw new Error('one lease, one verdict');
  return verdict;
}

describe('the lease safety checker', () => {
  it('accepts the use of a lease within the TTL of an acknowledged renewal', () => {
    const verdict = judgeOne({ passes: [1_001, 2_999, 4_399], signalledAt: 4_380 }, { goneAt: 4_600 });
    expect(verdict.results.client).toEqual({ passes: 3, lieMs: undefined, uncoveredMs: undefined });
    expect(verdict).toMatchObject({ isExpired: true, isSignalled: true, isEarly: false, lateTurns: 0 });
  });

  it('flags a use at or after the earliest possible expiry', () => {
    expect(judgeOne({ passes: [4_400] }).results.client.uncoveredMs).toBe(0);
    expect(judgeOne({ passes: [4_400, 4_450] }, { goneAt: 4_600 }).results.client).toMatchObject({
      uncoveredMs: 50,
      lieMs: undefined,
    });
  });

  it('flags a use between the earliest possible expiry and a late renewal', () => {
    const { results } = judgeOne({ passes: [3_010, 3_500] }, { renewedAt: [3_400] });
    expect(results.client.uncoveredMs).toBe(10);
  });

  it('reports how long after the observed expiry a lease was used', () => {
    expect(judgeOne({ passes: [4_600] }, { goneAt: 4_600 }).results.client.lieMs).toBeUndefined();
    expect(judgeOne({ passes: [4_700] }, { goneAt: 4_600 }).results.client).toMatchObject({
      lieMs: 100,
      uncoveredMs: 300,
    });
  });
});

describe("the lease safety checker's test of the abort signal", () => {
  it('counts the event loop iterations between the earliest possible expiry and the abort', () => {
    expect(judgeOne({ turns: [4_399, 4_400, 4_410, 4_420], signalledAt: 4_415 }).lateTurns).toBe(2);
  });

  it('counts a missing abort only if the lease has expired', () => {
    const turns = [4_500, 4_510, 4_520];
    expect(judgeOne({ turns }).lateTurns).toBe(0);
    expect(judgeOne({ turns }, { goneAt: 4_505 })).toMatchObject({ lateTurns: 3, isExpired: true, isSignalled: false });
  });
});

it('the lease safety checker flags a member that expires a lease early', () => {
  expect(judgeOne({}, { goneAt: 4_399 }).isEarly).toBe(true);
  expect(judgeOne({}, { goneAt: 4_400 }).isEarly).toBe(false);
});
