/** Turns the plans of a range of seeds into failover drills: one failure at a time, in a cluster with default timeouts. */
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { isBackupSeed, isRestoreSeed } from './draw-restore.ts';
import { isCrowdSeed } from './draw-crowd.ts';
import { isFleetSeed } from './draw-fleet.ts';
import { isLockDrillSeed } from './draw-lock-drill.ts';
import { isOutageSeed } from './draw-outages.ts';
import { isOverloadSeed } from './draw-overload.ts';
import type { Plan } from './plan-types.ts';

export const FAILOVER_SEEDS = { from: 4_290_000_000, to: 4_291_000_000 } as const;
/** The drills from this seed on have one failure, `two slow leaders`. It needs five members. */
export const TWO_SLOW_LEADERS_SEEDS_FROM = 4_290_900_000;

const MEMBER_FAILURES = [
  'crash',
  'freeze',
  'cut',
  'inbound cut',
  'outbound cut',
  'hung disk',
  'slow disk',
  'slow event loop',
] as const;
const FOLLOWER_FAILURES = ['lost renewals', 'election beside a hung disk'] as const;
const GENERAL_FAILURES = [
  'no quorum',
  'all frozen',
  'all disks slow',
  'overload',
  'slow network',
  'paused clients',
] as const;

export interface Failure {
  readonly kind:
    | (typeof MEMBER_FAILURES | typeof GENERAL_FAILURES | typeof FOLLOWER_FAILURES)[number]
    | 'two slow leaders';
  /** The role of the bad member. Undefined if the failure affects all members or all clients alike. */
  readonly role?: 'leader' | 'follower';
}

export const FAILURES: readonly Failure[] = [
  ...MEMBER_FAILURES.flatMap((kind) => (['leader', 'follower'] as const).map((role) => ({ kind, role }))),
  ...GENERAL_FAILURES.map((kind) => ({ kind })),
  ...FOLLOWER_FAILURES.map((kind) => ({ kind, role: 'follower' }) as const),
];

export function isFailoverSeed(seed: number): boolean {
  return seed >= FAILOVER_SEEDS.from && seed < FAILOVER_SEEDS.to;
}

/** A drill injects its own faults into a cluster with default settings. */
export function isDrillSeed(seed: number): boolean {
  return [
    isFailoverSeed,
    isLockDrillSeed,
    isOverloadSeed,
    isFleetSeed,
    isCrowdSeed,
    isRestoreSeed,
    isBackupSeed,
    isOutageSeed,
  ].some((isOwn) => isOwn(seed));
}

/** Returns the failures of a run, in order. Consecutive seeds begin with each failure in turn. */
export function drawFailures(seed: number): readonly [Failure, ...Failure[]] {
  if (hasTwoSlowLeaders(seed)) return [{ kind: 'two slow leaders' }];
  const first = FAILURES[(seed - FAILOVER_SEEDS.from) % FAILURES.length] as Failure;
  return [first, pick(streamOf(seed, 'failures'), FAILURES)];
}

function hasTwoSlowLeaders(seed: number): boolean {
  return isFailoverSeed(seed) && seed >= TWO_SLOW_LEADERS_SEEDS_FROM;
}

export function isOutage({ kind }: Failure): boolean {
  return kind === 'no quorum' || kind === 'all frozen';
}

export function describeFailure({ kind, role }: Failure): string {
  return role === undefined ? kind : `${kind} of a ${role}`;
}

export function withDrill(plan: Plan): Plan {
  if (!isDrillSeed(plan.seed)) return plan;
  return {
    ...plan,
    voters: (plan.voters === 5 && isFailoverSeed(plan.seed)) || hasTwoSlowLeaders(plan.seed) ? 5 : 3,
    spares: 0,
    recipeClients: 3,
    faultyMs: 0,
    faults: {},
    // An outage drill is mostly idle, so heartbeats take most of its CPU time.
    heartbeatMs: isOutageSeed(plan.seed) ? 250 : 100,
    electionMs: 1_000,
    applyPageEntriesMax: 64,
    appendBytesMax: 64 * 1024,
    inflightMessagesMax: 64,
    snapshotCatchUpEntries: 100,
  };
}
