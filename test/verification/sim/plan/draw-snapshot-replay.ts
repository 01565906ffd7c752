/** Decides whether the `messageReplay` fault also redelivers whole snapshots. */
import type { Plan } from './plan-types.ts';

/** Other seeds replay no snapshots, so that recorded seeds still reproduce. */
export const SNAPSHOT_REPLAY_SEEDS = { from: 4_265_000_000, to: 4_270_000_000 } as const;

export function hasSnapshotReplay({ seed, faults }: Plan): boolean {
  return seed >= SNAPSHOT_REPLAY_SEEDS.from && seed < SNAPSHOT_REPLAY_SEEDS.to && faults.messageReplay !== undefined;
}
