import { describe, expect, test } from 'vitest';
import { InvariantError } from '../../../common/assert.ts';
import { ENTRY_OVERHEAD_BYTES, RaftLog } from '../../../server/raft/log.ts';
import type { Entry } from '../../../server/raft/types.ts';

function entry(term: number, index: number, bytes = 0): Entry {
  return { kind: 'normal', term, index, data: new Uint8Array(bytes) };
}

/** Returns a durable log whose entries after `start` have these terms. */
function logOf(
  terms: readonly number[],
  options: { start?: number; startTerm?: number; commit?: number; applied?: number } = {},
) {
  const { start = 0, startTerm = 0, commit = start, applied = start } = options;
  return new RaftLog({
    start: { index: start, term: startTerm },
    entries: terms.map((term, place) => entry(term, start + 1 + place)),
    commitIndex: commit,
    appliedIndex: applied,
  });
}

function termsOf(log: RaftLog): readonly (number | undefined)[] {
  return Array.from({ length: log.lastIndex - log.startIndex }, (_, place) => log.termAt(log.startIndex + 1 + place));
}

describe('RaftLog.termAt', () => {
  test.each([
    [4, undefined],
    [5, 2],
    [6, 2],
    [7, 3],
    [8, undefined],
    [-1, undefined],
  ])(
    'knows the terms of stored entries and of the last compacted entry, and no others (index %i gives %s)',
    (index, term) => {
      expect(logOf([2, 3], { start: 5, startTerm: 2 }).termAt(index)).toBe(term);
    },
  );
});

describe('RaftLog.isUpToDate', () => {
  test.each([
    { last: { term: 3, index: 1 }, isUpToDate: true, why: 'a later term wins over any length' },
    { last: { term: 2, index: 3 }, isUpToDate: true, why: 'equal logs' },
    { last: { term: 2, index: 4 }, isUpToDate: true, why: 'same term, longer' },
    { last: { term: 2, index: 2 }, isUpToDate: false, why: 'same term, shorter' },
    { last: { term: 1, index: 9 }, isUpToDate: false, why: 'an older term loses at any length' },
    { last: { term: 0, index: 0 }, isUpToDate: false, why: 'an empty log against one with entries' },
  ])("compares a candidate's log by last term, then by length: returns $isUpToDate ($why)", ({ last, isUpToDate }) => {
    expect(logOf([1, 1, 2]).isUpToDate(last)).toBe(isUpToDate);
  });

  test('compares against the snapshot position if the log is empty', () => {
    const log = logOf([], { start: 7, startTerm: 3 });
    expect(log.isUpToDate({ term: 3, index: 7 })).toBe(true);
    expect(log.isUpToDate({ term: 3, index: 6 })).toBe(false);
  });
});

describe('RaftLog.findTermAtMost', () => {
  //   index  1 2 3 4 5 6 7 8 9
  //   term   1 1 1 4 4 5 5 6 6
  const terms = [1, 1, 1, 4, 4, 5, 5, 6, 6];
  test.each([
    { index: 9, term: 6, found: '6/9' },
    { index: 9, term: 9, found: '6/9' },
    { index: 99, term: 9, found: '6/9' },
    { index: 9, term: 5, found: '5/7' },
    { index: 6, term: 5, found: '5/6' },
    { index: 9, term: 3, found: '1/3' },
    { index: 2, term: 4, found: '1/2' },
    { index: 9, term: 0, found: '0/0' },
    { index: 0, term: 9, found: '0/0' },
  ])(
    'finds the last entry with at most a given index and term ($found for index $index, term $term)',
    ({ index, term, found }) => {
      const id = logOf(terms).findTermAtMost(index, term);
      expect(`${id.term}/${id.index}`).toBe(found);
    },
  );

  test.each([
    { index: 8, term: 1, found: '3/5' },
    { index: 5, term: 9, found: '3/5' },
    { index: 2, term: 9, found: '3/2' },
  ])(
    'treats compacted entries as having the last compacted term ($found for index $index, term $term)',
    ({ index, term, found }) => {
      const id = logOf([4, 4, 4], { start: 5, startTerm: 3 }).findTermAtMost(index, term);
      expect(`${id.term}/${id.index}`).toBe(found);
    },
  );
});

