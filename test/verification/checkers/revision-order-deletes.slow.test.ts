/** Deletes, and keys that are created again. */
import { describeVariants } from './kv-notation.ts';

describeVariants('deletes', [
  {
    good: 'a delete creates a revision',
    history: `
      put a=x -> 2
      del a -> {3|2|3} del {1|1|2}
      get a -> {3|2} []`,
    bad: {
      'a delete claims the revision of the put before': 'revision 2 was made by client 1: put a=x',
      'a delete of one key counts two': 'deleted is 2, not 1',
    },
  },
  {
    good: 'a delete of a missing key creates no revision',
    history: `
      put a=x -> 2
      del b -> {2|3|3|2} del {0|0|1|1}
      put c=y -> {3|4|4|3}`,
    bad: {
      'a delete of a missing key consumes a revision': 'revision 3 was made by no call',
      'a delete of a missing key counts a key': 'deleted is 1, not 0',
      'a delete of a missing key counts a key and claims the revision before':
        'revision 2 was made by client 1: put a=x',
    },
  },
  {
    good: 'a second delete of a key finds nothing',
    history: `
      put a=x -> 2
      del a -> 3 del 1
      del a -> {3|4} del {0|1}`,
    bad: { 'a key is deleted twice': 'delete a -> deleted 1 at 4 (20-25 ms): deleted is 1, not 0' },
  },
  {
    good: 'a delete of an existing key counts it',
    history: `
      put a=x -> 2
      del a -> {3|2} del {1|0}`,
    bad: { 'a delete does not find a key that exists': 'deleted is 0, not 1' },
  },
  {
    good: 'a delete of many keys creates one revision',
    history: `
      put a=x -> 2
      put b=y -> 3
      put c=z -> 4
      del a..c -> {5|6|5|5} del {2|2|3|2}
      get a..d -> {5|6|5|5} [{c=z@4|c=z@4|c=z@4|b=y@3 c=z@4}]`,
    bad: {
      'a delete of two keys consumes two revisions': 'revision 5 was made by no call',
      'a delete counts the end of its range': 'deleted is 3, not 2',
      'a delete of two keys leaves one': 'it shows b=y (mod 3, create 3, version 1), not c=z',
    },
  },
  {
    good: 'a delete of a range counts only the keys that are there',
    history: `
      put a=x -> 2
      put b=y -> 3
      del a -> 4 del 1
      del a..c -> 5 del {1|2}`,
    bad: { 'a delete of a range counts a key that was gone': 'deleted is 2, not 1' },
  },
  {
    good: 'a range omits a deleted key',
    history: `
      put a=x -> 2
      del a -> 3 del 1
      put b=y -> 4
      get a..c -> 4 [{|a=x@2 }b=y@4]`,
    bad: { 'a deleted key comes back': 'it shows a=x (mod 2, create 2, version 1), not b=y' },
  },
  {
    good: 'a failed delete has no effect',
    history: `
      put a=x -> 2
      del a -> NO_LEADER
      get a -> {2|2|3} [{a=x@2||}]`,
    bad: {
      'a failed delete removed a key': 'it shows nothing, not a=x',
      'a failed delete created a revision': 'revision 3 was made by no call',
    },
  },
  {
    good: 'a recreated key has version 1 and a new create revision',
    history: `
      put a=x -> 2
      put a=y -> 3
      del a -> 4 del 1
      put a=z -> 5
      get a -> 5 [a=z@5/{5|2|5|2}/{1|1|3|3}]`,
    bad: {
      'a recreated key keeps its create revision': 'create 2, version 1), not a=z (mod 5, create 5, version 1)',
      'a recreated key continues its old version': 'create 5, version 3), not a=z (mod 5, create 5, version 1)',
      'a recreated key keeps both create revision and version':
        'create 2, version 3), not a=z (mod 5, create 5, version 1)',
    },
  },
  {
    good: 'each generation of a recreated key is readable at its revision',
    history: `
      put a=x -> 2
      del a -> 3 del 1
      put a=y -> 4
      get a at 2 -> 4 [a=x@2]
      get a at 3 -> 4 [{|a=x@2}]
      get a at 4 -> 4 [a=y@4{||/2/2}]`,
    bad: {
      'a key is visible between its deletion and recreation': 'range a at 3 -> [a=x (mod 2, create 2, version 1)] at 4',
      'a historical read merges two generations of a key':
        'it shows a=y (mod 4, create 2, version 2), not a=y (mod 4, create 4, version 1)',
    },
  },
]);
