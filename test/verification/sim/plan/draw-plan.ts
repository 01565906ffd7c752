/**
 * Derives a plan from a seed, in the style of swarm testing: each run enables a random subset of the fault kinds, so
 * that no fault always masks another. Fault strengths, sizes and timeouts are random too.
 */
import type { Random } from '../../../../server/lib/random.ts';
import { withExpiringLocks } from './draw-expiring-locks.ts';
import { withDrill } from './draw-failover.ts';
import { withMemberClocks } from './draw-member-clocks.ts';
import { withOverload } from './draw-overload.ts';
import { withQueueGroups } from './draw-queue-groups.ts';
import { withRecipes } from './draw-recipes.ts';
import { drawQuotaBytes } from './draw-quota.ts';
import { drawDiskLoss, hasOnlyWriters } from './draw-disk-loss.ts';
import { between, chance, longTail, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { FAULT_KINDS, type FaultKind, type Plan } from './plan-types.ts';

const VOTERS = [1, 2, 3, 3, 3, 3, 5, 5, 7] as const;
const CLIENTS = [2, 3, 4, 6, 8, 8] as const;
const WATCH_CLIENTS = [0, 1, 1, 2, 3, 4] as const;
const LEASE_CLIENTS = [0, 0, 0, 1, 2, 4] as const;
const GRANT_CLIENTS = [0, 0, 0, 2, 3, 5] as const;
/**
 * Lower seeds have no grant clients. Each feature starts at a seed like this, so that recorded seeds still reproduce.
 */
const GRANTS_FROM_SEED = 30_000;
const SESSION_CLIENTS = [0, 0, 0, 1, 1, 2] as const;
const SDK_GRANT_CLIENTS = [0, 0, 0, 2, 2, 3] as const;
const SDK_GRANTS_FROM_SEED = 100_000;
const CRON_CLIENTS = [0, 0, 0, 0, 2, 3] as const;
const CRON_FROM_SEED = 1_000_000_000;
export const USERS_FROM_SEED = 4_000_000_000;
const USERS = [0, 2, 3, 4] as const;
const RELEASES_FROM_SEED = 1_000_000;
const HEARTBEATS_PER_ELECTION = [5, 10, 20] as const;
/** Length of the fault phase times the number of voters, so a larger cluster runs for a shorter time. */
const MEMBER_SECONDS = { from: 50, to: 200 } as const;
/** Ranges of fault strength, in percent: rare, occasional and constant. */
const STRENGTHS = [
  [5, 20],
  [20, 60],
  [60, 101],
] as const;
const FAULTY_MS = { from: 15_000, to: 100_000 } as const;

/** Plan fields of a run that has only key-value clients. */
const ONLY_WRITERS = {
  users: 0,
  watchClients: 0,
  leaseClients: 0,
  grantClients: 0,
  sessionClients: 0,
  sdkGrantClients: 0,
  cronClients: 0,
} as const;

export function drawPlan(seed: number): Plan {
  const random = streamOf(seed, 'plan');
  const voters = pick(random, VOTERS);
  const spares = random.below(3);
  const heartbeatMs = 50 + 10 * random.below(16);
  const memberMs = 1000 * between(random, MEMBER_SECONDS.from, MEMBER_SECONDS.to);
  const faultyMs = Math.round(Math.min(Math.max(memberMs / voters, FAULTY_MS.from), FAULTY_MS.to));
  // Runs with a quota have no grant or cron clients: long periods of rejected writes would make their checks
  // meaningless.
  const hasQuota = drawQuotaBytes(seed) > 0;
  const users = seed < USERS_FROM_SEED ? 0 : pick(streamOf(seed, 'users'), USERS);
  const plan = withRecipes({
    seed,
    voters,
    spares,
    clients: pick(random, CLIENTS),
    watchClients: pick(streamOf(seed, 'watch clients'), WATCH_CLIENTS),
    // Each later feature has its own random stream, so a seed that draws none of it keeps its original run.
    leaseClients: pick(streamOf(seed, 'lease clients'), LEASE_CLIENTS),
    grantClients: hasQuota || seed < GRANTS_FROM_SEED ? 0 : pick(streamOf(seed, 'grant clients'), GRANT_CLIENTS),
    sessionClients: pick(streamOf(seed, 'SDK'), SESSION_CLIENTS),
    sdkGrantClients:
      hasQuota || seed < SDK_GRANTS_FROM_SEED ? 0 : pick(streamOf(seed, 'SDK grants'), SDK_GRANT_CLIENTS),
    cronClients: hasQuota || seed < CRON_FROM_SEED ? 0 : pick(streamOf(seed, 'schedules'), CRON_CLIENTS),
    users,
    ...(hasOnlyWriters(seed) ? ONLY_WRITERS : {}),
    faultyMs,
    heartbeatMs,
    electionMs: heartbeatMs * pick(random, HEARTBEATS_PER_ELECTION),
    // Runs with users never mix releases.
    faults: drawDiskLoss(seed, { ...drawFaults(random), ...(users === 0 ? drawReleases(seed) : {}) }),
    snapshotCount: Math.floor(longTail(random, 5, pick(random, [20, 100, 1000]))),
    snapshotCatchUpEntries: Math.floor(longTail(random, 0, pick(random, [5, 20, 100]))),
    applyPageEntriesMax: 1 + random.below(64),
    appendBytesMax: Math.floor(longTail(random, 64, 64 * 1024)),
    inflightMessagesMax: 1 + Math.floor(longTail(random, 0, 64)),
  });
  return withOverload(withDrill(withMemberClocks(withExpiringLocks(withQueueGroups(plan)))));
}

function drawFaults(random: Random): Plan['faults'] {
  /** The probability that each fault kind is enabled in this run. */
  const share = between(random, 0.05, 0.75);
  const faults: Partial<Record<FaultKind, number>> = {};
  for (const kind of FAULT_KINDS) {
    if (kind === 'releaseChange' || kind === 'diskLoss') continue;
    const [from, to] = pick(random, STRENGTHS);
    const strength = Math.floor(between(random, from, to)) / 100;
    if (chance(random, share)) faults[kind] = strength;
  }
  return faults;
}

/** Decides whether the run mixes two releases. It uses its own random stream, so other seeds keep their runs. */
function drawReleases(seed: number): Plan['faults'] {
  const random = streamOf(seed, 'releases');
  // Writer-only runs never mix releases.
  const isMixed = seed >= RELEASES_FROM_SEED && !hasOnlyWriters(seed) && random.below(4) === 0;
  return isMixed ? { releaseChange: between(random, 0.1, 1) } : {};
}
