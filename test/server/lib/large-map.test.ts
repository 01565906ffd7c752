import { expect, it, vi } from 'vitest';
import { LargeMap } from '../../../server/lib/large-map.ts';
import { seededRandom } from '../../../server/lib/random.ts';
import { firstSeed } from '../../harness/seed.ts';

const SEED = firstSeed();

it(`LargeMap (split into several Maps to avoid V8's size limit) behaves like one Map (QUORATE_SEED=${SEED})`, () => {
  const random = seededRandom(SEED);
  const model = new Map<number, number>();
  const map = new LargeMap<number, number>(3);
  const keys = Array.from({ length: 20 }, (_, key) => key);
  for (let step = 0; step < 500; step += 1) {
    const key = random.below(keys.length);
    if (random.below(3) === 0) for (const one of [map, model]) one.delete(key);
    else for (const one of [map, model]) one.set(key, step);
    expect(keys.map((one) => map.get(one))).toEqual(keys.map((one) => model.get(one)));
    expect([...map.values()].sort((a, b) => a - b)).toEqual([...model.values()].sort((a, b) => a - b));
  }
});

it("LargeMap (split into several Maps to avoid V8's size limit) limits the number of entries in each Map", () => {
  const map = new LargeMap<number, number>(3);
  const set = vi.spyOn(Map.prototype, 'set');
  for (let key = 0; key < 10; key += 1) map.set(key, key);
  const used = [...set.mock.contexts] as Map<number, number>[];
  set.mockRestore();
  expect([...new Set(used)].map(({ size }) => size)).toEqual([3, 3, 3, 1]);
});
