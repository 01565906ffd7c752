import { describe, expect, it } from 'vitest';
import { drawPlan } from './draw-plan.ts';
import { FAULT_KINDS, type Plan } from './plan-types.ts';

const plans = Array.from({ length: 500 }, (_, seed) => drawPlan(seed));
const spread = (of: (plan: Plan) => number): { min: number; max: number } => ({
  min: Math.min(...plans.map(of)),
  max: Math.max(...plans.map(of)),
});

describe('random simulator configurations', () => {
  it('are the same for the same seed, and differ between seeds', () => {
    expect(drawPlan(7)).toEqual(drawPlan(7));
    expect(new Set(plans.map((plan) => JSON.stringify({ ...plan, seed: 0 }))).size).toBe(plans.length);
    expect(drawPlan(7 + 2 ** 32)).not.toEqual({ ...drawPlan(7), seed: 7 + 2 ** 32 });
  });

  it('vary which faults occur, how many, and at what intensity', () => {
    for (const kind of FAULT_KINDS.filter((one) => one !== 'releaseChange' && one !== 'diskLoss')) {
      const strengths = plans.map(({ faults }) => faults[kind]).filter((one) => one !== undefined);
      expect(strengths.length).toBeGreaterThan(75);
      expect(strengths.length).toBeLessThan(300);
      expect(Math.min(...strengths)).toBeGreaterThan(0);
      expect(Math.max(...strengths)).toBeLessThanOrEqual(1);
    }
    expect(spread(({ faults }) => Object.keys(faults).length).min).toBeLessThanOrEqual(2);
    expect(spread(({ faults }) => Object.keys(faults).length).max).toBeGreaterThanOrEqual(15);
  });

  it('mix two software releases only in a reserved seed range (1 million and up), in about a quarter of its seeds', () => {
    const later = Array.from({ length: 400 }, (_, place) => drawPlan(1_000_000 + place));
    const mixed = later.filter(({ faults }) => faults.releaseChange !== undefined);
    expect(mixed.length).toBeGreaterThan(70);
    expect(mixed.length).toBeLessThan(130);
    expect(plans.every(({ faults }) => faults.releaseChange === undefined)).toBe(true);
  });

  it('include cron clients only in a reserved seed range (1 billion and up), in about a third of its seeds', () => {
    const last = Array.from({ length: 400 }, (_, place) => drawPlan(1_000_000_000 + place));
    const some = last.filter(({ cronClients }) => cronClients > 0);
    expect(some.length).toBeGreaterThan(100);
    expect(some.length).toBeLessThan(165);
    expect([...plans, drawPlan(999_999_999)].every(({ cronClients }) => cronClients === 0)).toBe(true);
  });

  it('include disk loss only in a reserved seed range (2 billion and up), and never in mixed-release clusters', () => {
    const last = Array.from({ length: 400 }, (_, place) => drawPlan(2_000_000_000 + place));
    const some = last.filter(({ faults }) => faults.diskLoss !== undefined);
    expect(some.length).toBeGreaterThan(100);
    expect(some.length).toBeLessThan(200);
    expect(some.every(({ faults }) => faults.releaseChange === undefined)).toBe(true);
    expect([...plans, drawPlan(1_999_999_999)].every(({ faults }) => faults.diskLoss === undefined)).toBe(true);
  });

  it('reserve the seeds from 4.25 billion up for testing disk loss with only key-value clients', () => {
    const last = Array.from({ length: 100 }, (_, place) => drawPlan(4_250_000_000 + place));
    const others = last.map(({ watchClients, leaseClients, grantClients, sessionClients, sdkGrantClients, users }) =>
      Math.max(watchClients, leaseClients, grantClients, sessionClients, sdkGrantClients, users),
    );
    expect(Math.max(...others)).toBe(0);
    expect(last.every(({ clients, cronClients }) => clients > 0 && cronClients === 0)).toBe(true);
    expect(last.every(({ faults }) => faults.diskLoss !== undefined)).toBe(true);
  });

  it('cover the full ranges of cluster size, client count, limits and duration', () => {
    expect(new Set(plans.map(({ voters }) => voters))).toEqual(new Set([1, 2, 3, 5, 7]));
    expect(new Set(plans.map(({ spares }) => spares))).toEqual(new Set([0, 1, 2]));
    expect(new Set(plans.map(({ watchClients }) => watchClients))).toEqual(new Set([0, 1, 2, 3, 4]));
    expect(new Set(plans.map(({ electionMs, heartbeatMs }) => electionMs / heartbeatMs))).toEqual(new Set([5, 10, 20]));
    expect(spread(({ heartbeatMs }) => heartbeatMs)).toEqual({ min: 50, max: 200 });
    expect(spread(({ snapshotCount }) => snapshotCount).min).toBe(5);
    expect(spread(({ snapshotCount }) => snapshotCount).max).toBeGreaterThan(500);
    expect(spread(({ snapshotCatchUpEntries }) => snapshotCatchUpEntries).min).toBe(0);
    expect(spread(({ applyPageEntriesMax }) => applyPageEntriesMax)).toEqual({ min: 1, max: 64 });
    expect(spread(({ inflightMessagesMax }) => inflightMessagesMax).min).toBe(1);
    expect(spread(({ faultyMs }) => faultyMs).min).toBeGreaterThanOrEqual(15_000);
    expect(spread(({ faultyMs }) => faultyMs).max).toBeLessThanOrEqual(100_000);
  });
});
