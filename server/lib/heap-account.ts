/**
 * Tracks the use of a member's heap against its memory budget. It has four parts:
 *
 * - The state, which the state machine estimates after every write.
 * - What clients keep for a long time, such as watchers. See `tryRetain`.
 * - What requests in progress need. See `reserve`.
 * - The rest, such as code and the Raft log. It is measured at each full garbage collection.
 */
import {
  DELETING_KEY_BYTES,
  guaranteedRoomFor,
  HEAP_GUARANTEED,
  HEAP_LOADABLE,
  HEAP_USABLE,
  type HeapLoad,
  type MemoryBudget,
  memoryBudget,
  USUAL_BUDGET,
} from './memory-budget.js';
import { QuorateError } from './quorate-error.js';

/** Thrown when the member's state does not fit into the V8 heap. */
export class HeapError extends Error {
  override readonly name = 'HeapError';
}

/** The figures of the state machine that the account reads. */
export interface HeapState {
  readonly heapBytes: number;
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
  #state: () => HeapState = () => NO_STATE;
  #clientBytes = 0;
  #reservedBytes = 0;
  /** What the recent measurements found beyond the counted parts. */
  #rests: number[] = [];
  #restBytes = 0;
  #measuredBytes = 0;

  constructor(readonly limitBytes = USUAL_BUDGET.heapBytes) {
    this.budget = memoryBudget(limitBytes);
  }

  /** Sets the source of the state's size, and discards the measurements that were taken without it. */
  track(state: () => HeapState): void {
    this.#state = state;
    this.forgetMeasurements();
  }

  /** Records the heap in use after a full garbage collection. */
  measured(usedBytes: number): void {
    this.#measuredBytes = usedBytes;
    const rest = usedBytes - this.#state().heapBytes - this.#clientBytes - this.#reservedBytes;
    this.#rests = [...this.#rests, rest].slice(-MEASUREMENTS);
    this.#restBytes = Math.min(...this.#rests);
  }

  forgetMeasurements(): void {
    this.#rests = [];
    this.#restBytes = 0;
    this.#measuredBytes = 0;
  }

  /** The heap in use, without garbage and without the requests in progress. */
  get retainedBytes(): number {
    const { baseBytes } = this.budget;
    const dataBytes = this.#state().heapBytes + this.#clientBytes;
    return (
      dataBytes + (dataBytes < this.limitBytes * DATA_SHARE_MIN ? baseBytes : Math.max(baseBytes, this.#restBytes))
    );
  }

  get deletingBytes(): number {
    return this.#state().deletableKeys * DELETING_KEY_BYTES;
  }

  get reservedBytes(): number {
    return this.#reservedBytes;
  }

  /** The heap that nothing uses or has reserved. */
  get freeBytes(): number {
    return this.limitBytes * HEAP_USABLE - this.retainedBytes - this.deletingBytes - this.#reservedBytes;
  }

  /** The most that one request could reserve if it were alone. A request that needs more cannot succeed by a retry. */
  get reservableBytes(): number {
    const bytes = Math.min(this.budget.reservedBytesMax, this.freeBytes + this.#reservedBytes);
    return Math.floor(Math.max(bytes, this.limitBytes * HEAP_GUARANTEED));
  }

  /** Reserves heap for a request in progress, until `release`. Returns false if it does not fit. */
  tryReserve(bytes: number): boolean {
    if (this.#reservedBytes + bytes > this.reservableBytes) return false;
    this.#reservedBytes += bytes;
    return true;
  }

  /** Like `tryReserve`, but throws TOO_MANY_REQUESTS. */
  reserve(bytes: number): void {
    if (this.tryReserve(bytes)) return;
    const detail = `requests use ${this.#reservedBytes} bytes of the heap, at most ${this.reservableBytes}: cannot reserve ${bytes} more`;
    throw new QuorateError('TOO_MANY_REQUESTS', detail);
  }

  /** Counts heap that is allocated already, until `release`. It never fails. */
  hold(bytes: number): void {
    this.#reservedBytes += bytes;
  }

  release(bytes: number): void {
    this.#reservedBytes -= bytes;
  }

  /** Counts heap that a client keeps until `dismiss`. It counts toward the alarm. Returns false if the heap is full. */
  tryRetain(bytes: number): boolean {
    const freeBytes = Math.max(this.freeBytes, this.limitBytes * HEAP_GUARANTEED - this.#clientBytes);
    if (bytes > Math.min(guaranteedRoomFor('access', this, this.#clientBytes), freeBytes)) return false;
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
does not help, raise the container's memory limit, or set NODE_OPTIONS=--max-old-space-size=${Math.ceil((this.limitBytes * 2) / 2 ** 20)}`,
    );
  }
}
