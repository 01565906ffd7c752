/** A histogram with fixed buckets, counting since the process started. Reading never resets it. */
import { assert } from '../../common/assert.ts';

export class Histogram {
  /** The inclusive upper bounds of the buckets, ascending. One more bucket holds all larger values. */
  readonly bounds: readonly number[];
  /** The count in each bucket, including the overflow bucket. Not cumulative. */
  readonly counts: readonly number[];
  readonly #counts: number[];
  #count = 0;
  #sum = 0;

  constructor(bounds: readonly number[]) {
    assert(
      bounds.every((bound, place) => place === 0 || bound > (bounds[place - 1] ?? 0)),
      'ascending bounds',
    );
    this.bounds = bounds;
    this.#counts = Array.from({ length: bounds.length + 1 }, () => 0);
    this.counts = this.#counts;
  }

  /** Returns the sum of `parts` as a new histogram. `bounds` must be a subset of every part's bounds. */
  static merge(parts: readonly Histogram[], bounds: readonly number[]): Histogram {
    const whole = new Histogram(bounds);
    for (const part of parts) {
      whole.#count += part.#count;
      whole.#sum += part.#sum;
      let upTo = 0;
      for (const [place, bound] of [...bounds, Infinity].entries()) {
        assert(bound === Infinity || part.bounds.includes(bound), 'a merged histogram lacks a bucket bound', { bound });
        const atMost = part.#count - part.above(bound);
        whole.#counts[place] = (whole.#counts[place] ?? 0) + atMost - upTo;
        upTo = atMost;
      }
    }
    return whole;
  }

  get count(): number {
    return this.#count;
  }
  get sum(): number {
    return this.#sum;
  }

  add(value: number): void {
    const { bounds } = this;
    let place = 0;
    while (place < bounds.length && value > (bounds[place] ?? Infinity)) place += 1;
    this.#counts[place] = (this.#counts[place] ?? 0) + 1;
    this.#count += 1;
    this.#sum += value;
  }

  /** Returns the number of values greater than `bound`, which must be one of the bucket bounds. */
  above(bound: number): number {
    return this.#counts.reduce((sum, count, place) => sum + ((this.bounds[place] ?? Infinity) > bound ? count : 0), 0);
  }
}

/** Returns `count` bucket bounds, starting at `first`, each `factor` times the previous one. */
export function exponentialBounds(first: number, factor: number, count: number): readonly number[] {
  // Rounded, because bounds become labels: 0.0016, not 0.0016000000000000003.
  return Array.from({ length: count }, (_, place) => Number((first * factor ** place).toPrecision(12)));
}
