/**
 * Counts the indexes from 0 to `length - 1` for which `holds` is true, by binary search. Those indexes must precede all
 * others.
 */
export function countLeading(length: number, holds: (index: number) => boolean): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (holds(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
