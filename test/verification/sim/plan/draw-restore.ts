/** Draws the scenario of a restore drill: all disks return to copies that were taken at different moments. */
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';

export const RESTORE_SEEDS = { from: 4_294_500_000, to: 4_294_900_000 } as const;

/** These seeds restore a backup with expiring locks instead. */
export const BACKUP_SEEDS = { from: 890_000_000, to: 891_000_000 } as const;

const EVENTS = ['nothing', 'election', 'restart of all'] as const;

export interface RestoreScenario {
  /** The event between two disk copies, in addition to writes. */
  readonly event: (typeof EVENTS)[number];
  readonly voters: number;
  /** The share of the appends that is lost after the restore. Heartbeats and reads then overtake them. */
  readonly appendLoss: number;
  /** Whether the members with the oldest copies start first. Otherwise the order is random. */
  readonly isOldestFirst: boolean;
}

export function isRestoreSeed(seed: number): boolean {
  return seed >= RESTORE_SEEDS.from && seed < RESTORE_SEEDS.to;
}

export function isBackupSeed(seed: number): boolean {
  return seed >= BACKUP_SEEDS.from && seed < BACKUP_SEEDS.to;
}

export function drawRestore(seed: number): RestoreScenario {
  const random = streamOf(seed, 'restore drill');
  return {
    event: EVENTS[seed % EVENTS.length] as RestoreScenario['event'],
    voters: pick(random, [3, 3, 5]),
    appendLoss: pick(random, [0, 0.3, 0.7]),
    isOldestFirst: random.below(4) > 0,
  };
}
