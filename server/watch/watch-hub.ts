/**
 * Distributes the events of applied entries to watchers, without any clock or I/O. A watcher is "behind" (etcd:
 * unsynced) if its stream was full, it starts at a past revision, or a snapshot replaced the state. WatchFeeder then
 * supplies its history in slices (whole revisions, or a part of a large one) until it has caught up.
 *
 * Invariant: a watcher's matching events are queued exactly once, in order: up to the current revision if it is synced,
 * and below its `next` revision if it is behind.
 */
import { assert } from '../../common/assert.ts';
import { HeapAccount } from '../lib/heap-account.ts';
import type { Event } from '../state/model/result.ts';
import { Audience, type HistorySlice } from './audience.ts';
import { Collector } from './collector.ts';
import { EventMemory } from './event-memory.ts';
import { EventRun } from './event-run.ts';
import { RecentEvents } from './recent-events.ts';
import { WatchIndex } from './watch-index.ts';
import { budgetLimits, WATCH_LIMITS, type WatchLimits } from './watch-limits.ts';
import {
  type WatchAuthorizer,
  type StreamHost,
  type StreamReader,
  type StreamWatcher,
  WatchStream,
} from './watch-stream.ts';
import { isHeapReserved, limitFor } from '../lib/owners.ts';

export interface HubOptions {
  /** The current store revision. The first events passed to `WatchHub.publish` must have this revision plus 1. */
  readonly revision: number;
  /** Called when a stream has output or a watcher needs history. See takeReadable() and nextBehind(). */
  readonly wake: () => void;
  /** Called when a synced watcher falls behind because of the member's memory limits, and not because of its client. */
  readonly hold?: (watcher: StreamWatcher) => void;
  readonly limits?: Partial<WatchLimits>;
  /** Limits the watchers and their events. Default: the budget of a large heap. */
  readonly heap?: HeapAccount;
}

export interface WatchLoad {
  readonly streams: number;
  readonly watchers: number;
  /** The number of watchers that are still catching up. */
  readonly behind: number;
  /** The number of revisions by which the slowest watcher is behind. */
  readonly lag: number;
  /** The number of queued responses on all streams. `bytes` is their estimated size. */
  readonly outputs: number;
  readonly bytes: number;
}

/** The heap that a watcher takes without its keys. */
const WATCHER_BYTES = 500;

export class WatchHub {
  readonly limits: WatchLimits;
  readonly #wake: () => void;
  readonly #hold: HubOptions['hold'];
  readonly #heap: HeapAccount;
  readonly #index = new WatchIndex<StreamWatcher>();
  readonly #recent: RecentEvents;
  readonly #buffers: EventMemory;
  readonly #collector: Collector;
  readonly #streams = new Set<WatchStream>();
  /** The streams that have watchers that are behind. */
  readonly #behind = new Set<WatchStream>();
  readonly #readable = new Set<WatchStream>();
  readonly #host: StreamHost;
  #revision: number;
  /**
   * The revision that follows the past events last sent to lagging watchers. nextBehind() prefers watchers that need a
   * later revision than this.
   */
  #fedTo = 0;
  #watchers = 0;
  #keyBytes = 0;

  constructor({ revision, wake, hold, limits, heap = new HeapAccount() }: HubOptions) {
    this.#revision = revision;
    this.#wake = wake;
    this.#hold = hold;
    this.#heap = heap;
    this.limits = { ...WATCH_LIMITS, ...budgetLimits(heap.budget), ...limits };
    heap.owners.watchers.limit = this.limits.watchersMax;
    this.#recent = new RecentEvents(revision + 1, this.limits, new EventMemory(heap, this.limits.cacheBytesMax));
    this.#buffers = new EventMemory(heap, this.limits.bufferBytesMax);
    this.#collector = new Collector(this.limits.revisionBytesMax);
    this.#host = this.#hostOfStreams();
  }

