/** Lets requests wait until applied state, or the deletions of a compaction, have reached the storage engine. */
import { QuorateError } from '../../lib/quorate-error.js';
import type { Applier } from './applier.js';
import type { SaveQueue } from '../persist/save-queue.js';

export interface DiskWaitsParts {
  readonly saveQueue: SaveQueue;
  readonly applier: Pick<Applier, 'lastIndex' | 'removedRevision'>;
  /** Schedules an iteration of the node's loop, which starts the queued disk writes. */
  readonly schedule: () => void;
  /** Resolves when `holds` returns true or the node stops. */
  readonly until: (holds: () => boolean) => Promise<void>;
  readonly isStopped: () => boolean;
}

export class DiskWaits {
  readonly #parts: DiskWaitsParts;

  constructor(parts: DiskWaitsParts) {
    this.#parts = parts;
  }

  /** Resolves when the store has everything applied so far, including the entry being applied, or the node stops. */
  async written(): Promise<void> {
    const { saveQueue, applier, until } = this.#parts;
    const index = applier.lastIndex;
    if (saveQueue.writtenPoint.index >= index) return;
    this.#demand();
    await until(() => saveQueue.writtenPoint.index >= index);
  }

  /** Resolves when compacted history up to `revision` is deleted from disk. Rejects if the node stops first. */
  async compacted(revision: number): Promise<void> {
    const { saveQueue, applier, until, isStopped } = this.#parts;
    await until(() => applier.removedRevision >= revision);
    const batch = saveQueue.lastBatch;
    this.#demand();
    await until(() => saveQueue.writtenBatch >= batch);
    if (isStopped()) throw new QuorateError('OUTCOME_UNKNOWN', 'compacted, but not removed from the disk');
  }

  #demand(): void {
    this.#parts.saveQueue.demand();
    this.#parts.schedule();
  }
}
