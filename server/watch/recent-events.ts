/** Caches the newest events, in whole revisions without gaps, so that most lagging watchers need no disk read. */
import type { Event } from '../state/model/result.ts';
import type { WatchLimits } from './watch-limits.ts';
import type { EventMemory } from './event-memory.ts';
import { estimateEventBytes, EVENT_OBJECTS_BYTES } from './event-run.ts';

interface Entry {
  readonly events: readonly Event[];
  readonly bytes: number;
}

export class RecentEvents {
  readonly #limits: WatchLimits;
  readonly #memory: EventMemory;
  /** The events of revision `#first + i` are at index `#start + i`. */
  #entries: (Entry | undefined)[] = [];
  #start = 0;
  #first: number;
  #bytes = 0;

  /** `first` is the next revision to be added. */
  constructor(first: number, limits: WatchLimits, memory: EventMemory) {
    this.#memory = memory;
    this.#first = first;
    this.#limits = limits;
  }

  /** The oldest cached revision, or the next one to be added if the cache is empty. */
  get first(): number {
    return this.#first;
  }

  /** Appends all events of the next revision, and evicts the oldest revisions beyond the limits. */
  add(events: readonly Event[]): void {
    const bytes = events.reduce((sum, event) => sum + estimateEventBytes(event, true), 0);
    this.#entries.push({ events, bytes });
    this.#bytes += bytes;
    this.#memory.add(bytes + events.length * EVENT_OBJECTS_BYTES);
    while (this.#isOverfull) this.#dropFirst();
  }

  /** Empties the cache. `first` is the next revision to be added. */
  restart(first: number): void {
    if (this.#entries.length > 0) this.#entries = [];
    this.#start = 0;
    this.#bytes = 0;
    this.#memory.remove(this.#memory.bytes);
    this.#first = first;
  }

  /**
   * Returns cached events from revision `from` on, of at most `bytesMax`. `to` is the last revision included, and is
   * below `from` if the first revision is larger.
   */
  slice(from: number, bytesMax: number): { readonly events: readonly Event[]; readonly to: number } {
    const events: Event[] = [];
    let bytes = 0;
    let to = from - 1;
    for (let at = this.#start + (from - this.#first); at < this.#entries.length; at += 1) {
      const entry = this.#entries[at];
      const isFull = to - from + 1 >= this.#limits.sliceRevisionsMax || bytes >= this.#limits.sliceBytesMax;
      if (entry === undefined || isFull || bytes + entry.bytes > bytesMax) break;
      for (const event of entry.events) events.push(event);
      bytes += entry.bytes;
      to += 1;
    }
    return { events, to };
  }

  get #isOverfull(): boolean {
    const count = this.#entries.length - this.#start;
    const { recentRevisionsMax, recentBytesMax } = this.#limits;
    return count > 0 && (count > recentRevisionsMax || this.#bytes > recentBytesMax || !this.#memory.hasRoom);
  }

  #dropFirst(): void {
    const { bytes = 0, events } = this.#entries[this.#start] ?? {};
    this.#bytes -= bytes;
    this.#memory.remove(bytes + (events?.length ?? 0) * EVENT_OBJECTS_BYTES);
    this.#entries[this.#start] = undefined;
    this.#start += 1;
    this.#first += 1;
    if (this.#start * 2 < this.#entries.length || this.#start < 64) return;
    this.#entries.splice(0, this.#start);
    this.#start = 0;
  }
}
