/** Feeds each cluster check a violation, to prove that the check can fail. */
import { describe, expect, test } from 'vitest';
import type { Entry, Message, Term } from '../../../server/raft/types.ts';
import { ClusterChecks } from './cluster-checks.ts';
import type { DiskImage } from './fake-disk.ts';
import { statusWith } from './statuses.ts';

const conf = { voters: [1n, 2n, 3n], learners: [] };

function entry(term: number, index: number, byte = 0): Entry {
  return { kind: 'normal', term, index, data: new Uint8Array([byte]) };
}

function disk(terms: readonly Term[], term = 1, vote = 0n): DiskImage {
  return {
    hardState: { term, vote, commit: 0 },
    start: { term: 0, index: 0, conf },
    entries: terms.map((each, place) => entry(each, place + 1)),
    appliedIndex: 0,
  };
}

function logOf(terms: readonly Term[]): { termAt(index: number): Term | undefined } {
  return { termAt: (index) => (index === 0 ? 0 : terms[index - 1]) };
}

/** Returns the checks for members 1, 2, ... with these disks. */
function checksOn(...disks: readonly DiskImage[]): ClusterChecks {
  return new ClusterChecks((id) => disks[Number(id) - 1]);
}

function vote(from: bigint, to: bigint, term: Term): Message {
  return { type: 'voteResponse', from, to, term, pre: false, granted: true };
}

function accepted(from: bigint, index: number, term: Term): Message {
  return { type: 'appendResponse', from, to: 9n, term, accepted: true, index, hintIndex: 0, hintTerm: 0 };
}

describe('Raft safety checker: leaders', () => {
  test('detects two leaders in one term', () => {
    const checks = checksOn();
    checks.observe(logOf([]), undefined, statusWith({ id: 1n, role: 'leader', term: 3 }));
    checks.observe(logOf([]), undefined, statusWith({ id: 1n, role: 'leader', term: 3 }));
    checks.observe(logOf([]), undefined, statusWith({ id: 2n, role: 'leader', term: 4 }));
    expect(() => checks.observe(logOf([]), undefined, statusWith({ id: 2n, role: 'leader', term: 3 }))).toThrow(
      'two leaders in one term',
    );
  });

  test.each([{ terms: [1] }, { terms: [1, 3] }])(
    'detects a leader that lacks a committed entry (log terms $terms)',
    ({ terms }) => {
      const checks = checksOn(disk([1, 2]));
      checks.assumeCommitted(disk([1, 2]), 2);
      const leader = statusWith({ id: 2n, role: 'leader', term: 3, lastIndex: terms.length });
      expect(() => checks.observe(logOf(terms), undefined, leader)).toThrow('a leader lacks a committed entry');
    },
  );

  test('allows a leader to lack an entry that was committed in a later term', () => {
    const checks = checksOn(disk([1, 4]), disk([1, 4]));
    const committed = statusWith({ term: 4, commitIndex: 2, lastIndex: 2 });
    checks.observe(logOf([1, 4]), statusWith({ term: 4, lastIndex: 2 }), committed);
    const late = statusWith({ id: 3n, role: 'leader', term: 3, lastIndex: 1 });
    expect(() => checks.observe(logOf([1]), undefined, late)).not.toThrow();
    expect(() => checks.observe(logOf([1]), undefined, { ...late, term: 5 })).toThrow(
      'a leader lacks a committed entry',
    );
  });
});

describe('Raft safety checker: commits', () => {
  const before = statusWith({ commitIndex: 0, lastIndex: 2 });
  const after = statusWith({ commitIndex: 2, lastIndex: 2 });

  test('accepts a commit that is durable on a quorum', () => {
    expect(() => checksOn(disk([1, 1]), disk([1, 1]), disk([])).observe(logOf([1, 1]), before, after)).not.toThrow();
  });

  test.each([
    { name: 'one disk of three', disks: [disk([1, 1]), disk([1]), disk([])] },
    { name: 'another entry at that index', disks: [disk([1, 1]), disk([1, 2]), disk([1, 2])] },
    { name: 'a copy on a non-voter', disks: [disk([1, 1]), disk([]), disk([]), disk([1, 1])] },
  ])('detects a commit without a durable quorum: $name', ({ disks }) => {
    expect(() => checksOn(...disks).observe(logOf([1, 1]), before, after)).toThrow(
      'committed without a durable quorum',
    );
  });

  test('detects two entries committed at one index', () => {
    const checks = checksOn(disk([1, 1]), disk([1, 1]));
    checks.observe(logOf([1, 1]), before, after);
    expect(() => checks.observe(logOf([1, 2]), before, after)).toThrow('two entries committed at one index');
  });
});

