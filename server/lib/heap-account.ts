/**
 * Tracks the use of a member's heap against its memory budget. It has four parts:
 *
 * - The state, which the state machine estimates after every write.
 * - What clients keep for a long time, such as watchers. See `tryRetain`.
 * - What requests in progress need. See `RequestMemory`.
 * - The rest, such as code and the Raft log. It is measured at each full garbage collection.
 */
import {
  DELETING_KEY_BYTES,
  HEAP_GUARANTEED,
  HEAP_LOADABLE,
  HEAP_USABLE,
  type HeapLoad,
  type MemoryBudget,
  memoryBudget,
  REQUEST_SHARES,
  roomFor,
  USUAL_BUDGET,
} from './memory-budget.ts';
import { LocalTally } from './owners.ts';

/** Thrown when the member's state does not fit into the V8 heap. */
export class HeapError extends Error {
  override readonly name = 'HeapError';
}

/** The figures of the state machine that the account reads. */
export interface HeapState {
  readonly heapBytes: number;
  readonly history?: { readonly heapBytes: number };
  /** The most keys that one request could delete now. */
  readonly deletableKeys: number;
}

/** A measurement includes some garbage, so the lowest of this many counts. */
const MEASUREMENTS = 3;
/**
 * If the member's data takes less than this share of the heap, a full heap is caused by the program that embeds the
 * member. Refusing requests would not help then.
 */
const DATA_SHARE_MIN = 0.1;
const NO_STATE: HeapState = { heapBytes: 0, deletableKeys: 0 };

export class HeapAccount implements HeapLoad {
  readonly budget: MemoryBudget;
  /** What the clients of this member keep open, by owner. */
  readonly owners = { watchers: new LocalTally(), streams: new LocalTally(), connections: new LocalTally() };
  #state: () => HeapState = () => NO_STATE;
  #isDeletingMany = (): boolean => false;
  #clientBytes = 0;
  #reservedBytes = 0;
  /** The part of `#reservedBytes` that belongs to a `RequestMemory`. */
  #requestBytes = 0;
  /**
   * The most heap that data has taken since a garbage collection last found less. Deleted data stays on the heap until
   * its deletion is on disk and the responses that refer to it are encoded.
   */
  #peakBytes = 0;
  /** What the recent measurements found beyond the counted parts. */
  #rests: number[] = [];
  #restBytes = 0;
  #measuredBytes = 0;
  #unloadedBytes = 0;
  readonly limitBytes: number;

  constructor(limitBytes = USUAL_BUDGET.heapBytes) {
    this.limitBytes = limitBytes;
    this.budget = memoryBudget(limitBytes);
  }

  /** Sets the source of the state's size, and discards the measurements that were taken without it. */
  track(state: () => HeapState, isDeletingMany = this.#isDeletingMany): void {
    this.#state = state;
    this.#isDeletingMany = isDeletingMany;
    this.forgetMeasurements();
  }

  /** Records the heap in use after a full garbage collection. */
  measured(usedBytes: number): void {
    this.#measuredBytes = usedBytes;
    const rest = usedBytes - this.#state().heapBytes - this.#clientBytes - this.#reservedBytes;
    // The memory of a large delete is temporary, and `deletingBytes` has kept room for it.
    if (!this.#isDeletingMany() || rest < this.#restBytes) {
      this.#rests = [...this.#rests, rest].slice(-MEASUREMENTS);
      this.#restBytes = Math.min(...this.#rests);
    }
    this.#peakBytes = Math.max(this.#dataBytes(), Math.min(this.#peakBytes, usedBytes));
  }

  forgetMeasurements(): void {
    this.#rests = [];
    this.#restBytes = 0;
    this.#measuredBytes = 0;
  }

  /**
   * Keeps room for code that is loaded on first use, which may be when the heap is full. The caller calls the returned
   * function once the code is loaded, and later measurements then include it. Without that call, the room stays free.
   */
  expectCode(bytes: number): () => void {
    let unloadedBytes = bytes;
    this.#unloadedBytes += bytes;
    return () => {
      this.#unloadedBytes -= unloadedBytes;
      this.#rests = this.#rests.map((rest) => rest + unloadedBytes);
      this.#restBytes += unloadedBytes;
      unloadedBytes = 0;
    };
  }

