/** Dependency cycles: sets of transactions that have no serial order. */
import { describePairs } from './append-cycles-notation.ts';

describePairs('cycles of dependencies', [
  {
    bad: 'two writers have opposite orders in two keys (G0)',
    violation: 'G0: T1 -ww',
    badHistory: `
      c1 0-10 ok   a x 1, a y 2
      c2 0-10 ok   a x 3, a y 4
      c3 20-30 ok  r x [1 3]
      c3 40-50 ok  r y [4 2]`,
    good: 'two writers have the same order in two keys',
    goodHistory: `
      c1 0-10 ok   a x 1, a y 2
      c2 0-10 ok   a x 3, a y 4
      c3 20-30 ok  r x [1 3]
      c3 40-50 ok  r y [2 4]`,
  },
  {
    bad: 'three writers form a write cycle (G0)',
    violation: 'G0: T1 -ww',
    badHistory: `
      c1 0-10 ok   a x 1, a y 2
      c2 0-10 ok   a y 3, a z 4
      c3 0-10 ok   a z 5, a x 6
      c4 20-30 ok  r x [6 1], r y [2 3], r z [4 5]`,
    good: 'three writers form a chain',
    goodHistory: `
      c1 0-10 ok   a x 1, a y 2
      c2 0-10 ok   a y 3, a z 4
      c3 0-10 ok   a z 5, a x 6
      c4 20-30 ok  r x [1 6], r y [2 3], r z [4 5]`,
  },
  {
    bad: 'two transactions read from each other',
    violation: 'G1c: T1 -wr',
    badHistory: `
      c1 0-10 ok  a x 1, r y [2]
      c2 0-10 ok  a y 2, r x [1]`,
    good: 'one transaction reads from the other',
    goodHistory: `
      c1 0-10 ok  a x 1, r y []
      c2 0-10 ok  a y 2, r x [1]`,
  },
  {
    bad: 'a transaction reads from one that has appended after it',
    violation: 'G1c: T1 -wr y 3-> T2 -ww x 2-> T1',
    badHistory: `
      c1 0-10 ok   a x 1, r y [3]
      c2 0-10 ok   a x 2, a y 3
      c3 20-30 ok  r x [1 2]`,
    good: 'a transaction reads from one that has appended before it',
    goodHistory: `
      c1 0-10 ok   a x 1, r y [3]
      c2 0-10 ok   a x 2, a y 3
      c3 20-30 ok  r x [2 1]`,
  },
  {
    bad: 'three transactions read from each other in a cycle',
    violation: 'G1c: T1 -wr',
    badHistory: `
      c1 0-10 ok  a x 1, r y [2]
      c2 0-10 ok  a y 2, r z [3]
      c3 0-10 ok  a z 3, r x [1]`,
    good: 'three transactions read from each other in a chain',
    goodHistory: `
      c1 0-10 ok  a x 1, r y []
      c2 0-10 ok  a y 2, r z [3]
      c3 0-10 ok  a z 3, r x [1]`,
  },
  {
    bad: 'a reader sees one of two keys before and the other after a write to both',
    violation: 'G-single: T1 -rw y 2-> T2 -wr x 1-> T1',
    badHistory: `
      c1 0-10 ok   a x 1, a y 2
      c2 0-10 ok   r x [1], r y []
      c3 20-30 ok  r y [2]`,
    good: 'a reader sees both keys after a write to both',
    goodHistory: `
      c1 0-10 ok   a x 1, a y 2
      c2 0-10 ok   r x [1], r y [2]
      c3 20-30 ok  r y [2]`,
  },
  {
    bad: 'a reader sees half of an otherwise unobserved transaction',
    violation: 'G-single: T1 -rw y 2-> T2 -wr x 1-> T1',
    badHistory: `
      c1 0-10 ok  a x 1, a y 2
      c2 0-10 ok  r x [1], r y []`,
    good: 'a reader sees one of two separate writes',
    goodHistory: `
      c1 0-5 ok   a x 1
      c2 0-10 ok  r x [1], r y []
      c1 5-10 ok  a y 2`,
  },
  {
    bad: 'two transactions read the same list state and both append (lost update)',
    violation: 'G-single: T1 -rw x 1-> T2 -ww x 2-> T1',
    badHistory: `
      c1 0-10 ok   r x [], a x 1
      c2 0-10 ok   r x [], a x 2
      c3 20-30 ok  r x [1 2]`,
    good: 'two transactions read and append one after the other',
    goodHistory: `
      c1 0-10 ok   r x [], a x 1
      c2 0-10 ok   r x [1], a x 2
      c3 20-30 ok  r x [1 2]`,
  },
  {
    bad: 'a lost update whose result is never read',
    violation: 'G-single: T1 -rw x 1-> T2 -ww x 2-> T1',
    badHistory: `
      c1 0-10 ok  r x [], a x 1
      c2 0-10 ok  r x [], a x 2`,
    good: 'a read-then-append is concurrent with a blind append',
    goodHistory: `
      c1 0-10 ok  r x [], a x 1
      c2 0-10 ok  a x 2`,
  },
  {
    bad: 'a reader has seen the second of two writes, but not the first, in another key',
    violation: 'G-single: T1 -rw x 1-> T2 -wr x 1-> T3 -wr y 2-> T1',
    badHistory: `
      c1 0-90 ok  a x 1
      c2 0-90 ok  r x [1], a y 2
      c3 0-90 ok  r x [], r y [2]`,
    good: 'a reader has seen the first of two writes, but not the second, in another key',
    goodHistory: `
      c1 0-90 ok  a x 1
      c2 0-90 ok  r x [1], a y 2
      c3 0-90 ok  r x [1], r y []`,
  },
  {
    bad: "two transactions miss each other's appends (write skew)",
    violation: 'G2: T1 -rw',
    badHistory: `
      c1 0-10 ok   r x [], a y 1
      c2 0-10 ok   r y [], a x 2
      c3 20-30 ok  r x [2], r y [1]`,
    good: "only one of two transactions misses the other's append",
    goodHistory: `
      c1 0-10 ok   r x [], a y 1
      c2 0-10 ok   r y [1], a x 2
      c3 20-30 ok  r x [2], r y [1]`,
  },
  {
    bad: 'a write skew whose results are never read',
    violation: 'G2: T1 -rw',
    badHistory: `
      c1 0-10 ok  r x [], a y 1
      c2 0-10 ok  r y [], a x 2`,
    good: 'two transactions read and append to separate keys',
    goodHistory: `
      c1 0-10 ok  r x [], a x 1
      c2 0-10 ok  r y [], a y 2`,
  },
  {
    bad: 'three transactions form an anti-dependency cycle',
    violation: 'G2: T1 -rw',
    badHistory: `
      c1 0-10 ok  r x [], a y 1
      c2 0-10 ok  r y [], a z 2
      c3 0-10 ok  r z [], a x 3`,
    good: 'three transactions form an anti-dependency chain',
    goodHistory: `
      c1 0-10 ok  r x [3], a y 1
      c2 0-10 ok  r y [], a z 2
      c3 0-10 ok  r z [], a x 3`,
  },
  {
    bad: 'eight transactions read from each other in a cycle',
    violation: 'G1c: T1 -wr',
    badHistory: `
      c1 0-10 ok  a x 1, r y [2]
      c2 0-10 ok  a y 2, r z [3]
      c3 0-10 ok  a z 3, r s [4]
      c4 0-10 ok  a s 4, r t [5]
      c5 0-10 ok  a t 5, r u [6]
      c6 0-10 ok  a u 6, r v [7]
      c7 0-10 ok  a v 7, r w [8]
      c8 0-10 ok  a w 8, r x [1]`,
    good: 'eight transactions read from each other in a chain',
    goodHistory: `
      c1 0-10 ok  a x 1, r y [2]
      c2 0-10 ok  a y 2, r z [3]
      c3 0-10 ok  a z 3, r s [4]
      c4 0-10 ok  a s 4, r t [5]
      c5 0-10 ok  a t 5, r u [6]
      c6 0-10 ok  a u 6, r v [7]
      c7 0-10 ok  a v 7, r w [8]
      c8 0-10 ok  a w 8, r x []`,
  },
  {
    bad: 'both a G2 and a G-single cycle (reported as G-single)',
    violation: 'G-single: T1 -rw x 2-> T2 -wr z 3-> T3 -wr s 4-> T1',
    badHistory: `
      c1 0-10 ok  r x [], a y 1, r s [4]
      c2 0-10 ok  r y [], a x 2, a z 3
      c3 0-10 ok  r z [3], a s 4`,
    good: 'anti-dependencies among three transactions without a cycle',
    goodHistory: `
      c1 0-10 ok  r x [], a y 1, r s [4]
      c2 0-10 ok  r y [1], a x 2, a z 3
      c3 0-10 ok  r z [], a s 4`,
  },
  {
    bad: 'both a write cycle and a read cycle (reported once)',
    violation: 'G0: T1 -ww',
    badHistory: `
      c1 0-10 ok   a x 1, a y 2, a s 5, r t [6]
      c2 0-10 ok   a x 3, a y 4, a t 6, r s [5]
      c3 20-30 ok  r x [1 3]
      c3 40-50 ok  r y [4 2]`,
    good: 'two writers come after each other in one order, and the later reads from the earlier',
    goodHistory: `
      c1 0-10 ok   a x 1, a y 2, a s 5, r t []
      c2 0-10 ok   a x 3, a y 4, a t 6, r s [5]
      c3 20-30 ok  r x [1 3]
      c3 40-50 ok  r y [2 4]`,
  },
  {
    bad: 'two readers see two independent writes in two orders',
    violation: 'G2: T1 -rw',
    badHistory: `
      c1 0-90 ok  a x 1
      c2 0-90 ok  a y 2
      c3 0-90 ok  r x [1], r y []
      c4 0-90 ok  r x [], r y [2]`,
    good: 'two readers see two independent writes in one order',
    goodHistory: `
      c1 0-90 ok  a x 1
      c2 0-90 ok  a y 2
      c3 0-90 ok  r x [1], r y []
      c4 0-90 ok  r x [1], r y [2]`,
  },
]);

