/**
 * Estimates how full the heap is, as a fraction where 1 means full. All current keys and values live on the heap. Only
 * a full garbage collection gives an exact figure, so the estimate adds the change in state size since the last one.
 */
import type { HeapUsage, MeasuredHeap } from '../../lib/heap-usage.js';
import type { RaftNode } from '../../node/raft-node.js';
import { REQUEST_WRITES_MAX } from '../../state/model/write-limits.js';

/**
 * The fraction of the heap limit that counts as full. Near the limit Node.js collects garbage constantly, and at the
 * limit it crashes: on all members at once, and again on every restart.
 */
const HEAP_FULL = 0.8;
/**
 * The heap also counts as full if the largest possible delete request would temporarily raise its usage above this
 * fraction of the limit. A delete that exhausted the heap would be replayed, and crash again, on every restart.
 */
const HEAP_FULL_DELETING = 0.9;
/** Estimated heap bytes that deleting one key needs temporarily. */
const DELETED_KEY_BYTES = 440;
/** Estimated heap bytes per key, in addition to its name and value. */
const KEY_BYTES = 150;
/** Heap bytes per uncompacted old version of a key: four numbers plus array overhead. Its value is on disk only. */
const OLD_VERSION_BYTES = 33;
/**
 * If the stored data takes less than this fraction of the heap limit, a full heap is caused by the program that embeds
 * the member, so a NOSPACE alarm would not help.
 */
const DATA_SHARE_MIN = 0.1;
/** A full heap or quota counts as full until usage drops below this fraction, so that the alarm does not flap. */
export const RECOVERED_SHARE = 0.9;
/**
 * After this many consecutive checks (30 s) with a full heap, a new measurement is forced. The heap is measured at a
 * full garbage collection, and none may occur while writes are rejected, so the last figure may be outdated.
 */
const FULL_CHECKS_MAX = 150;

export interface HeapSpaceParts {
  readonly node: Pick<RaftNode, 'isServing' | 'machine'>;
  /** Returns the retained heap size, as a new object after each measurement, or undefined before the first one. */
  readonly heap?: MeasuredHeap;
  /** Forces a heap measurement, which may pause the process briefly. */
  readonly measureHeap?: () => void;
}

export class HeapSpace {
  readonly #parts: HeapSpaceParts;
  /** The last heap measurement, with the estimated size of the state at that time. */
  #heap: (HeapUsage & { readonly stateBytes: number }) | undefined;
  #measured: HeapUsage | undefined;
  /** Consecutive checks that found the heap full. */
  #fullChecks = 0;
  /** The state machine at the last check, to detect a snapshot install. */
  #machine: RaftNode['machine'] | undefined;

  constructor(parts: HeapSpaceParts) {
    this.#parts = parts;
  }

  get share(): number {
    if (this.#heap === undefined) return 0;
    const { machine } = this.#parts.node;
    const { limitBytes } = this.#heap;
    if (machine.bytes + machine.keyCount * KEY_BYTES < limitBytes * DATA_SHARE_MIN) return 0;
    const bytes = this.#heapBytes(this.#heap);
    const deletingBytes = Math.min(machine.keyCount, REQUEST_WRITES_MAX) * DELETED_KEY_BYTES;
    return Math.max(bytes / HEAP_FULL, (bytes + deletingBytes) / HEAP_FULL_DELETING) / limitBytes;
  }

  check(): void {
    const { node, heap } = this.#parts;
    const { machine, isServing } = node;
    const measured = heap?.();
    // Ignore measurements taken during a snapshot install, when both the old and the new state are in memory.
    const isSameState = isServing && (this.#machine ?? machine) === machine;
    this.#machine = machine;
    if (measured !== undefined && measured !== this.#measured) {
      this.#measured = measured;
      if (isSameState) this.#heap = { ...measured, stateBytes: stateBytes(machine) };
    }
    const isFull = this.share >= (this.#fullChecks > 0 ? RECOVERED_SHARE : 1);
    this.#fullChecks = isFull ? this.#fullChecks + 1 : 0;
    if (this.#fullChecks === FULL_CHECKS_MAX) this.#parts.measureHeap?.();
  }

  /** Returns heap figures for logs and warnings. */
  describe(): Readonly<Record<string, number>> {
    return this.#heap === undefined
      ? {}
      : { heapBytes: this.#heapBytes(this.#heap), heapLimitBytes: this.#heap.limitBytes };
  }

  /** Returns the measured heap usage, adjusted for the growth or shrinkage of the state since then. */
  #heapBytes(measured: { readonly usedBytes: number; readonly stateBytes: number }): number {
    return Math.max(0, measured.usedBytes + stateBytes(this.#parts.node.machine) - measured.stateBytes);
  }
}

/** Estimates the heap that the state uses. A deleted key still counts until it is compacted. */
function stateBytes({ liveBytes, keyCount, oldVersions }: RaftNode['machine']): number {
  return liveBytes + keyCount * KEY_BYTES + oldVersions * OLD_VERSION_BYTES;
}
