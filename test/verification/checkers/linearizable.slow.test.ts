import { describe, expect, it } from 'vitest';
import { checkLinearizability, REGISTER_OPERATIONS_MAX } from './linearizable.ts';
import { registersIn } from './linearizable-register.ts';
import { Search } from './linearizable-search.ts';
import type { Operation } from './operation.ts';
import { parseDiagram } from './register-notation.ts';

/** Two similar histories: the first obeys `rule` and the second violates it. */
interface Pair {
  readonly rule: string;
  readonly good: string;
  readonly bad: string;
  /** Substrings of the violation message that is expected for the invalid history. */
  readonly violation: readonly string[];
}

const pairs: readonly Pair[] = [
  {
    rule: 'a read sees what was written before it began',
    good: `
      [put a] [get a]`,
    bad: `
      [put a] [get -]`,
    violation: ['r1: client 1: range r1 -> []', 'can leave r1=a;', 'nothing was only the initial state'],
  },
  {
    rule: 'only a read concurrent with a write may return the previous value',
    good: `
      [put a] [put b  ]
                 [get a]`,
    bad: `
      [put a] [put b  ]
                       [get a]`,
    violation: ['client 2: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'once a write was seen, a later read sees it, too',
    good: `
      [put a] [put b               ]
                [get a]  [get b]`,
    bad: `
      [put a] [put b               ]
                [get b]  [get a]`,
    violation: ['client 2: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'once a client has read a write, later reads of all clients see it',
    good: `
      [put a] [put b                 ]
                [get b  ]
                        [get a]`,
    bad: `
      [put a] [put b                 ]
                [get b  ]
                          [get a]`,
    violation: ['client 3: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'writes at the same time have one order for all',
    good: `
      [put a]
      [put b]
               [get b]
                  [get b]`,
    bad: `
      [put a]
      [put b]
               [get b]
                  [get a]`,
    violation: ['client 4: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'a write that was overwritten does not come back',
    good: `
      [put a                      ]
      [put b                      ]
         [get a] [get b]  [get b]`,
    bad: `
      [put a                      ]
      [put b                      ]
         [get a] [get b]  [get a]`,
    violation: ['client 3: range r1 -> [r1=a', '(26-32 ms)', 'can leave r1=b'],
  },
  {
    rule: 'a value is seen only after its write began',
    good: `
            [put a]
      [get a]`,
    bad: `
             [put a]
      [get a]`,
    violation: ['client 2: range r1 -> [r1=a', 'can leave nothing', 'r1=a was made by client 1: put r1=a'],
  },
  {
    rule: 'calls of two clients are concurrent if one starts at the instant the other ends',
    good: `
      [put a]
            [get -]`,
    bad: `
      [put a]
             [get -]`,
    violation: ['client 2: range r1 -> []', 'can leave r1=a'],
  },
  {
    rule: 'a long read may see any state that was there meanwhile, and none from before',
    good: `
      [put a] [put b] [put c]
                     [get b    ]`,
    bad: `
      [put a] [put b] [put c]
                     [get a    ]`,
    violation: ['client 2: range r1 -> [r1=a', 'can leave r1='],
  },
  {
    rule: 'two reads during a write see one order',
    good: `
      [put a] [put b            ]
                [get a         ]
                  [get b]`,
    bad: `
      [put a] [put b            ]
                [get b]
                        [get a]`,
    violation: ['client 3: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'the last of three writes stays',
    good: `
      [put a]
         [put b]
            [put c]  [get a] [get a]`,
    bad: `
      [put a]
         [put b]
            [put c]  [get a] [get c]`,
    violation: ['client 3: range r1 -> [r1=c', 'can leave r1=a'],
  },
  {
    rule: 'a write begun after another ended comes after it',
    good: `
      [put a]   [get a]
           [put b]`,
    bad: `
      [put a]         [get a]
              [put b]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'a value that is read was written by a client',
    good: `
      [put a] [get a]`,
    bad: `
      [put a] [get z]`,
    violation: ['client 1: range r1 -> [r1=z', 'r1=z was written by no call that may have happened'],
  },
  {
    rule: 'a value that is read was written under that key',
    good: `
      [put a] [r2 put z] [r2 get z]`,
    bad: `
      [put a] [r2 put z] [r1 get z]`,
    violation: ['r1: client 1: range r1 -> [r1=z', 'r1=z was written by no call'],
  },
  {
    rule: 'a write that failed is not seen',
    good: `
      [put a] [put bX [get a]`,
    bad: `
      [put a] [put bX [get b]`,
    violation: ['client 1: range r1 -> [r1=b', 'can leave r1=a; r1=b was written by no call that may have happened'],
  },
  {
    rule: 'only successful reads must return the current value',
    good: `
      [put a] [get -X`,
    bad: `
      [put a] [get -]`,
    violation: ['client 1: range r1 -> []', 'can leave r1=a'],
  },
  {
    rule: 'a write of unknown outcome may have happened, but not before it began',
    good: `
      [put a] [put b?
                [get b]`,
    bad: `
      [put a]          [put b?
                [get b]`,
    violation: ['client 2: range r1 -> [r1=b', 'r1=b was made by client 1: put r1=b -> unknown'],
  },
  {
    rule: 'a write of unknown outcome may never happen, but not happen and be gone',
    good: `
      [put a] [put b? [get a] [get a]`,
    bad: `
      [put a] [put b? [get b] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'a write of unknown outcome may happen late, and then it stays',
    good: `
      [put a] [put b? [get a] [get b]`,
    bad: `
      [put a] [put b? [get a] [get b] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', '(38-44 ms)', 'can leave r1=b'],
  },
  {
    rule: 'a write of unknown outcome happens at most once',
    good: `
      [put a? [put b] [get b] [get a]`,
    bad: `
      [put a? [get a] [put b] [get b] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', '(38-44 ms)', 'can leave r1=b'],
  },
  {
    rule: 'of two writes of unknown outcome, the one seen last stays',
    good: `
      [put a? [put b? [get b] [get a]`,
    bad: `
      [put a? [put b? [get b] [get a] [get b]`,
    violation: ['client 1: range r1 -> [r1=b', 'can leave r1=a'],
  },
  {
    rule: 'what was deleted is gone',
    good: `
      [put a] [del 1] [get -]`,
    bad: `
      [put a] [del 1] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave nothing'],
  },
  {
    rule: 'a delete of a missing key counts none',
    good: `
      [del 0] [put a]`,
    bad: `
      [del 1] [put a]`,
    violation: ['client 1: delete r1 -> deleted 1', 'can leave nothing'],
  },
  {
    rule: 'a delete of an existing key counts it',
    good: `
      [put a] [del 1]`,
    bad: `
      [put a] [del 0]`,
    violation: ['client 1: delete r1 -> deleted 0', 'can leave r1=a'],
  },
  {
    rule: 'a deletion of one key counts one at most',
    good: `
      [put a] [del 1]`,
    bad: `
      [put a] [del 2]`,
    violation: ['client 1: delete r1 -> deleted 2', 'can leave r1=a'],
  },
  {
    rule: 'of two deletions at the same time, one finds the key',
    good: `
      [put a] [del 1]
                [del 0]`,
    bad: `
      [put a] [del 1]
                [del 1]`,
    violation: ['client 2: delete r1 -> deleted 1', 'can leave nothing'],
  },
  {
    rule: 'two deletions find the key if a write may have come in between',
    good: `
      [put a] [del 1]
                 [put b]
                     [del 1]`,
    bad: `
      [put a] [del 1]
                            [put b]
                     [del 1]`,
    violation: ['client 3: delete r1 -> deleted 1', 'can leave nothing'],
  },
  {
    rule: 'two deletions find the key if a write of unknown outcome may have come in between',
    good: `
      [put a] [put b? [del 1] [del 1]`,
    bad: `
      [put a] [put bX [del 1] [del 1]`,
    violation: ['client 1: delete r1 -> deleted 1', '(30-36 ms)', 'can leave nothing'],
  },
  {
    rule: 'a deletion of unknown outcome explains that nothing is there, and that it stays so',
    good: `
      [put a] [del? [get -] [get -]`,
    bad: `
      [put a] [del? [get -] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave nothing'],
  },
  {
    rule: 'a deletion of unknown outcome happens at most once',
    good: `
      [put a] [del? [get a] [put b] [get -]`,
    bad: `
      [put a] [del? [get -] [put b] [get -]`,
    violation: ['client 1: range r1 -> []', '(36-42 ms)', 'can leave r1=b'],
  },
  {
    rule: 'a compare-and-swap by value writes',
    good: `
      [put a] [if a put b] [get b]`,
    bad: `
      [put a] [if a put b] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'a compare-and-swap succeeds only if the value matches',
    good: `
      [put a] [put c] [if c put b]`,
    bad: `
      [put a] [put c] [if a put b]`,
    violation: ['client 1: txn if value(r1)=a', 'can leave r1=c; r1=a was made by client 1: put r1=a'],
  },
  {
    rule: 'a compare-and-swap fails only if the value differs',
    good: `
      [put a] [put c] [if a put b !]`,
    bad: `
      [put c] [put a] [if a put b !]`,
    violation: ['client 1: txn if value(r1)=a', 'not succeeded', 'can leave r1=a'],
  },
  {
    rule: 'a compare-and-swap that was rejected writes nothing',
    good: `
      [put a] [if c put b !] [get a]`,
    bad: `
      [put a] [if c put b !] [get b]`,
    violation: ['client 1: range r1 -> [r1=b', 'r1=b was written by no call that may have happened'],
  },
  {
    rule: 'a compare-and-swap that was rejected reads what is there',
    good: `
      [put a] [if c put b ! get a]`,
    bad: `
      [put a] [if c put b ! get -]`,
    violation: ['client 1: txn if value(r1)=c', 'not succeeded, []', 'can leave r1=a'],
  },
  {
    rule: 'a failed compare-and-swap does not read the expected value',
    good: `
      [put a] [put c           ]
               [if a put b ! get c]`,
    bad: `
      [put a] [put c           ]
               [if a put b ! get a]`,
    violation: ['client 2: txn if value(r1)=a', 'not succeeded, [r1=a', 'can leave r1=c'],
  },
  {
    rule: 'of two compare-and-swaps of one value, one succeeds',
    good: `
      [put a] [if a put b]
               [if a put c !]`,
    bad: `
      [put a] [if a put b]
               [if a put c]`,
    violation: ['txn if value(r1)=a', 'succeeded', 'r1=a was made by client 1: put r1=a'],
  },
  {
    rule: 'a compare-and-swap follows the one that made its value',
    good: `
      [put a] [if b put c    ] [get c]
                [if a put b]`,
    bad: `
      [put a] [if b put c    ] [get c]
                               [if a put b]`,
    violation: ['client 1: txn if value(r1)=b', 'can leave r1=a'],
  },
  {
    rule: 'a value compare on a missing key is false',
    good: `
      [if a put b !] [get -]`,
    bad: `
      [if a put b] [get b]`,
    violation: ['client 1: txn if value(r1)=a', 'can leave nothing; r1=a was written by no call'],
  },
  {
    rule: 'a put-if-absent succeeds only if the key is missing',
    good: `
      [put x] [del 1] [if - put a]`,
    bad: `
      [put x] [get x] [if - put a]`,
    violation: ['client 1: txn if mod(r1)=0', 'can leave r1=x'],
  },
  {
    rule: 'a put-if-absent fails only if the key exists',
    good: `
      [put x] [if - put a ! get x]`,
    bad: `
      [put x] [del 1] [if - put a !]`,
    violation: ['client 1: txn if mod(r1)=0', 'not succeeded', 'can leave nothing'],
  },
  {
    rule: 'only one of two concurrent put-if-absent calls succeeds',
    good: `
      [if - put a     ]
       [if - put b ! get a]`,
    bad: `
      [if - put a     ]
       [if - put b        ]`,
    violation: ['client 2: txn if mod(r1)=0', 'can leave r1=a'],
  },
  {
    rule: 'a compare-and-swap succeeds only if the mod revision matches',
    good: `
      [put a @5] [put c @6] [if @6 put b]`,
    bad: `
      [put a @5] [put c @6] [if @5 put b]`,
    violation: ['client 1: txn if mod(r1)=5', 'can leave r1=c; r1=a was made by client 1: put r1=a'],
  },
  {
    rule: 'a compare-and-swap fails only if the mod revision differs',
    good: `
      [put a @5] [put c @6] [if @5 put b !]`,
    bad: `
      [put a @5] [put c @6] [if @6 put b !]`,
    violation: ['client 1: txn if mod(r1)=6', 'not succeeded', 'can leave r1=c'],
  },
  {
    rule: 'a mod revision returned by a read identifies the value that was read',
    good: `
      [put a? [get a @5] [if @5 put b] [put c]`,
    bad: `
      [put a? [get a @5] [put c] [if @5 put b]`,
    violation: ['client 1: txn if mod(r1)=5', 'can leave r1=c'],
  },
  {
    rule: 'a mod revision returned by a historical read identifies the value that was read',
    good: `
      [put a? [put c] [past a @5] [if @5 put b !]`,
    bad: `
      [put a? [put c] [past a @5] [get a @5] [if @5 put b !]`,
    violation: ['client 1: txn if mod(r1)=5', 'not succeeded', 'can leave r1=a'],
  },
  {
    rule: 'a successful compare-and-swap on an unobserved revision writes its value',
    good: `
      [put a] [if @9 put b] [get b]`,
    bad: `
      [put a] [if @9 put b] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'a failed compare-and-swap on an unobserved revision writes nothing',
    good: `
      [put a] [if @9 put b !] [get a]`,
    bad: `
      [put a] [if @9 put b !] [get b]`,
    violation: ['client 1: range r1 -> [r1=b', 'r1=b was written by no call'],
  },
  {
    rule: 'a compare-and-swap on an unobserved revision succeeds only if the key exists',
    good: `
      [put a] [if @9 put b]`,
    bad: `
      [get -] [if @9 put b]`,
    violation: ['client 1: txn if mod(r1)=9', 'can leave nothing'],
  },
  {
    rule: 'a compare-and-swap on an unobserved revision reads the current value',
    good: `
      [put a] [if @9 put b ! get a]`,
    bad: `
      [put a] [if @9 put b ! get -]`,
    violation: ['client 1: txn if mod(r1)=9', 'not succeeded, []', 'can leave r1=a'],
  },
  {
    rule: 'a revision compare is enforced unless two values share the revision',
    good: `
      [put a @5] [put c @5] [if @5 put b !] [if @5 put d]`,
    bad: `
      [put a @5] [put c @6] [if @5 put b !] [if @5 put d]`,
    violation: ['client 1: txn if mod(r1)=5', 'then [put r1=d]', 'can leave r1=c'],
  },
  {
    rule: 'a revision compare is enforced unless the value was seen with two revisions',
    good: `
      [put a @5] [get a @6] [put c @7] [if @5 put b]`,
    bad: `
      [put a @5] [get a @5] [put c @7] [if @5 put b]`,
    violation: ['client 1: txn if mod(r1)=5', 'can leave r1=c'],
  },
  {
    rule: 'a read must be current even if the revisions are wrong',
    good: `
      [put a @9] [put b @3] [get b @3]`,
    bad: `
      [put a @9] [put b @3] [get a @9]`,
    violation: ['client 1: range r1 -> [r1=a (mod 9', 'can leave r1=b'],
  },
  {
    rule: 'a compare-and-swap of unknown outcome may have happened where its compare may have held',
    good: `
      [put a] [if a put b? [get b]`,
    bad: `
      [put a] [if c put b? [get b]`,
    violation: ['client 1: range r1 -> [r1=b', 'can leave r1=a'],
  },
  {
    rule: 'a compare-and-swap of unknown outcome cannot happen any more once its value is gone',
    good: `
      [put a] [if a put b? [get b] [put c] [get c]`,
    bad: `
      [put a] [if a put b? [put c] [get c] [get b]`,
    violation: ['client 1: range r1 -> [r1=b', 'can leave r1=c'],
  },
  {
    rule: 'a transaction of unknown outcome may have taken its other branch, but not both',
    good: `
      [put a] [if c put b ! put d? [get d]`,
    bad: `
      [put a] [if c put b ! put d? [get d] [put c] [get b]`,
    violation: ['client 1: range r1 -> [r1=b', 'can leave r1=c'],
  },
  {
    rule: 'serializable reads may be old, linearizable ones may not',
    good: `
      [put a] [put b] [peek a]`,
    bad: `
      [put a] [put b] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'reads of old revisions are old, current ones are not',
    good: `
      [put a] [put b] [past a]`,
    bad: `
      [put a] [put b] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave r1=b'],
  },
  {
    rule: 'a multi-key transaction writes every key',
    good: `
      [put a; r2 put x] [get a] [r2 get x]`,
    bad: `
      [put a; r2 put x] [get a] [r2 get -]`,
    violation: ['r2: client 1: range r2 -> []', 'can leave r2=x'],
  },
  {
    rule: 'a multi-key transaction reads the current value of every key',
    good: `
      [put a] [r2 put x] [get a; r2 get x; k1 get y]`,
    bad: `
      [put a] [r2 put x] [get a; r2 get -; k1 get y]`,
    violation: ['r2: client 1: txn', 'can leave r2=x'],
  },
  {
    rule: 'a failed transaction has at least one compare that may be false',
    good: `
      [put a] [if a & k1 x put b !]`,
    bad: `
      [put a] [if a & version>0 put b !]`,
    violation: ['client 1: txn if value(r1)=a and version(r1)>0', 'not succeeded', 'can leave r1=a'],
  },
  {
    rule: 'all compares of a successful transaction are true',
    good: `
      [put a] [put c] [if c & k1 x put b]`,
    bad: `
      [put a] [put c] [if a & k1 x put b]`,
    violation: ['client 1: txn if value(r1)=a and value(k1)=x', 'can leave r1=c'],
  },
  {
    rule: 'a transaction without compares cannot be rejected',
    good: `
      [put a] [put b; k1 put x] [get b]`,
    bad: `
      [put a] [put b; k1 put x !] [get a]`,
    violation: ['r1: client 1: txn if', 'not succeeded', 'can leave r1=a'],
  },
  {
    rule: 'a transaction sees what it wrote itself',
    good: `
      [put a] [put b; get b]`,
    bad: `
      [put a] [put b; get a]`,
    violation: ['client 1: txn', 'can leave r1=a'],
  },
  {
    rule: 'a transaction sees what was there before it wrote',
    good: `
      [put a] [get a; put b]`,
    bad: `
      [put a] [get b; put b]`,
    violation: ['client 1: txn', 'can leave r1=a'],
  },
  {
    rule: 'a range delete removes a key in its range',
    good: `
      [put a] [r0..r9 del 3] [get -]`,
    bad: `
      [put a] [r0..r9 del 3] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave nothing'],
  },
  {
    rule: 'a range delete counts 0 only if the key is missing',
    good: `
      [del 0] [r0..r9 del 0] [get -]`,
    bad: `
      [put a] [r0..r9 del 0] [get a]`,
    violation: ['client 1: delete r0..r9 -> deleted 0', 'can leave r1=a'],
  },
  {
    rule: 'a range delete excludes its range end',
    good: `
      [put a] [r0..r1 del 1] [get a]`,
    bad: `
      [put a] [r0..r2 del 1] [get a]`,
    violation: ['client 1: range r1 -> [r1=a', 'can leave nothing'],
  },
  {
    rule: 'a version above 0 means that the key is there',
    good: `
      [put a] [if version>0 put b]`,
    bad: `
      [get -] [if version>0 put b]`,
    violation: ['client 1: txn if version(r1)>0', 'can leave nothing'],
  },
  {
    rule: 'a version below 1 means that the key is not there',
    good: `
      [get -] [if version<1 put b]`,
    bad: `
      [put a] [if version<1 put b]`,
    violation: ['client 1: txn if version(r1)<1', 'can leave r1=a'],
  },
  {
    rule: 'a create revision that is not 0 means that the key is there',
    good: `
      [put a] [if create=0 put b !]`,
    bad: `
      [get -] [if create=0 put b !]`,
    violation: ['client 1: txn if create(r1)=0', 'not succeeded', 'can leave nothing'],
  },
  {
    rule: 'a compare with a positive version succeeds only if the key exists',
    good: `
      [put a] [if version=7 put b] [if version=7 put c !]`,
    bad: `
      [get -] [if version=7 put b] [if version=7 put c !]`,
    violation: ['client 1: txn if version(r1)=7', 'then [put r1=b]', 'can leave nothing'],
  },
  {
    rule: 'each key is linearizable on its own',
    good: `
      [put a] [r2 get -] [r2 put x]`,
    bad: `
      [put a] [r2 put x] [r2 get -]`,
    violation: ['r2: client 1: range r2 -> []', 'can leave r2=x'],
  },
  {
    rule: 'many clients at once: each response fits some order',
    good: `
      [put a] [put b          ]  [get b]
               [if a put c ]
                [if c put d     ]
                   [del 0X  [get d]`,
    bad: `
      [put a] [put b          ]  [get b]
               [if a put c ]
                [if c put d     ]
                   [del 0]  [get d]`,
    violation: ['client 4: delete r1 -> deleted 0', 'can leave r1='],
  },
];

describe('the linearizability checker', () => {
  it.each(pairs.map(({ rule, good }) => [rule, good] as const))(
    'accepts a history that obeys the consistency rule: %s',
    (_, good) => {
      expect(checkLinearizability(parseDiagram(good))).toEqual([]);
    },
  );

  it.each(pairs.map(({ rule, bad, violation }) => [rule, bad, violation] as const))(
    'rejects a history that violates the consistency rule: %s',
    (_, bad, violation) => {
      const complaints = checkLinearizability(parseDiagram(bad));
      expect(complaints).toHaveLength(1);
      for (const fragment of ['r', ' is not linearizable: ', ...violation]) expect(complaints[0]).toContain(fragment);
    },
  );

  it('has a valid and an invalid example history for at least 40 distinct consistency rules', () => {
    expect(new Set(pairs.map(({ rule }) => rule)).size).toBe(pairs.length);
    expect(pairs.length).toBeGreaterThanOrEqual(40);
  });
});

describe('the linearizability checker', () => {
  it('reports one violation for each non-linearizable key', () => {
    const history = parseDiagram('[put a] [get -] [r2 put b] [r2 get b] [r3 put c] [r3 del 0] [r3 get -]');
    expect(checkLinearizability(history).map((complaint) => complaint.slice(0, 3))).toEqual(['r1:', 'r3:']);
  });

  it('checks only keys that start with `r`, which the workload uses as registers', () => {
    expect(checkLinearizability(parseDiagram('[k1 put a] [k1 get -] [k1 del 0]'))).toEqual([]);
  });

  it('ignores a key that only range operations access', () => {
    expect(checkLinearizability(parseDiagram('[r0..r9 del 4] [r0..r9 get a] [r0..r9 del 4]'))).toEqual([]);
  });

  it("keeps the order of one client's calls even if one starts at the instant the other ends", () => {
    const [put, get] = parseDiagram('[put a] [get -]') as readonly [Operation, Operation];
    const touching = { ...get, startMs: put.endMs };
    expect(checkLinearizability([put, touching])).toHaveLength(1);
    expect(checkLinearizability([put, { ...touching, client: 2 }])).toEqual([]);
    expect(checkLinearizability([{ ...put, startMs: put.endMs }, touching])).toEqual([]);
    const [, seen] = parseDiagram('[put a] [get a]') as readonly [Operation, Operation];
    const atOnce = { ...seen, startMs: put.endMs, endMs: put.endMs };
    expect(checkLinearizability([put, atOnce, touching])).toHaveLength(1);
  });

  it('accepts that a delete saw a concurrent put of another client, but not a later put of its own client', () => {
    const [deletion, ...puts] = parseDiagram('[del 1] [put a?\n        [put b?') as readonly [
      Operation,
      ...Operation[],
    ];
    const touching = puts.map((put) => ({ ...put, startMs: deletion.endMs }));
    expect(checkLinearizability([deletion, ...touching])).toEqual([]);
    expect(checkLinearizability([deletion, ...touching.slice(0, 1)])).toHaveLength(1);
  });

  it('rejects a call that ends before it starts', () => {
    const [put] = parseDiagram('[put a]') as readonly [Operation];
    expect(checkLinearizability([{ ...put, startMs: 9, endMs: 3 }])[0]).toContain('(9-3 ms) is not linearizable');
  });

  it('treats a response of the wrong type as an indeterminate outcome', () => {
    const [put, swap, get] = parseDiagram('[put a] [if a put b] [get b]') as readonly [Operation, Operation, Operation];
    expect(checkLinearizability([put, { ...swap, outcome: put.outcome }, get])).toEqual([]);
    expect(checkLinearizability([put, swap, { ...get, outcome: put.outcome }])).toEqual([]);
  });

  it('throws if a key has more than 200 operations to order', () => {
    const [put, peek, get] = parseDiagram('[put a] [peek a] [get a]') as readonly [Operation, Operation, Operation];
    const copies = (of: Operation, count: number): Operation[] => Array<Operation>(count).fill(of);
    const most = [put, ...copies(get, REGISTER_OPERATIONS_MAX - 1)];
    expect(checkLinearizability([...most, ...copies(peek, 5)])).toEqual([]);
    expect(() => checkLinearizability([...most, get])).toThrow(
      'register r1 has 201 operations, more than REGISTER_OPERATIONS_MAX = 200',
    );
  });

  it('reports `undecided` if the search space is too large', { timeout: 120_000 }, () => {
    const together = { startMs: 0, endMs: 9 };
    const [put, deletion] = parseDiagram('[put a] [del 1]') as readonly [Operation, Operation];
    const puts = Array.from({ length: 14 }, (_, client): Operation => {
      return { ...put, ...together, client, call: { kind: 'put', key: 'r1', value: `v${client}` } };
    });
    const deletions = Array.from({ length: 15 }, (_, client) => ({ ...deletion, ...together, client: 100 + client }));
    expect(checkLinearizability([...puts, ...deletions])[0]).toMatch(/^r1: undecided: \d+ steps/);
  });

  it('returns `undecided` if its search hits the step limit, and a verdict if the limit is high enough', () => {
    const [register] = registersIn(parseDiagram('[put a]\n[put b]\n   [get a] [get b]\n         [put c]'));
    const verdicts = [1, 2, 3, 4, 5, 50].map((steps) => new Search(register?.calls ?? [], 4, steps).run());
    expect(verdicts[0]).toBe('undecided');
    expect(verdicts.at(-1)).toBe('possible');
  });
});

describe('the parser of ASCII history diagrams', () => {
  it('turns rows into clients and columns into start and end times', () => {
    const range = { kind: 'range', key: 'r1', revision: 0, limit: 0 };
    const kvs = [{ key: 'r1', value: 'c', createRevision: 1, modRevision: 7, version: 1 }];
    const read = { kind: 'range', kvs, more: false, count: 1 };
    expect(parseDiagram('  [put a @3]  [del?\n[if a & k1 @5 put b ! get c @7]')).toEqual([
      {
        client: 1,
        member: 'm1',
        call: { kind: 'put', key: 'r1', value: 'a' },
        outcome: { kind: 'ok', revision: 3, answer: { kind: 'put' } },
        startMs: 2,
        endMs: 11,
      },
      {
        client: 1,
        member: 'm1',
        call: { kind: 'deleteRange', key: 'r1' },
        outcome: { kind: 'unknown', code: 'OUTCOME_UNKNOWN' },
        startMs: 14,
        endMs: 18,
      },
      {
        client: 2,
        member: 'm1',
        call: {
          kind: 'txn',
          compares: [
            { key: 'r1', target: 'value', is: 'equal', operand: 'a' },
            { key: 'k1', target: 'mod', is: 'equal', operand: 5 },
          ],
          success: [{ kind: 'put', key: 'r1', value: 'b' }],
          failure: [range],
        },
        outcome: { kind: 'ok', revision: 1, answer: { kind: 'txn', succeeded: false, results: [read] } },
        startMs: 0,
        endMs: 30,
      },
    ]);
  });

  it.each(['put a', '[put a', '[put a] x', '[fetch a]', '[if put a]', '[if a and b put c]', '[]'])(
    'rejects %s',
    (text) => {
      expect(() => parseDiagram(text)).toThrow('in a register history');
    },
  );
});
