import { describe, expect, it, vi } from 'vitest';
import { BoundedMap } from '../../../client/lib/bounded-map.ts';

describe('BoundedMap', () => {
  it('evicts the oldest key when getOrInsert or getOrInsertComputed adds a key to a full map', () => {
    const map = new BoundedMap<string, string>(2).set('a', 'A').set('b', 'B');
    expect(map.getOrInsert('c', 'C')).toBe('C');
    expect([...map.values()]).toEqual(['B', 'C']);
    expect(map.getOrInsertComputed('d', (key) => key.toUpperCase())).toBe('D');
    expect([...map.values()]).toEqual(['C', 'D']);
  });

  it.each(['A', undefined])('returns the existing value %s and keeps the eviction order', (value) => {
    const map = new BoundedMap<string, string | undefined>(2).set('a', value).set('b', 'B');
    const compute = vi.fn<() => string>();
    expect(map.getOrInsert('a', 'other')).toBe(value);
    expect(map.getOrInsertComputed('a', compute)).toBe(value);
    expect(compute).not.toHaveBeenCalled();
    expect([...map.keys()]).toEqual(['a', 'b']);
  });

  it('evicts nothing if the callback of getOrInsertComputed throws', () => {
    const map = new BoundedMap<string, string>(1).set('a', 'A');
    expect(() =>
      map.getOrInsertComputed('b', () => {
        throw new Error('no value');
      }),
    ).toThrow('no value');
    expect([...map]).toEqual([['a', 'A']]);
  });
});
