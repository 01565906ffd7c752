/**
 * The memory that this member has for more data: all current keys and values are there. Told as a share of what there is to use, and 1 is the
 * end. Only a full garbage collection says what is taken, so whatever was written or deleted since then is counted beside it.
 */
import type { HeapUsage, MeasuredHeap } from '../../lib/heap-usage.js';
import type { RaftNode } from '../../node/raft-node.js';
import { REQUEST_WRITES_MAX } from '../../state/model/write-limits.js';

/** Of the heap's limit. Near it Node.js collects garbage all the time, and at it the process ends: on all members at once, and at each start. */
const HEAP_FULL = 0.8;
/** The same while one request deletes as many keys as it may. It is applied again at each start, so it must always fit. */
const HEAP_FULL_DELETING = 0.9;
/** What such a request takes for each of them until it is done, and what a key takes beside its name and value. */
const DELETED_KEY_BYTES = 440;
const KEY_BYTES = 150;
/** Heap for each uncompacted old version: four numbers and their share of a chunk. The value is on disk only. */
const OLD_VERSION_BYTES = 33;
/** With less than this share of the heap the data are not what fills it, but a program that embeds the member: to refuse more would not help. */
const DATA_SHARE_MIN = 0.1;
/** What has come to its end, this or a quota, has enough again below this share: so it does not come and go. */
export const ENOUGH = 0.9;
/** After so many, what the last garbage collection found may be long gone, and the next one only comes when much is written: 30 s. */
const HEAP_LOOKS_MAX = 150;

export interface HeapSpaceParts {
  readonly node: Pick<RaftNode, 'isServing' | 'machine'>;
  /** What stays in memory. Another object means that it was measured again. Undefined: not yet. */
  readonly heap?: MeasuredHeap;
  /** Has it measured now, which may stop the process for a moment. */
  readonly measureHeap?: () => void;
}

export class HeapSpace {
  readonly #parts: HeapSpaceParts;
  /** As last measured, and what the keys and values took then. */
  #heap: (HeapUsage & { readonly stateBytes: number }) | undefined;
  #measured: HeapUsage | undefined;
  /** Since it came to its end, and has not had enough. */
  #fullLooks = 0;
  /** At the last look. */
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

  look(): void {
    const { node, heap } = this.#parts;
    const { machine, isServing } = node;
    const measured = heap?.();
    // While another state takes the place of the present one, both are in memory.
    const isOfOne = isServing && (this.#machine ?? machine) === machine;
    this.#machine = machine;
    if (measured !== undefined && measured !== this.#measured) {
      this.#measured = measured;
      if (isOfOne) this.#heap = { ...measured, stateBytes: stateBytes(machine) };
    }
    const isFull = this.share >= (this.#fullLooks > 0 ? ENOUGH : 1);
    this.#fullLooks = isFull ? this.#fullLooks + 1 : 0;
    if (this.#fullLooks === HEAP_LOOKS_MAX) this.#parts.measureHeap?.();
  }

  /** For people. */
  describe(): Readonly<Record<string, number>> {
    return this.#heap === undefined
      ? {}
      : { heapBytes: this.#heapBytes(this.#heap), heapLimitBytes: this.#heap.limitBytes };
  }

  /** What was written or deleted since it was measured counts as well. */
  #heapBytes(measured: { readonly usedBytes: number; readonly stateBytes: number }): number {
    return Math.max(0, measured.usedBytes + stateBytes(this.#parts.node.machine) - measured.stateBytes);
  }
}

/** In memory, about. A deleted key is there until it is compacted. */
function stateBytes({ liveBytes, keyCount, oldVersions }: RaftNode['machine']): number {
  return liveBytes + keyCount * KEY_BYTES + oldVersions * OLD_VERSION_BYTES;
}
