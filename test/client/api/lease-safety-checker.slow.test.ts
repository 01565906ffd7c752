import { describe, expect, it } from 'vitest';
import { policyNames } from './lease-safety/lease-policies.ts';
import { checkRound, type LeaseSeen, type Verdict } from './lease-safety/checker.ts';
import type { LeaseReport } from './lease-safety/messages.ts';

/** Checks a lease with a TTL of 2,000 ms, requested at 1,000 and renewed at 1,700 and 2,400, so valid until 4,400. */
function checkOne(
  received: { readonly passes?: readonly number[]; readonly signalledAt?: number; readonly turns?: readonly number[] },
  seen: Partial<LeaseSeen> = {},
): Verdict {
  const { passes = [], signalledAt, turns = [] } = received;
  const lease = {
    id: 'a',
    ttlMs: 2_000,
    requestedAt: 1_000,
    passes: Object.fromEntries(policyNames.map((name) => [name, Float64Array.from(passes)])),
    signalledAt,
  } as LeaseReport;
  const [verdict] = checkRound({ leases: [lease], turns: Float64Array.from(turns) }, () => ({
    renewedAt: [1_700, 2_400],
    goneAt: undefined,
    ...seen,
  }));
  if (verdict === undefined) throw new Error('one lease, one verdict');
  return verdict;
}

describe('the lease safety checker', () => {
  it('accepts the use of a lease within the TTL of an acknowledged renewal', () => {
    const verdict = checkOne({ passes: [1_001, 2_999, 4_399], signalledAt: 4_380 }, { goneAt: 4_600 });
    expect(verdict.results.client).toEqual({ passes: 3, afterExpiryMs: undefined, uncoveredMs: undefined });
    expect(verdict).toMatchObject({ isExpired: true, isSignalled: true, isEarly: false, lateIterations: 0 });
  });

  it('flags a use at or after the earliest possible expiry', () => {
    expect(checkOne({ passes: [4_400] }).results.client.uncoveredMs).toBe(0);
    expect(checkOne({ passes: [4_400, 4_450] }, { goneAt: 4_600 }).results.client).toMatchObject({
      uncoveredMs: 50,
      afterExpiryMs: undefined,
    });
  });

  it('flags the use of a lease that may have expired, even if a renewal succeeds afterward', () => {
    const { results } = checkOne({ passes: [3_010, 3_500] }, { renewedAt: [3_400] });
    expect(results.client.uncoveredMs).toBe(10);
  });

  it('reports how long after the observed expiry a lease was used', () => {
    expect(checkOne({ passes: [4_600] }, { goneAt: 4_600 }).results.client.afterExpiryMs).toBeUndefined();
    expect(checkOne({ passes: [4_700] }, { goneAt: 4_600 }).results.client).toMatchObject({
      afterExpiryMs: 100,
      uncoveredMs: 300,
    });
  });
});

describe("the checker that measures how late a lost lease's AbortSignal fires", () => {
  it('counts the event loop iterations between the earliest possible expiry and the abort', () => {
    expect(checkOne({ turns: [4_399, 4_400, 4_410, 4_420], signalledAt: 4_415 }).lateIterations).toBe(2);
  });

  it('counts a signal that never fired as late only if the lease has expired', () => {
    const turns = [4_500, 4_510, 4_520];
    expect(checkOne({ turns }).lateIterations).toBe(0);
    expect(checkOne({ turns }, { goneAt: 4_505 })).toMatchObject({
      lateIterations: 3,
      isExpired: true,
      isSignalled: false,
    });
  });
});

it('the lease safety checker flags a member that expires a lease early', () => {
  expect(checkOne({}, { goneAt: 4_399 }).isEarly).toBe(true);
  expect(checkOne({}, { goneAt: 4_400 }).isEarly).toBe(false);
});
