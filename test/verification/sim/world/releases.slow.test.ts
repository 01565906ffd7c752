import { expect, it } from 'vitest';
import { LEVEL_RAISED } from '../../../../server/node/propose/cluster-level.ts';
import { runPlan } from '../bundled.ts';
import { drawPlan } from '../plan/draw-plan.ts';
import type { Plan } from '../plan/plan-types.ts';

/** A short run whose only faults are restarts, release changes, membership changes and leadership transfers. */
const shape: Partial<Plan> = {
  voters: 3,
  spares: 1,
  clients: 8,
  watchClients: 0,
  leaseClients: 0,
  sessionClients: 0,
  faultyMs: 8000,
  heartbeatMs: 50,
  electionMs: 250,
  snapshotCount: 8,
  snapshotCatchUpEntries: 2,
  faults: { releaseChange: 0.8, crash: 1, gracefulStop: 1, membershipChange: 0.7, leaderTransfer: 0.5 },
};

const SEEDS = [8, 14, 18];

it('a simulated cluster of two releases raises its cluster version, and a member downgraded after that stops', {
  tags: 'expensive',
}, async () => {
  const lines: string[] = [];
  for (const seed of SEEDS) {
    const { violation } = await runPlan({ ...drawPlan(seed), ...shape }, { trace: (line) => lines.push(line) });
    expect({ seed, violation }).toEqual({ seed, violation: undefined });
  }
  expect(lines.filter((line) => line.includes(LEVEL_RAISED)).length).toBeGreaterThan(0);
  expect(lines.filter((line) => line.includes('is too old for')).length).toBeGreaterThan(0);
});
