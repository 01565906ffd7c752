/** How many values were at most so large, for each of a few bounds, since the process began. It only ever grows, so any number of readers may look. */
import { assert } from '../lib/assert.js';

export class Distribution {
  /** Ascending. A last class, without a bound, holds whatever is larger. */
  readonly bounds: readonly number[];
  /** One for each bound and one for the last class: the values in that class alone. */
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

  /** Several as one, as they are now, in classes that may be wider: each of `bounds` is one of theirs. */
  static together(parts: readonly Distribution[], bounds: readonly number[]): Distribution {
    const whole = new Distribution(bounds);
    for (const part of parts) {
      whole.#count += part.#count;
      whole.#sum += part.#sum;
      let upTo = 0;
      for (const [place, bound] of [...bounds, Infinity].entries()) {
        assert(bound === Infinity || part.bounds.includes(bound), 'a class that cannot be told', { bound });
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

  /** How many values were higher than one of the bounds. */
  above(bound: number): number {
    return this.#counts.reduce((sum, count, place) => sum + ((this.bounds[place] ?? Infinity) > bound ? count : 0), 0);
  }
}

/** `count` bounds, each `factor` times the one before. */
export function growingBounds(first: number, factor: number, count: number): readonly number[] {
  // Rounded, because they are printed: 0.0016 and not 0.0016000000000000003.
  return Array.from({ length: count }, (_, place) => Number((first * factor ** place).toPrecision(12)));
}
