/**
 * Tracks the sequence numbers of a session's writes. `settled` is the number up to which all writes have ended. The
 * server applies writes in order and caches only a window of replies above `settled`, so no write may be numbered
 * beyond that window.
 *
 * A number is open (no result yet), applied, or a hole (abandoned before it reached the log). For example, with 1 and 2
 * applied, 3 a hole, 4 open and 5 applied, `settled` is 3. The server skips the hole once it receives that `settled`
 * value.
 */
import { assert } from '../../common/assert.ts';

const OPEN = 0;
const APPLIED = 1;
const HOLE = 2;

export class SequenceWindow {
  readonly #size: number;
  /** The states of the writes above `#settled`, indexed by sequence number modulo the window size. */
  readonly #states: Uint8Array;
  #next = 1;
  #settled = 0;
  /** The highest number that the cluster has reported as applied. */
  lastApplied = 0;

  /** `size` is the number of replies that the server caches for the session. */
  constructor(size: number) {
    assert(size >= 1, 'a window holds at least one number');
    this.#size = size;
    this.#states = new Uint8Array(size);
  }

  /** All writes up to this number are applied or abandoned. Invariant: settled < next <= settled + size + 1. */
  get settled(): number {
    return this.#settled;
  }

  /** The sequence number of the next write. */
  get next(): number {
    return this.#next;
  }

  get isFull(): boolean {
    return this.#next - this.#settled > this.#size;
  }

  assign(): number {
    assert(!this.isFull, 'a sequence number beyond the window');
    const sequence = this.#next;
    this.#next += 1;
    this.#states[sequence % this.#size] = OPEN;
    return sequence;
  }

  /** Marks a write as applied, so that the server accepts the next sequence number. */
  applied(sequence: number): void {
    this.#end(sequence, APPLIED);
    if (sequence > this.lastApplied) this.lastApplied = sequence;
  }

  /**
   * Marks a write as abandoned before it reached the Raft log. That leaves a gap in the sequence numbers, so the next
   * write must wait until all earlier writes have ended.
   */
  abandoned(sequence: number): void {
    this.#end(sequence, HOLE);
  }

  /**
   * Returns whether the server, which applies writes in order, will accept the write numbered `sequence`. It will if
   * the previous write was applied, or if no earlier write is still pending.
   */
  mayFollow(sequence: number): boolean {
    const before = sequence - 1;
    return before <= this.#settled || this.#states[before % this.#size] === APPLIED;
  }

  #end(sequence: number, state: number): void {
    assert(sequence > this.#settled && sequence < this.#next, 'a sequence number that is not open');
    this.#states[sequence % this.#size] = state;
    while (this.#settled + 1 < this.#next && this.#states[(this.#settled + 1) % this.#size] !== OPEN) {
      this.#settled += 1;
    }
  }
}
