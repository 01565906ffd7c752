/** Settings of the node. Durations are in milliseconds. */
import { assert } from '../../common/assert.ts';
import { FEATURE_LEVEL, FLOOR_LEVEL } from '../lib/feature-level.ts';
import { RAFT_DEFAULTS, type RaftConfig } from '../raft/config.ts';
import type { NodeId } from '../raft/types.ts';
import { levelOf } from '../state/command-level.ts';
import type { Command } from '../state/model/command.ts';

export interface NodeOptions {
  readonly heartbeatMs: number;
  readonly electionMs: number;
  /** The log is trimmed when it holds more than this many applied entries. */
  readonly snapshotCount: number;
  /** Applied entries that stay in the log when it is trimmed, so that lagging followers can avoid a snapshot. */
  readonly snapshotCatchUpEntries: number;
  /**
   * Above these limits the older half of the log is trimmed, even if a follower that is catching up still needs it.
   * Default: those of the memory budget.
   */
  readonly logBytesMax?: number;
  readonly logEntriesMax?: number;
  /**
   * Interval at which the leader checkpoints the remaining time of unrenewed leases whose TTL is longer than this. A
   * leader change extends such a lease by not much more than the interval. Default: 5 minutes.
   */
  readonly leaseCheckpointMs?: number;
  /** Interval between the leader's state hash checks. Default: 1 minute. */
  readonly stateCheckMs?: number;
  /** See `termFloorAt`. Default: terms rise by one. */
  readonly termFloor?: number;
  /** Whether to check the Raft core's invariants after every loop iteration. */
  readonly checkInvariants: boolean;
  /** Default: the feature levels of this release. */
  readonly features?: Features;
  /** Overrides of the Raft core's limits, for tests. */
  readonly raft?: Partial<Omit<RaftConfig, 'id' | 'boot' | 'electionTicks' | 'heartbeatTicks'>>;
  readonly iterationBudgetMs?: number;
  readonly deletionSliceKeys?: number;
  /** Maximum number of learners that wait for a manual promotion. Default: 1. */
  readonly learnersMax?: number | undefined;
}

/** Ten ticks per heartbeat are fine-grained enough that an election starts close to its randomized timeout. */
const TICKS_PER_HEARTBEAT = 10;

export function tickMs(options: NodeOptions): number {
  return options.heartbeatMs / TICKS_PER_HEARTBEAT;
}

/** The default lease checkpoint interval, the same as etcd's. */
export const LEASE_CHECKPOINT_MS = 5 * 60_000;

/** Returns the server-side request timeout: 5 s plus two election timeouts, as in etcd. */
export function requestTimeoutMs(options: NodeOptions): number {
  return 5_000 + 2 * options.electionMs;
}

const TERM_EPOCH_MS = Date.UTC(2026, 0);

/**
 * Returns the lowest term in which a member that restarts at `wallMs` campaigns until it has known a leader. The disks
 * may be restored copies, so the term must exceed those that they have forgotten. See contributing/adr/0052-restored-volumes.md.
 */
export function termFloorAt(wallMs: number): number {
  return Math.floor((wallMs - TERM_EPOCH_MS) / 1_000);
}

export function raftConfig(options: NodeOptions, id: NodeId, boot: number): RaftConfig {
  assert(options.electionMs >= 2 * options.heartbeatMs, 'electionMs >= 2 * heartbeatMs', {
    electionMs: options.electionMs,
    heartbeatMs: options.heartbeatMs,
  });
  return {
    ...RAFT_DEFAULTS,
    ...options.raft,
    id,
    boot,
    termFloor: boot > 1 ? (options.termFloor ?? 0) : 0,
    heartbeatTicks: TICKS_PER_HEARTBEAT,
    electionTicks: Math.round(options.electionMs / tickMs(options)),
  };
}

/** A release's feature levels, which version the log commands. Tests substitute others to imitate other releases. */
export interface Features {
  readonly known: number;
  /** The feature level to which a leader raises the cluster as soon as it is elected. */
  readonly floor: number;
  /** Returns the feature level that the cluster must reach before `command` may be appended to the log. */
  readonly levelOf: (command: Command) => number;
}

export const FEATURES: Features = { known: FEATURE_LEVEL, floor: FLOOR_LEVEL, levelOf };
