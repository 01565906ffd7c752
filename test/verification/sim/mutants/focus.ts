/** The kinds of runs that can expose a mutant. The search skips other seeds, which would not reach the mutated code. */
import { drawFailures, FAILOVER_SEEDS, type Failure } from '../plan/draw-failover.ts';
import { EXPIRING_LOCK_SEEDS } from '../plan/draw-expiring-locks.ts';
import { drawOutages, OUTAGE_SEEDS, OUTAGE_TAKEOVERS_FROM, type OutageScenario } from '../plan/draw-outages.ts';
import { drawRestore, RESTORE_SEEDS, type RestoreScenario } from '../plan/draw-restore.ts';
import { CROWD_SEEDS, type CrowdScenario, drawCrowd } from '../plan/draw-crowd.ts';
import { drawFleet, FLEET_SEEDS, type FleetScenario } from '../plan/draw-fleet.ts';
import { drawFullStore, FULL_STORE_SEEDS, type FullStore } from '../plan/draw-full-store.ts';
import { drawScenario, LOCK_DRILL_SEEDS, type Scenario } from '../plan/draw-lock-drill.ts';
import { drawOverload, OVERLOAD_SEEDS, type OverloadScenario } from '../plan/draw-overload.ts';
import { QUEUE_GROUP_SEEDS } from '../plan/draw-queue-groups.ts';
import { drawQuotaBytes } from '../plan/draw-quota.ts';
import { GRANT_READ_SEEDS_FROM, RELEASE_OP_SEEDS } from '../plan/draw-release-ops.ts';
import { DISCONNECT_SEEDS_FROM, MIRROR_SEEDS_FROM, RECIPE_SEEDS, WORK_SEEDS_FROM } from '../plan/draw-recipes.ts';
import type { FaultKind } from '../plan/plan-types.ts';
import { drawWorkMix, type WorkMix } from '../recipes/work-process.ts';
import { type Condition, faultsUpTo, strong } from './conditions.ts';

/** The plan's counts of clients that a run may lack. Key-value clients are in every run. */
export const OPTIONAL_CLIENTS = [
  'watchClients',
  'leaseClients',
  'grantClients',
  'sessionClients',
  'sdkGrantClients',
  'cronClients',
  'users',
] as const;

export interface Focus {
  /** The first seed that can draw the feature. See ../plan/profiles.ts. */
  readonly from: number;
  /** The clients that the run must have. */
  readonly clients?: (typeof OPTIONAL_CLIENTS)[number];
  /** Any further condition on the plan. */
  readonly needs?: Condition;
  /** Whether `needs` chooses the cluster size and the faults, so that the search does not. See narrow-focus.ts. */
  readonly isNarrow?: boolean;
}

const FULL_STORE_FAULTS_MAX = 7;

export const REPLICATION: Focus = { from: 1 };
export const WATCHES: Focus = { from: 1, clients: 'watchClients' };
export const LEASES: Focus = { from: 1, clients: 'leaseClients' };
export const SESSIONS: Focus = { from: 1, clients: 'sessionClients' };
export const GRANTS: Focus = { from: 30_000, clients: 'grantClients' };
export const SDK_GRANTS: Focus = { from: 100_000, clients: 'sdkGrantClients' };
export const RELEASE_OPS: Focus = { ...SDK_GRANTS, from: RELEASE_OP_SEEDS.from };
export const GRANT_READS: Focus = { ...SDK_GRANTS, from: GRANT_READ_SEEDS_FROM };
export const EXPIRING_LOCKS: Focus = { ...GRANTS, from: EXPIRING_LOCK_SEEDS.from, isNarrow: true };
/** A member changes its release when it restarts, and only a spare can become a learner. */
export const RELEASES: Focus = {
  from: 1_000_000,
  isNarrow: true,
  needs: (plan) => plan.spares > 0 && strong('releaseChange', 'crash', 'membershipChange')(plan),
};
export const CRON: Focus = { from: 1_000_000_000, clients: 'cronClients' };
export const USERS: Focus = { from: 4_000_000_000, clients: 'users' };
export const QUOTA: Focus = { from: 4_200_000_000, needs: ({ seed }) => drawQuotaBytes(seed) > 0 };
export const SLICES_WITH_LEASES: Focus = { from: 4_240_000_000, clients: 'leaseClients' };
export const DISK_LOSS: Focus = { from: 4_250_000_000, needs: strong('diskLoss') };
export const SLICES: Focus = { from: 4_260_000_000 };
export const RECIPES: Focus = { from: RECIPE_SEEDS.from, isNarrow: true, needs: ({ voters }) => voters <= 3 };
export const QUEUE_GROUPS: Focus = { from: QUEUE_GROUP_SEEDS.from, isNarrow: true };
export const FAULTY_RECIPES: Focus = {
  ...RECIPES,
  needs: (plan) => plan.voters <= 3 && strong('pause', 'partitionSymmetric', 'messageDelay')(plan),
};
export const MIRRORS: Focus = {
  ...RECIPES,
  from: MIRROR_SEEDS_FROM,
  needs: strong('partitionSymmetric', 'messageDelay'),
};

