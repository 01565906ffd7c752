/**
 * An EventRun is an immutable, ordered list of watch events. Watchers that receive the same events share one EventRun,
 * so that derived data such as the wire encoding is computed once. To keep it shared as it grows, appending the same
 * event again with `with` returns the same cached object.
 */
import type { Event } from '../state/model/result.ts';

export class EventRun {
  readonly last: Event;
  readonly count: number;
  readonly #before: EventRun | undefined;
  readonly #bytes: number;
  readonly #bytesWithPrevKv: number;
  #next: EventRun | undefined;
  /** The number of output queues and longer lists that hold this list. */
  #holders = 0;
  #events: readonly Event[] | undefined;

  constructor(last: Event, before?: EventRun) {
    this.last = last;
    this.#before = before;
    this.count = before === undefined ? 1 : before.count + 1;
    this.#bytes = estimateEventBytes(last, false) + (before?.bytes(false) ?? 0);
    this.#bytesWithPrevKv = estimateEventBytes(last, true) + (before?.bytes(true) ?? 0);
  }

  /** Returns this event list with `event` appended. Repeated calls with the same event return the same object. */
  with(event: Event): EventRun {
    if (this.#next?.last !== event) this.#next = new EventRun(event, this);
    return this.#next;
  }

  /** Whether `with(event)` returns a cached object. */
  isFollowedBy(event: Event): boolean {
    return this.#next?.last === event;
  }

  /** The heap that this list keeps alive. It includes previous values even if the watcher does not receive them. */
  get heapBytes(): number {
    return this.#bytesWithPrevKv + this.count * EVENT_OBJECTS_BYTES;
  }

  /** Records that an output queue holds `first`. Returns the heap of the events that no queue held before. */
  static hold(first: EventRun): number {
    let run: EventRun | undefined = first;
    for (; run !== undefined; run = run.#before) {
      run.#holders += 1;
      if (run.#holders > 1) break;
    }
    return first.heapBytes - (run?.heapBytes ?? 0);
  }

  /** Reverses `hold`. Returns the heap of the events that no queue holds any more. */
  static release(first: EventRun): number {
    let run: EventRun | undefined = first;
    for (; run !== undefined; run = run.#before) {
      run.#holders -= 1;
      if (run.#holders > 0) break;
    }
    first.unlink();
    return first.heapBytes - (run?.heapBytes ?? 0);
  }

  /** Removes this list from the cache of `with` unless it is held, so that a shorter list does not keep it alive. */
  unlink(): void {
    if (this.#holders > 0 || this.#before === undefined || this.#before.#next !== this) return;
    for (let run: EventRun | undefined = this.#before; run !== undefined; run = run.#before) {
      run.#next = undefined;
      if (run.#holders > 0 || run.#before === undefined || run.#before.#next !== run) return;
    }
  }

  /** Returns an event list with this list's events followed by those of `later`. */
  withAll(later: EventRun): EventRun {
    if (later.count === 1) return this.with(later.last);
    return later.events.reduce<EventRun>((run, event) => run.with(event), this);
  }

  /** Returns the estimated size of the events, for the buffer limits of a stream. */
  bytes(withPrevKv: boolean): number {
    return withPrevKv ? this.#bytesWithPrevKv : this.#bytes;
  }

  /** The events as an array. Every call returns the same array, so it can serve as a cache key. */
  get events(): readonly Event[] {
    this.#events ??= this.#listed();
    return this.#events;
  }

  #listed(): readonly Event[] {
    const events = [this.last];
    for (let run = this.#before; run !== undefined; run = run.#before) events.push(run.last);
    return events.reverse();
  }
}

/** The estimated overhead of one buffered event, including its share of the enclosing message. */
const EVENT_OVERHEAD_BYTES = 96;

/** The heap size of the objects of one event, in addition to `estimateEventBytes`. */
export const EVENT_OBJECTS_BYTES = 300;

export function estimateEventBytes({ kv, prevKv }: Pick<Event, 'kv' | 'prevKv'>, withPrevKv: boolean): number {
  const before = withPrevKv && prevKv !== undefined ? prevKv.key.length + prevKv.value.length : 0;
  return EVENT_OVERHEAD_BYTES + kv.key.length + kv.value.length + before;
}
