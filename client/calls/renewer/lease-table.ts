/**
 * Shared memory between the main thread and the lease renewer thread: each lease's last renewal, and when the main
 * event loop last ran. Each lease has a slot, which only the renewer writes after the first write. A slot is a seqlock:
 * its version is odd during a write, so a reader can detect a torn read without blocking.
 */
import type { Moment } from '../../core/lease-deadline.ts';
import { type Clock, systemClock } from '../../lib/clock.ts';

/** A monotonic clock in ms with the same origin in all threads, unlike `performance.now`. Precise to a microsecond. */
export const sharedClock: Clock = { ...systemClock, now: () => Number(process.hrtime.bigint() / 1_000n) / 1_000 };

/** The maximum number of leases per client with `leaseRenewer: 'worker'`. */
export const LEASES_MAX = 4_096;

/**
 * The number of shared-memory cells per lease: a seqlock version, the send time of the last renewal on the monotonic
 * clock (microseconds) and on the wall clock (ms), the TTL (ms), the time of a disconnect on both clocks, or 0, and
 * the number of lapses.
 */
const FIELDS = 7;
const TICK = LEASES_MAX * FIELDS;

export interface Renewal {
  /** When the keepalive was sent, on the monotonic clock that all threads share. */
  readonly sent: Moment;
  readonly ttlMs: number;
  /** When the lease's connection broke after this renewal, if that started a grace period. */
  readonly disconnectedAt?: Moment | undefined;
  /** See `HeldLease.lapses`. Undefined before the first. */
  readonly lapses?: number | undefined;
}

/** Converts to microseconds, rounding down so that a renewal never appears newer than it is. */
const microseconds = (ms: number): bigint => BigInt(Math.floor(ms * 1_000));
const milliseconds = (us: bigint): number => Number(us) / 1_000;

export class LeaseTable {
  readonly memory: SharedArrayBuffer;
  readonly #cells: BigInt64Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer((TICK + 1) * BigInt64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#cells = new BigInt64Array(memory);
  }

  tick(nowMs: number): void {
    Atomics.store(this.#cells, TICK, microseconds(nowMs));
  }

  /** When the main thread's event loop last ran, in ms on the monotonic clock that all threads share. */
  get tickedAt(): number {
    return milliseconds(Atomics.load(this.#cells, TICK));
  }

  write(slot: number, { sent, ttlMs, disconnectedAt, lapses = 0 }: Renewal): void {
    const at = slot * FIELDS;
    Atomics.add(this.#cells, at, 1n);
    Atomics.store(this.#cells, at + 1, microseconds(sent.now));
    Atomics.store(this.#cells, at + 2, BigInt(Math.floor(sent.wall)));
    Atomics.store(this.#cells, at + 3, BigInt(Math.floor(ttlMs)));
    Atomics.store(this.#cells, at + 4, microseconds(disconnectedAt?.now ?? 0));
    Atomics.store(this.#cells, at + 5, BigInt(Math.floor(disconnectedAt?.wall ?? 0)));
    Atomics.store(this.#cells, at + 6, BigInt(lapses));
    Atomics.add(this.#cells, at, 1n);
  }

  /** Returns the last renewal of the lease at index `slot`, or undefined if the other thread is writing that slot. */
  read(slot: number): Renewal | undefined {
    const at = slot * FIELDS;
    const version = Atomics.load(this.#cells, at);
    if (version % 2n !== 0n) return undefined;
    const now = milliseconds(Atomics.load(this.#cells, at + 1));
    const wall = Number(Atomics.load(this.#cells, at + 2));
    const ttlMs = Number(Atomics.load(this.#cells, at + 3));
    const brokeAt = milliseconds(Atomics.load(this.#cells, at + 4));
    const disconnectedAt =
      brokeAt === 0 ? undefined : { now: brokeAt, wall: Number(Atomics.load(this.#cells, at + 5)) };
    const lapses = Number(Atomics.load(this.#cells, at + 6)) || undefined;
    return Atomics.load(this.#cells, at) === version
      ? { sent: { now, wall }, ttlMs, disconnectedAt, lapses }
      : undefined;
  }
}
