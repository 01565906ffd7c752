/** Calls with an indeterminate outcome. */
import { describeVariants } from './kv-notation.ts';

describeVariants('indeterminate calls that were seen', [
  {
    good: 'an indeterminate put is read',
    history: `
      put a=x -> {?|NO_LEADER}
      get a -> 2 [a=x@2]`,
    bad: { 'a failed put is read': 'it was written by a call that failed' },
  },
  {
    good: 'an indeterminate put that is not seen need not have happened',
    history: `
      put a=x -> {?|2}
      put b=y -> {2|3}
      get a -> {2|3} []`,
    bad: { 'a put that was acknowledged is not seen': 'it shows nothing, not a=x' },
  },
  {
    good: 'an indeterminate put may happen long after it was given up',
    history: `
      put a=x -> ?
      get a -> 1 []
      put a=y -> 2
      get a -> 2 [a=y@2]
      get a -> 3 [a={x|y}@3/2/2]`,
    bad: { 'a put that was acknowledged happens once more': 'range a -> [a=y (mod 3, create 2, version 2)] at 3' },
  },
  {
    good: 'an indeterminate put happens once',
    history: `
      put a=x -> ?
      get a -> 2 [a=x@2]
      put a=y -> 3
      get a -> {3|4} [a={y@3/2/2|x@4/2/3}]`,
    bad: { 'an indeterminate put happens twice': 'it was also seen at revision 2, so it happened twice' },
  },
  {
    good: 'an indeterminate put that was seen stays',
    history: `
      put a=x -> ?
      get a -> 2 [a=x@2]
      get a -> {2|2|1} [{a=x@2||}]`,
    bad: {
      'an indeterminate put that was seen is gone': 'it shows nothing, not a=x',
      'an indeterminate put is read and then rolled back with its revision':
        'answered from revision 1, although revision 2',
    },
  },
  {
    good: 'an indeterminate put that was seen created the revision where it was seen',
    history: `
      put a=x -> ?
      get a -> 2 [a=x@2]
      put b=y -> {3|4}`,
    bad: { 'a revision is skipped after the only indeterminate put was read': 'revision 3 was made by no call' },
  },
  {
    good: 'an indeterminate put is seen at the revision that it made',
    history: `
      put a=x -> 2
      put b=y -> ?
      put a=z -> {4|4|3}
      get b -> {4|4|3} [b=y@{3|4|3}]`,
    bad: {
      'an indeterminate put is seen at the revision of another call': 'revision 4 was made by client 1: put a=z',
      'a put is served with the revision of an indeterminate one that was seen':
        'revision 3 was made by client 1: put a=z',
    },
  },
  {
    good: 'all writes of an indeterminate transaction are visible',
    history: `
      txn then put a=x; put b=y else - -> ?
      get a..c -> 2 [a=x@2{ b=y@2|| b=y@3}]`,
    bad: {
      'half of an indeterminate transaction is visible': 'it shows nothing, not b=y',
      'the writes of an indeterminate transaction have two revisions': 'so it happened twice',
    },
  },
  {
    good: 'an indeterminate transaction runs the branch that its compare selects',
    history: `
      put a=x -> 2
      txn if mod(a)=2 then put a=y else put b=z -> ?
      get a..c -> 3 [{a=y@3/2/2|a=x@2 b=z@3}]`,
    bad: { 'an indeterminate transaction took the wrong branch': 'it shows a=x (mod 2, create 2, version 1), not a=y' },
  },
  {
    good: 'an indeterminate transaction happened where its compare held',
    history: `
      put a=x -> 2
      txn if mod(a)={2|3} then put b=z else - -> ?
      get b -> 3 [b=z@3]`,
    bad: {
      'an indeterminate transaction is seen though its compare did not hold':
        'where it could not have written anything',
    },
  },
  {
    good: 'an indeterminate put is seen after it began',
    history: `
      c1 {10-40|30-40} put a=x -> ?
      c2 20-25 get a -> 2 [a=x@2]`,
    bad: {
      'an indeterminate put is seen before it began': 'written at revision 2, although revision 2 had been seen before',
    },
  },
  {
    good: 'an indeterminate put comes after what was seen before it began',
    history: `
      put b=y -> {2|3}
      put a=x -> ?
      get a -> 3 [a=x@{3|2}]`,
    bad: {
      'an indeterminate put appears before a write that was acknowledged before it began':
        'written at revision 2, although revision 3',
    },
  },
  {
    good: 'the version of a key counts two indeterminate puts',
    history: `
      put a=x -> ?
      put a=y -> ?
      get a -> 3 [a=y@3/2/{2|1}]`,
    bad: {
      'an indeterminate put has the version of a new key, and the create revision of an old one': 'version 1), not a=y',
    },
  },
]);

