/**
 * Keeps history for watchers that were synced and fell behind only because of the member's memory limits. A compaction
 * takes effect for all other readers, but the records that these watchers need are removed later.
 */
import type { Clock, Timer } from '../../lib/clock.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { Pin } from '../../state/mvcc/pins.ts';
import { HOLD_MS_MAX, STALL_CHECK_MS, STALLED_MS_MAX } from '../../watch/watch-limits.ts';
import type { StreamWatcher } from '../../watch/watch-stream.ts';

export class HistoryHolds {
  readonly #node: Pick<RaftNode, 'machine'>;
  readonly #clock: Clock;
  readonly #wake: () => void;
  /** The time at which the hold of each watcher ends. */
  readonly #deadlines = new Map<StreamWatcher, number>();
  #lowest = Infinity;
  #pin: Pin | undefined;
  #timer: Timer | undefined;

  /** `wake` is called periodically while history is held, and must lead to a call of `update`. */
  constructor(node: Pick<RaftNode, 'machine'>, clock: Clock, wake: () => void) {
    this.#node = node;
    this.#clock = clock;
    this.#wake = wake;
  }

  /** The first revision whose events and previous values are held, or Infinity. */
  get lowest(): number {
    return this.#lowest;
  }

  /** Holds the history of a watcher that fell behind at the revision that was just applied. */
  add(watcher: StreamWatcher): void {
    watcher.isHeld = true;
    this.#deadlines.set(watcher, this.#clock.now() + HOLD_MS_MAX);
    this.#pinAt(Math.min(this.#lowest, watcher.next));
  }

  /** Releases the history that was delivered, and ends the holds of clients that are stalled or too slow. */
  update(): void {
    if (this.#deadlines.size === 0) return;
    const now = this.#clock.now();
    let lowest = Infinity;
    for (const [watcher, deadline] of this.#deadlines) {
      watcher.isHeld &&= now < deadline && (watcher.stream.reader.stalledMs?.() ?? 0) < STALLED_MS_MAX;
      if (watcher.isHeld) lowest = Math.min(lowest, watcher.next);
      else this.#deadlines.delete(watcher);
    }
    this.#pinAt(lowest);
    this.#timer?.cancel();
    if (this.#deadlines.size > 0) this.#timer = this.#clock.setTimer(this.#wake, STALL_CHECK_MS);
  }

  /** Ends all holds, because a snapshot has replaced the history. */
  clear(): void {
    for (const watcher of this.#deadlines.keys()) watcher.isHeld = false;
    this.update();
  }

  #pinAt(main: number): void {
    if (main === this.#lowest) return;
    this.#lowest = main;
    this.#pin?.release();
    this.#pin = main === Infinity ? undefined : this.#node.machine.pin({ main, sub: 0 });
  }
}
