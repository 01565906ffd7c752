/**
 * Limits the memory outside the heap that large watch responses take on all streams, from their encoding until their
 * clients have read them. While a stream waits for that memory, the streams whose clients do not read are reset.
 */
import type { Clock, Timer } from '../../lib/clock.ts';
import { STALL_CHECK_MS, STALLED_MS_MAX } from '../../member/member.ts';

/** A watch stream that uses a ResponsePool. */
export interface PoolUser {
  /** The use of a pool at which this stream waits. */
  readonly bytesMax: number;
  stalledMs(): number;
  /** Called when the wait for memory ends. It must not call the pool synchronously. */
  wake(): void;
  /** Aborts the stream, which must then leave the pool. */
  reset(): void;
}

export class LargeResponses {
  /** Responses that are joined from parts, for watchers without `fragment`. One of them can exceed any limit. */
  readonly joined: ResponsePool;
  /** Fragments and other responses of one part. They have their own pool, so that they never wait for a joined one. */
  readonly single: ResponsePool;

  constructor(clock: Clock) {
    this.joined = new ResponsePool(clock);
    this.single = new ResponsePool(clock);
  }

  get bytes(): number {
    return this.joined.bytes + this.single.bytes;
  }
}

export class ResponsePool {
  readonly #clock: Clock;
  /** The bytes of each stream, oldest response first. */
  readonly #used = new Map<PoolUser, number>();
  readonly #waiting = new Set<PoolUser>();
  #bytes = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get bytes(): number {
    return this.#bytes;
  }

  isWaiting(user: PoolUser): boolean {
    return this.#waiting.has(user);
  }

  /** Returns whether a stream may add a part now. If not, the stream waits until its `wake` is called. */
  request(user: PoolUser): boolean {
    if (this.#mayGrow(user)) return true;
    this.#waiting.add(user);
    this.#scheduleCheck();
    return false;
  }

  add(user: PoolUser, bytes: number): void {
    this.#used.set(user, (this.#used.get(user) ?? 0) + bytes);
    this.#bytes += bytes;
  }

  /** Frees all memory of a stream. */
  release(user: PoolUser): void {
    this.#bytes -= this.#used.get(user) ?? 0;
    if (!this.#used.delete(user)) return;
    for (const waiting of this.#waiting) {
      if (!this.#mayGrow(waiting)) continue;
      this.#waiting.delete(waiting);
      waiting.wake();
    }
  }

  /** Removes a stream that has ended. */
  leave(user: PoolUser): void {
    this.#waiting.delete(user);
    this.release(user);
    if (this.#waiting.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** The oldest response may exceed the limit. Otherwise incomplete responses would deadlock. */
  #mayGrow(user: PoolUser): boolean {
    return this.#bytes < user.bytesMax || this.#used.keys().next().value === user;
  }

  #scheduleCheck(): void {
    this.#timer ??= this.#clock.setTimer(() => {
      this.#timer = undefined;
      if (this.#waiting.size === 0) return;
      this.#scheduleCheck();
      for (const user of this.#used.keys()) if (user.stalledMs() >= STALLED_MS_MAX) user.reset();
    }, STALL_CHECK_MS);
  }
}
