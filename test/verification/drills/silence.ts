/**
 * Returns the longest gap between consecutive times in the sorted `atMs`, including the gaps to `fromMs` and `toMs`.
 */
export function longestSilence(atMs: readonly number[], fromMs: number, toMs: number): number {
  const marks = [fromMs, ...atMs, toMs];
  return marks.reduce((longest, mark, place) => Math.max(longest, mark - (marks[place - 1] ?? mark)), 0);
}
