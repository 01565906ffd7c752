import { describe, expect, it } from 'vitest';
import { parseTxn } from '../../ctl/commands/txn-script.ts';
import { grid, pairs } from '../../ctl/output/grid.ts';

/** More than a function call can take as arguments. */
const COUNT = 150_000;
const numbers = Array.from({ length: COUNT }, (_, index) => `${index}`);

describe('quoratectl tables', () => {
  it('align 150,000 rows', () => {
    const columns = ['A', 'B'].map((title) => ({ title, of: (row: string) => row }));
    const lines = grid(columns, numbers).split('\n');
    expect([lines.length, lines[1], lines.at(-1)]).toEqual([COUNT + 1, '0       0', '149999  149999']);
  });

  it('align 150,000 name-value pairs', () => {
    const lines = pairs(numbers.map((name) => [name, 'x'])).split('\n');
    expect([lines.length, lines[0], lines.at(-1)]).toEqual([COUNT, '0:      x', '149999: x']);
  });
});

describe('the script parser of quoratectl txn', () => {
  it('rejects a transaction branch with more than 65,536 lines', () => {
    expect(() => parseTxn(Buffer.from(`\n${'get a\n'.repeat(65_537)}`))).toThrow('65537 lines, and the limit is 65536');
  });
});
