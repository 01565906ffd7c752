/**
 * Bounds what clients may make this member hold: requests that are being served, and the bytes of requests and of
 * large answers that are not sent yet. What does not fit is refused by name. Knows when the last request has left.
 */
import { getHeapStatistics } from 'node:v8';
import { createDeferred, type Deferred } from '../../lib/deferred.js';
import { QuorateError } from '../../lib/quorate-error.js';

/** An answer beyond this is refused: read it in pages. Encoding it needs about three times as much memory. */
export const answerBytesMax = 128 * 1024 * 1024;
export const requestsInFlightMax = 32_768;
/** A quarter of what the heap may grow to: a container gets its memory from the same limit. One answer always fits. */
export const bytesHeldMax = Math.min(
  512 * 1024 * 1024,
  Math.max(answerBytesMax, Math.floor(getHeapStatistics().heap_size_limit / 4)),
);

/** Of an answer that nobody has read yet, or a message that is still to become whole: less is not worth counting. */
export const countedBytesMin = 16 * 1024;

export class RequestGate {
  #inFlight = 0;
  #bytesHeld = 0;
  #isClosed = false;
  #idle: Deferred<void> | undefined;

  /** Throws STOPPED or TOO_MANY_REQUESTS; then nothing entered, and nothing may leave. */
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

  /** Before a large answer is made. Throws TOO_MANY_REQUESTS; else release() gives the room back. */
  reserve(bytes: number): void {
    if (this.#bytesHeld + bytes > bytesHeldMax) {
      const detail = `${this.#bytesHeld} bytes held for clients, at most ${bytesHeldMax}: ${bytes} more do not fit`;
      throw new QuorateError('TOO_MANY_REQUESTS', detail);
    }
    this.#bytesHeld += bytes;
  }

  /** For a large answer, until its stream is closed: a client that reads slowly makes us hold it. */
  hold(bytes: number): void {
    this.#bytesHeld += bytes;
  }

  release(bytes: number): void {
    this.#bytesHeld -= bytes;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get bytesHeld(): number {
    return this.#bytesHeld;
  }

  /** Refuses everything from now on; resolves when all that entered before has left. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#idle ??= createDeferred();
    if (this.#inFlight === 0) this.#idle.resolve();
    return this.#idle.promise;
  }
}
