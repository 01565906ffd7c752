/** Rebuilds the in-memory state machine from disk. It reads in slices, so the event loop stays responsive. */
import { assertFits, type MeasuredHeap } from '../../lib/heap-usage.js';
import { StateRebuild } from '../../state/state-rebuild.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { MemberStore } from '../../storage/member-store.js';
import { LIMITS } from '../limits.js';

export interface RebuildOptions {
  /** Reports heap usage, which is checked after each batch of records is loaded. */
  readonly heap?: MeasuredHeap;
}

/** Loads the state machine from `store`. Rejects with HeapError if the state does not fit in memory. */
export async function rebuildState(store: MemberStore, { heap }: RebuildOptions = {}): Promise<StateMachine> {
  const records = await store.openState();
  const inSlices = async <T>(
    read: (most: number) => Promise<readonly T[]>,
    add: (slice: readonly T[]) => void,
  ): Promise<void> => {
    for (;;) {
      const slice = await read(LIMITS.rebuildSliceRecords);
      if (slice.length === 0) return;
      add(slice);
      assertFits(heap?.());
    }
  };
  try {
    const { applied, compactedRevision, members } = records;
    const { revision, level } = applied;
    const rebuild = new StateRebuild({ revision, level, compactedRevision, members });
    await inSlices(
      (most) => records.nextRevisions(most),
      (slice) => rebuild.add(slice),
    );
    await inSlices(
      (most) => records.nextLeases(most),
      (slice) => rebuild.addLeases(slice),
    );
    await inSlices(
      (most) => records.nextSessions(most),
      (slice) => rebuild.addSessions(slice),
    );
    await inSlices(
      (most) => records.nextGrants(most),
      (slice) => rebuild.addGrants(slice),
    );
    await inSlices(
      (most) => records.nextAuth(most),
      (slice) => rebuild.addAuth(slice),
    );
    await inSlices(
      (most) => records.nextAlarms(most),
      (slice) => rebuild.addAlarms(slice),
    );
    return rebuild.finish();
  } finally {
    await records.close();
  }
}
