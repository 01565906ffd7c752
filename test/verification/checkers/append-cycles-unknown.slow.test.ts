/** Lost appends, and transactions with an indeterminate outcome. */
import { describePairs } from './append-cycles-notation.ts';

describePairs('appends that are missing', [
  {
    bad: 'a later read misses an acknowledged append',
    violation: 'lost append: client 1 (0-10 ms): a x 1: 1 is not in x',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x []`,
    good: 'a read that began before the response does not have the append',
    goodHistory: `
      c1 0-10 ok   a x 1
      c2 10-30 ok  r x []`,
  },
  {
    bad: 'an append vanishes and the list goes on without it',
    violation: 'lost append: client 2 (20-30 ms): a x 2: 2 is not in x',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  a x 2
      c3 40-50 ok  a x 3
      c4 60-70 ok  r x [1 3]`,
    good: 'a failed append vanishes and the list goes on without it',
    goodHistory: `
      c1 0-10 ok       a x 1
      c2 20-30 failed  a x 2
      c3 40-50 ok      a x 3
      c4 60-70 ok      r x [1 3]`,
  },
  {
    bad: 'of many readers the last does not have an append',
    violation: 'lost append: client 1 (20-30 ms): a x 1: 1 is not in x as read later by client 4 (40-50 ms)',
    badHistory: `
      c2 0-10 ok   r x []
      c1 20-30 ok  a x 1
      c4 40-50 ok  r x []
      c3 25-35 ok  r x []`,
    good: 'of many readers the last has an append',
    goodHistory: `
      c2 0-10 ok   r x []
      c1 20-30 ok  a x 1
      c4 40-50 ok  r x [1]
      c3 25-35 ok  r x []`,
  },
  {
    bad: 'an append is missing in the read of a transaction that then appends',
    violation: 'lost append: client 1 (0-10 ms): a x 1: 1 is not in x',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x [], a x 2`,
    good: 'the appends are never read',
    goodHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  a x 2`,
  },
  {
    bad: 'an append is missing in the read of an indeterminate transaction that committed',
    violation: 'lost append: client 1 (0-10 ms): a x 1: 1 is not in x',
    badHistory: `
      c1 0-10 ok        a x 1
      c2 20-30 unknown  r x [], a y 2
      c3 40-50 ok       r y [2]`,
    good: 'an append is missing in the read of an indeterminate transaction that need not have happened',
    goodHistory: `
      c1 0-10 ok        a x 1
      c2 20-30 unknown  r x [], a y 2
      c3 40-50 ok       r y []`,
  },
  {
    bad: 'an append that its own transaction has read is missing later',
    violation: 'G-single in real time: T1 -rw x 1-> T2',
    badHistory: `
      c1 0-10 ok   a x 1, r x [1]
      c2 20-30 ok  r x []`,
    good: 'an append that its own transaction has read is missing at the same time',
    goodHistory: `
      c1 0-10 ok  a x 1, r x [1]
      c2 5-30 ok  r x []`,
  },
  {
    bad: 'the next call of the same client does not have the append, in the same millisecond',
    violation: 'G-single in real time: T1 -rw x 1-> T2 -client-> T1',
    badHistory: `
      c1 0-10 ok   a x 1
      c1 10-20 ok  r x []`,
    good: 'the call of another client does not have the append, in the same millisecond',
    goodHistory: `
      c1 0-10 ok   a x 1
      c2 10-20 ok  r x []`,
  },
  {
    bad: 'a call that took no time is missing in the next one of the same client',
    violation: 'in real time: T1 -rw x 1-> T2 -client-> T1',
    badHistory: `
      c1 10-10 ok  a x 1
      c1 10-10 ok  r x []`,
    good: 'a call that took no time is missing in the one before it',
    goodHistory: `
      c1 10-10 ok  r x []
      c1 10-10 ok  a x 1`,
  },
]);

