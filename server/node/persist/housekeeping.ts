/** What a member does for itself: it trims its log, and gives up an office that its disk cannot carry. */
import type { Logger } from '../../lib/logger.js';
import type { Raft } from '../../raft/raft.js';
import { trimTarget, type TrimOptions } from './log-trim.js';
import type { NodeOptions } from '../options.js';
import type { SaveLane } from './save-queue.js';
import type { Snapshots } from './snapshots.js';

export interface HousekeepingParts {
  readonly raft: Raft;
  readonly lane: SaveLane;
  readonly snapshots: Pick<Snapshots, 'neededIndex'>;
  readonly options: NodeOptions;
  readonly logger: Logger;
}

const NO_TAIL: TrimOptions = { snapshotCount: 0, snapshotCatchUpEntries: 0 };

export class Housekeeping {
  readonly #parts: HousekeepingParts;
  #checkedAt = 0;

  constructor(parts: HousekeepingParts) {
    this.#parts = parts;
  }

  /**
   * Heartbeats must not keep a leader in office whose disk no longer takes its entries.
   * What counts is how long it had been waiting at the last check: after a pause of the process its answer is there, and is heard next.
   */
  checkDisk(now: number): void {
    const { raft, lane, options, logger } = this.#parts;
    const waitingMs = this.#checkedAt - (lane.writingSince ?? now);
    this.#checkedAt = now;
    if (waitingMs < options.electionMs + lane.allowedMs || raft.role !== 'leader') return;
    logger.warn('disk too slow to lead', { waitingMs: Math.round(waitingMs) });
    raft.stepDown();
  }

  maybeTrim(): void {
    this.#trim(this.#parts.options);
  }

  /** All that no active follower needs. */
  trimTail(): void {
    this.#trim(NO_TAIL);
  }

  #trim(options: TrimOptions): void {
    const { raft, lane, snapshots } = this.#parts;
    const durableIndex = lane.durablePoint.index;
    const target = trimTarget(raft.status(), { durableIndex, neededIndex: snapshots.neededIndex }, options);
    if (target !== undefined) lane.addTrim(raft.trimLog(target));
  }
}
