/** Keys attached to leases, and the deletes that the end of a lease causes. */
import { expect, it } from 'vitest';
import { describeVariants } from './kv-notation.ts';
import { checkLinearizability } from './linearizable.ts';
import { parseDiagram } from './register-notation.ts';
import type { Operation } from './operation.ts';

describeVariants('leases', [
  {
    good: 'a read returns the lease that a key is attached to',
    history: `
      put a=x#7 -> 2
      get a -> 2 [a=x@2{#7||#8}]`,
    bad: {
      'a read omits the lease of a key': 'it shows a=x (mod 2, create 2, version 1), not a=x on lease 7',
      'a read returns the wrong lease of a key': 'it shows a=x on lease 8',
    },
  },
  {
    good: 'the end of a lease removes all its keys, in one revision',
    history: `
      put a=x#7 -> 2
      put c=y#7 -> 3
      put b=z#8 -> 4
      end 7 -> 5 took {a c|a|c a|a b c}
      get a..d -> 5 [{|c=y@3#7 ||}b=z@4#8]`,
    bad: {
      'the end of a lease leaves a key': 'its keys are a, not a, c',
      'the end of a lease removes its keys in another order': 'its keys are c, a, not a, c',
      'the end of a lease deletes a key of another lease': 'its keys are a, b, c, not a, c',
    },
  },
  {
    good: 'a key that was written again without a lease stays',
    history: `
      put a=x#7 -> 2
      put b=y#7 -> 3
      put a=z -> 4
      end 7 -> 5 took {b|a b}
      get a -> 5 [{a=z@4/2/2|}]`,
    bad: { 'the end of a lease deletes a detached key': 'its keys are a, b, not b' },
  },
  {
    good: 'a key that moved to another lease is deleted with the new lease',
    history: `
      put a=x#7 -> 2
      put b=y#7 -> 3
      put a=z#8 -> 4
      end 7 -> 5 took {b|a b}
      end 8 -> 6 took {a|}`,
    bad: { 'a key is deleted with its previous lease': 'its keys are a, b, not b' },
  },
  {
    good: 'a recreated key is not attached to its old lease',
    history: `
      put a=x#7 -> 2
      put b=y#7 -> 3
      del a -> 4 del 1
      put a=z -> 5
      end 7 -> 6 took {b|a b}
      get a -> 6 [{a=z@5|}]`,
    bad: { 'a recreated key is deleted with its old lease': 'its keys are a, b, not b' },
  },
  {
    good: 'after the end of its lease a key is gone',
    history: `
      put a=x#7 -> 2
      end 7 -> 3 took a
      get a -> 3 [{|a=x@2#7}]
      put a=y -> 4
      get a -> 4 [a=y@{4|4/2/2}]`,
    bad: { 'a key outlives its lease': 'it shows a=x on lease 7' },
  },
  {
    good: 'the revision of the end of a lease respects real-time order',
    history: `
      put a=x#7 -> 2
      put b=y -> {3|4}
      end 7 -> {4|3} took a`,
    bad: { 'the end of a lease has a lower revision than an earlier put': 'revision 4 had been seen before it began' },
  },
  {
    good: 'the end of a lease deletes the key of an indeterminate put',
    history: `
      c2 0-1 put a=x#7 -> ?
      c3 0-1 put a=y{|#7} -> ?
      end 7 -> 3 took {a|b}
      get a -> 3 []`,
    bad: { 'the end of a lease deletes a key that was never attached': 'its keys are b, not' },
  },
  {
    good: 'a put after the end of a lease gets the next revision',
    history: `
      put a=x#7 -> 2
      end 7 -> 3 took a
      put b=y -> {4|3}`,
    bad: { 'a put claims the revision of the end of a lease': 'revision 3 was made by' },
  },
]);

it('the linearizability checker treats the end of a lease as a delete of its keys', () => {
  const end = (keys: readonly string[]): Operation => ({
    client: 9,
    member: 'the log',
    call: { kind: 'leaseEnd', lease: '7' },
    outcome: { kind: 'ok', revision: 1, answer: { kind: 'leaseEnd', keys } },
    startMs: 10,
    endMs: 10,
  });
  const before = parseDiagram('[put a]       [get -]');
  const kept = parseDiagram('[put a]       [get a]');
  expect(checkLinearizability([...before, end(['r1'])])).toEqual([]);
  expect(checkLinearizability([...kept, end(['r1'])])).toHaveLength(1);
  expect(checkLinearizability([...kept, end(['r2'])])).toEqual([]);
  expect(checkLinearizability([...before, end(['r2'])])).toHaveLength(1);
});
