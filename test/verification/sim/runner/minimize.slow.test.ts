import { describe, expect, it } from 'vitest';
import { FAKE_PLAN, fakeResult } from './fake-run.ts';
import { minimize, RUNS_MAX } from './minimize.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { SeedResult } from './seed-result.ts';

/** Returns a result that violates `checker` at 3,000 ms or at the end of the run. Undefined gives a passing result. */
function failing(plan: Plan, checker: string | undefined): SeedResult {
  if (checker === undefined) return fakeResult(plan);
  return fakeResult(plan, { checker, message: 'injected', atMs: Math.min(3000, plan.faultyMs) });
}

async function minimized(checkerOf: (plan: Plan) => string | undefined) {
  const steps: string[] = [];
  const seen: Plan[] = [];
  const run = async (plan: Plan): Promise<SeedResult> => {
    seen.push(plan);
    return failing(plan, checkerOf(plan));
  };
  const found = await minimize(failing(FAKE_PLAN, checkerOf(FAKE_PLAN)), run, (line) => steps.push(line));
  return { ...found, steps, seen };
}

describe('the minimizer of failing simulator configurations', () => {
  it('keeps only the faults, members and clients that the failure needs', async () => {
    const { plan, result, steps } = await minimized(({ faults, voters, clients, faultyMs }) =>
      (faults.crash ?? 0) >= 0.25 && voters >= 2 && clients >= 2 && faultyMs >= 700 ? 'wanted' : undefined,
    );
    const small = {
      voters: 2,
      spares: 0,
      clients: 2,
      watchClients: 0,
      leaseClients: 0,
      grantClients: 0,
      sessionClients: 0,
      sdkGrantClients: 0,
      cronClients: 0,
      users: 0,
      faultyMs: 750,
    };
    expect(plan).toEqual({ ...FAKE_PLAN, ...small, faults: { crash: 0.25 } });
    expect(result.plan).toEqual(plan);
    expect(steps[0]).toBe('1: faultyMs 10000 -> 3000');
    expect(steps).toContainEqual(expect.stringContaining('pause 1 -> none'));
  });

  it('reaches one member and no faults if every configuration fails', async () => {
    const { plan, runs } = await minimized(() => 'wanted');
    expect(plan).toMatchObject({ voters: 1, spares: 0, clients: 1, faults: {} });
    expect(plan.faultyMs).toBeLessThan(150);
    expect(runs).toBeLessThan(RUNS_MAX);
  });

  it('keeps a reduction only if the same check still fails', async () => {
    const { plan } = await minimized(({ faults }) => ('pause' in faults ? 'wanted' : 'another'));
    expect(plan.faults).toHaveProperty('pause');
  });

  it('returns the original configuration if no smaller one fails', async () => {
    const { plan, seen } = await minimized((candidate) => (candidate === FAKE_PLAN ? 'wanted' : undefined));
    expect(plan).toBe(FAKE_PLAN);
    expect(seen.length).toBeGreaterThan(10);
  });

  it('tries only valid configurations, and none twice', async () => {
    const { seen } = await minimized(() => 'wanted');
    for (const { voters, clients, spares, faultyMs, faults } of seen) {
      expect(voters).toBeGreaterThanOrEqual(1);
      expect(clients).toBeGreaterThanOrEqual(1);
      expect(spares).toBeGreaterThanOrEqual(0);
      expect(faultyMs).toBeGreaterThan(0);
      expect(Object.values(faults).every((strength) => strength > 0 && strength <= 1)).toBe(true);
    }
    expect(new Set(seen.map((plan) => JSON.stringify(plan))).size).toBe(seen.length);
  });
});