  /** The heap in use, without garbage and without the requests in progress. */
  get retainedBytes(): number {
    const { baseBytes } = this.budget;
    const dataBytes = this.#state().heapBytes + this.#clientBytes;
    return (
      dataBytes +
      (dataBytes < this.limitBytes * DATA_SHARE_MIN
        ? baseBytes
        : Math.max(baseBytes, this.#restBytes + this.#unloadedBytes))
    );
  }

  get historyBytes(): number {
    return this.#state().history?.heapBytes ?? 0;
  }

  get deletingBytes(): number {
    return this.#state().deletableKeys * DELETING_KEY_BYTES;
  }

  /** The heap that clients' watchers, streams and connections use. It is part of `retainedBytes`. */
  get clientBytes(): number {
    return this.#clientBytes;
  }

  get reservedBytes(): number {
    return this.#reservedBytes;
  }

  /** The heap that nothing uses or has reserved. */
  get freeBytes(): number {
    return this.limitBytes * HEAP_USABLE - this.#dataBytes() - this.#reservedBytes;
  }

  /** The limit for `reservedBytes` by which callers of `hold` size their work. */
  get reservableBytes(): number {
    const bytes = Math.min(this.budget.reservedBytesMax, this.freeBytes + this.#reservedBytes);
    return Math.floor(Math.max(bytes, this.limitBytes * HEAP_GUARANTEED));
  }

  /** Counts the heap of background work, such as watch catch-up, until `release`. It never fails. */
  hold(bytes: number): void {
    this.#reservedBytes += bytes;
  }

  release(bytes: number): void {
    this.#reservedBytes -= bytes;
  }

  /** The most that all requests in progress may have reserved when one of this priority reserves more. */
  requestBytesMax(priority: keyof typeof REQUEST_SHARES): number {
    this.#dataBytes();
    return this.#requestBytesMax(priority, this.#peakBytes);
  }

  /** The most that one request could reserve if it were alone, once deleted data has been collected. */
  get requestBytesAloneMax(): number {
    return this.#requestBytesMax('low', this.#dataBytes());
  }

  #requestBytesMax(priority: keyof typeof REQUEST_SHARES, dataBytes: number): number {
    const bytes = (this.limitBytes * HEAP_USABLE - dataBytes) * REQUEST_SHARES[priority];
    const max = priority === 'low' ? this.budget.reservedBytesMax : Infinity;
    return Math.floor(Math.max(Math.min(bytes, max), this.limitBytes * HEAP_GUARANTEED));
  }

  /** Returns the heap that requests cannot use, and records its peak. */
  #dataBytes(): number {
    const bytes = this.retainedBytes + this.deletingBytes;
    this.#peakBytes = Math.max(this.#peakBytes, bytes);
    return bytes;
  }

  /** Requests get the guaranteed share even if watchers have reserved the rest of the heap. */
  hasRoomForRequest(bytes: number, priority: keyof typeof REQUEST_SHARES): boolean {
    if (this.#requestBytes + bytes <= this.limitBytes * HEAP_GUARANTEED) return true;
    return this.#reservedBytes + bytes <= this.requestBytesMax(priority);
  }

  /** Changes the reservation of a `RequestMemory`. A negative number releases heap. */
  holdForRequest(bytes: number): void {
    this.#requestBytes += bytes;
    this.#reservedBytes += bytes;
  }

  /** Counts heap that a client keeps until `dismiss`. It counts toward the alarm. Returns false if the heap is full. */
  tryRetain(bytes: number): boolean {
    // The guaranteed share does not depend on measurements, which stay too high until the next garbage collection.
    const isGuaranteed = this.#clientBytes + bytes <= this.limitBytes * HEAP_GUARANTEED;
    if (!isGuaranteed && bytes > Math.min(roomFor('access', this), this.freeBytes)) return false;
    this.#clientBytes += bytes;
    return true;
  }

  dismiss(bytes: number): void {
    this.#clientBytes -= bytes;
  }

  /**
   * Throws HeapError if the state that is being loaded, of which `stateBytes` are in memory, is about to exhaust the heap.
   * `occupiedBytes` returns the size of the heap's pages. It confirms the estimate, which is too high for values above
   * 1 MB: Node.js keeps those outside the heap.
   */
  assertLoadable(stateBytes: number, occupiedBytes: () => number): void {
    const usedBytes = Math.max(stateBytes + this.budget.baseBytes, this.#measuredBytes);
    const maxBytes = this.limitBytes * HEAP_LOADABLE;
    if (usedBytes <= maxBytes || occupiedBytes() <= maxBytes) return;
    throw new HeapError(
      `the data does not fit into memory: ${usedBytes} bytes are in use before loading has finished, and the heap limit is ${this.limitBytes}. If a restart \
does not help, raise the container's memory limit, or outside Quorate's image set NODE_OPTIONS=--max-old-space-size=${Math.ceil((this.limitBytes * 2) / 2 ** 20)}`,
    );
  }
}
