/** Short simulations with hand-picked faults, for quick feedback. sim.long.test.ts runs fully random plans. */
import { expect, it } from 'vitest';
import { firstSeed, runs } from '../../harness/seed.ts';
import { runPlan } from './bundled.ts';
import { drawPlan } from './plan/draw-plan.ts';
import { REFUSAL_SEEDS } from './plan/draw-refusals.ts';
import { WRONG_CLOCK_SEEDS } from './plan/draw-member-clocks.ts';
import { DISCONNECT_SEEDS_FROM } from './plan/draw-recipes.ts';
import type { Plan } from './plan/plan-types.ts';

const RUNS = runs({ always: 2, nightly: 20 });
/** Key-value clients only, and a log so short that a lagging member needs a snapshot. */
const BASE: Partial<Plan> = {
  spares: 0,
  clients: 4,
  watchClients: 0,
  leaseClients: 0,
  grantClients: 0,
  sessionClients: 0,
  sdkGrantClients: 0,
  cronClients: 0,
  users: 0,
  faultyMs: 8000,
  heartbeatMs: 50,
  electionMs: 250,
  snapshotCount: 10,
  snapshotCatchUpEntries: 2,
  faults: {
    messageLoss: 0.2,
    messageDuplication: 0.5,
    messageDelay: 0.2,
    partitionSymmetric: 0.5,
    partitionOneWay: 0.5,
    crash: 0.7,
    crashAll: 0.5,
    gracefulStop: 0.5,
    pause: 0.5,
    diskLatency: 0.2,
    leaderTransfer: 0.3,
  },
};
const KV = ['crash', 'put ok', 'linearizable read ok'];

it.each<{ name: string; plan: Partial<Plan>; covers: readonly string[] }>([
  { name: 'one member', plan: { voters: 1 }, covers: KV },
  { name: 'three members', plan: { voters: 3 }, covers: [...KV, 'snapshotsInstalled'] },
  { name: 'five members', plan: { voters: 5 }, covers: [...KV, 'snapshotsInstalled'] },
  {
    name: 'three members with leases',
    plan: { voters: 3, clients: 1, leaseClients: 4 },
    covers: ['crash', 'lease keepAlive ok', 'leases expired'],
  },
])('a simulated cluster of $name passes all checks under faults', { tags: 'expensive' }, async ({ plan, covers }) => {
  const missing = new Set(covers);
  const first = firstSeed();
  for (let seed = first; seed < first + RUNS; seed += 1) {
    const { violation, faults, counts } = await runPlan({ ...drawPlan(seed), ...BASE, ...plan });
    expect({ seed, violation }).toEqual({ seed, violation: undefined });
    for (const [name, count] of Object.entries({ ...faults, ...counts })) if (count > 0) missing.delete(name);
  }
  expect([...missing]).toEqual([]);
});

it.each([3, 5])('a simulated cluster of %i members passes all checks with refused peer connections', async (voters) => {
  const { violation } = await runPlan({ ...drawPlan(REFUSAL_SEEDS.from), ...BASE, voters, faultyMs: 4000 });
  expect(violation).toBeUndefined();
});

it('leases with releaseOnDisconnect pass all checks under half-open connections and late close events', {
  tags: 'expensive',
}, async () => {
  const plan = { ...drawPlan(DISCONNECT_SEEDS_FROM), ...BASE, voters: 3, recipeClients: 6, faultyMs: 20_000 };
  const { violation, counts } = await runPlan(plan);
  expect(violation).toBeUndefined();
  for (const name of [
    'keepalive one-sided closes',
    'keepalive late notices',
    'handovers checked after a kill, with a spare stream',
  ])
    expect(counts[name], name).toBeGreaterThan(0);
});

it.each([
  { offset: 1, count: 'surge deploys checked' },
  { offset: 2, count: 'progress job completed: plain' },
])('the workload that counts "$count" passes its progress checks', async ({ offset, count }) => {
  const plan = { ...drawPlan(WRONG_CLOCK_SEEDS.from + offset), voters: 3, spares: 0, faults: {}, faultyMs: 3_000 };
  const { violation, counts } = await runPlan(plan);
  expect(violation).toBeUndefined();
  expect(counts[count]).toBeGreaterThan(0);
});
