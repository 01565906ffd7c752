/** When the driver's next turn comes: one for everything that asks for it meanwhile. */
import type { Clock } from '../lib/clock.js';
import { soon } from '../lib/soon.js';
import type { SaveLane } from './persist/save-queue.js';

export class Turns {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #lane: Pick<SaveLane, 'isSyncing'>;
  readonly #turn: () => void;
  #isDue = false;

  constructor(clock: Pick<Clock, 'defer'>, lane: Pick<SaveLane, 'isSyncing'>, turn: () => void) {
    this.#clock = clock;
    this.#lane = lane;
    this.#turn = turn;
  }

  /**
   * After the work that is queued already: whatever that brings joins in. `isFramed`: it came in a frame, from a peer or in a
   * session, whose sender has put together what there was. Then the turn comes at once, unless the disk is busy: nothing would
   * be gained by it, and what other connections bring can join in.
   */
  ask(isFramed = false): void {
    if (this.#isDue) return;
    this.#isDue = true;
    const take = (): void => {
      this.#isDue = false;
      this.#turn();
    };
    if (isFramed && !this.#lane.isSyncing) soon(take);
    else this.#clock.defer(take);
  }
}
