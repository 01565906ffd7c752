import { describe, expect, test } from 'vitest';
import {
  type ConfChange,
  Membership,
  changeConf,
  isLearner,
  isVoter,
  membersOf,
} from '../../../server/raft/membership.ts';
import type { ConfState, Entry } from '../../../server/raft/types.ts';

const conf: ConfState = { voters: [1n, 20n, 300n], learners: [4n] };

function confEntry(index: number, voters: readonly bigint[]): Entry {
  return { kind: 'conf', term: 1, index, data: new Uint8Array(0), conf: { voters, learners: [] } };
}

function normalEntry(index: number): Entry {
  return { kind: 'normal', term: 1, index, data: new Uint8Array(0) };
}

describe('changeConf (Raft membership)', () => {
  test.each<{ name: string; change: ConfChange; result: ConfState | undefined }>([
    {
      name: 'adds a voter in numeric ID order',
      change: { kind: 'addVoter', id: 5n },
      result: { voters: [1n, 5n, 20n, 300n], learners: [4n] },
    },
    {
      name: 'adds a learner',
      change: { kind: 'addLearner', id: 3n },
      result: { voters: [1n, 20n, 300n], learners: [3n, 4n] },
    },
    {
      name: 'promotes a learner',
      change: { kind: 'promote', id: 4n },
      result: { voters: [1n, 4n, 20n, 300n], learners: [] },
    },
    { name: 'removes a voter', change: { kind: 'remove', id: 20n }, result: { voters: [1n, 300n], learners: [4n] } },
    {
      name: 'removes a learner',
      change: { kind: 'remove', id: 4n },
      result: { voters: [1n, 20n, 300n], learners: [] },
    },
    {
      name: 'replaces a voter with a new learner',
      change: { kind: 'replace', id: 9n, replaces: 20n },
      result: { voters: [1n, 300n], learners: [4n, 9n] },
    },
    {
      name: 'replaces a learner with a new learner',
      change: { kind: 'replace', id: 9n, replaces: 4n },
      result: { voters: [1n, 20n, 300n], learners: [9n] },
    },
    { name: 'rejects a member as a replacement', change: { kind: 'replace', id: 1n, replaces: 4n }, result: undefined },
    {
      name: 'rejects replacing an unknown member',
      change: { kind: 'replace', id: 9n, replaces: 8n },
      result: undefined,
    },
    { name: 'rejects adding a voter twice', change: { kind: 'addVoter', id: 1n }, result: undefined },
    { name: 'rejects adding a learner as a voter', change: { kind: 'addVoter', id: 4n }, result: undefined },
    { name: 'rejects adding a voter as a learner', change: { kind: 'addLearner', id: 1n }, result: undefined },
    { name: 'rejects adding a learner twice', change: { kind: 'addLearner', id: 4n }, result: undefined },
    { name: 'rejects promoting a voter', change: { kind: 'promote', id: 1n }, result: undefined },
    { name: 'rejects promoting an unknown member', change: { kind: 'promote', id: 9n }, result: undefined },
    { name: 'rejects removing an unknown member', change: { kind: 'remove', id: 9n }, result: undefined },
    { name: 'rejects ID 0', change: { kind: 'addVoter', id: 0n }, result: undefined },
    { name: 'rejects a negative ID', change: { kind: 'addLearner', id: -1n }, result: undefined },
  ])('applies only valid changes: $name', ({ change, result }) => {
    expect(changeConf(conf, change)).toEqual(result);
  });

  test('rejects removing or replacing the last voter', () => {
    expect(changeConf({ voters: [1n], learners: [] }, { kind: 'remove', id: 1n })).toBeUndefined();
    expect(changeConf({ voters: [1n], learners: [] }, { kind: 'replace', id: 2n, replaces: 1n })).toBeUndefined();
    expect(changeConf({ voters: [1n], learners: [2n] }, { kind: 'remove', id: 1n })).toBeUndefined();
  });

  test('does not mutate its input', () => {
    changeConf(conf, { kind: 'addVoter', id: 5n });
    changeConf(conf, { kind: 'remove', id: 4n });
    expect(conf).toEqual({ voters: [1n, 20n, 300n], learners: [4n] });
  });
});

describe('isVoter, isLearner and membersOf', () => {
  test('distinguish voters from learners, and list members in ID order', () => {
    expect([isVoter(conf, 20n), isVoter(conf, 4n), isVoter(conf, 9n)]).toEqual([true, false, false]);
    expect([isLearner(conf, 20n), isLearner(conf, 4n), isLearner(conf, 9n)]).toEqual([false, true, false]);
    expect(membersOf(conf)).toEqual([1n, 4n, 20n, 300n]);
  });
});

describe('Raft configuration history', () => {
  /**
   *     index   5      6   7      8   9
   *     conf    1 2 3  .   1 2    .   1 2 4
   */
  function history(): Membership {
    const membership = new Membership({ index: 5, conf: { voters: [1n, 2n, 3n], learners: [] } });
    for (const entry of [normalEntry(6), confEntry(7, [1n, 2n]), normalEntry(8), confEntry(9, [1n, 2n, 4n])]) {
      membership.append(entry);
    }
    return membership;
  }

  test.each([
    [5, [1n, 2n, 3n]],
    [6, [1n, 2n, 3n]],
    [7, [1n, 2n]],
    [8, [1n, 2n]],
    [9, [1n, 2n, 4n]],
    [99, [1n, 2n, 4n]],
  ])('returns the configuration in effect at a log index (index %i, voters %s)', (index, voters) => {
    expect(history().at(index).voters).toEqual(voters);
  });

  test('uses the last appended configuration as the current one', () => {
    expect(history().current.voters).toEqual([1n, 2n, 4n]);
    expect(history().currentIndex).toBe(9);
  });

  test('throws for an index before the log start', () => {
    expect(() => history().at(4)).toThrow('before the base');
  });

  test.each([
    [9, [1n, 2n, 4n], 9],
    [8, [1n, 2n], 7],
    [7, [1n, 2n], 7],
    [6, [1n, 2n, 3n], 5],
    [5, [1n, 2n, 3n], 5],
  ])(
    'undoes the membership changes of truncated entries (log ends at index %i, voters %s)',
    (index, voters, currentIndex) => {
      const membership = history();
      membership.truncateAfter(index);
      expect(membership.current.voters).toEqual(voters);
      expect(membership.currentIndex).toBe(currentIndex);
    },
  );

  test.each([5, 6, 7, 8, 9, 12])(
    'keeps the configurations from index %i on when the log is compacted to that index',
    (index) => {
      const trimmed = history();
      trimmed.trimTo(index);
      for (let later = index; later <= 12; later += 1) expect(trimmed.at(later)).toEqual(history().at(later));
      if (index > 5) expect(() => trimmed.at(index - 1)).toThrow('before the base');
    },
  );

  test('keeps the configuration in effect at the compaction point if all later entries are truncated', () => {
    const membership = history();
    membership.trimTo(8);
    membership.truncateAfter(8);
    expect(membership.current.voters).toEqual([1n, 2n]);
  });

  test('is reset by a snapshot', () => {
    const membership = history();
    membership.reset({ index: 20, conf: { voters: [7n], learners: [] } });
    expect(membership.current.voters).toEqual([7n]);
    expect(membership.currentIndex).toBe(20);
    expect(() => membership.at(19)).toThrow('before the base');
  });

  test('rejects an out-of-order entry', () => {
    expect(() => history().append(confEntry(9, [1n]))).toThrow('out of order');
  });
});
