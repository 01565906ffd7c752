/** Usage of the V8 heap, in which a member keeps all current keys and values. */

export interface HeapUsage {
  /** Bytes in use after the last full garbage collection. */
  readonly usedBytes: number;
  /** The V8 heap limit, without the young generation. Node.js aborts the process when it needs more. */
  readonly limitBytes: number;
}

/** Returns the latest heap usage, or undefined before the first measurement. */
export type MeasuredHeap = () => HeapUsage | undefined;

/**
 * The heap counts as full when its free space falls to LEFT_BYTES_MIN, or to the fraction LEFT_SHARE_MIN of the heap
 * limit. V8 may then abort the process at any moment.
 */
const LEFT_BYTES_MIN = 20 * 1024 * 1024;
const LEFT_SHARE_MIN = 0.05;

/** Thrown when the member's state does not fit into the V8 heap. */
export class HeapError extends Error {
  override readonly name = 'HeapError';
}

/** Returns whether the heap is almost at its limit. Returns false if it has not been measured yet. */
export function isFull(room: HeapUsage | undefined): boolean {
  if (room === undefined) return false;
  const { usedBytes, limitBytes } = room;
  return limitBytes - usedBytes <= Math.max(LEFT_BYTES_MIN, limitBytes * LEFT_SHARE_MIN);
}

/** Throws HeapError if the heap is almost full while the member loads its state. */
export function assertFits(room: HeapUsage | undefined): void {
  if (room === undefined || !isFull(room)) return;
  const { usedBytes, limitBytes } = room;
  throw new HeapError(
    `the data does not fit into memory: ${usedBytes} bytes are in use before loading has finished, and the heap limit is ${limitBytes}. If a restart \
does not help, raise the container's memory limit, or set NODE_OPTIONS=--max-old-space-size=${Math.ceil((limitBytes * 2) / 2 ** 20)}`,
  );
}