describe('RaftLog.findNew', () => {
  test.each([
    { name: 'existing entries', entries: [entry(1, 2), entry(2, 3)], index: undefined },
    { name: 'one new entry', entries: [entry(2, 3), entry(2, 4)], index: 4 },
    { name: 'a conflict', entries: [entry(1, 2), entry(3, 3), entry(3, 4)], index: 3 },
    { name: 'no entries', entries: [], index: undefined },
  ])(
    'finds the first received entry that the log lacks or contradicts (index $index for $name)',
    ({ entries, index }) => {
      expect(logOf([1, 1, 2]).findNew(entries)?.index).toBe(index);
    },
  );
});

describe('RaftLog.slice', () => {
  const log = new RaftLog({
    start: { index: 0, term: 0 },
    entries: [entry(1, 1, 10), entry(1, 2, 10), entry(1, 3, 500), entry(1, 4, 10)],
    commitIndex: 0,
    appliedIndex: 0,
  });
  const two = 2 * (10 + ENTRY_OVERHEAD_BYTES);
  test.each([
    { from: 1, bytesMax: Infinity, indexes: [1, 2, 3, 4] },
    { from: 1, bytesMax: two, indexes: [1, 2] },
    { from: 1, bytesMax: two - 1, indexes: [1] },
    { from: 1, bytesMax: 0, indexes: [1] },
    { from: 3, bytesMax: 100, indexes: [3] },
    { from: 4, bytesMax: 100, indexes: [4] },
    { from: 5, bytesMax: 100, indexes: [] },
  ])(
    'stops at the byte limit, except for the first entry ($indexes from index $from, limit $bytesMax)',
    ({ from, bytesMax, indexes }) => {
      expect(log.slice(from, bytesMax).map((each) => each.index)).toEqual(indexes);
    },
  );

  test('honors the index and count limits', () => {
    expect(log.slice(1, Infinity, 3).map((each) => each.index)).toEqual([1, 2, 3]);
    expect(log.slice(2, Infinity, 4, 2).map((each) => each.index)).toEqual([2, 3]);
  });

  test('throws for trimmed entries', () => {
    expect(() => logOf([1], { start: 3, startTerm: 1 }).slice(3, 100)).toThrow(InvariantError);
  });
});

describe('RaftLog append and truncate', () => {
  test('append rejects an index gap and a decreasing term', () => {
    const log = logOf([1, 2]);
    expect(() => log.append(entry(2, 4))).toThrow('gap');
    expect(() => log.append(entry(2, 2))).toThrow('gap');
    expect(() => log.append(entry(1, 3))).toThrow('terms fall');
    log.append(entry(2, 3));
    expect(termsOf(log)).toEqual([1, 2, 2]);
  });

  test('committed entries are never truncated', () => {
    const log = logOf([1, 1, 1], { commit: 2 });
    expect(() => log.truncateAfter(1)).toThrow('truncating committed entries');
    log.truncateAfter(2);
    expect(termsOf(log)).toEqual([1, 1]);
  });

  test('the byte count tracks appends, truncation and trimming', () => {
    const log = logOf([]);
    for (let index = 1; index <= 4; index += 1) log.append(entry(1, index, 100));
    expect(log.bytes).toBe(4 * (100 + ENTRY_OVERHEAD_BYTES));
    log.truncateAfter(3);
    expect(log.bytes).toBe(3 * (100 + ENTRY_OVERHEAD_BYTES));
    log.handOut(1);
    log.saved(1);
    log.commitTo(3);
    log.appliedTo(3);
    log.trimTo(1);
    expect(log.bytes).toBe(2 * (100 + ENTRY_OVERHEAD_BYTES));
    log.trimTo(3);
    expect(log.bytes).toBe(0);
  });
});