  get watchers(): number {
    return this.#watchers;
  }
  /** The heap that the output queues of all streams take. */
  get bufferedBytes(): number {
    return this.#buffers.bytes;
  }
  /**
   * The most heap that one live batch of several events may take now. While the buffers are full, a batch must leave
   * its queue in one part, because a client may stop reading after the first.
   */
  get batchBytesMax(): number {
    const { revisionBytesMax, partBytesMax } = this.limits;
    return this.#buffers.hasRoom ? revisionBytesMax : Math.min(revisionBytesMax, partBytesMax);
  }
  /** Like `batchBytesMax`, for a slice of history. A slice may be a part of a revision, whose fragments are small. */
  get historyBytesMax(): number {
    return Math.min(this.batchBytesMax, this.#buffers.hasRoom ? Infinity : this.limits.smallBytesMax);
  }
  /** The number of watchers that are still catching up. */
  get watchersBehind(): number {
    let count = 0;
    for (const { behind } of this.#behind) count += behind.size;
    return count;
  }
  /** Returns statistics. It visits every stream, so it is meant for occasional calls. */
  load(): WatchLoad {
    let outputs = 0;
    let bytes = 0;
    for (const { queued } of this.#streams) {
      outputs += queued.outputs;
      bytes += queued.bytes;
    }
    let lowest = this.#revision + 1;
    for (const { behind } of this.#behind) for (const { next } of behind) lowest = Math.min(lowest, next);
    const { watchers, watchersBehind: behind } = this;
    return { streams: this.#streams.size, watchers, behind, lag: this.#revision + 1 - lowest, outputs, bytes };
  }
  get streams(): readonly WatchStream[] {
    return [...this.#streams];
  }
  /** Whether this WatchHub holds no watcher state at all. Tests use it to detect leaks. */
  get isEmpty(): boolean {
    return this.#watchers === 0 && this.#keyBytes === 0 && this.#index.isEmpty && this.#behind.size === 0;
  }

  open(reader: StreamReader, authorize?: WatchAuthorizer, owner?: string): WatchStream {
    const stream = new WatchStream(this.#host, reader, authorize, owner);
    this.#streams.add(stream);
    return stream;
  }

  /** Delivers the events of one applied entry. They must be whole revisions that follow the last one without a gap. */
  publish(events: readonly Event[]): void {
    for (let at = 0; at < events.length;) {
      const revision = events[at]?.revision.main;
      let end = at + 1;
      while (end < events.length && events[end]?.revision.main === revision) end += 1;
      this.#publishRevision(at === 0 && end === events.length ? events : events.slice(at, end));
      at = end;
    }
  }

  /** Jumps to `revision` after a snapshot install. Watchers fall behind and get the skipped events from history. */
  reload(revision: number): void {
    assert(revision >= this.#revision, 'revision went backwards', { from: this.#revision, to: revision });
    const published = this.#revision;
    this.#revision = revision;
    this.#recent.restart(revision + 1);
    for (const stream of this.#streams) {
      stream.forEach((watcher) => {
        if (!watcher.isBehind) this.#fallBehind(watcher, Math.max(watcher.next, published + 1));
      });
    }
    // Lagging watchers could not read past events during the snapshot install, so resume their catch-up.
    if (this.#behind.size > 0) this.#wake();
  }

  /** Returns the next stream that received output since it was last returned, or undefined if there is none. */
  takeReadable(): WatchStream | undefined {
    const [stream] = this.#readable;
    if (stream !== undefined) this.#readable.delete(stream);
    return stream;
  }
  get hasReadable(): boolean {
    return this.#readable.size > 0;
  }

  /** Cancels every lagging watcher whose next revision has been compacted and is not held. */
  cancelCompacted(compactedRevision: number): void {
    for (const stream of this.#behind) {
      for (const watcher of stream.behind) {
        if (watcher.isHeld) continue;
        if (watcher.next < compactedRevision) stream.compacted(watcher, compactedRevision);
      }
    }
  }

  /**
   * Returns the revision at which the next batch of history for lagging watchers starts. Among watchers whose stream
   * has room, it picks the lowest needed revision after the previous batch, or wraps around to the lowest of all. With
   * this round-robin, a watcher that is far behind cannot starve the others.
   */
  nextBehind(): number | undefined {
    let lowest = Infinity;
    let lowestAfter = Infinity;
    for (const stream of this.#behind) {
      for (const { next } of stream.receivers) {
        lowest = Math.min(lowest, next);
        if (next > this.#fedTo) lowestAfter = Math.min(lowestAfter, next);
      }
    }
    if (lowestAfter !== Infinity) return lowestAfter;
    return lowest === Infinity ? undefined : lowest;
  }

  /**
   * Returns the lagging watchers that a slice from revision `from` serves. Watchers that have received a part of that
   * revision come first, because they block their streams.
   */
  audienceAt(from: number): Audience {
    const end = from + this.limits.sliceRevisionsMax;
    const bySub = new Map<number, Set<StreamWatcher>>();
    for (const stream of this.#behind) {
      const sub = stream.partial?.nextSub ?? 0;
      for (const watcher of stream.receivers) {
        if (watcher.next < from || watcher.next >= (sub === 0 ? end : from + 1)) continue;
        bySub.set(sub, (bySub.get(sub) ?? new Set()).add(watcher));
      }
    }
    // The lowest position goes first, so that its watchers can join those that are further into the revision.
    const sub = [...bySub.keys()].reduce(
      (lowest, one) => (lowest === 0 || (one > 0 && one < lowest) ? one : lowest),
      0,
    );
    return new Audience({ main: from, sub }, bySub.get(sub) ?? new Set(), this.#index);
  }

  /** Sends cached events to lagging watchers. Returns false if they must be read from disk. */
  feedRecent(audience: Audience): boolean {
    const { main, sub } = audience.from;
    if (main < this.#recent.first || sub > 0) return false;
    const slice = this.#recent.slice(main, this.historyBytesMax);
    if (slice.to < main) return false;
    this.feed(audience, slice);
    return true;
  }

  /** Sends a slice of history to the watchers for which it was read. A watcher may receive less, and remain behind. */
  feed(audience: Audience, slice: HistorySlice): void {
    const { nextSub } = slice;
    const isPart = nextSub !== undefined || audience.from.sub > 0;
    for (const stream of this.#behind) stream.historyBytes = stream.roomForHistory;
    const fedTo = this.#collect(audience, slice);
    this.#fedTo = nextSub === undefined ? fedTo + 1 : fedTo;
    for (const watcher of audience.watchers) {
      const { collected } = watcher;
      watcher.collected = undefined;
      if (!audience.includes(watcher, fedTo) || this.#collector.isSkipped(watcher)) continue;
      const isQueued = isPart ? queuePart(watcher, collected, nextSub) : queueEvents(watcher, collected);
      collected?.unlink();
      if (!isQueued || nextSub !== undefined) continue;
      watcher.next = fedTo + 1;
      if (watcher.next > this.#revision) this.#stopLagging(watcher);
    }
  }

  /**
   * Adds the events of a slice to the batches of the watchers that need them. Returns the last revision processed. That
   * is below the end of the slice if it stopped early, after `sliceVisitsMax` event-watcher matches.
   */
  #collect(audience: Audience, { events, to }: HistorySlice): number {
    this.#collector.begin();
    let visits = 0;
    let revision = audience.from.main;
    for (const event of events) {
      const { main } = event.revision;
      if (main > revision && visits > this.limits.sliceVisitsMax) return main - 1;
      revision = main;
      const single = new EventRun(event);
      this.#index.forEachOf(event.kv.key, (watcher) => {
        visits += 1;
        if (audience.includes(watcher, main) && watcher.wants(event)) this.#collectFor(watcher, single);
      });
    }
    return to;
  }

  /**
   * Adds a past event to a lagging watcher's batch. If the batch is still empty and the watcher's stream has no room,
   * the watcher gets none of the past events that are now being distributed.
   */
  #collectFor(watcher: StreamWatcher, single: EventRun): void {
    const { stream, spec } = watcher;
    if (this.#collector.isSkipped(watcher)) return;
    if (watcher.collected === undefined && stream.historyBytes <= 0) return this.#collector.skip(watcher);
    stream.historyBytes -= single.bytes(spec.prevKv);
    this.#collector.add(watcher, single);
  }

  #publishRevision(events: readonly Event[]): void {
    const revision = events[0]?.revision.main ?? 0;
    assert(revision === this.#revision + 1, 'revision skipped', { from: this.#revision, to: revision });
    this.#revision = revision;
    if (this.#watchers === 0) {
      // Cache no events while there are no watchers: cached events survive young-generation garbage collection, which
      // is costly. A watcher that is created later reads these events from disk.
      this.#recent.restart(revision + 1);
      return;
    }
    const visible = withPrevKvBeforeRevision(events);
    this.#recent.add(visible);
    const recipients: StreamWatcher[] = [];
    const collector = this.#collector;
    const { batchBytesMax } = this;
    collector.begin();
    for (const event of visible) {
      const single = new EventRun(event);
      this.#index.forEachOf(event.kv.key, (watcher) => {
        if (watcher.isBehind || watcher.next > revision || !watcher.wants(event)) return;
        if (collector.isSkipped(watcher)) return;
        if (watcher.collected === undefined) recipients.push(watcher);
        else if (watcher.collected.heapBytes + single.heapBytes > batchBytesMax) return collector.skip(watcher);
        collector.add(watcher, single);
      });
    }
    for (const watcher of recipients) {
      const { collected, stream } = watcher;
      watcher.collected = undefined;
      if (collected !== undefined && stream.accepts(watcher, collected)) stream.enqueueEvents(watcher, collected);
      else this.#fallBehind(watcher, revision);
      if (watcher.isBehind && !stream.isClientSlow) this.#hold?.(watcher);
      collected?.unlink();
    }
  }

  #fallBehind(watcher: StreamWatcher, next: number): void {
    watcher.next = next;
    if (next > this.#revision) return;
    watcher.isBehind = true;
    watcher.stream.behind.add(watcher);
    this.#behind.add(watcher.stream);
    this.#wake();
  }

  /** Takes a watcher off the lagging list, because it has caught up or was removed. */
  #stopLagging(watcher: StreamWatcher): void {
    const { stream } = watcher;
    watcher.isBehind = false;
    watcher.isHeld = false;
    stream.behind.delete(watcher);
    if (stream.behind.size === 0) this.#behind.delete(stream);
  }

  #hostOfStreams(): StreamHost {
    const revisionNow = (): number => this.#revision;
    return {
      get revision() {
        return revisionNow();
      },
      limits: this.limits,
      memory: this.#buffers,
      admit: (watcher) => this.#admit(watcher),
      dismiss: (watcher) => this.#dismiss(watcher),
      filled: (stream) => {
        this.#readable.add(stream);
        this.#wake();
      },
      madeRoom: () => this.#wake(),
      closed: (stream) => {
        this.#streams.delete(stream);
        this.#behind.delete(stream);
        this.#readable.delete(stream);
      },
    };
  }

  #admit(watcher: StreamWatcher): boolean {
    const bytes = keyBytesOf(watcher);
    const { watchersMax, watchedKeyBytesMax } = this.limits;
    const { owner } = watcher.stream;
    const own = this.#heap.owners.watchers.of(owner);
    if (this.#watchers >= limitFor(own.count, watchersMax)) return false;
    const ownKeyBytes = own.bytes - own.count * WATCHER_BYTES + bytes;
    if (this.#keyBytes + bytes > limitFor(ownKeyBytes, watchedKeyBytesMax)) return false;
    if (isHeapReserved(own, this.#heap) || !this.#heap.tryRetain(WATCHER_BYTES + bytes)) return false;
    this.#heap.owners.watchers.add(owner, 1, WATCHER_BYTES + bytes);
    this.#watchers += 1;
    this.#keyBytes += bytes;
    this.#index.add(watcher);
    if (watcher.isBehind) this.#fallBehind(watcher, watcher.next);
    return true;
  }

  #dismiss(watcher: StreamWatcher): void {
    this.#watchers -= 1;
    this.#heap.owners.watchers.add(watcher.stream.owner, -1, -WATCHER_BYTES - keyBytesOf(watcher));
    this.#keyBytes -= keyBytesOf(watcher);
    this.#heap.dismiss(WATCHER_BYTES + keyBytesOf(watcher));
    this.#index.remove(watcher);
    this.#stopLagging(watcher);
  }
}

function keyBytesOf({ spec }: StreamWatcher): number {
  return spec.key.length + spec.rangeEnd.length;
}

/** Queues whole revisions for a lagging watcher, if it has events in them. Returns false if its stream has no room. */
function queueEvents(watcher: StreamWatcher, run: EventRun | undefined): boolean {
  if (run === undefined) return true;
  if (!watcher.stream.accepts(watcher, run)) return false;
  watcher.stream.enqueueEvents(watcher, run);
  return true;
}

/** Queues a part of a large revision for a lagging watcher. Returns false if its stream has no room. */
function queuePart(watcher: StreamWatcher, run: EventRun | undefined, nextSub: number | undefined): boolean {
  const { stream } = watcher;
  if (!stream.takesHistory || (stream.partial?.watcher ?? watcher) !== watcher) return false;
  if (run !== undefined && !stream.accepts(watcher, run, true)) return false;
  stream.enqueuePart(watcher, run, nextSub);
  return true;
}

/**
 * Sets each event's prevKv to the key's state before the whole revision, which is what watchers expect. The state
 * machine reports what each operation replaced, and an earlier operation of the same transaction may have written that.
 */
function withPrevKvBeforeRevision(events: readonly Event[]): readonly Event[] {
  const isFromSameRevision = ({ prevKv, revision }: Event): boolean => prevKv?.modRevision === revision.main;
  if (!events.some(isFromSameRevision)) return events;
  return events.map((event) => {
    if (!isFromSameRevision(event)) return event;
    const first = events.find(({ kv }) => kv.key === event.kv.key);
    const isCreation = event.type === 'put' && event.kv.createRevision === event.revision.main;
    return { ...event, prevKv: isCreation ? undefined : first?.prevKv };
  });
}
