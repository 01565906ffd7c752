/** Anomalies within a single list or a single transaction. */
import { describePairs } from './append-cycles-notation.ts';

describePairs('unexpected elements', [
  {
    bad: 'an element of a failed transaction is read',
    violation: 'aborted read: 1 in x [1]',
    badHistory: `
      c1 0-10 failed  a x 1
      c2 20-30 ok     r x [1]`,
    good: 'an element of a failed transaction is never read',
    goodHistory: `
      c1 0-10 failed  a x 1
      c2 20-30 ok     r x []`,
  },
  {
    bad: 'an element of a failed transaction is read in the middle of a list',
    violation: 'aborted read: 2 in x [1 2 3]',
    badHistory: `
      c1 0-10 ok      a x 1
      c2 0-10 failed  a x 2
      c3 20-30 ok     a x 3
      c4 40-50 ok     r x [1 2 3]`,
    good: 'a failed transaction has an invalid read',
    goodHistory: `
      c1 0-10 ok      a x 1
      c2 0-10 failed  r x [9 9 9], a x 2
      c3 20-30 ok     a x 3
      c4 40-50 ok     r x [1 3]`,
  },
  {
    bad: 'an indeterminate transaction that committed has read an element of a failed one',
    violation: 'aborted read: 1 in x [1]',
    badHistory: `
      c1 0-10 failed     a x 1
      c2 20-30 unknown   r x [1], a y 2
      c3 40-50 ok        r y [2]`,
    good: 'an indeterminate transaction that never committed has read an element of a failed one',
    goodHistory: `
      c1 0-10 failed     a x 1
      c2 20-30 unknown   r x [1], a y 2
      c3 40-50 ok        r y []`,
  },
  {
    bad: 'an element that no client appended',
    violation: 'garbage: 7 in x [1 7] was never appended',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x [1 7]`,
    good: 'a read sees a concurrent append',
    goodHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x [1 7]
      c3 25-40 ok  a x 7`,
  },
  {
    bad: 'an element that no client appended, in the first of many equal reads',
    violation: 'garbage: 7 in x [7] was never appended',
    badHistory: `
      c1 0-10 ok   r x [7]
      c2 0-10 ok   r x [7]
      c3 0-10 ok   r x [7], a y 1`,
    good: 'an element in the first of many equal reads',
    goodHistory: `
      c1 0-10 ok   r x [7]
      c2 0-10 ok   r x [7]
      c3 0-10 ok   a x 7, a y 1`,
  },
  {
    bad: 'an element turns up in the list of another key',
    violation: 'garbage: 1 in y [1] was appended to x',
    badHistory: `
      c1 0-10 ok   a x 1, a y 2
      c2 20-30 ok  r x [1], r y [1]`,
    good: 'each element in the list of its key',
    goodHistory: `
      c1 0-10 ok   a x 1, a y 2
      c2 20-30 ok  r x [1], r y [2]`,
  },
  {
    bad: 'an element appears twice, in a row',
    violation: 'duplicate: 1 appears twice in x [1 1]',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x [1 1]`,
    good: 'elements that look alike, in a row',
    goodHistory: `
      c1 0-10 ok   a x 1, a x 11
      c2 20-30 ok  r x [1 11]`,
  },
  {
    bad: 'an element of an indeterminate transaction appears twice, far apart, as if it was sent again',
    violation: 'duplicate: 1 appears twice in x [1 2 1]',
    badHistory: `
      c1 0-10 unknown  a x 1
      c2 0-10 ok       a x 2
      c3 20-30 ok      r x [1 2 1]`,
    good: 'an element of an indeterminate transaction appears once',
    goodHistory: `
      c1 0-10 unknown  a x 1
      c2 0-10 ok       a x 2
      c3 20-30 ok      r x [1 2]`,
  },
  {
    bad: 'an element appears twice in the list that its own transaction reads',
    violation: 'duplicate: 1 appears twice in x [1 1]',
    badHistory: 'c1 0-10 ok  a x 1, r x [1 1]',
    good: 'a list that its own transaction reads twice',
    goodHistory: 'c1 0-10 ok  a x 1, r x [1], r x [1]',
  },
  {
    bad: 'repeated reads see an element of a failed transaction (reported once)',
    violation: 'aborted read: 2 in x [1 2]',
    badHistory: `
      c1 0-10 ok      a x 1
      c2 0-10 failed  a x 2
      c3 0-10 ok      a x 3
      c3 20-30 ok     r x [1 2]
      c4 40-50 ok     r x [1 2]
      c4 60-70 ok     r x [1 3]`,
    good: 'a list is read again and again',
    goodHistory: `
      c1 0-10 ok      a x 1
      c2 0-10 failed  a x 2
      c3 0-10 ok      a x 3
      c3 20-30 ok     r x [1 3]
      c4 40-50 ok     r x [1 3]
      c4 60-70 ok     r x [1 3]`,
  },
  {
    bad: 'the history appends the same element twice',
    violation: 'invalid history: 1 is appended twice',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  a y 1`,
    good: 'the history appends two distinct elements',
    goodHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  a y 2`,
  },
  {
    bad: 'a transaction ends before it starts',
    violation: 'invalid history: client 1 (10-9 ms)',
    badHistory: 'c1 10-9 ok  a x 1',
    good: 'a transaction that took no time',
    goodHistory: 'c1 10-10 ok  a x 1',
  },
]);

describePairs('inconsistent reads', [
  {
    bad: 'two readers see two orders',
    violation: 'incompatible orders: x is [2 1] in',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 0-10 ok   a x 2
      c3 20-30 ok  r x [1 2]
      c4 20-30 ok  r x [2 1]`,
    good: 'two readers see concurrent appends in the same order',
    goodHistory: `
      c1 0-10 ok   a x 1
      c2 0-10 ok   a x 2
      c3 20-30 ok  r x [2 1]
      c4 20-30 ok  r x [2 1]`,
  },
  {
    bad: 'two concurrent readers see different first elements',
    violation: 'incompatible orders: x is [2] in',
    badHistory: `
      c1 0-10 ok  a x 1
      c2 0-10 ok  a x 2
      c3 0-10 ok  r x [1]
      c4 0-10 ok  r x [2]`,
    good: 'two concurrent readers see different lengths',
    goodHistory: `
      c1 0-10 ok  a x 1
      c2 0-10 ok  a x 2
      c3 0-10 ok  r x [1]
      c4 0-10 ok  r x [1 2]`,
  },
  {
    bad: 'an element is gone from the middle of a later list',
    violation: 'incompatible orders: x is [1 3] in',
    badHistory: `
      c1 0-10 ok   a x 1, a x 2, a x 3
      c2 20-30 ok  r x [1 2 3]
      c3 40-50 ok  r x [1 3]`,
    good: 'an element is at the end of a later list',
    goodHistory: `
      c1 0-10 ok   a x 1, a x 2
      c2 20-30 ok  r x [1 2]
      c3 30-45 ok  a x 3
      c4 40-50 ok  r x [1 2 3]`,
  },
  {
    bad: 'a committed indeterminate transaction reads a conflicting order',
    violation: 'incompatible orders: x is',
    badHistory: `
      c1 0-10 ok        a x 1
      c2 0-10 ok        a x 2
      c3 20-30 ok       r x [1 2]
      c4 20-30 unknown  r x [2 1], a y 3
      c5 40-50 ok       r y [3]`,
    good: 'an unobserved indeterminate transaction reads a conflicting order',
    goodHistory: `
      c1 0-10 ok        a x 1
      c2 0-10 ok        a x 2
      c3 20-30 ok       r x [1 2]
      c4 20-30 unknown  r x [2 1], a y 3
      c5 40-50 ok       r y []`,
  },
]);

