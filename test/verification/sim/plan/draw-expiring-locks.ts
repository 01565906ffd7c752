/** Decides whether the grant clients also use expiring locks. */
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from './plan-types.ts';

/** Other seeds have only renewed locks, so that recorded seeds still reproduce. */
export const EXPIRING_LOCK_SEEDS = { from: 880_000_000, to: 890_000_000 } as const;

/** The durations that clients request. The leader advances cluster time by at most 10 s at once, and none exceeds that. */
export const DURATIONS_MS = [30, 200, 200, 1_000, 1_000, 3_000, 8_000] as const;

/** Expiring locks keep the leader from sleeping, so a virtual second takes more CPU time than in other runs. */
const FAULTY_MS_MAX = 30_000;

export function hasExpiringLocks(seed: number): boolean {
  return seed >= EXPIRING_LOCK_SEEDS.from && seed < EXPIRING_LOCK_SEEDS.to;
}

/** Gives a run with expiring locks few other clients. Its grant clients use the Coordination service, the SDK, or both. */
export function withExpiringLocks(plan: Plan): Plan {
  if (!hasExpiringLocks(plan.seed)) return plan;
  const [grantClients, sdkGrantClients] = pick(streamOf(plan.seed, 'expiring lock clients'), [
    [3, 0],
    [0, 3],
    [2, 2],
  ] as const);
  const faultyMs = Math.min(plan.faultyMs, FAULTY_MS_MAX);
  return { ...plan, faultyMs, clients: 2, watchClients: 0, sessionClients: 0, grantClients, sdkGrantClients };
}
