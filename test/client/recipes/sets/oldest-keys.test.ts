import { expect, it } from 'vitest';
import { SortedList } from '../../../../client/lib/sorted-list.ts';
import { OldestKeys } from '../../../../client/recipes/sets/oldest-keys.ts';
import type { KeyValue } from '../../../../client/wire/key-value.ts';

const LIMITS = { maxKeys: 5, maxBytes: 20 };

function kvOf(createRevision: number, bytes: number): KeyValue {
  return { createRevision, keyBytes: Buffer.alloc(1), value: Buffer.alloc(bytes - 1) } as unknown as KeyValue;
}

function snapshotOf(entries: Iterable<[string, KeyValue]>): OldestKeys {
  const oldest = new OldestKeys(LIMITS);
  for (const [id, kv] of entries) oldest.put(id, kv);
  return oldest;
}

it('OldestKeys selects the same keys from events as from a snapshot in any order, or is outdated', () => {
  let state = 1;
  const below = (limit: number): number => (state = (state * 48_271) % 2_147_483_647) % limit;
  const idsOf = ({ keys }: OldestKeys): string[] => [...keys.keys()].sort();
  const stored = new Map<string, KeyValue>();
  let followed = snapshotOf([]);
  for (let step = 0; step < 3_000; step += 1) {
    const id = `k${below(9)}`;
    if (below(3) === 0) {
      stored.delete(id);
      followed.delete(id);
    } else {
      const kv = kvOf(stored.get(id)?.createRevision ?? step, 1 + below(7));
      stored.set(id, kv);
      followed.put(id, kv);
    }
    let bytes = 0;
    const fitting = [...stored].filter(
      ([, { value }], index) => (bytes += 1 + value.length) <= LIMITS.maxBytes && index < LIMITS.maxKeys,
    );
    const expected = fitting.map(([one]) => one).sort();
    if (followed.isOutdated) followed = snapshotOf([...stored].sort(([a], [b]) => a.localeCompare(b)));
    expect([idsOf(followed), idsOf(snapshotOf([...stored].reverse()))]).toEqual([expected, expected]);
    expect(followed.excess !== undefined).toBe(expected.length < stored.size);
  }
});

it('OldestKeys needs no new snapshot for changes that make no room', () => {
  const oldest = snapshotOf([['a', kvOf(1, 20)]]);
  for (const [index, id] of ['b', 'c', 'd'].entries()) oldest.put(id, kvOf(2 + index, 1));
  oldest.put('a', kvOf(1, 20));
  oldest.delete('d');
  expect(oldest.isOutdated).toBe(false);
});

it('SortedList keeps its order across chunks', () => {
  const list = new SortedList<number>((a, b) => a - b);
  const numbers = Array.from({ length: 3_000 }, (_, index) => (index * 1_009) % 3_000);
  const isKept = (number: number): boolean => number >= 1_000 && number % 3 > 0;
  for (const number of numbers) list.add(number);
  for (const number of numbers) if (!isKept(number)) list.delete(number);
  const expected = numbers.filter(isKept).sort((a, b) => a - b);
  expect([[...list.values()], [...list.values(700)], list.last]).toEqual([expected, expected.slice(700), 2_999]);
});
