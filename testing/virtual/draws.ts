/**
 * Seeded random streams and distributions. They avoid functions such as Math.log, whose results may vary by platform.
 */
import { type Random, seededRandom } from '../../server/lib/random.ts';

/**
 * Returns an independent random stream for a seed and label, so that draws from one stream never affect another.
 * Changing a label changes the run of every seed.
 */
export function streamOf(seed: number, label: string): Random {
  let hash = 0x811c9dc5;
  for (let place = 0; place < label.length; place += 1) hash = mix(hash, label.charCodeAt(place));
  hash = mix(hash, seed >>> 0);
  hash = mix(hash, Math.floor(seed / 0x1_0000_0000) >>> 0);
  return seededRandom(hash);
}

/** Returns a `random` option from which a client also draws its IDs, so that the seed determines them. */
export function withSeededIds(random: Random): Random & { readonly ids: Random } {
  return { below: (bound) => random.below(bound), ids: random };
}

function mix(hash: number, value: number): number {
  let mixed = Math.imul(hash ^ value, 0x9e3779b1);
  mixed ^= mixed >>> 15;
  mixed = Math.imul(mixed, 0x85ebca77);
  return (mixed ^ (mixed >>> 13)) >>> 0;
}

/** Returns a uniform random number in [from, to), in 1024 steps. */
export function between(random: Random, from: number, to: number): number {
  return from + ((to - from) * random.below(1024)) / 1024;
}

/** Returns a random number in [from, to) that is usually near `from` and occasionally much larger. */
export function longTail(random: Random, from: number, to: number): number {
  let high = to;
  for (let halvings = 0; halvings < 8 && random.below(4) > 0; halvings += 1) high = from + (high - from) / 2;
  return between(random, from, high);
}

export function chance(random: Random, probability: number): boolean {
  return random.below(1_000_000) < probability * 1_000_000;
}

export function pick<T>(random: Random, items: readonly T[]): T {
  const item = items[random.below(items.length)];
  if (item === undefined) throw new Error('nothing to pick from');
  return item;
}

/** Returns a shuffled copy of `items`. */
export function shuffled<T>(random: Random, items: readonly T[]): T[] {
  const rest = [...items];
  const order: T[] = [];
  while (rest.length > 0) order.push(...rest.splice(random.below(rest.length), 1));
  return order;
}
