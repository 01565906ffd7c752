/** Detects that a cluster on restored volumes has lost a consumer's last write of its cursor, and so perhaps events. */
import { revision } from '../../core/ids.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { Worker } from '../workers/worker.ts';

interface CursorWrite {
  readonly text: string;
  readonly modRevision: number;
  readonly clusterId: bigint | undefined;
}

export class CursorCheck {
  readonly #key: string;
  #lastWrite: CursorWrite | undefined;

  constructor(key: string) {
    this.#key = key;
  }

  wrote(write: CursorWrite): void {
    this.#lastWrite = write;
  }

  /**
   * Resets the feed and resolves with true if the cluster lacks the last write. The reset needs no lock, because
   * another consumer may already have continued at the restored cursor.
   */
  async resetIfLost(worker: Worker): Promise<boolean> {
    const last = this.#lastWrite;
    if (last === undefined || !(await this.#isLost(worker, last))) return false;
    worker.warn('a snapshot follows, because the cluster was rolled back');
    await worker.send((options) => worker.deps.kv.delete(this.#key, options));
    this.#lastWrite = undefined;
    return true;
  }

  async #isLost(worker: Worker, { text, modRevision, clusterId }: CursorWrite): Promise<boolean> {
    const { kv, history } = worker.deps;
    let found = await worker.send((options) => kv.get(this.#key, { ...options, consistency: 'linearizable' }));
    // Every consumer takes a snapshot if the cursor is missing or from another cluster.
    if (found === null || history.clusterId !== clusterId) return false;
    try {
      if (found.modRevision > modRevision)
        found = await worker.send((options) => kv.get(this.#key, { ...options, revision: revision(modRevision) }));
    } catch (error) {
      if (isQuorateError(error, 'COMPACTED')) return false;
      throw error;
    }
    if (found === null) return true;
    return found.modRevision !== modRevision || found.text() !== text;
  }
}