describe('RaftLog.stableIndex (the last persisted index)', () => {
  test('advances as each disk write completes', () => {
    const log = logOf([]);
    log.append(entry(1, 1));
    expect(log.handOut(1).map((each) => each.index)).toEqual([1]);
    log.append(entry(1, 2));
    log.append(entry(1, 3));
    expect(log.handOut(2).map((each) => each.index)).toEqual([2, 3]);
    expect(log.handOut(3)).toEqual([]);
    expect(log.stableIndex).toBe(0);
    log.saved(1);
    expect(log.stableIndex).toBe(1);
    log.saved(3);
    expect(log.stableIndex).toBe(3);
  });

  test('advances over several disk writes that are acknowledged together', () => {
    const log = logOf([]);
    for (let index = 1; index <= 3; index += 1) {
      log.append(entry(1, index));
      log.handOut(index);
    }
    log.saved(2);
    expect(log.stableIndex).toBe(2);
  });

  test('ignores a completed write of entries that were since replaced', () => {
    const log = logOf([1]);
    log.append(entry(1, 2));
    log.append(entry(1, 3));
    log.handOut(1);
    log.truncateAfter(1);
    log.append(entry(2, 2));
    log.handOut(2);
    log.truncateAfter(1);
    log.append(entry(3, 2));
    log.append(entry(3, 3));
    log.handOut(3);
    log.saved(1);
    expect(log.stableIndex).toBe(1);
    log.saved(2);
    expect(log.stableIndex).toBe(1);
    log.saved(3);
    expect(log.stableIndex).toBe(3);
  });

  test('decreases when stable entries are truncated', () => {
    const log = logOf([1, 1, 1]);
    expect(log.stableIndex).toBe(3);
    log.truncateAfter(2);
    log.append(entry(2, 3));
    expect(log.stableIndex).toBe(2);
    expect(log.handOut(1).map((each) => `${each.term}/${each.index}`)).toEqual(['2/3']);
  });

  test('ignores writes that started before a snapshot was restored', () => {
    const log = logOf([1]);
    log.append(entry(1, 2));
    log.handOut(1);
    log.restore({ index: 10, term: 2, conf: { voters: [1n], learners: [] } });
    log.append(entry(2, 11));
    log.handOut(3);
    log.saved(2);
    expect(log.stableIndex).toBe(10);
    log.saved(3);
    expect(log.stableIndex).toBe(11);
  });
});

describe('RaftLog commit and apply', () => {
  test('the commit index never decreases or exceeds the last index', () => {
    const log = logOf([1, 1, 1], { commit: 2 });
    expect(log.commitTo(1)).toBe(false);
    expect(log.commitTo(2)).toBe(false);
    expect(log.commitTo(3)).toBe(true);
    expect(() => log.commitTo(4)).toThrow('commit beyond the log');
  });

  test('only committed and persisted entries are applied', () => {
    const log = logOf([1]);
    log.append(entry(1, 2));
    log.handOut(1);
    log.commitTo(2);
    expect(log.nextToApply(1000, 10).map((each) => each.index)).toEqual([1]);
    expect(() => log.appliedTo(2)).toThrow('applied beyond the applicable index');
    log.saved(1);
    expect(log.nextToApply(1000, 10).map((each) => each.index)).toEqual([1, 2]);
  });

  test('nextToApply returns consecutive batches without gaps', () => {
    const log = logOf([1, 1, 1, 1, 1], { commit: 5 });
    const seen: number[] = [];
    for (let page = log.nextToApply(1, 2); page.length > 0; page = log.nextToApply(1, 2)) {
      seen.push(...page.map((each) => each.index));
      log.appliedTo(seen.at(-1) ?? 0);
    }
    expect(seen).toEqual([1, 2, 3, 4, 5]);
  });

  test('lowering the applied index throws, except for a late report of an entry that a snapshot replaced', () => {
    const log = logOf([1, 1, 1], { commit: 3, applied: 2 });
    expect(() => log.appliedTo(1)).toThrow('applied goes back');
    log.restore({ index: 9, term: 2, conf: { voters: [1n], learners: [] } });
    log.appliedTo(3);
    expect(log.appliedIndex).toBe(9);
  });
});

