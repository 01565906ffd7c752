/**
 * Decides when the leader sends a new commit index to its followers. A separate message and its response cost as much
 * as a write, and under load the next append carries the index anyway. So the update waits briefly for an append and is
 * sent alone only if none comes. A follower on which a request awaits the commit gets the index without delay.
 */
import type { Clock, Timer } from '../lib/clock.ts';
import type { Raft } from '../raft/raft.ts';
import type { LogIndex } from '../raft/types.ts';
import { LIMITS } from './limits.ts';

export interface CommitNotifierDeps {
  readonly raft: Pick<Raft, 'commitIndex' | 'hasCommitUpdates'>;
  readonly clock: Pick<Clock, 'setTimer'>;
  /** Schedules an iteration of the node's loop, which sends the pending Raft messages. */
  readonly schedule: () => void;
}

export class CommitNotifier {
  readonly #deps: CommitNotifierDeps;
  #commitIndex: LogIndex = 0;
  #timer: Timer | undefined;
  #isDue = false;

  constructor(deps: CommitNotifierDeps) {
    this.#deps = deps;
  }

  /** Whether the Raft core may still defer sending a new commit index to the followers. */
  get mayWait(): boolean {
    return !this.#isDue;
  }

  /** Starts the timer that limits how long a new commit index stays unsent. Called after each loop iteration. */
  update(): void {
    const { raft, clock, schedule } = this.#deps;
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
