/** Periodic node maintenance: trims the log. */
import type { Raft } from '../../raft/raft.ts';
import { isTrimDue, trimTarget, type TrimOptions } from './log-trim.ts';
import type { NodeOptions } from '../options.ts';
import type { SaveQueue } from './save-queue.ts';
import type { Snapshots } from './snapshots.ts';

export interface HousekeepingDeps {
  readonly raft: Raft;
  readonly saveQueue: SaveQueue;
  readonly snapshots: Pick<Snapshots, 'neededIndex'>;
  readonly options: NodeOptions;
}

const NO_TAIL: TrimOptions = { snapshotCount: 0, snapshotCatchUpEntries: 0 };

export class Housekeeping {
  readonly #deps: HousekeepingDeps;

  constructor(deps: HousekeepingDeps) {
    this.#deps = deps;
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
    const writtenIndex = saveQueue.writtenPoint.index;
    // This runs after every disk write, so it avoids `status()`, which copies the progress of all peers.
    if (!isTrimDue(raft.logSize, writtenIndex, options)) return;
    const target = trimTarget(raft.status(), { writtenIndex, neededIndex: snapshots.neededIndex }, options);
    if (target !== undefined) saveQueue.addTrim(raft.trimLog(target));
  }
}