describePairs('indeterminate transactions', [
  {
    bad: 'an element is read and later disappears',
    violation: 'G-single in real time: T1 -rw x 1-> T2 -wr x 1-> T3 -clock-> T1',
    badHistory: `
      c1 0-10 unknown  a x 1
      c2 20-30 ok      r x [1]
      c3 40-50 ok      r x []`,
    good: 'the transaction commits long after its client timed out',
    goodHistory: `
      c1 0-10 unknown  a x 1
      c2 20-30 ok      r x []
      c3 40-50 ok      r x [1]`,
  },
  {
    bad: 'the transaction is applied to only one of two keys',
    violation: 'partial write: client 1 (0-? ms): a x 1, a y 2: 2 is not in y',
    badHistory: `
      c1 0-10 unknown  a x 1, a y 2
      c2 20-30 ok      r x [1]
      c3 40-50 ok      r y []`,
    good: 'the transaction is applied to both keys',
    goodHistory: `
      c1 0-10 unknown  a x 1, a y 2
      c2 20-30 ok      r x [1]
      c3 40-50 ok      r y [2]`,
  },
  {
    bad: 'one append is missing after the first of several reads of the other append has returned',
    violation: 'partial write: client 1 (0-? ms): a x 1, a y 2: 2 is not in y as read later by client 4 (40-50 ms)',
    badHistory: `
      c1 0-10 unknown  a x 1, a y 2
      c3 20-90 ok      r x [1]
      c2 20-30 ok      r x [1]
      c4 40-50 ok      r y []
      c2 60-70 ok      r x [1]`,
    good: 'one append is missing before any read of the other append has returned',
    goodHistory: `
      c1 0-10 unknown  a x 1, a y 2
      c3 20-90 ok      r x [1]
      c2 20-40 ok      r x [1]
      c4 40-50 ok      r y []
      c2 60-70 ok      r x [1]`,
  },
  {
    bad: 'one append is visible, and the other list grows without the second append',
    violation: 'partial write: client 1 (0-? ms): a x 1, a y 2: 2 is not in y',
    badHistory: `
      c1 0-10 unknown  a x 1, a y 2
      c2 20-30 ok      r x [1]
      c3 40-50 ok      a y 3
      c4 60-70 ok      r y [3]`,
    good: 'the transaction commits between the reads of its two keys',
    goodHistory: `
      c1 0-10 unknown  a x 1, a y 2
      c2 20-30 ok      r y []
      c3 40-50 ok      r x [1]`,
  },
  {
    bad: 'a reader sees half of the transaction',
    violation: 'G-single: T1 -rw y 2-> T2 -wr x 1-> T1',
    badHistory: `
      c1 0-10 unknown  a x 1, a y 2
      c2 20-30 ok      r x [1], r y []`,
    good: 'one reader sees none of the transaction, and another sees all of it',
    goodHistory: `
      c1 0-10 unknown  a x 1, a y 2
      c2 20-30 ok      r x [], r y []
      c3 20-30 ok      r x [1], r y [2]`,
  },
  {
    bad: 'half of the transaction is visible while its call is pending',
    violation: 'partial write: client 1 (0-? ms): a x 1, a y 2: 2 is not in y',
    badHistory: `
      c1 0-100 unknown  a x 1, a y 2
      c2 20-30 ok       r x [1]
      c3 40-50 ok       r y []`,
    good: 'concurrent reads see one append and miss the other',
    goodHistory: `
      c1 0-100 unknown  a x 1, a y 2
      c2 20-40 ok       r x [1]
      c3 40-50 ok       r y []`,
  },
  {
    bad: 'half of a transaction is lost after a committed transaction read it',
    violation: 'partial write: client 1 (0-? ms): a x 1, a y 2: 2 is not in y',
    badHistory: `
      c1 0-10 unknown   a x 1, a y 2
      c2 20-30 unknown  r x [1], a x 3
      c3 40-50 ok       r x [1 3]
      c4 60-70 ok       r y []`,
    good: 'a transaction is read only by another one that never committed',
    goodHistory: `
      c1 0-10 unknown   a x 1, a y 2
      c2 20-30 unknown  r x [1], a x 3
      c3 40-50 ok       r x []
      c4 60-70 ok       r y []`,
  },
  {
    bad: 'the transaction is read before it starts',
    violation: 'G1c in real time: T1 -wr x 1-> T2 -clock-> T1',
    badHistory: `
      c2 0-10 ok        r x [1]
      c1 20-30 unknown  a x 1`,
    good: 'the transaction is read at the instant it starts',
    goodHistory: `
      c2 0-20 ok        r x [1]
      c1 20-30 unknown  a x 1`,
  },
  {
    bad: 'the transaction is read before it starts, and misses an earlier append',
    violation: 'G-single: T1 -rw y 3-> T2 -ww y 2-> T1',
    badHistory: `
      c2 0-10 ok        r x [1]
      c3 0-10 ok        a y 3, r y [3]
      c1 20-30 unknown  a x 1, r y [], a y 2`,
    good: 'the transaction is read after it starts, and its own read is current',
    goodHistory: `
      c2 0-20 ok        r x [1]
      c3 0-20 ok        a y 3, r y [2 3]
      c1 20-30 unknown  a x 1, r y [], a y 2`,
  },
  {
    bad: "a client's previous call reads the transaction, at the same timestamp",
    violation: 'G1c in real time: T1 -wr x 1-> T2 -client-> T1',
    badHistory: `
      c1 0-0 ok       r x [1]
      c1 0-0 unknown  a x 1`,
    good: "a client's next call reads the transaction, at the same timestamp",
    goodHistory: `
      c1 0-0 unknown  a x 1
      c1 0-0 ok       r x [1]`,
  },
  {
    bad: 'a committed transaction has a stale read',
    violation: 'G-single in real time: T1 -rw x 1-> T2 -clock-> T1',
    badHistory: `
      c1 0-10 ok        a x 1
      c2 20-30 unknown  r x [], a y 2
      c3 40-50 ok       r x [1], r y [2]`,
    good: 'the transaction reads an append from after its client timed out',
    goodHistory: `
      c2 0-10 unknown  r x [1], a y 2
      c1 20-30 ok      a x 1
      c3 40-50 ok      r x [1], r y [2]`,
  },
  {
    bad: "two committed transactions miss each other's appends",
    violation: 'G2: T1 -rw',
    badHistory: `
      c1 0-10 unknown  r x [], a y 1
      c2 0-10 unknown  r y [], a x 2
      c3 20-30 ok      r x [2], r y [1]`,
    good: "two transactions miss each other's appends, but only one committed",
    goodHistory: `
      c1 0-10 unknown  r x [], a y 1
      c2 0-10 unknown  r y [], a x 2
      c3 20-30 ok      r x [2], r y []`,
  },
  {
    bad: 'two transactions read from each other, and one is known to have committed',
    violation: 'G1c: T1 -wr',
    badHistory: `
      c1 0-10 unknown  r x [2], a y 1
      c2 0-10 unknown  r y [1], a x 2
      c3 20-30 ok      r x [2]`,
    good: 'two transactions read from each other, and neither is known to have committed',
    goodHistory: `
      c1 0-10 unknown  r x [2], a y 1
      c2 0-10 unknown  r y [1], a x 2
      c3 20-30 ok      r x [], r y []`,
  },
]);
