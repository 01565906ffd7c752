/** Builds a backup from records in memory, by encoding them as the engine would store them. */
import { appliedOp, stateOp } from '../codec/record-ops.ts';
import { type EngineIterator, engineLimits, type EngineOp, type Pair } from '../engine/engine.ts';
import type { BackupReader, StateInMemory } from '../member-store.ts';
import { openBackup } from './backup.ts';

/** The reader holds no resource, so it need not be closed. */
export function openBackupOfWrites(state: StateInMemory, clusterId: bigint): Promise<BackupReader> {
  return openBackup([iteratorOf(state), iteratorOf(state)], clusterId);
}

function iteratorOf(state: StateInMemory): EngineIterator {
  const ops = opsOf(state);
  return {
    async next(maxEntries) {
      await state.pause();
      const pairs: Pair[] = [];
      let bytes = 0;
      while (pairs.length < maxEntries && bytes < engineLimits.iterateBytesTarget) {
        const { value: op } = ops.next();
        if (op === undefined || op.type !== 'put') break;
        pairs.push([op.key, op.value]);
        bytes += op.value.length;
      }
      return pairs;
    },
    close: () => Promise.resolve(),
  };
}

function* opsOf({ applied, writes }: StateInMemory): Generator<EngineOp, undefined> {
  yield appliedOp(0, applied);
  for (const write of writes()) yield stateOp(0, write);
}
