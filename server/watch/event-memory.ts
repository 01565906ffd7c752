/** Counts the heap that buffered events take, against a limit of its own and in the member's HeapAccount. */
import type { HeapAccount } from '../lib/heap-account.ts';

/** The heap is retained in steps of this size. The first step is free, so that light traffic never calls the account. */
const STEP_BYTES = 64 * 1024;

export class EventMemory {
  readonly #heap: HeapAccount;
  readonly #bytesMax: number;
  #bytes = 0;
  #retainedBytes = 0;

  constructor(heap: HeapAccount, bytesMax: number) {
    this.#heap = heap;
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** False if the limit is reached, or if the heap is too full to cover what is buffered. */
  get hasRoom(): boolean {
    return this.#bytes < this.#bytesMax && this.#cover();
  }

  /** Counts events that are on the heap already. It never fails, so the caller must check `hasRoom` first. */
  add(bytes: number): void {
    this.#bytes += bytes;
    this.#cover();
  }

  remove(bytes: number): void {
    this.#bytes -= bytes;
    const spareBytes = this.#retainedBytes - wholeSteps(this.#bytes);
    if (spareBytes <= 0) return;
    this.#retainedBytes -= spareBytes;
    this.#heap.dismiss(spareBytes);
  }

  #cover(): boolean {
    const missingBytes = wholeSteps(this.#bytes) - this.#retainedBytes;
    if (missingBytes === 0) return true;
    if (!this.#heap.tryRetain(missingBytes)) return false;
    this.#retainedBytes += missingBytes;
    return true;
  }
}

function wholeSteps(bytes: number): number {
  return Math.floor(bytes / STEP_BYTES) * STEP_BYTES;
}
