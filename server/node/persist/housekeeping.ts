/** Periodic node maintenance: trims the log, and makes a leader step down when its disk stalls. */
import type { Logger } from '../../lib/logger.js';
import type { Raft } from '../../raft/raft.js';
import { isTrimDue, trimTarget, type TrimOptions } from './log-trim.js';
import type { NodeOptions } from '../options.js';
import type { SaveQueue } from './save-queue.js';
import type { Snapshots } from './snapshots.js';

export interface HousekeepingDeps {
  readonly raft: Raft;
  readonly saveQueue: SaveQueue;
  readonly snapshots: Pick<Snapshots, 'neededIndex'>;
  readonly options: NodeOptions;
  readonly logger: Logger;
}

const NO_TAIL: TrimOptions = { snapshotCount: 0, snapshotCatchUpEntries: 0 };

export class Housekeeping {
  readonly #deps: HousekeepingDeps;
  #checkedAt = 0;

  constructor(deps: HousekeepingDeps) {
    this.#deps = deps;
  }

  /**
   * Steps down if a disk write has stalled, since heartbeats would otherwise keep a leader that cannot persist entries.
   * The stall is measured as of the previous check: after a process pause, the write's completion may just be queued.
   */
  checkDisk(now: number): void {
    const { raft, saveQueue, options, logger } = this.#deps;
    const waitingMs = this.#checkedAt - (saveQueue.writingSince ?? now);
    this.#checkedAt = now;
    if (waitingMs < options.electionMs + saveQueue.allowedMs || raft.role !== 'leader') return;
    logger.warn('disk too slow to lead', { waitingMs: Math.round(waitingMs) });
    raft.stepDown();
  }

  maybeTrim(): void {
    this.#trim(this.#deps.options);
  }

  /** Trims all applied entries that no active follower needs. */
  trimTail(): void {
    this.#trim(NO_TAIL);
  }

  #trim(options: TrimOptions): void {
    const { raft, saveQueue, snapshots } = this.#deps;
    const durableIndex = saveQueue.durablePoint.index;
    // This runs after every disk write, so it avoids `status()`, which copies the progress of all peers.
    if (!isTrimDue(raft.logSize, durableIndex, options)) return;
    const target = trimTarget(raft.status(), { durableIndex, neededIndex: snapshots.neededIndex }, options);
    if (target !== undefined) saveQueue.addTrim(raft.trimLog(target));
  }
}
