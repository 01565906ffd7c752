/** Splits a large batch into slices, so that encoding it or passing it to an engine does not block the event loop. */
import type { EngineOp, Pause } from './engine.ts';

/** Limits on one slice of a large batch. A slice at either limit takes a few milliseconds to process. */
const SLICE_ITEMS_MAX = 2_000;
const SLICE_BYTES = 1024 * 1024;

/** Passes `items` to `take` in slices of limited count and size, and awaits `pause` after each slice. */
export async function inSlices<T>(
  items: readonly T[],
  bytesOf: (item: T) => number,
  take: (slice: readonly T[]) => void,
  pause: Pause,
): Promise<void> {
  for (let from = 0; from < items.length;) {
    const end = endOfSlice(items, from, bytesOf);
    take(items.slice(from, end));
    await pause();
    from = end;
  }
}

export function isOneSlice<T>(items: readonly T[], bytesOf: (item: T) => number): boolean {
  return endOfSlice(items, 0, bytesOf) === items.length;
}

export function bytesOfOp(op: EngineOp): number {
  return op.key.length + (op.type === 'put' ? op.value.length : 0);
}

function endOfSlice<T>(items: readonly T[], from: number, bytesOf: (item: T) => number): number {
  const last = Math.min(items.length, from + SLICE_ITEMS_MAX);
  let end = from;
  for (let bytes = 0; end < last && bytes < SLICE_BYTES; end += 1) bytes += bytesOf(items[end] as T);
  return end;
}
