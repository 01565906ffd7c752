/**
 * Collects the events of one live revision or one slice of history for their watchers, in `Watcher.collected`. Watchers
 * with different, overlapping ranges each need an event list of their own, so the number of list items is limited.
 */
import type { EventRun } from './event-run.ts';
import type { StreamWatcher } from './watch-stream.ts';

/** The heap that one item of an event list takes. */
const ITEM_BYTES = 100;

export class Collector {
  readonly #itemsMax: number;
  #items = 0;
  #round = 0;
  /** The one watcher that may exceed the limit, so that every round serves at least one. */
  #favored: StreamWatcher | undefined;

  constructor(bytesMax: number) {
    this.#itemsMax = bytesMax / ITEM_BYTES;
  }

  /** Starts a round, in which no watcher is skipped yet. */
  begin(): void {
    this.#round += 1;
    this.#items = 0;
    this.#favored = undefined;
  }

  /** Appends an event to a watcher's list, or skips the watcher. `single` is a shared list of just that event. */
  add(watcher: StreamWatcher, single: EventRun): void {
    const { collected } = watcher;
    if (collected !== undefined && !collected.isFollowedBy(single.last)) {
      this.#items += 1;
      if (this.#items > this.#itemsMax) this.#favored ??= watcher;
      if (this.#favored !== undefined && this.#favored !== watcher) return this.skip(watcher);
    }
    watcher.collected = collected?.with(single.last) ?? single;
  }

  /** Gives a watcher no events in this round. The watcher must get them from history later. */
  skip(watcher: StreamWatcher): void {
    watcher.collected?.unlink();
    watcher.collected = undefined;
    watcher.skippedRound = this.#round;
  }

  isSkipped(watcher: StreamWatcher): boolean {
    return watcher.skippedRound === this.#round;
  }
}
