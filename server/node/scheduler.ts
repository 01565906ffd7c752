/** Schedules the iterations of the node's loop. All requests made before an iteration runs share that iteration. */
import type { Clock } from '../lib/clock.js';
import { soon } from '../lib/soon.js';
import type { SaveQueue } from './persist/save-queue.js';

export class Scheduler {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #saveQueue: Pick<SaveQueue, 'isSyncing'>;
  readonly #iterate: () => void;
  #isDue = false;

  constructor(clock: Pick<Clock, 'defer'>, saveQueue: Pick<SaveQueue, 'isSyncing'>, iterate: () => void) {
    this.#clock = clock;
    this.#saveQueue = saveQueue;
    this.#iterate = iterate;
  }

  /**
   * Schedules an iteration after the I/O that is already queued, so that it can batch more input. `isFramed` marks
   * input from a peer or a session, which its sender has already batched. The iteration then runs at once, unless a
   * sync is in progress: it would have to wait for the disk anyway.
   */
  schedule(isFramed = false): void {
    if (this.#isDue) return;
    this.#isDue = true;
    const run = (): void => {
      this.#isDue = false;
      this.#iterate();
    };
    if (isFramed && !this.#saveQueue.isSyncing) soon(run);
    else this.#clock.defer(run);
  }
}
