/**
 * Decides when the leader sends a new commit index to its followers. A separate message and its response cost as much
 * as a write, and under load the next append carries the index anyway. So the update waits briefly for an append and is
 * sent alone only if none comes. The core notifies a follower that waits for an entry without delay.
 */
import type { Clock, Timer } from '../lib/clock.js';
import type { Raft } from '../raft/raft.js';
import type { LogIndex } from '../raft/types.js';
import { LIMITS } from './limits.js';

export interface CommitNotifierParts {
  readonly raft: Pick<Raft, 'commitIndex' | 'hasCommitUpdates'>;
  readonly clock: Pick<Clock, 'setTimer'>;
  /** Schedules a loop iteration. */
  readonly schedule: () => void;
}

export class CommitNotifier {
  readonly #parts: CommitNotifierParts;
  #commitIndex: LogIndex = 0;
  #timer: Timer | undefined;
  #isDue = false;

  constructor(parts: CommitNotifierParts) {
    this.#parts = parts;
  }

  /** Whether the core may still defer sending the commit index. */
  get mayWait(): boolean {
    return !this.#isDue;
  }

  /** Starts or restarts the delay timer. Called at the end of each loop iteration. */
  update(): void {
    const { raft, clock, schedule } = this.#parts;
    this.#isDue = false;
    if (raft.commitIndex !== this.#commitIndex) {
      this.#commitIndex = raft.commitIndex;
      this.stop();
    }
    if (this.#timer !== undefined || !raft.hasCommitUpdates) return;
    this.#timer = clock.setTimer(() => {
      this.#timer = undefined;
      this.#isDue = raft.hasCommitUpdates;
      if (this.#isDue) schedule();
    }, LIMITS.commitNotifyMs);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