describe('RaftLog trim and restore', () => {
  test('a trimmed log keeps the term and index of the last trimmed entry', () => {
    const log = logOf([1, 2, 2, 3], { commit: 4, applied: 4 });
    expect(log.trimTo(2)).toEqual({ index: 2, term: 2 });
    expect(log.startIndex).toBe(2);
    expect(log.matches({ index: 2, term: 2 })).toBe(true);
    expect(log.termAt(1)).toBeUndefined();
    expect(termsOf(log)).toEqual([2, 3]);
  });

  test('trimming the whole log is idempotent', () => {
    const log = logOf([1, 2], { commit: 2, applied: 2 });
    log.trimTo(2);
    log.trimTo(2);
    expect([log.startIndex, log.lastIndex, log.lastTerm]).toEqual([2, 2, 2]);
  });

  test.each([
    { to: 3, why: 'unapplied entries' },
    { to: 0, why: 'entries before the log start' },
  ])('trimming outside the applied part of the log throws: $why', ({ to }) => {
    const log = logOf([1, 1, 1], { start: 1, startTerm: 1, commit: 4, applied: 2 });
    expect(() => log.trimTo(to)).toThrow(InvariantError);
  });

  test('restoring a snapshot throws unless its index is above the commit index', () => {
    const log = logOf([1, 1], { commit: 2 });
    const conf = { voters: [1n], learners: [] };
    expect(() => log.restore({ index: 2, term: 1, conf })).toThrow('snapshot goes back');
    log.restore({ index: 3, term: 1, conf });
    expect([log.startIndex, log.commitIndex, log.appliedIndex, log.lastIndex]).toEqual([3, 3, 3, 3]);
  });

  test.each([
    { commit: 3, applied: 0, wrong: 'commit <= last' },
    { commit: 0, applied: 1, wrong: 'applied <= commit' },
  ])(
    'the constructor rejects inconsistent applied, commit and last indexes (violated rule: $wrong)',
    ({ commit, applied, wrong }) => {
      expect(() => logOf([1, 1], { commit, applied })).toThrow(wrong);
    },
  );
});

describe('the memory of a RaftLog', () => {
  const COUNT = 200;
  /** Returns entries whose data are views into separate blocks, like those that arrive between other traffic. */
  const sparse = (bytes: number): Entry[] =>
    Array.from({ length: COUNT }, (_, place) => ({
      ...entry(1, place + 1),
      data: Buffer.alloc(65_536, place).subarray(100, 100 + bytes),
    }));

  describe.each(['appended', 'loaded'])('with %s entries', (origin) => {
    test.each([0, 30, 5_000, 40_000])('is about their size if each has %i bytes of a larger block', (bytes) => {
      const entries = sparse(bytes);
      const start = { index: 0, term: 0 };
      const log = new RaftLog({ start, entries: origin === 'loaded' ? entries : [], commitIndex: 0, appliedIndex: 0 });
      if (origin === 'appended') for (const each of entries) log.append(each);

      const kept = log.slice(1, Infinity).map(({ data }) => data);
      expect(Buffer.concat(kept).equals(Buffer.concat(entries.map(({ data }) => data)))).toBe(true);
      const blocks = [...new Set(kept.map(({ buffer }) => buffer))];
      expect(blocks.reduce((sum, { byteLength }) => sum + byteLength, 0)).toBeLessThanOrEqual(COUNT * bytes + 65_536);
    });
  });

  test('has no second copy of an entry that almost fills its buffer', () => {
    const log = logOf([]);
    const data = Buffer.alloc(100_000).subarray(50);
    log.append({ ...entry(1, 1), data });
    expect(log.slice(1, Infinity)[0]?.data).toBe(data);
  });
});
