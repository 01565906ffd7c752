/** Rebuilds the in-memory state machine from disk. It reads in slices, so the event loop stays responsive. */
import { StateRebuild } from '../../state/state-rebuild.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { MemberStore } from '../../storage/member-store.ts';
import { LIMITS } from '../limits.ts';

/**
 * Loads the state machine from `store`. `assertFits` gets the estimated heap size of the state after each slice, and
 * may throw to end the loading.
 */
export async function rebuildState(
  store: MemberStore,
  assertFits?: (heapBytes: number) => void,
): Promise<StateMachine> {
  const records = await store.openState();
  try {
    const { applied, compactedRevision, members } = records;
    const { revision, level } = applied;
    const rebuild = new StateRebuild({ revision, level, compactedRevision, members });
    async function* slices<T>(read: (most: number) => Promise<readonly T[]>): AsyncGenerator<readonly T[]> {
      for (;;) {
        const slice = await read(LIMITS.rebuildSliceRecords);
        if (slice.length === 0) return;
        yield slice;
        assertFits?.(rebuild.heapBytes);
      }
    }
    for await (const slice of slices((most) => records.nextRevisions(most))) rebuild.add(slice);
    for await (const slice of slices((most) => records.nextLeases(most))) rebuild.addLeases(slice);
    for await (const slice of slices((most) => records.nextSessions(most))) rebuild.addSessions(slice);
    for await (const slice of slices((most) => records.nextGrants(most))) rebuild.addGrants(slice);
    for await (const slice of slices((most) => records.nextAuth(most))) rebuild.addAuth(slice);
    for await (const slice of slices((most) => records.nextAlarms(most))) rebuild.addAlarms(slice);
    return rebuild.finish();
  } finally {
    await records.close();
  }
}
