/**
 * The heap that one request in progress has reserved. Code that allocates in proportion to a request or to the stored
 * data reserves here first, and the transport releases everything at once when the request ends.
 */
import type { HeapAccount } from './heap-account.ts';
import { QuorateError } from './quorate-error.ts';

/** The closures, promises and timers of a request in progress, and its call or HTTP/2 stream. */
export const REQUEST_BYTES = 3_072;
/** A request that has reserved at most this much has high priority, unless it was given a priority. */
const SMALL_BYTES_MAX = 32 * 1024;

/** Requests with `low` priority are refused first, so that large ones cannot crowd out renewals and releases. */
export type RequestPriority = 'low' | 'high';

export class RequestMemory {
  readonly #heap: HeapAccount;
  readonly #priority: RequestPriority | undefined;
  #bytes = 0;
  #isClosed = false;

  constructor(heap: HeapAccount, priority?: RequestPriority) {
    this.#heap = heap;
    this.#priority = priority;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Reserves heap for decoding and executing the request. Throws TOO_MANY_REQUESTS. */
  admit(bytes: number): void {
    if (!this.tryAdmit(bytes)) throw this.#busy(bytes);
  }

  /** Like `admit`, but returns false if the bytes do not fit. */
  tryAdmit(bytes: number): boolean {
    if (this.#isClosed) throw new QuorateError('CANCELED');
    if (bytes > 0 && !this.#heap.hasRoomForRequest(bytes, this.#priorityWith(bytes))) return false;
    this.hold(bytes);
    return true;
  }

  /** Like `admit`, for a rough upper bound. It reserves less on a full heap, so that the request can run alone. */
  admitUpTo(bytes: number): void {
    this.admit(Math.min(bytes, Math.max(0, this.#heap.requestBytesMax('low') - this.#bytes)));
  }

  /**
   * Reserves heap for building the response. Throws RESPONSE_TOO_LARGE if the request would not fit even alone,
   * otherwise TOO_MANY_REQUESTS, and CANCELED after `close`.
   */
  reserve(bytes: number): void {
    if (this.tryAdmit(bytes)) return;
    const needed = this.#bytes + bytes;
    const max = this.#heap.requestBytesAloneMax;
    if (needed <= max || needed <= SMALL_BYTES_MAX) throw this.#busy(bytes);
    const detail = `the response needs at least ${needed} bytes of the heap, at most ${max}: use a limit`;
    throw new QuorateError('RESPONSE_TOO_LARGE', detail);
  }

  /** Like `reserve`, but raises the reservation to `bytes` in total. */
  reserveTotal(bytes: number): void {
    if (bytes > this.#bytes) this.reserve(bytes - this.#bytes);
  }

  /** Counts heap that is allocated already, such as the keys that a write has deleted. It never fails. */
  hold(bytes: number): void {
    if (this.#isClosed) return;
    this.#bytes += bytes;
    this.#heap.holdForRequest(bytes);
  }

  /** Releases part of the reservation. Default: all of it. */
  release(bytes = this.#bytes): void {
    this.hold(-bytes);
  }

  /** Releases everything. Work that outlives the request fails at its next reservation. Idempotent. */
  close(): void {
    this.release();
    this.#isClosed = true;
  }

  #priorityWith(bytes: number): RequestPriority {
    return this.#priority ?? (this.#bytes + bytes <= SMALL_BYTES_MAX ? 'high' : 'low');
  }

  #busy(bytes: number): QuorateError {
    const max = this.#heap.requestBytesMax(this.#priorityWith(bytes));
    const detail = `requests use ${this.#heap.reservedBytes} bytes of the heap, at most ${max}: cannot reserve ${bytes} more`;
    return new QuorateError('TOO_MANY_REQUESTS', detail);
  }
}
