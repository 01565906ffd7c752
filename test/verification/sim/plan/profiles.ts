/**
 * The profiles of the simulator. A seed's number selects the features of its run, so that a recorded seed keeps its run
 * when a feature is added. Each profile is one range of seeds. `npm run sim` and the nightly search draw from all of them.
 */
import { CROWD_SEEDS } from './draw-crowd.ts';
import { DISK_SLICE_SEEDS, LEASE_SLICE_SEEDS } from './draw-deletion-slices.ts';
import { ONLY_WRITERS_FROM_SEED } from './draw-disk-loss.ts';
import { EXPIRING_LOCK_SEEDS } from './draw-expiring-locks.ts';
import { FAILOVER_SEEDS, TWO_SLOW_LEADERS_SEEDS_FROM } from './draw-failover.ts';
import { FLEET_SEEDS } from './draw-fleet.ts';
import { FULL_STORE_SEEDS } from './draw-full-store.ts';
import { LOCK_DRILL_SEEDS, TAKEOVER_SEEDS_FROM } from './draw-lock-drill.ts';
import { WRONG_CLOCK_SEEDS } from './draw-member-clocks.ts';
import { OUTAGE_SEEDS, OUTAGE_TAKEOVERS_FROM } from './draw-outages.ts';
import { OVERLOAD_SEEDS } from './draw-overload.ts';
import { USERS_FROM_SEED } from './draw-plan.ts';
import { QUEUE_GROUP_SEEDS } from './draw-queue-groups.ts';
import { QUOTA_FROM_SEED } from './draw-quota.ts';
import { DISCONNECT_SEEDS_FROM, MIRROR_SEEDS_FROM, RECIPE_SEEDS, WORK_SEEDS_FROM } from './draw-recipes.ts';
import { REFUSAL_SEEDS } from './draw-refusals.ts';
import { GRANT_READ_SEEDS_FROM, RELEASE_OP_SEEDS } from './draw-release-ops.ts';
import { REQUEST_PAUSE_SEEDS } from './draw-request-pauses.ts';
import { BACKUP_SEEDS, RESTORE_SEEDS } from './draw-restore.ts';
import { SNAPSHOT_REPLAY_SEEDS } from './draw-snapshot-replay.ts';
import { WATCH_PARTS_SEEDS } from './draw-watch-limits.ts';
import { PEER_LEVEL_SEEDS } from '../world/releases.ts';

export interface Profile {
  readonly name: string;
  readonly from: number;
  /** The first seed after the profile. */
  readonly to: number;
  /** How many of 100 seeds belong to the profile. */
  readonly share: number;
}

export const PROFILES: readonly Profile[] = [
  { name: 'request-pauses', ...REQUEST_PAUSE_SEEDS, share: 2 },
  { name: 'watch-parts', ...WATCH_PARTS_SEEDS, share: 3 },
  { name: 'peer-levels', ...PEER_LEVEL_SEEDS, share: 2 },
  { name: 'release-ops', from: RELEASE_OP_SEEDS.from, to: GRANT_READ_SEEDS_FROM, share: 2 },
  { name: 'lock-reads', from: GRANT_READ_SEEDS_FROM, to: RELEASE_OP_SEEDS.to, share: 3 },
  { name: 'expiring-locks', ...EXPIRING_LOCK_SEEDS, share: 3 },
  { name: 'refusals', ...REFUSAL_SEEDS, share: 5 },
  { name: 'general', from: USERS_FROM_SEED, to: QUOTA_FROM_SEED, share: 8 },
  { name: 'quota', from: QUOTA_FROM_SEED, to: LEASE_SLICE_SEEDS.from, share: 4 },
  { name: 'deletion-slices', ...LEASE_SLICE_SEEDS, share: 2 },
  { name: 'disk-loss', from: ONLY_WRITERS_FROM_SEED, to: DISK_SLICE_SEEDS.from, share: 4 },
  { name: 'disk-loss-slices', from: DISK_SLICE_SEEDS.from, to: SNAPSHOT_REPLAY_SEEDS.from, share: 2 },
  { name: 'snapshot-replay', ...SNAPSHOT_REPLAY_SEEDS, share: 3 },
  { name: 'recipes', from: RECIPE_SEEDS.from, to: WRONG_CLOCK_SEEDS.from, share: 5 },
  { name: 'progress', ...WRONG_CLOCK_SEEDS, share: 4 },
  { name: 'disconnect', from: DISCONNECT_SEEDS_FROM, to: WORK_SEEDS_FROM, share: 4 },
  { name: 'work', from: WORK_SEEDS_FROM, to: MIRROR_SEEDS_FROM, share: 5 },
  { name: 'mirrors', from: MIRROR_SEEDS_FROM, to: RECIPE_SEEDS.to, share: 2 },
  { name: 'full-store', ...FULL_STORE_SEEDS, share: 7 },
  { name: 'failover', from: FAILOVER_SEEDS.from, to: TWO_SLOW_LEADERS_SEEDS_FROM, share: 4 },
  { name: 'slow-leaders', from: TWO_SLOW_LEADERS_SEEDS_FROM, to: FAILOVER_SEEDS.to, share: 1 },
  { name: 'lock-steps', from: LOCK_DRILL_SEEDS.from, to: TAKEOVER_SEEDS_FROM, share: 6 },
  { name: 'lock-takeovers', from: TAKEOVER_SEEDS_FROM, to: LOCK_DRILL_SEEDS.to, share: 4 },
  { name: 'overload', ...OVERLOAD_SEEDS, share: 4 },
  { name: 'fleet', ...FLEET_SEEDS, share: 3 },
  { name: 'crowd', ...CROWD_SEEDS, share: 2 },
  { name: 'backups', ...BACKUP_SEEDS, share: 1 },
  { name: 'restore', ...RESTORE_SEEDS, share: 1 },
  { name: 'outages', from: OUTAGE_SEEDS.from, to: OUTAGE_TAKEOVERS_FROM, share: 1 },
  { name: 'outage-takeovers', from: OUTAGE_TAKEOVERS_FROM, to: OUTAGE_SEEDS.to, share: 1 },
  { name: 'queue-groups', ...QUEUE_GROUP_SEEDS, share: 2 },
];

/** Yields `count` seeds. The profiles take turns, and each yields consecutive seeds from its `offset`. */
export function* seedsOf(profiles: readonly Profile[], count: number, offset: number): Generator<number> {
  const rounds = Math.max(...profiles.map(({ share }) => share));
  const drawn = new Map<Profile, number>();
  for (let round = 0, left = count; left > 0; round = (round + 1) % rounds) {
    for (const profile of profiles.filter(({ share }) => share > round).slice(0, left)) {
      const index = drawn.get(profile) ?? 0;
      drawn.set(profile, index + 1);
      left -= 1;
      yield profile.from + ((offset + index) % (profile.to - profile.from));
    }
  }
}