export function disconnectsWith(...faults: readonly FaultKind[]): Focus {
  const needs: Condition = (plan) => plan.voters <= 3 && faultsUpTo(3)(plan) && strong(...faults)(plan);
  return { from: DISCONNECT_SEEDS_FROM, isNarrow: true, needs };
}

/** Failover drills of three members that begin with this failure. */
export function failoverWith(kind: Failure['kind'], role?: Failure['role']): Focus {
  const needs: Condition = ({ seed, voters }) => {
    const [first] = drawFailures(seed);
    return voters === 3 && first.kind === kind && first.role === role;
  };
  return { from: FAILOVER_SEEDS.from, isNarrow: true, needs };
}

/** Lock drills whose scenario has these properties. */
export function lockDrillWith(wanted: Partial<Scenario>, from: number = LOCK_DRILL_SEEDS.from): Focus {
  return drillWith(drawScenario, wanted, from);
}

export function overloadWith(wanted: Partial<OverloadScenario>): Focus {
  return drillWith(drawOverload, wanted, OVERLOAD_SEEDS.from);
}

export function crowdWith(wanted: Partial<CrowdScenario>): Focus {
  return drillWith(drawCrowd, wanted, CROWD_SEEDS.from);
}

export function restoreWith(wanted: Partial<RestoreScenario>): Focus {
  return drillWith(drawRestore, wanted, RESTORE_SEEDS.from);
}

export function outageWith(wanted: Partial<OutageScenario>): Focus {
  return drillWith(drawOutages, wanted, wanted.releaseOnDisconnect ? OUTAGE_TAKEOVERS_FROM : OUTAGE_SEEDS.from);
}

export function fleetWith(wanted: Partial<FleetScenario>): Focus {
  return drillWith(drawFleet, wanted, FLEET_SEEDS.from);
}

function drillWith<Drill>(draw: (seed: number) => Drill, wanted: Partial<Drill>, from: number): Focus {
  const needs: Condition = ({ seed }) => {
    const drill = draw(seed);
    return Object.entries(wanted).every(([key, value]) => drill[key as keyof Drill] === value);
  };
  return { from, isNarrow: true, needs };
}

export function workWith(recipe: WorkMix['recipes'][number], ...faults: readonly FaultKind[]): Focus {
  const needs: Condition = (plan) =>
    plan.voters <= 3 && drawWorkMix(plan.seed).recipes.includes(recipe) && strong(...faults)(plan);
  return { from: WORK_SEEDS_FROM, isNarrow: true, needs };
}

export const FEED_WITHOUT_SINK: Focus = {
  ...workWith('feed'),
  needs: ({ seed, voters }) => voters === 1 && drawWorkMix(seed).recipes.includes('feed') && !drawWorkMix(seed).hasSink,
};

/** With few members and faults, a run is short and fills the store. */
export function fullStoreWith(needs: (store: FullStore) => boolean): Focus {
  const isWanted: Condition = ({ seed, voters, faults }) => {
    const store = drawFullStore(seed);
    return store !== undefined && voters <= 3 && Object.keys(faults).length <= FULL_STORE_FAULTS_MAX && needs(store);
  };
  return { from: FULL_STORE_SEEDS.from, isNarrow: true, needs: isWanted };
}

export const FULL_QUOTA = fullStoreWith(({ resource }) => resource === 'quota');
