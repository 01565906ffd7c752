/** The check of a member's final store contents. */
import { describe, expect, test } from 'vitest';
import { describeVariants, parseKvHistory } from './kv-notation.ts';
import { revisionsInDoubt } from './revision-order.ts';

describeVariants('the final state of a member', [
  {
    good: 'the member holds what was written',
    history: `
      put a=x -> 2
      put b=y -> 3
      final {3|2|3|3|4} [a=x@2 {b=y@3||b=y@2||b=y@3}]`,
    bad: {
      'the member lost the last write and its revision': 'at the end: range',
      'the member moved a write to another revision': 'it shows b=y (mod 2, create 2, version 1), not b=y (mod 3',
      'the member lost a key': 'it shows nothing, not b=y',
      'the member is at a revision that no call created': 'revision 4 was made by no call',
    },
  },
  {
    good: 'the member holds no more than what was written',
    history: `
      put a=x -> 2
      put b=y -> NO_LEADER
      final {2|3|2} [a=x@2{| b=y@3| c=z@2}]`,
    bad: {
      'the member kept a failed write': 'it was written by a call that failed',
      'the member invented a key': 'no call wrote that',
    },
  },
  {
    good: 'the member has the past versions of a key',
    history: `
      put a=x -> 2
      put a=y -> 3
      put a=z -> 4
      final 4 [a=z@4/2/3] past [a={y|y|y|v}@3/2/2 a={x@2|x@3/2/2|w@2}]`,
    bad: {
      'the member has two versions of one revision': 'it shows a=x (mod 3, create 2, version 2), not a=y',
      'the member invented the first version': 'no call wrote that',
      'the member invented a version in between': 'no call wrote that',
    },
  },
  {
    good: 'the member does not hold what was deleted',
    history: `
      put a=x -> 2
      del a -> 3 del 1
      final {3|3|2} [{|a=x@2|a=x@2}] past [a=x@2]`,
    bad: {
      'the member lost a delete': 'it shows a=x (mod 2, create 2, version 1), not nothing',
      'the member lost a delete and its revision': 'answered from revision 2, although revision 3 had been seen',
    },
  },
  {
    good: 'the member lacks an indeterminate put that was never read',
    history: `
      put a=x -> 2
      put a=y -> ?
      get a -> {2|3} [a={x@2|y@3/2/2}]
      final 2 [a=x@2]`,
    bad: { 'the member lost an indeterminate put that was read': 'at the end: range' },
  },
  {
    good: 'the member has applied an indeterminate put',
    history: `
      put a=x -> 2
      put a=y -> {?|NO_LEADER}
      final 3 [a=y@3/2/2] past [a=x@2]`,
    bad: { 'the member has applied a failed put': 'it was written by a call that failed' },
  },
  {
    good: 'a past version reveals the revision of an indeterminate put',
    history: `
      put a=w -> ?
      put a=x -> 3
      put a=y -> {4|5}
      final {4|5} [a=y@{4/2/3|5/2/3}] past [a=w@2]`,
    bad: { 'a revision has no writer once all past versions are attributed': 'revision 4 was made by no call' },
  },
  {
    good: 'an overwritten key keeps its create revision',
    history: `
      put a=x -> 2
      put a=y -> 3
      final 3 [a=y@3/{2/2|3/1}] past [a=x@2]`,
    bad: {
      'the version of a key restarts without a delete':
        'it shows a=y (mod 3, create 3, version 1), not a=y (mod 3, create 2',
    },
  },
  {
    good: 'the member of a store that began at 10 is at 10 when nothing was written',
    history: `
      first 10
      put a=x -> NO_LEADER
      final {10|9|11} []`,
    bad: {
      'the member is below the initial revision': 'in a store that began at 10',
      'the member is at a revision that no call created': 'revision 11 was made by no call',
    },
  },
]);

describe("the history checker's list of revisions whose writer is unknown", () => {
  test.each([
    ['is empty if every call got a response', 'put a=x -> 2', []],
    ['includes a revision skipped by the acknowledged writes', 'put a=x -> ?\nput b=y -> ?\nput c=z -> 3', [2]],
    ['includes a revision seen only in a read header', 'put a=x -> 2\ndel a -> ?\nget a -> 3 []', [3]],
    ['excludes a revision whose value was read', 'put a=x -> ?\nput b=y -> ?\nget a..c -> 3 [a=x@2]', [3]],
    ['starts at the initial revision', 'first 10\nput a=x -> ?\nput b=y -> 12', [11]],
  ] as const)('%s', (_, text, expected) => {
    const { history, firstRevision } = parseKvHistory(text);
    expect(revisionsInDoubt(history, firstRevision)).toEqual(expected);
  });
});
