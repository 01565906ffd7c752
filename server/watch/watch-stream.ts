/**
 * One client's watch stream: its watchers and a bounded, ordered output queue. Responses to create, cancel and progress
 * requests bypass the bound, so the caller must stop passing in requests while the stream is full.
 */
import type { ErrorCode } from '../lib/quorate-error.ts';
import type { KeyRange } from '../state/model/key-range.ts';
import { ALL_WATCHERS, type WatchBatch, type WatchOutput, type WatchRefusal, type WatchSpec } from './watch-output.ts';
import type { WatchLimits } from './watch-limits.ts';
import type { EventMemory } from './event-memory.ts';
import { estimateEventBytes, EventRun } from './event-run.ts';
import { type WaitingBatch, Watcher } from './watcher.ts';

/** The operations that a watch stream calls on the WatchHub that owns it. */
export interface StreamHost {
  readonly revision: number;
  readonly limits: WatchLimits;
  /** Counts the output queues of all streams. */
  readonly memory: EventMemory;
  /** Registers a watcher. Returns false if the member's watcher or memory limits are reached. */
  admit(watcher: StreamWatcher): boolean;
  dismiss(watcher: StreamWatcher): void;
  /** Reports that the stream has new output. */
  filled(stream: WatchStream): void;
  /** Reports that a stalled stream has drained enough for its lagging watchers to resume. */
  madeRoom(stream: WatchStream): void;
  closed(stream: WatchStream): void;
}

/** Returns the error if the stream's client may not watch the range now, otherwise undefined. */
export type WatchAuthorizer = (range: KeyRange) => { readonly code: ErrorCode; readonly detail: string } | undefined;

export type StreamWatcher = Watcher<WatchStream>;

/**
 * The consumer of a watch stream's output. WatchFeeder calls it asynchronously, never from inside a method of WatchHub
 * or WatchStream, so it may safely call back into the stream.
 */
export interface StreamReader {
  /** Signals that the stream's take() has output. */
  readable(): void;
  /** Signals that the member has closed the stream. */
  ended(): void;
  /** Returns true while the reader takes no output. It must call take() when that ends. Default: false. */
  isBlocked?(): boolean;
  /** Returns for how long the client has had output to read and has read none of it. Default: 0. */
  stalledMs?(): number;
  /** Returns whether the reader has memory for a large batch now. If not, it is blocked until it has. Default: true. */
  requestMemory?(kind: LargeKind): boolean;
}

/** How a large batch is sent: its parts are joined into one response, or each part is sent by itself. */
export type LargeKind = 'joined' | 'single';

/** The estimated size of one queued output, excluding its events. */
const OUTPUT_OVERHEAD_BYTES = 64;
/** The heap that one queued output takes, excluding its events. */
const ENTRY_HEAP_BYTES = 160;

/** An item in the output queue: either a control response (created, progress, ...) or a batch of events. */
type Entry = { readonly output: WatchOutput; readonly watcher?: never; readonly bytes: number } | BatchEntry;

interface BatchEntry extends WaitingBatch {
  readonly watcher: StreamWatcher;
  /** Whether the batch is one of several parts of a revision. `hasMore` is set on all of them but the last. */
  readonly isPart: boolean;
  readonly hasMore: boolean;
}

/** Replaces a taken entry in the output queue, so that its events can be garbage collected. */
const TAKEN: Entry = { output: { kind: 'progress', watchId: ALL_WATCHERS, revision: 0 }, bytes: 0 };

/** A revision of which only the first parts are queued. Nothing else may be queued before its last part. */
interface PartialRevision {
  readonly watcher: StreamWatcher;
  /** The sub-revision at which the next part starts. */
  nextSub: number;
  /** The control responses that follow the last part. */
  readonly postponed: WatchOutput[];
}

export class WatchStream {
  readonly reader: StreamReader;
  /** The stream's watchers that are still catching up. WatchHub maintains this set. */
  readonly behind = new Set<StreamWatcher>();
  /** Bytes of past events that the stream may still take in the current catch-up step. WatchHub maintains it. */
  historyBytes = 0;
  readonly #host: StreamHost;
  readonly #authorize: WatchAuthorizer;
  readonly #watchers = new Map<bigint, StreamWatcher>();
  #nextId = 0n;
  #queue: Entry[] = [];
  #taken = 0;
  /** How many events of the oldest entry were taken in earlier parts. */
  #takenEvents = 0;
  #partial: PartialRevision | undefined;
  #bytes = 0;
  /** The number of control responses (outputs other than events) queued so far. */
  #controlCount = 0;
  #isOpen = true;
  /**
   * True from when the output queue fills until it has drained to half. Lagging watchers get no events meanwhile, so
   * that they catch up in large batches.
   */
  #isStalled = false;
  /** True from when the member's memory limits delay an output until the output queue is empty. */
  #isDelayed = false;
  readonly owner: string;

