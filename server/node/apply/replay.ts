/** Applies the committed entries that the stored state lacks after a crash, before anything uses that state. */
import type { Entry } from '../../raft/types.ts';
import type { StateWrite } from '../../state/model/result.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { AppliedPoint, LoadedMember, MemberStore } from '../../storage/member-store.ts';
import type { EntryEnd } from '../../storage/state-hash.ts';
import { decodeCommands } from '../codec/entry-batch.ts';
import { LIMITS } from '../limits.ts';
import type { NodeObserver } from '../node-deps.ts';
import { checkLevel, pointAfter } from './applier.ts';

export interface ReplayDeps {
  readonly store: Pick<MemberStore, 'save'>;
  /** The stored state, which the replay advances. */
  readonly machine: StateMachine;
  /** The highest feature level that this release supports. */
  readonly knownLevel: number;
  /** Awaited after each save, with the estimated heap size of the state. It may reject to end the replay. */
  readonly afterSlice?: (heapBytes: number) => Promise<void>;
  readonly observer?: Pick<NodeObserver, 'applying' | 'applied'> | undefined;
}

/** Returns `loaded` with the new applied point. A state that has diverged is left as it is, because it will be replaced. */
export async function replayCommitted(loaded: LoadedMember, deps: ReplayDeps): Promise<LoadedMember> {
  const { store, machine, afterSlice } = deps;
  const { logStart, hardState, entries, divergedIndex } = loaded;
  if (divergedIndex !== undefined) return loaded;
  let applied: AppliedPoint = loaded.applied;
  while (applied.index < hardState.commit) {
    const writes: StateWrite[] = [];
    const ends: EntryEnd[] = [];
    for (let bytes = 0; applied.index < hardState.commit && !isFull(writes.length + ends.length, bytes);) {
      const entry = entries[applied.index - logStart.index] as Entry;
      for (const write of applyEntry(entry, deps)) writes.push(write);
      ends.push({ writes: writes.length, revision: machine.revision });
      applied = pointAfter(entry, applied, machine);
      bytes += entry.data.length;
    }
    await store.save({ state: { writes, ends, applied } });
    // The heap may be too small for the history that the entries have compacted, together with the later entries.
    while (machine.hasCompactionWork) {
      await store.save({ maintenance: machine.compactionStep(LIMITS.compactionSliceKeys).writes });
      await afterSlice?.(0);
    }
    await afterSlice?.(machine.heapBytes);
  }
  return { ...loaded, applied };
}

/** Applies an entry's commands to the machine, and returns their writes. */
export function applyEntry(
  { data, term, index }: Entry,
  { machine, knownLevel, observer }: Omit<ReplayDeps, 'store'>,
): readonly StateWrite[] {
  return decodeCommands(data).flatMap(({ command, stamp, caller }) => {
    if (command.kind === 'raiseLevel') checkLevel(command.level, knownLevel);
    observer?.applying();
    const applied = machine.apply(command, term, index, stamp, caller);
    observer?.applied(command, applied, stamp);
    return applied.writes;
  });
}

function isFull(records: number, bytes: number): boolean {
  return records >= LIMITS.rebuildSliceRecords || bytes >= LIMITS.replaySliceBytes;
}
