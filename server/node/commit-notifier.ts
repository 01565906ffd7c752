/**
 * When a leader's followers hear that entries are committed. The next append tells them anyway, and under load there is one
 * at once; a message of its own, with its answer, would cost both sides as much as a whole write. So the news waits for an
 * append, and goes alone when none has come for a moment. Whoever awaits an entry is told by the core without delay.
 */
import type { Clock, Timer } from '../lib/clock.js';
import type { Raft } from '../raft/raft.js';
import type { LogIndex } from '../raft/types.js';
import { LIMITS } from './limits.js';

export interface CommitNewsParts {
  readonly raft: Pick<Raft, 'commitIndex' | 'hasCommitUpdates'>;
  readonly clock: Pick<Clock, 'setTimer'>;
  /** Asks for a turn. */
  readonly schedule: () => void;
}

export class CommitNews {
  readonly #parts: CommitNewsParts;
  #commitIndex: LogIndex = 0;
  #timer: Timer | undefined;
  #isDue = false;

  constructor(parts: CommitNewsParts) {
    this.#parts = parts;
  }

  /** The core need not send it yet. */
  get mayWait(): boolean {
    return !this.#isDue;
  }

  /** Called at the end of every turn. */
  look(): void {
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
    }, LIMITS.commitNewsMs);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