describePairs('real-time order', [
  {
    bad: 'a read misses an element that an earlier read saw',
    violation: 'G-single in real time: T1 -rw x 1-> T2 -clock-> T1',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x [1]
      c3 40-50 ok  r x []`,
    good: 'a read misses an element that a concurrent read saw',
    goodHistory: `
      c1 0-40 ok   a x 1
      c2 20-30 ok  r x [1]
      c3 30-50 ok  r x []`,
  },
  {
    bad: 'of two readers of an append that is still under way the later sees nothing',
    violation: 'G-single in real time: T1 -rw x 1-> T2 -wr x 1-> T3 -clock-> T1',
    badHistory: `
      c1 0-90 ok   a x 1
      c2 20-30 ok  r x [1]
      c3 40-50 ok  r x []`,
    good: 'of two readers of an append that is still under way the earlier sees nothing',
    goodHistory: `
      c1 0-90 ok   a x 1
      c2 20-30 ok  r x []
      c3 40-50 ok  r x [1]`,
  },
  {
    bad: 'the later of two appends appears first',
    violation: 'G0 in real time: T1 -ww x 1-> T2 -clock-> T1',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  a x 2
      c3 40-50 ok  r x [2 1]`,
    good: 'the one of two overlapping appends that began later appears first',
    goodHistory: `
      c1 0-20 ok   a x 1
      c2 20-30 ok  a x 2
      c3 40-50 ok  r x [2 1]`,
  },
  {
    bad: 'an element is read before it is appended',
    violation: 'G1c in real time: T1 -wr x 1-> T2 -clock-> T1',
    badHistory: `
      c1 0-10 ok   r x [1]
      c2 20-30 ok  a x 1`,
    good: 'an element is read before the response to its append',
    goodHistory: `
      c1 0-20 ok   r x [1]
      c2 20-90 ok  a x 1`,
  },
  {
    bad: 'a client reads its own future write',
    violation: 'G1c in real time: T1 -wr x 1-> T2 -client-> T1',
    badHistory: `
      c1 0-10 ok   r x [1]
      c1 10-20 ok  a x 1`,
    good: 'one client reads what another then writes, in the same millisecond',
    goodHistory: `
      c1 0-10 ok   r x [1]
      c2 10-20 ok  a x 1`,
  },
  {
    bad: 'an append is overtaken by one that began later, as a third key shows',
    violation: 'in real time',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x [1], a y 2
      c3 40-50 ok  a z 3
      c4 0-60 ok   r y [], r z [3]`,
    good: 'a long reader sees both keys as they were between two appends',
    goodHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x [1], a y 2
      c3 40-50 ok  a z 3
      c4 0-60 ok   r y [2], r z []`,
  },
  {
    bad: 'a long transaction is before the first and after the second of two short ones',
    violation: 'in real time: T1 -rw y 2-> T2 -clock-> T3 -wr z 3-> T1',
    badHistory: `
      c1 0-90 ok   r y [], r z [3]
      c2 10-20 ok  a y 2
      c3 30-40 ok  a z 3`,
    good: 'a long transaction is after the first and before the second of two short ones',
    goodHistory: `
      c1 0-90 ok   r y [2], r z []
      c2 10-20 ok  a y 2
      c3 30-40 ok  a z 3`,
  },
  {
    bad: 'a transaction misses an append that was read before it began',
    violation: 'in real time',
    badHistory: `
      c1 20-30 ok  r x [], a y 1
      c2 0-90 ok   a x 2
      c3 0-10 ok   r x [2]`,
    good: 'a transaction misses an append that was read after it began',
    goodHistory: `
      c1 20-30 ok  r x [], a y 1
      c2 0-90 ok   a x 2
      c3 30-40 ok  r x [2]`,
  },
  {
    bad: 'two stale reads (reported with the shorter cycle)',
    violation: 'G-single in real time: T1 -rw y 2-> T2 -clock-> T1',
    badHistory: `
      c1 0-9 unknown  a x 1
      c2 10-20 ok     r x [1]
      c3 40-50 ok     a y 2
      c4 52-55 ok     r y [2]
      c4 60-70 ok     r y []
      c2 100-110 ok   r x []`,
    good: 'reads miss only concurrent or indeterminate appends',
    goodHistory: `
      c1 0-9 unknown  a x 1
      c2 10-20 ok     r x []
      c3 40-60 ok     a y 2
      c4 52-55 ok     r y []
      c4 60-70 ok     r y []
      c2 100-110 ok   r x [1]`,
  },
  {
    bad: 'a read cycle that also violates real-time order (reported as G1c)',
    violation: 'G1c: T1 -wr',
    badHistory: `
      c1 0-10 ok    a x 1, r y [2]
      c2 20-30 ok   a y 2, r z [3]
      c3 40-50 ok   a z 3, r x [1]`,
    good: 'a chain of reads in real-time order',
    goodHistory: `
      c1 0-10 ok    a x 1, r y []
      c2 20-30 ok   a y 2, r z []
      c3 40-50 ok   a z 3, r x [1]`,
  },
  {
    bad: 'a long read cycle (reported with its short real-time cycle)',
    violation: 'G1c in real time: T1 -wr w 8-> T2 -clock-> T1',
    badHistory: `
      c1 0-10 ok   a x 1, r y [2]
      c2 0-10 ok   a y 2, r z [3]
      c3 0-10 ok   a z 3, r s [4]
      c4 0-10 ok   a s 4, r t [5]
      c5 0-10 ok   a t 5, r u [6]
      c6 0-10 ok   a u 6, r v [7]
      c7 0-10 ok   a v 7, r w [8]
      c8 20-30 ok  a w 8, r x [1]`,
    good: 'a long chain of reads in real-time order',
    goodHistory: `
      c1 0-10 ok   a x 1, r y [2]
      c2 0-10 ok   a y 2, r z [3]
      c3 0-10 ok   a z 3, r s [4]
      c4 0-10 ok   a s 4, r t [5]
      c5 0-10 ok   a t 5, r u [6]
      c6 0-10 ok   a u 6, r v [7]
      c7 0-10 ok   a v 7, r w []
      c8 20-30 ok  a w 8, r x [1]`,
  },
  {
    bad: 'many calls lie between an append and the read that misses it',
    violation: 'G-single in real time: T1 -rw x 1-> T2 -clock-> T1',
    badHistory: `
      c1 0-1 ok    a x 1
      c2 2-3 ok    r x [1], a y 2
      c3 4-5 ok    r y [2], a z 3
      c2 6-7 ok    r z [3]
      c3 8-9 ok    r y [2]
      c1 10-11 ok  r x []`,
    good: 'many calls lie between an append and the read that sees it',
    goodHistory: `
      c1 0-1 ok    a x 1
      c2 2-3 ok    r x [1], a y 2
      c3 4-5 ok    r y [2], a z 3
      c2 6-7 ok    r z [3]
      c3 8-9 ok    r y [2]
      c1 10-11 ok  r x [1]`,
  },
]);
