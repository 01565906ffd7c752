import { describe, expect, it } from 'vitest';
import { lineOf, type Row, type Sample, verdictOf } from './gap-table.ts';
import { type Gap, Progress } from './observation.ts';

const gap = (ms: number, isPinned = true): Gap => ({ ms, isPinned, isOpen: false });

function rowOf(watches: readonly Gap[], changes: Partial<Sample> = {}): Row {
  const gaps = { writes: [gap(1_000)], handovers: [gap(1_000)], watches };
  const sample = { cluster: gap(1_000), gaps, areLocksLost: [false], failures: [], stallMs: 0, ...changes };
  return { role: 'leader', fault: 'frozen', system: 'quorate', route: 'list', samples: [sample] };
}

describe('a row of the failures benchmark', () => {
  it('leaves unpinned clients out of the median', () => {
    const row = rowOf([gap(2_500), gap(100, false), gap(100, false)]);
    expect(lineOf(row)).toContain('2.5 / 2.5');
    expect(verdictOf(row)).toMatch(/^MISSED .* watches 1500 ms after the cluster/);
    expect(verdictOf({ ...row, route: 'address' })).toMatch(/^reached/);
  });

  it('misses the targets if any client does not recover', () => {
    const stalled = new Progress(false);
    stalled.record(500);
    const row = rowOf([gap(1_000), stalled.longestGap(0, 12_000)]);
    expect(lineOf(row)).toContain('1.0 / >11.5');
    expect(verdictOf(row)).toMatch(/^MISSED .* watches did not recover/);
  });

  it.each([{ areLocksLost: [true] }, { failures: ['timeout'] }])('misses the targets with %o', (changes) => {
    expect(verdictOf(rowOf([gap(1_000)], changes))).toMatch(/^MISSED/);
  });
});