describe('Raft safety checker: durability before sending', () => {
  test.each([
    { name: 'not saved', saved: disk([], 0) },
    { name: 'the vote of another term', saved: disk([], 1, 2n) },
    { name: 'saved for another candidate', saved: disk([], 3, 1n) },
  ])('detects a vote that is not durable: $name', ({ saved }) => {
    expect(() => checksOn(saved).sent(vote(1n, 2n, 3))).toThrow('a vote leaves before it is durable');
  });

  test('detects two votes in one term, even if a crash lost the first', () => {
    let image = disk([], 3, 2n);
    const checks = new ClusterChecks(() => image);
    checks.sent(vote(1n, 2n, 3));
    checks.sent(vote(1n, 2n, 3));
    image = disk([], 3, 3n);
    expect(() => checks.sent(vote(1n, 3n, 3))).toThrow('two votes in one term');
  });

  test('detects an append acknowledged before its entries or term are durable', () => {
    const checks = checksOn(disk([1, 1], 1));
    checks.sent(accepted(1n, 2, 1));
    expect(() => checks.sent(accepted(1n, 3, 1))).toThrow('before it is durable');
    expect(() => checks.sent(accepted(1n, 2, 2))).toThrow('a term that is not durable');
  });
});

describe('Raft safety checker: logs and state machines', () => {
  test('detects an applied entry that is not committed', () => {
    const checks = checksOn(disk([1, 1]));
    checks.assumeCommitted(disk([1]), 1);
    checks.applied(1n, entry(1, 1));
    expect(() => checks.applied(1n, entry(1, 2))).toThrow('not committed');
    expect(() => checks.applied(1n, entry(2, 1))).toThrow('not committed');
  });

  test('detects an entry applied before it is durable locally', () => {
    const checks = checksOn(disk([1, 1]), disk([]));
    checks.assumeCommitted(disk([1]), 1);
    expect(() => checks.applied(2n, entry(1, 1))).toThrow('before it is durable');
  });

  test('detects different entries with the same term and index', () => {
    const checks = checksOn();
    checks.saved([entry(1, 1, 7)]);
    checks.saved([entry(1, 1, 7)]);
    expect(() => checks.saved([entry(1, 1, 8)])).toThrow('two entries under one id');
  });

  test('detects a snapshot of uncommitted entries', () => {
    const checks = checksOn();
    checks.assumeCommitted(disk([1, 1]), 1);
    checks.installed(1n, { term: 1, index: 1, conf });
    expect(() => checks.installed(1n, { term: 1, index: 2, conf })).toThrow('a snapshot of what is not committed');
  });

  test.each([
    { one: [1, 1, 2], other: [1, 1, 2], isFine: true },
    { one: [1, 1, 2], other: [1, 3], isFine: true },
    { one: [1, 2, 3], other: [1, 1, 3], isFine: false },
  ])(
    'accepts two logs only if they satisfy Log Matching (entry terms $one and $other, accepted: $isFine)',
    ({ one, other, isFine }) => {
      const check = () => checksOn(disk(one), disk(other)).checkLogsMatch([1n, 2n]);
      if (isFine) expect(check).not.toThrow();
      else expect(check).toThrow('logs differ below an equal entry');
    },
  );
});

describe('Raft safety checker: reads', () => {
  test('detects a stale read index', () => {
    const checks = checksOn(disk([1, 1]), disk([1, 1]));
    checks.assumeCommitted(disk([1, 1]), 2);
    checks.readRequested(1n, 5);
    expect(() => checks.readAnswered(1n, { token: 5, index: 1 })).toThrow('a stale read');
    checks.readAnswered(1n, { token: 5, index: 2 });
  });

  test('detects a member that uses the same ReadIndex request ID twice', () => {
    const checks = checksOn();
    checks.readRequested(1n, 5);
    checks.readRequested(2n, 5);
    expect(() => checks.readRequested(1n, 5)).toThrow('a read token is used twice');
  });
});
