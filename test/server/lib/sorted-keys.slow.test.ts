import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../server/lib/random.ts';
import { SortedKeys } from '../../../server/lib/sorted-keys.ts';
import { firstSeed } from '../../harness/seed.ts';

const SEED = firstSeed();

function scanAll(keys: SortedKeys<number>, from = '', end?: string, slice = Infinity) {
  const found: [string, number][] = [];
  let next: string | undefined = from;
  while (next !== undefined) {
    next = keys.scan(next, end, slice, (value, key) => {
      found.push([key, value]);
      return true;
    });
  }
  return found;
}

describe('SortedKeys (an ordered in-memory map)', () => {
  it(`matches a sorted Map under random sets and deletes (QUORATE_SEED=${SEED})`, { tags: 'expensive' }, () => {
    const random = seededRandom(SEED);
    const keys = new SortedKeys<number>();
    const model = new Map<string, number>();
    for (let step = 0; step < 60_000; step += 1) {
      // Grows to some thousands of keys, shrinks to nothing, and grows again.
      const isGrowing = Math.floor(step / 15_000) % 2 === 0;
      const key = random
        .below(6_000)
        .toString(36)
        .padStart(random.below(2) * 3, '\0');
      if (random.below(10) < (isGrowing ? 8 : 1)) {
        keys.set(key, step);
        model.set(key, step);
      } else {
        expect(keys.delete(key)).toBe(model.delete(key));
      }
      expect(keys.get(key)).toBe(model.get(key));
      if (step % 5_000 === 4_999) {
        expect(keys.size).toBe(model.size);
        expect(scanAll(keys)).toEqual([...model].sort(([a], [b]) => (a < b ? -1 : 1)));
      }
    }
    for (const key of model.keys()) expect(keys.delete(key)).toBe(true);
    expect([keys.size, scanAll(keys)]).toEqual([0, []]);
  });

  it.each([
    ['in ascending order', (at: number) => at],
    ['in descending order', (at: number) => 9_999 - at],
    ['from both ends', (at: number) => (at % 2 === 0 ? at : 9_999 - at)],
  ])('keeps keys sorted when they are inserted %s', (_, nth) => {
    const keys = new SortedKeys<number>();
    const name = (at: number) => `k${String(at).padStart(4, '0')}`;
    for (let at = 0; at < 10_000; at += 1) keys.set(name(nth(at)), nth(at));
    expect(keys.size).toBe(new Set(Array.from({ length: 10_000 }, (_, at) => nth(at))).size);
    expect(scanAll(keys, '', undefined, 7).every(([key], at, all) => at === 0 || (all[at - 1]?.[0] ?? '') < key)).toBe(
      true,
    );
    expect(
      scanAll(keys, name(100), name(104))
        .map(([, value]) => value)
        .every((value) => keys.get(name(value)) === value),
    ).toBe(true);
  });

  it('scans half-open ranges in pages', () => {
    const keys = new SortedKeys<number>();
    ['\0', 'a', 'a\0', 'b', '\xff'].forEach((key, at) => keys.set(key, at));
    expect(scanAll(keys, 'a', 'b', 1).map(([key]) => key)).toEqual(['a', 'a\0']);
    expect(scanAll(keys, 'a\0').map(([key]) => key)).toEqual(['a\0', 'b', '\xff']);
    expect(scanAll(keys, 'b', 'a')).toEqual([]);
    expect(scanAll(keys, '\xff\0')).toEqual([]);
    expect(scanAll(new SortedKeys<number>())).toEqual([]);
  });

  it('resumes a paged scan correctly after concurrent inserts and deletes', () => {
    const keys = new SortedKeys<number>();
    for (let at = 0; at < 2_000; at += 1) keys.set(`k${at + 1_000}`, at);
    const seen: string[] = [];
    let next: string | undefined = '';
    while (next !== undefined) {
      next = keys.scan(next, undefined, 300, (_, key) => seen.push(key) > 0);
      if (next === undefined) break;
      keys.delete(next);
      for (let at = 0; at < 400; at += 1) keys.set(`a${seen.length}-${at}`, 0);
    }
    // The key after each of six pages was deleted. Keys inserted before the scan position are not returned.
    expect(seen).toEqual(
      Array.from({ length: 2_000 }, (_, at) => `k${at + 1_000}`).filter((_, at) => (at + 1) % 301 !== 0),
    );
  });

  it('stops a scan when the callback returns false', () => {
    const keys = new SortedKeys<number>();
    for (let at = 0; at < 10; at += 1) keys.set(`k${at}`, at);
    const seen: number[] = [];
    const next = keys.scan('k2', undefined, 100, (value) => seen.push(value) < 3);
    expect([seen, next]).toEqual([[2, 3, 4], undefined]);
  });

  it('replaces the value of an existing key', () => {
    const keys = new SortedKeys<number>();
    keys.set('a', 1);
    keys.set('a', 2);
    expect([keys.get('a'), keys.size]).toEqual([2, 1]);
  });
});

it('SortedKeys.count returns the exact number of keys in a range', () => {
  const keys = new SortedKeys<number>();
  expect([keys.count('', undefined), keys.count('a', 'b')]).toEqual([0, 0]);
  for (let number = 0; number < 100_000; number += 1) keys.set(String(number).padStart(6, '0'), number);
  expect(keys.count('050000', undefined)).toBe(50_000);
  expect(keys.count('010000', '030000')).toBe(20_000);
  expect(keys.count('010000', '010010')).toBe(10);
  expect(keys.count('030000', '010000')).toBe(0);
  expect(keys.count('', 'z')).toBe(100_000);
});

it('SortedKeys.filter returns an independent copy', () => {
  const keys = new SortedKeys<number>();
  for (let number = 0; number < 3_000; number += 1) keys.set(String(number).padStart(4, '0'), number);
  const odd = keys.filter((number) => number % 2 === 1);
  odd.set('1000', 1_000);
  odd.delete('2999');
  expect([odd.size, odd.count('', '1001'), odd.get('2001'), odd.get('2002')]).toEqual([1_500, 501, 2_001, undefined]);
  expect(keys.size).toBe(3_000);
});

it('SortedKeys finds and orders keys that are set after the highest keys were deleted', () => {
  const keys = new SortedKeys<number>();
  const name = (at: number) => String(at).padStart(4, '0');
  for (let at = 0; at < 1_100; at += 1) {
    keys.set(name(at + 1), -1);
    keys.delete(name(at + 1));
    keys.set(name(at), at);
    expect([keys.get(name(at)), keys.get(name(at + 1)), keys.size]).toEqual([at, undefined, at + 1]);
  }
  expect(scanAll(keys)).toEqual(Array.from({ length: 1_100 }, (_, at) => [name(at), at]));
});