describePairs('a single transaction', [
  {
    bad: 'does not see its own append',
    violation: 'internal: it reads x as [] after it appended 1 itself',
    badHistory: 'c1 0-10 ok  a x 1, r x []',
    good: 'sees its own append',
    goodHistory: 'c1 0-10 ok  a x 1, r x [1]',
  },
  {
    bad: 'sees its own append before it makes it',
    violation: 'internal: it reads 1 in x [1] before it appends it itself',
    badHistory: 'c1 0-10 ok  r x [1], a x 1',
    good: 'does not see its own append before it makes it',
    goodHistory: 'c1 0-10 ok  r x [], a x 1',
  },
  {
    bad: 'sees its own append before and after it makes it',
    violation: 'internal: it reads x as [1] after it read [1] and appended 1 itself',
    badHistory: 'c1 0-10 ok  r x [1], a x 1, r x [1]',
    good: 'sees its own append after it makes it',
    goodHistory: 'c1 0-10 ok  r x [], a x 1, r x [1]',
  },
  {
    bad: 'sees only the second of its appends',
    violation: 'internal: it reads x as [2] after it appended 1 2 itself',
    badHistory: 'c1 0-10 ok  a x 1, a x 2, r x [2]',
    good: 'sees both of its appends',
    goodHistory: 'c1 0-10 ok  a x 1, a x 2, r x [1 2]',
  },
  {
    bad: 'sees its appends in reverse order',
    violation: 'internal: it reads x as [2 1] after it appended 1 2 itself',
    badHistory: 'c1 0-10 ok  a x 1, a x 2, r x [2 1]',
    good: 'sees its appends as it makes them',
    goodHistory: 'c1 0-10 ok  a x 1, r x [1], a x 2, r x [1 2]',
  },
  {
    bad: 'sees the append of another come in after its own',
    violation: 'internal: it reads x as [1 2] after it appended 1 itself',
    badHistory: `
      c1 0-10 ok  a x 1, r x [1 2]
      c2 0-10 ok  a x 2`,
    good: 'sees the append of another before its own',
    goodHistory: `
      c1 0-10 ok  a x 1, r x [2 1]
      c2 0-10 ok  a x 2`,
  },
  {
    bad: 'reads a key twice and sees it change',
    violation: 'internal: it reads x as [1] after it read [] itself',
    badHistory: `
      c1 0-10 ok  r x [], r x [1]
      c2 0-10 ok  a x 1`,
    good: 'reads a key twice and sees it unchanged',
    goodHistory: `
      c1 0-10 ok  r x [1], r x [1]
      c2 0-10 ok  a x 1`,
  },
  {
    bad: 'the list that it appends to has changed since it read it',
    violation: 'internal: it reads x as [1 2] after it read [] and appended 2 itself',
    badHistory: `
      c1 0-10 ok  a x 1
      c2 0-10 ok  r x [], a x 2, r x [1 2]`,
    good: 'the list that it appends to has not changed since it read it',
    goodHistory: `
      c1 0-10 ok  a x 1
      c2 0-10 ok  r x [1], a x 2, r x [1 2]`,
  },
  {
    bad: 'reads an unwritten element and then a different list (reported once)',
    violation: 'garbage: 7 in x [7] was never appended',
    badHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x [7], r x [], a y 2`,
    good: 'reads a list twice',
    goodHistory: `
      c1 0-10 ok   a x 1
      c2 20-30 ok  r x [1], r x [1], a y 2`,
  },
  {
    bad: 'an indeterminate transaction that committed does not see its own append',
    violation: 'internal: it reads x as [] after it appended 1 itself',
    badHistory: `
      c1 0-10 unknown  a x 1, r x []
      c2 20-30 ok      r x [1]`,
    good: 'an indeterminate transaction that never committed does not see its own append',
    goodHistory: `
      c1 0-10 unknown  a x 1, r x []
      c2 20-30 ok      r x []`,
  },
]);

describePairs('two appends of one transaction to one key', [
  {
    bad: 'another transaction reads the intermediate state',
    violation: 'intermediate read: x ends with 1, and 2 was appended together with it',
    badHistory: `
      c1 0-10 ok   a x 1, a x 2
      c2 0-10 ok   r x [1]
      c3 20-30 ok  r x [1 2]`,
    good: 'other transactions read the list before and after both appends',
    goodHistory: `
      c1 0-10 ok   a x 1, a x 2
      c2 0-10 ok   r x []
      c3 20-30 ok  r x [1 2]`,
  },
  {
    bad: 'another transaction reads the intermediate state, and the final state is never read',
    violation: 'intermediate read: x ends with 1, and 2 was appended together with it',
    badHistory: `
      c1 0-10 ok  a x 1, a x 2
      c2 0-10 ok  r x [1]`,
    good: 'the transaction itself reads the list in between',
    goodHistory: `
      c1 0-10 ok  a x 1, r x [1], a x 2
      c2 0-10 ok  r x []`,
  },
  {
    bad: 'another transaction appends to the intermediate state',
    violation: 'intermediate read: x ends with 1, and 2 was appended together with it',
    badHistory: `
      c1 0-10 ok   a x 1, a x 2
      c2 0-10 ok   a x 3, r x [1 3]`,
    good: 'another transaction appends after both',
    goodHistory: `
      c1 0-10 ok   a x 1, a x 2
      c2 0-10 ok   a x 3, r x [1 2 3]`,
  },
  {
    bad: 'a foreign element appears between the two elements',
    violation: 'G0: T1 -ww x',
    badHistory: `
      c1 0-10 ok   a x 1, a x 2
      c2 0-10 ok   a x 3
      c3 20-30 ok  r x [1 3 2]`,
    good: 'a foreign element appears before the two elements',
    goodHistory: `
      c1 0-10 ok   a x 1, a x 2
      c2 0-10 ok   a x 3
      c3 20-30 ok  r x [3 1 2]`,
  },
  {
    bad: 'the elements appear in reverse order',
    violation: 'torn: x holds 2 without 1 before it, in [2 1]',
    badHistory: `
      c1 0-10 ok   a x 1, a x 2
      c2 20-30 ok  r x [2 1]`,
    good: 'the elements appear in append order, not in numeric order',
    goodHistory: `
      c1 0-10 ok   a x 2, a x 1
      c2 20-30 ok  r x [2 1]`,
  },
  {
    bad: 'the first element is lost',
    violation: 'torn: x holds 2 without 1 before it, in [2]',
    badHistory: `
      c1 0-10 ok   a x 1, a x 2
      c2 20-30 ok  r x [2]`,
    good: 'the first element is absent because it belongs to another key',
    goodHistory: `
      c1 0-10 ok   a y 1, a x 2
      c2 20-30 ok  r x [2]`,
  },
  {
    bad: 'the first of three elements is lost',
    violation: 'torn: x holds 2 without 1 before it, in [2 3]',
    badHistory: `
      c1 0-10 ok   a x 1, a x 2, a x 3
      c2 20-30 ok  r x [2 3]`,
    good: 'the first of three elements is absent because it belongs to another key',
    goodHistory: `
      c1 0-10 ok   a y 1, a x 2, a x 3
      c2 20-30 ok  r x [2 3]`,
  },
  {
    bad: 'the middle element of an indeterminate transaction is lost',
    violation: 'torn: x holds 3 without 2 before it, in [1 3]',
    badHistory: `
      c1 0-10 unknown  a x 1, a x 2, a x 3
      c2 20-30 ok      r x [1 3]`,
    good: 'all three elements of an indeterminate transaction appear',
    goodHistory: `
      c1 0-10 unknown  a x 1, a x 2, a x 3
      c2 20-30 ok      r x [1 2 3]`,
  },
]);
