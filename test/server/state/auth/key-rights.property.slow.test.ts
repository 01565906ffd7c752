/** Compares the merged permission ranges of KeyRights with a brute-force check of every key. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Permission, Right } from '../../../../server/state/model/auth-records.ts';
import { KeyRights } from '../../../../server/state/auth/key-rights.ts';
import type { KeyRange } from '../../../../server/state/model/key-range.ts';

/** The test's key space is every key of up to two of these letters. Ranges begin and end on such keys only. */
const LETTERS = ['a', 'b', 'c'];
const KEYS = [...LETTERS, ...LETTERS.flatMap((first) => ['\0', ...LETTERS].map((second) => first + second))].sort();

const key = fc.constantFrom(...KEYS);
const range: fc.Arbitrary<KeyRange> = fc.record({
  key,
  rangeEnd: fc.oneof(fc.constant(''), fc.constant('\0'), key),
});
const permission: fc.Arbitrary<Permission> = fc
  .record({ of: range, right: fc.constantFrom<Right>('read', 'write', 'readWrite') })
  .map(({ of, right }) => ({ ...of, right }))
  .filter(({ key: from, rangeEnd }) => rangeEnd.length < 1 || rangeEnd === '\0' || from < rangeEnd);

function names({ key: from, rangeEnd }: KeyRange, one: string): boolean {
  if (rangeEnd === '') return one === from;
  return one >= from && (rangeEnd === '\0' || one < rangeEnd);
}

it('the key permission check allows exactly the union of the permitted ranges', async () => {
  await fc.assert(
    fc.property(fc.array(permission, { maxLength: 5 }), range, (permissions, requested) => {
      const rights = new KeyRights(false, permissions);
      const allows = (right: Right, one: string): boolean =>
        permissions.some((known) => (known.right === right || known.right === 'readWrite') && names(known, one));
      // An inverted range counts as its first key.
      const isEmpty = requested.rangeEnd !== '' && requested.rangeEnd !== '\0' && requested.rangeEnd <= requested.key;
      const wanted = isEmpty ? [requested.key] : KEYS.filter((one) => names(requested, one));
      const isOpen = requested.rangeEnd === '\0';
      for (const right of ['read', 'write'] as const) {
        const isAllowed = right === 'read' ? rights.mayRead(requested) : rights.mayWrite(requested);
        const each = wanted.every((one) => allows(right, one));
        const toTheEnd = permissions.some((known) => known.rangeEnd === '\0' && known.right !== other(right));
        // Longer keys lie between the test's keys, so allowing each test key is necessary for the range but not
        // sufficient.
        if (isAllowed) expect(each && (!isOpen || toTheEnd)).toBe(true);
        if (!each || (isOpen && !toTheEnd)) expect(isAllowed).toBe(false);
        if (requested.rangeEnd === '' || isEmpty) expect(isAllowed).toBe(each);
      }
    }),
    { numRuns: 5_000 },
  );
});

function other(right: 'read' | 'write'): Right {
  return right === 'read' ? 'write' : 'read';
}

it('the key permission check treats adjacent permitted ranges as one range', () => {
  const rights = new KeyRights(false, [
    { key: 'a', rangeEnd: 'b', right: 'read' },
    { key: 'b', rangeEnd: 'c', right: 'readWrite' },
    { key: 'd', rangeEnd: '', right: 'read' },
    { key: 'd\0', rangeEnd: '\0', right: 'read' },
  ]);
  expect(rights.mayRead({ key: 'a', rangeEnd: 'c' })).toBe(true);
  expect(rights.mayRead({ key: 'a', rangeEnd: 'c\0' })).toBe(false);
  expect(rights.mayRead({ key: 'd', rangeEnd: '\0' })).toBe(true);
  expect(rights.mayWrite({ key: 'a', rangeEnd: 'c' })).toBe(false);
});