  constructor(host: StreamHost, reader: StreamReader, authorize: WatchAuthorizer = () => undefined, owner = '') {
    this.owner = owner;
    this.#host = host;
    this.reader = reader;
    this.#authorize = authorize;
  }

  get watchers(): number {
    return this.#watchers.size;
  }
  /** How many revisions the slowest watcher has yet to queue. Events in the output queue do not count. */
  get lag(): number {
    let lag = 0;
    for (const { next } of this.behind) lag = Math.max(lag, this.#host.revision + 1 - next);
    return lag;
  }
  get limits(): WatchLimits {
    return this.#host.limits;
  }
  get isOpen(): boolean {
    return this.#isOpen;
  }
  get queued(): { readonly outputs: number; readonly bytes: number } {
    return { outputs: this.#queue.length - this.#taken + (this.#partial?.postponed.length ?? 0), bytes: this.#bytes };
  }
  get partial(): Readonly<Omit<PartialRevision, 'postponed'>> | undefined {
    return this.#partial;
  }
  /** Whether the output queues of all streams together are full. */
  get isMemberFull(): boolean {
    return !this.#host.memory.hasRoom;
  }
  /** Describes the next output if it is a large batch, or a part of one. */
  get nextLarge(): { readonly watcher: StreamWatcher; readonly kind: LargeKind } | undefined {
    const entry = this.#queue[this.#taken];
    if (entry?.watcher === undefined) return undefined;
    const kind = this.#largeKind(entry.watcher, entry.run, entry.isPart, this.#takenEvents);
    return kind === undefined ? undefined : { watcher: entry.watcher, kind };
  }

  /** Returns the memory that a batch needs to send its part that starts at event `from`. */
  #largeKind(watcher: StreamWatcher, run: EventRun, isPart: boolean, from = 0): LargeKind | undefined {
    const { fragment, prevKv } = watcher.spec;
    if (!fragment && this.#isSplit(watcher, run, isPart)) return 'joined';
    const bytes = isPart ? estimateEventBytes(run.events[from] ?? run.last, prevKv) : run.bytes(prevKv);
    return bytes > this.#host.limits.smallBytesMax ? 'single' : undefined;
  }

  #isSplit({ spec }: StreamWatcher, run: EventRun, isPart: boolean): boolean {
    return isPart || (run.count > 1 && run.bytes(spec.prevKv) > this.#host.limits.partBytesMax);
  }

  /**
   * Returns whether a batch may be queued. While the member's buffers are full, the reader must be able to take the
   * batch at once. Otherwise every stream that waits for memory would keep one batch on the heap.
   */
  accepts(watcher: StreamWatcher, run: EventRun, isPart = false): boolean {
    if (!isPart && !this.hasRoom) return false;
    const kind = this.#largeKind(watcher, run, isPart);
    return kind === undefined || !this.isMemberFull || this.reader.requestMemory?.(kind) !== false;
  }

  /** Records that the reader waits for memory, so that a full output queue is not attributed to the client. */
  markDelayed(): void {
    this.#isDelayed = true;
    this.#isStalled = true;
  }

  get hasRoom(): boolean {
    return this.#partial === undefined && this.#hasCapacity;
  }
  /** Whether the output queue is full only because the client reads too slowly. */
  get isClientSlow(): boolean {
    return this.#isQueueFull && !this.#isDelayed;
  }
  get #isQueueFull(): boolean {
    const { streamBatchesMax, streamBytesMax } = this.#host.limits;
    return this.#queue.length - this.#taken >= streamBatchesMax || this.#bytes >= streamBytesMax;
  }
  get #hasCapacity(): boolean {
    const { streamBytesMin } = this.#host.limits;
    const hasRoom =
      !this.#isQueueFull &&
      (this.#host.memory.hasRoom || (this.#bytes < streamBytesMin && this.reader.isBlocked?.() !== true));
    if (!hasRoom) this.#isStalled = true;
    return hasRoom;
  }
  /** Whether the output queue has room for past events, with which the stream's lagging watchers catch up. */
  get takesHistory(): boolean {
    return this.#hasCapacity && !this.#isStalled;
  }
  /** The lagging watchers that can receive past events now. */
  get receivers(): Iterable<StreamWatcher> {
    if (!this.takesHistory) return [];
    return this.#partial === undefined ? this.behind : [this.#partial.watcher];
  }

  /** The number of bytes of past events that the stream can queue now for its watchers that are catching up. */
  get roomForHistory(): number {
    return this.takesHistory ? this.#host.limits.streamBytesMax - this.#bytes : 0;
  }

  /** Whether this member's state, which may be stale, denies the client a watch of `range`. */
  isDenied(range: KeyRange): boolean {
    return this.#authorize(range)?.code === 'PERMISSION_DENIED';
  }

  /** Creates a watcher and queues a 'created' or 'refused' response. With `id` 0n, the stream assigns an ID. */
  create(spec: WatchSpec, id = 0n): void {
    const { revision } = this.#host;
    const denied = this.#authorize(spec);
    if (denied !== undefined)
      return this.#enqueueControl({ kind: 'refused', reason: denied.code, detail: denied.detail, revision });
    if (spec.startRevision < 0) return this.#refuse('negativeStart');
    const isRange = spec.rangeEnd !== '' && spec.rangeEnd !== '\0';
    if (isRange && spec.rangeEnd <= spec.key) return this.#refuse('emptyRange');
    if (this.#watchers.has(id) && id !== 0n) return this.#refuse('duplicateId');
    const watchId = id === 0n ? this.#freeId() : id;
    const watcher: StreamWatcher = new Watcher(watchId, spec, this, revision);
    if (!this.#host.admit(watcher)) return this.#refuse('tooManyWatchers');
    this.#watchers.set(watchId, watcher);
    // Some clients resume from the last revision that they saw in any response. So the `created` response must report a
    // revision before the watcher's first event, or such a client would skip events after a reconnect. Revision 1 has
    // no events.
    this.#enqueueControl({ kind: 'created', watchId, revision: Math.min(revision, Math.max(1, watcher.next - 1)) });
  }

  /** Cancels a watcher. An unknown ID is ignored. */
  cancel(id: bigint): void {
    const watcher = this.#watchers.get(id);
    if (watcher === undefined) return;
    this.#remove(watcher);
    this.#enqueueControl({ kind: 'canceled', watchId: id, revision: this.#host.revision, compactRevision: 0 });
  }

  /** Queues a progress notification for the whole stream, if it has watchers and all of them are up to date. */
  requestProgress(): void {
    if (this.#watchers.size === 0) return;
    const { revision } = this.#host;
    for (const watcher of this.#watchers.values()) if (!watcher.isSyncedTo(revision)) return;
    this.#enqueueControl({ kind: 'progress', watchId: ALL_WATCHERS, revision });
  }

  /** Cancels watchers that lost permission in an auth change. On an invalid login, the RPC layer ends the stream. */
  checkPermissions(): void {
    for (const watcher of this.#watchers.values()) {
      const { code: reason, detail = '' } = this.#authorize(watcher.spec) ?? {};
      if (reason !== 'PERMISSION_DENIED') continue;
      this.#remove(watcher);
      const { revision } = this.#host;
      this.#enqueueControl({ kind: 'canceled', watchId: watcher.id, revision, compactRevision: 0, reason, detail });
    }
  }

  /** Queues a progress notification for each synced `progressNotify` watcher without events since the last call. */
  notifyProgress(): void {
    const { revision } = this.#host;
    for (const watcher of this.#watchers.values()) {
      const isDue = watcher.spec.progressNotify && watcher.isQuiet && watcher.isSyncedTo(revision);
      if (isDue && this.hasRoom) this.#enqueueControl({ kind: 'progress', watchId: watcher.id, revision });
      watcher.isQuiet = true;
    }
  }

  /** Removes and returns the oldest queued output, or its next part if it is large. */
  take(): WatchOutput | undefined {
    const entry = this.#queue[this.#taken];
    const output = entry?.watcher === undefined ? entry?.output : this.#takeEvents(entry);
    if (entry !== undefined && this.#takenEvents === 0) this.#shift(entry);
    this.#isDelayed = this.#takenEvents > 0 || (this.#isDelayed && this.#bytes > 0);
    if (this.#isStalled && this.#isHalfEmpty) {
      this.#isStalled = false;
      if (this.behind.size > 0) this.#host.madeRoom(this);
    }
    return output;
  }

  #shift(entry: Entry): void {
    this.#drop(entry);
    this.#queue[this.#taken] = TAKEN;
    this.#taken += 1;
    if (this.#taken === this.#queue.length || (this.#taken >= 256 && this.#taken * 2 >= this.#queue.length)) {
      this.#queue.splice(0, this.#taken);
      this.#taken = 0;
    }
  }

  /** Returns a batch, or its next part. Later events can no longer be appended to the batch. */
  #takeEvents(entry: BatchEntry): WatchBatch {
    const { watcher, run } = entry;
    if (watcher.waiting === entry) watcher.waiting = undefined;
    const start = this.#takenEvents;
    const end = this.#endOfPart(entry);
    this.#takenEvents = end === run.count ? 0 : end;
    const events = end - start === run.count ? run.events : run.events.slice(start, end);
    const { id: watchId, spec } = watcher;
    const batch = { kind: 'events', watchId, spec, revision: run.last.revision.main, events } as const;
    return entry.hasMore || end < run.count ? { ...batch, hasMore: true } : batch;
  }

  /** Returns the index after the last event of the oldest entry's next part. A part has at least one event. */
  #endOfPart({ watcher, run, isPart }: BatchEntry): number {
    if (!this.#isSplit(watcher, run, isPart)) return run.count;
    const { limits } = this.#host;
    // Small fragments never wait for the memory that other streams use. A whole batch is split as in etcd.
    const partBytesMax = Math.min(
      limits.partBytesMax,
      isPart && watcher.spec.fragment ? limits.smallBytesMax : Infinity,
    );
    let partBytes = 0;
    for (let end = this.#takenEvents; ; end += 1) {
      const event = run.events[end];
      if (event === undefined) return end;
      partBytes += estimateEventBytes(event, watcher.spec.prevKv);
      if (partBytes > partBytesMax && end > this.#takenEvents) return end;
    }
  }

  /** Removes all watchers and discards the queued events and responses. Idempotent. */
  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    for (const watcher of this.#watchers.values()) this.#remove(watcher);
    this.#endPartial();
    for (const entry of this.#queue.slice(this.#taken)) this.#drop(entry);
    this.#queue = [];
    this.#taken = 0;
    this.#host.closed(this);
  }

  forEach(visit: (watcher: StreamWatcher) => void): void {
    for (const watcher of this.#watchers.values()) visit(watcher);
  }

  /**
   * Queues events for a watcher. They must be whole revisions, later than its previous ones. They are merged into its
   * queued batch, so that a slow client gets fewer and larger batches, but they never overtake a control response.
   */
  enqueueEvents(watcher: StreamWatcher, run: EventRun): void {
    if (!this.#isOpen) return;
    watcher.isQuiet = false;
    const bytes = run.bytes(watcher.spec.prevKv);
    const { waiting } = watcher;
    if (waiting !== undefined && this.#canMerge(waiting, run, bytes)) {
      const before = waiting.run;
      waiting.run = waiting.run.withAll(run);
      this.#host.memory.add(EventRun.hold(waiting.run) - EventRun.release(before));
      waiting.bytes += bytes;
      this.#bytes += bytes;
    } else {
      watcher.waiting = this.#pushBatch(watcher, run);
    }
    this.#host.filled(this);
  }

  /**
   * Queues a part of the revision `watcher.next`. `nextSub` is where the next part starts, or undefined for the last
   * part. `run` is undefined if the part has no events for the watcher.
   */
  enqueuePart(watcher: StreamWatcher, run: EventRun | undefined, nextSub: number | undefined): void {
    const { id: watchId, spec, next: revision } = watcher;
    this.#isDelayed = true;
    watcher.isQuiet = false;
    watcher.waiting = undefined;
    if (run !== undefined) this.#pushBatch(watcher, run, true, nextSub !== undefined);
    else if (nextSub === undefined) {
      this.#push({ output: { kind: 'events', watchId, spec, revision, events: [] }, bytes: OUTPUT_OVERHEAD_BYTES });
    }
    if (nextSub === undefined) this.#endPartial();
    else this.#partial = { watcher, nextSub, postponed: this.#partial?.postponed ?? [] };
    this.#host.filled(this);
  }

  /**
   * Cancels the watcher whose batch is being taken in parts, because the reader cannot send the batch. The watcher's
   * queued events are discarded, and the cancellation is the next output.
   */
  abandon(watcher: StreamWatcher, reason: ErrorCode, detail: string): void {
    const watchId = watcher.id;
    const rest = this.#queue.slice(this.#taken);
    const output = { kind: 'canceled', watchId, revision: 0, compactRevision: 0, reason, detail } as const;
    this.#queue = [];
    this.#taken = 0;
    this.#takenEvents = 0;
    this.#push({ output, bytes: OUTPUT_OVERHEAD_BYTES });
    for (const entry of rest) {
      const isEmptyPart = entry.watcher === undefined && entry.output.kind === 'events';
      if (entry.watcher === watcher || (isEmptyPart && entry.output.watchId === watchId)) this.#drop(entry);
      else this.#queue.push(entry);
    }
    if (this.#watchers.get(watchId) === watcher) this.#remove(watcher);
    if (this.#partial?.watcher === watcher) this.#endPartial();
    this.#host.filled(this);
  }

  /** Cancels a watcher because the revisions that it needs were compacted. */
  compacted(watcher: StreamWatcher, compactRevision: number): void {
    this.#remove(watcher);
    this.#enqueueControl({ kind: 'canceled', watchId: watcher.id, revision: 0, compactRevision });
  }

  #enqueueControl(output: WatchOutput): void {
    if (!this.#isOpen) return;
    const partial = this.#partial;
    if (partial !== undefined && (output.kind !== 'canceled' || output.watchId !== partial.watcher.id)) {
      partial.postponed.push(output);
      this.#host.memory.add(ENTRY_HEAP_BYTES);
      return;
    }
    this.#controlCount += 1;
    this.#push({ output, bytes: OUTPUT_OVERHEAD_BYTES });
    this.#endPartial();
    this.#host.filled(this);
  }

  #endPartial(): void {
    if (this.#partial === undefined) return;
    const { postponed } = this.#partial;
    this.#partial = undefined;
    this.#host.memory.remove(postponed.length * ENTRY_HEAP_BYTES);
    for (const output of postponed) this.#enqueueControl(output);
  }

  #pushBatch(watcher: StreamWatcher, run: EventRun, isPart = false, hasMore = false): BatchEntry {
    const bytes = run.bytes(watcher.spec.prevKv) + OUTPUT_OVERHEAD_BYTES;
    const batch = { watcher, run, bytes, controlCount: this.#controlCount, isPart, hasMore };
    this.#push(batch);
    return batch;
  }

  #push(entry: Entry): void {
    this.#queue.push(entry);
    this.#bytes += entry.bytes;
    this.#host.memory.add(
      ENTRY_HEAP_BYTES + (entry.watcher === undefined ? detailBytes(entry.output) : EventRun.hold(entry.run)),
    );
  }

  /** Stops counting an entry that leaves the output queue. */
  #drop(entry: Entry): void {
    this.#bytes -= entry.bytes;
    this.#host.memory.remove(
      ENTRY_HEAP_BYTES + (entry.watcher === undefined ? detailBytes(entry.output) : EventRun.release(entry.run)),
    );
  }

  #canMerge(waiting: WaitingBatch, run: EventRun, bytes: number): boolean {
    const { mergedEventsMax, mergedBytesMax } = this.#host.limits;
    return (
      waiting.controlCount === this.#controlCount &&
      waiting.run.count + run.count <= mergedEventsMax &&
      waiting.bytes + bytes <= mergedBytesMax
    );
  }

  #refuse(reason: WatchRefusal): void {
    this.#enqueueControl({ kind: 'refused', reason, revision: this.#host.revision });
  }

  #remove(watcher: StreamWatcher): void {
    this.#watchers.delete(watcher.id);
    this.#host.dismiss(watcher);
  }

  #freeId(): bigint {
    while (this.#watchers.has(this.#nextId)) this.#nextId += 1n;
    const id = this.#nextId;
    this.#nextId += 1n;
    return id;
  }

  get #isHalfEmpty(): boolean {
    const { streamBatchesMax, streamBytesMax } = this.#host.limits;
    return (this.#queue.length - this.#taken) * 2 <= streamBatchesMax && this.#bytes * 2 <= streamBytesMax;
  }
}

/** Returns the heap that the error detail of a control response takes. */
function detailBytes(output: WatchOutput): number {
  return 'detail' in output ? 2 * (output.detail?.length ?? 0) : 0;
}
