/**
 * Limits the requests in flight and the memory that clients can tie up with requests and large unsent responses. A
 * request over a limit fails with TOO_MANY_REQUESTS. Shutdown uses it to wait for the last request.
 */
import { getHeapStatistics } from 'node:v8';
import { QuorateError } from '../../lib/quorate-error.ts';
import { HeapAccount } from '../../lib/heap-account.ts';

/** The maximum size of a response. Clients must page larger reads. Encoding needs about three times as much memory. */
export const answerBytesMax = 128 * 1024 * 1024;
export const requestsInFlightMax = 32_768;
/**
 * The memory limit for all clients together: a quarter of the V8 heap limit, which follows a container's memory limit.
 * It is at most 512 MiB, and always large enough for one response of the maximum size.
 */
export const bytesHeldMax = Math.min(
  512 * 1024 * 1024,
  Math.max(answerBytesMax, Math.floor(getHeapStatistics().heap_size_limit / 4)),
);

/** Unsent responses and partly received messages smaller than this are not counted against the memory limit. */
export const countedBytesMin = 16 * 1024;

export class RequestLimiter {
  #inFlight = 0;
  #bytesHeld = 0;
  #isClosed = false;
  #idle: PromiseWithResolvers<void> | undefined;
  readonly heap: HeapAccount;

  /** This class counts encoded bytes, which are outside the heap. Each request reserves what it decodes in `heap`. */
  constructor(heap = new HeapAccount()) {
    this.heap = heap;
  }

  /** Admits a request of this size. Throws STOPPED or TOO_MANY_REQUESTS, in which case `leave` must not be called. */
  enter(bytes: number): void {
    if (this.#isClosed) throw new QuorateError('STOPPED');
    if (this.#inFlight >= requestsInFlightMax) {
      throw new QuorateError(
        'TOO_MANY_REQUESTS',
        `${this.#inFlight} requests in flight, at most ${requestsInFlightMax}`,
      );
    }
    this.reserve(bytes);
    this.#inFlight += 1;
  }

  leave(bytes: number): void {
    this.#inFlight -= 1;
    this.#bytesHeld -= bytes;
    if (this.#inFlight === 0) this.#idle?.resolve();
  }

  /** Reserves memory, such as for a large response, until `release`. Throws TOO_MANY_REQUESTS if it does not fit. */
  reserve(bytes: number): void {
    if (this.#bytesHeld + bytes > bytesHeldMax) {
      const detail = `${this.#bytesHeld} bytes in use for clients, at most ${bytesHeldMax}: cannot reserve ${bytes} more`;
      throw new QuorateError('TOO_MANY_REQUESTS', detail);
    }
    this.#bytesHeld += bytes;
  }

  /**
   * Counts an unsent response against the memory limit until `release`, because a slow client keeps it in memory. It
   * never fails, even over the limit, because the response is already allocated.
   */
  hold(bytes: number): void {
    this.#bytesHeld += bytes;
  }

  release(bytes: number): void {
    this.#bytesHeld -= bytes;
  }

  get bytesHeld(): number {
    return this.#bytesHeld;
  }

  /** Rejects all new requests, and resolves when the requests in flight have finished. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#idle ??= Promise.withResolvers();
    if (this.#inFlight === 0) this.#idle.resolve();
    return this.#idle.promise;
  }
}
