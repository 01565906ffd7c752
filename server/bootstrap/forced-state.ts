/** Computes the first state of a cluster that `--force-new-cluster` creates. */
import { FEATURE_LEVEL } from '../lib/feature-level.ts';
import { applyEntry } from '../node/apply/replay.ts';
import type { Entry } from '../raft/types.ts';
import { isExpiring, isHeld, withLostExtensions } from '../state/model/grant-entry.ts';
import type { StateWrite } from '../state/model/result.ts';
import { recoveryMarkWrites } from '../state/recovery-mark.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { bumpedCounter, counterWrites, NUMBER_MAX } from '../storage/counter-bump.ts';
import { SMALL_REVISION_MAX } from '../storage/data-dir/bootstrap-disks.ts';
import { defaultBump } from '../storage/etcd-snapshot/restored-state.ts';

interface ForcedState {
  readonly writes: readonly StateWrite[];
  /** The revision after which the new cluster continues. All earlier revisions count as compacted. */
  readonly revision: number;
}

/**
 * Applies `entries` to `machine`, and returns their writes, followed by those that restart durations and raise the revision,
 * fencing tokens and IDs. The entries come first, because they may refer to tokens and sessions that earlier ones created.
 * `machine` does not get the later writes, so the caller must load the state again.
 */
export function forcedState(machine: StateMachine, entries: readonly Entry[], nowMs: number): ForcedState {
  const writes = entries.flatMap((entry) => applyEntry(entry, { machine, knownLevel: FEATURE_LEVEL }));
  // A counter at the limit must not prevent a recovery.
  const bumped = (last: number): number => Math.max(last, Math.min(bumpedCounter(last, nowMs), NUMBER_MAX));
  const counters = counterWrites(machine.sessions, machine.grants.clock, bumped);
  const revision = raisedRevision(machine.revision, nowMs);
  const mark = recoveryMarkWrites(revision);
  return {
    writes: [...writes, ...restartedDurations(machine), ...counters, ...mark, { kind: 'compacted', revision }],
    revision,
  };
}

/** Raises the revision as a restore does. A short revision stays short, because the cluster may have Lua clients. */
function raisedRevision(last: number, nowMs: number): number {
  const isSmall = last <= SMALL_REVISION_MAX;
  return Math.max(last, Math.min(last + defaultBump(last, nowMs, isSmall), NUMBER_MAX));
}

/** The lost entries may have extended an expiring lock, so its duration starts again. */
function restartedDurations({ grants }: StateMachine): readonly StateWrite[] {
  const holders = grants.entries().filter(isExpiring).filter(isHeld);
  return holders.map((holder) => ({ kind: 'putGrant', entry: withLostExtensions(holder) }));
}