describeVariants('revision gaps and indeterminate calls', [
  {
    good: 'an indeterminate put explains a gap',
    history: `
      put a=x -> 2
      put b=y -> {?|NO_LEADER|?}
      put a=z -> {4|4|5}`,
    bad: {
      'a failed put does not explain a gap': 'revision 3 was made by no call',
      'one indeterminate put does not explain two revisions': 'was made by no call',
    },
  },
  {
    good: 'the gap comes after what was seen before the indeterminate call began',
    history: `
      put a=x -> {2|3}
      put b=y -> ?
      put a=z -> 4`,
    bad: { 'the gap comes before what was seen before the indeterminate call began': 'revision 2 was made by no call' },
  },
  {
    good: 'an indeterminate call explains a gap that came long after it',
    history: `
      put b=y -> ?
      put a=x -> 2
      put a=w -> 3
      put a=z -> {5|4}
      get b -> {5|5} [{b=y@4|b=y@4}]`,
    bad: { 'a read has a revision above the last write': 'revision 5 was made by no call' },
  },
  {
    good: 'two indeterminate puts explain two gaps, whichever made which',
    history: `
      put b=y -> ?
      put c=z -> {?|NO_LEADER}
      put a=x -> 3
      put a=w -> 5`,
    bad: { 'one indeterminate put does not explain two gaps': 'was made by no call' },
  },
  {
    good: 'two indeterminate puts of which each must have happened explain two gaps',
    history: `
      put b=y -> ?
      {put c=z|del c} -> ?
      put a=x -> 4`,
    bad: {
      'an indeterminate put does not explain two gaps where the other call changes nothing': 'was made by no call',
    },
  },
  {
    good: 'the gap was seen after the indeterminate call began',
    history: `
      c1 0-5 put a=x -> 2
      c2 {10|21}-30 put b=y -> ?
      c3 15-20 get a -> 3 [a=x@2]`,
    bad: { 'the gap was seen before the indeterminate call began': 'revision 3 was made by no call' },
  },
  {
    good: 'of two indeterminate puts the one whose value a compare found created the gap',
    history: `
      put a=x -> ?
      put a=y -> ?
      txn if value(a)={y|w} then put b=z else - -> 3 yes ok`,
    bad: { 'a compare found a value that neither of two indeterminate puts wrote': 'succeeded is true, not false' },
  },
  {
    good: 'a delete finds the key of an indeterminate put',
    history: `
      put {a|b}=x -> ?
      txn then del a; get a else - -> 3 yes del 1; []`,
    bad: { 'a delete found a key that no client put': 'deleted is 1, not 0' },
  },
  {
    good: 'an indeterminate put is beyond the limit of a read',
    history: `
      put a=x -> 2
      put b=y -> ?
      get a..c limit 1 -> 3 [a=x@2] of {2|1}
      del b -> 4 del 1`,
    bad: { 'an indeterminate put is not counted by a read, but was there': 'was made by no call' },
  },
  {
    good: 'an indeterminate put and then an indeterminate delete explain two gaps',
    history: `
      put a=x -> 2
      put b=y -> ?
      txn if mod(a)=1 then put c=v else del {a|c} -> ?
      put d=z -> 5
      get a at 3 -> 5 [a=x@2]
      get a -> 5 []`,
    bad: { 'a key is missing that neither branch of an indeterminate transaction deletes': 'was made by no call' },
  },
  {
    good: 'a read reveals which of two indeterminate puts filled the gap',
    history: `
      put b=y -> ?
      put c=z -> ?
      put a=x -> 3
      get b..d -> 3 [{c=z@2|}]`,
    bad: {
      'a read sees neither of the two puts that could fill the gap': 'it shows nothing, not',
    },
  },
  {
    good: 'an indeterminate delete explains a gap, and the key that is gone',
    history: `
      put a=x -> 2
      del a -> {?|NO_LEADER|?}
      put b=y -> {4|4|3}
      get a..c -> {4|4|3} [b=y@{4|4|3}]`,
    bad: {
      'a failed delete does not explain a key that is gone': 'revision 3 was made by no call',
      'an indeterminate delete removes a key and leaves no revision for it':
        'it shows b=y (mod 3, create 3, version 1), not a=x',
    },
  },
  {
    good: 'an indeterminate delete does not explain a gap where its key was not there, but another indeterminate call may',
    history: `
      del b -> ?
      put a=x -> {?|NO_LEADER}
      put c=y -> 3`,
    bad: { 'an indeterminate delete of a missing key creates no revision': 'revision 2 was made by no call' },
  },
  {
    good: 'an indeterminate delete created the revision after the put of its key',
    history: `
      put a=x -> {2|3}
      del a -> ?
      put b=y -> 4`,
    bad: {
      'an indeterminate delete did not make the revision before the put of its key': 'revision 2 was made by no call',
    },
  },
  {
    good: 'an indeterminate delete of a range removes all of it at once',
    history: `
      put a=x -> 2
      put b=y -> 3
      del a..c -> ?
      get a..c -> 4 [{|b=y@3}]`,
    bad: { 'an indeterminate delete of a range removes half of it': 'revision 4 was made by no call' },
  },
  {
    good: 'an indeterminate put between two acknowledged puts counts as a version',
    history: `
      put a=x -> 2
      put a=w -> ?
      put a=y -> 4
      get a -> 4 [a=y@4/2/{3|2|4}]`,
    bad: {
      'a put in a gap is not counted, and no other call can have created the gap': 'revision 3 was made by no call',
      'a put in a gap is counted twice': 'version 4), not a=y (mod 4, create 2',
    },
  },
  {
    good: 'the key version reveals which indeterminate put filled the gap',
    history: `
      put a=x -> 2
      put a=w -> ?
      put b=v -> {?|NO_LEADER}
      put a=y -> 4
      get a -> 4 [a=y@4/2/2]`,
    bad: { 'the key version rules out the only put that could fill the gap': 'revision 3 was made by no call' },
  },
  {
    good: 'a key that came back must have been deleted by the indeterminate delete',
    history: `
      put a=x -> 2
      put b=v -> ?
      del a -> {?|NO_LEADER}
      put a=y -> 4
      get a -> 4 [a=y@4]`,
    bad: { 'the version of a key restarts without a delete': 'not a=y (mod 4, create 2, version 2)' },
  },
  {
    good: 'an indeterminate transaction explains a gap where its compare held',
    history: `
      put a=x -> 2
      txn if mod(a)={2|1} then put b=y else - -> ?
      put c=z -> 4`,
    bad: {
      'an indeterminate transaction whose compare never held creates no revision': 'revision 3 was made by no call',
    },
  },
  {
    good: 'an indeterminate transaction explains a gap by its other branch',
    history: `
      put a=x -> 2
      txn if mod(a)=1 then put b=y else {del a|del b} -> ?
      put c=z -> 4
      get a -> 4 []`,
    bad: { 'an indeterminate transaction that deletes nothing creates no revision': 'revision 3 was made by no call' },
  },
  {
    good: 'a later successful compare reveals which put filled the gap',
    history: `
      put a=x -> 2
      put a=w -> ?
      {put|del} b{=v|} -> ?
      txn if mod(a)=2 then put a=y else - -> 4 yes ok`,
    bad: {
      'a compare held though the only call that can have created the gap touched its key':
        'revision 3 was made by no call',
    },
  },
  {
    good: 'a compare on a value proves that the indeterminate put happened',
    history: `
      put a=x -> ?
      txn if value(a)={x|y} then put b=z else - -> 3 yes ok`,
    bad: { 'a compare on a value that no client wrote held': 'succeeded is true, not false' },
  },
  {
    good: 'an indeterminate put and an indeterminate delete of it created two revisions, in this order',
    history: `
      c1 0-10 put a=x -> ?
      c2 0-10 del a -> ?
      put b=y -> 4
      get a -> 4 [{|a=x@2|a=x@3}]`,
    bad: {
      'an indeterminate delete created a revision and its key is still there': 'was made by no call',
      'an indeterminate delete created a revision before its key was there': 'revision 2 was made by no call',
    },
  },
  {
    good: 'three indeterminate calls are put in the only order that explains what was read between them',
    history: `
      put a=x -> ?
      put b=y -> ?
      del a -> ?
      put c=z -> 5
      get a..c at 2 -> 5 [{a=x@2|b=y@2|}]
      get a..c at 3 -> 5 [{|b=y@2|a=x@3}]
      get a..c at 4 -> 5 [b=y@{4|2|4}]`,
    bad: {
      'a revision changed nothing': 'it shows b=y (mod 2, create 2, version 1), not a=x',
      'the first revision of an empty store leaves nothing': 'was made by no call',
    },
  },
  {
    good: 'an indeterminate read and an indeterminate compaction make no revision',
    history: `
      put a=x -> 2
      get a -> ?
      compact 2 -> ?
      put a=y -> {3|4}`,
    bad: { 'a gap cannot have been made by an indeterminate read or compaction': 'revision 3 was made by no call' },
  },
]);
