import { expect, it } from 'vitest';
import { type Violation, SeenState } from './reads/seen-state.ts';

/** Returns a client that wrote its key at revision 5, and read another key (mod revision 7) at revision 8. */
function state(): SeenState {
  const seen = new SeenState(2);
  seen.wrote(0, 5);
  seen.read(seen.floor(1), 7, 8);
  return seen;
}

it.each<[string, 0 | 1, modRevision: number, revision: number, broken: readonly Violation[]]>([
  ['the last own write', 0, 5, 8, []],
  ['a later write of another client', 0, 9, 9, []],
  ['an unchanged value', 1, 7, 8, []],
  ['a newer value', 1, 9, 12, []],
  ['a value from before the last own write', 0, 0, 4, ['ownWrite', 'backwards']],
  ['an overwritten value at a newer revision', 0, 3, 9, ['ownWrite', 'torn']],
  ['an older state of the store', 0, 5, 7, ['backwards']],
  ['an older state of the key', 1, 6, 8, ['backwards']],
  ['a key that is newer than the header revision', 1, 10, 9, ['torn']],
])(
  'the session consistency checker flags only stale or inconsistent reads: a read that returns %s',
  (_, key, modRevision, revision, broken) => {
    const seen = state();
    expect(seen.read(seen.floor(key), modRevision, revision)).toEqual(broken);
  },
);

it('the session consistency checker lets a read miss a value that was first seen after the read was sent', () => {
  const seen = state();
  const early = seen.floor(1);
  seen.read(seen.floor(1), 9, 9);
  expect(seen.read(early, 7, 8)).toEqual([]);
  expect(seen.read(seen.floor(1), 7, 8)).toEqual(['backwards']);
});
