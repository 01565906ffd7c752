/**
 * A text notation for list-append histories, with one transaction per line, and a test helper for pairs of histories.
 *
 *   c1 0-10 ok       a x 1, r y [1 2]
 *   c2 5-20 unknown  r x [], a x 2
 */
import { describe, expect, test } from 'vitest';
import { checkAppendCycles } from './append-cycles.ts';
import type { AppendOp, AppendRecord } from './append-op.ts';

/** An invalid history and a similar valid one. `bad` and `good` are their test titles. */
export interface Pair {
  readonly bad: string;
  /** A substring of the single violation message expected for `badHistory`. */
  readonly violation: string;
  readonly badHistory: string;
  readonly good: string;
  readonly goodHistory: string;
}

export function describePairs(theme: string, pairs: readonly Pair[]): void {
  describe(`list-append checker: ${theme}`, () => {
    test.each(pairs)('reports a violation: $bad', ({ violation, badHistory }) => {
      expect(checkAppendCycles(parseHistory(badHistory))).toEqual([expect.stringContaining(violation)]);
    });
    test.each(pairs)('accepts: $good', ({ goodHistory }) => {
      expect(checkAppendCycles(parseHistory(goodHistory))).toEqual([]);
    });
  });
}

export function parseHistory(text: string): readonly AppendRecord[] {
  return text.trim().split('\n').map(parseRecord);
}

function parseRecord(line: string): AppendRecord {
  const found = /^\s*c(\d+) (\d+)-(\d+) (ok|failed|unknown)\s+(.+)$/.exec(line);
  const [client, startMs, endMs] = (found?.slice(1, 4) ?? []).map(Number);
  const outcome = (['ok', 'failed', 'unknown'] as const).find((name) => name === found?.[4]);
  const ops = (found?.[5] ?? '').split(',').map((op) => parseOp(op.trim()));
  if (client === undefined || startMs === undefined || endMs === undefined || outcome === undefined) {
    throw new Error(`not a transaction: ${line}`);
  }
  return { client, ops, outcome, startMs, endMs };
}

function parseOp(text: string): AppendOp {
  const append = /^a (\w+) (\w+)$/.exec(text);
  if (append?.[1] !== undefined && append[2] !== undefined) {
    return { kind: 'append', key: append[1], element: append[2] };
  }
  const read = /^r (\w+) \[([\w ]*)\]$/.exec(text);
  if (read?.[1] === undefined || read[2] === undefined) throw new Error(`not an operation: ${text}`);
  return { kind: 'read', key: read[1], list: read[2].split(' ').filter((element) => element !== '') };
}
