/** Computes the first state of a cluster that `--force-new-cluster` creates. */
import { FEATURE_LEVEL } from '../lib/feature-level.js';
import { checkLevel } from '../node/apply/applier.js';
import { decodeCommands } from '../node/codec/entry-batch.js';
import type { Entry } from '../raft/types.js';
import { isExpiring, isHeld, withLostExtensions } from '../state/model/grant-entry.js';
import type { StateWrite } from '../state/model/result.js';
import type { StateMachine } from '../state/state-machine.js';
import { bumpedCounter, counterWrites, NUMBER_MAX } from '../storage/counter-bump.js';

/**
 * Applies `entries` to `machine`, and returns their writes, followed by those that restart durations and raise the fencing
 * tokens and IDs. The entries come first, because they may refer to tokens and sessions that earlier ones have created.
 * `machine` does not get the later writes, so the caller must load the state again.
 */
export function forcedWrites(machine: StateMachine, entries: readonly Entry[], nowMs: number): readonly StateWrite[] {
  const writes = entries.flatMap(({ data, term, index }) =>
    decodeCommands(data).flatMap(({ command, stamp, caller }) => {
      if (command.kind === 'raiseLevel') checkLevel(command.level, FEATURE_LEVEL);
      return machine.apply(command, term, index, stamp, caller).writes;
    }),
  );
  // A counter at the limit must not prevent a recovery.
  const bumped = (last: number): number => Math.max(last, Math.min(bumpedCounter(last, nowMs), NUMBER_MAX));
  return [...writes, ...restartedDurations(machine), ...counterWrites(machine.sessions, machine.grants.clock, bumped)];
}

/** The lost entries may have extended an expiring lock, so its duration starts again. */
function restartedDurations({ grants }: StateMachine): readonly StateWrite[] {
  const holders = grants.entries().filter(isExpiring).filter(isHeld);
  return holders.map((holder) => ({ kind: 'putGrant', entry: withLostExtensions(holder) }));
}
