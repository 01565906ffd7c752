/**
 * The set of visited states, stored as 64-bit hashes as in the TLC model checker. With n states, the probability that a
 * collision hides a state is about n^2 / 2^65, which is below 1 in 1,000 for a hundred million states.
 */
import { assert } from '../../../../common/assert.ts';

export class Visited {
  readonly #mask: number;
  /** An open-addressing hash table. A slot with two zeros is empty. */
  readonly #high: Uint32Array;
  readonly #low: Uint32Array;
  #size = 0;

  /** Creates a set with room for `statesMax` states. */
  constructor(statesMax: number) {
    const places = 2 ** Math.ceil(Math.log2(statesMax * 1.5 + 2));
    this.#mask = places - 1;
    this.#high = new Uint32Array(places);
    this.#low = new Uint32Array(places);
  }

  get size(): number {
    return this.#size;
  }

  /** Adds a state's hash. Returns false if it was already present. */
  add(highBits: number, lowBits: number): boolean {
    const high = highBits >>> 0;
    const low = lowBits >>> 0 || 1;
    let place = (low ^ Math.imul(high, 0x9e3779b1)) & this.#mask;
    while (this.#low[place] !== 0) {
      if (this.#low[place] === low && this.#high[place] === high) return false;
      place = (place + 1) & this.#mask;
    }
    assert(this.#size < this.#mask, 'more states than there is room for');
    this.#high[place] = high;
    this.#low[place] = low;
    this.#size += 1;
    return true;
  }
}

/** Returns the contribution of `value` in `slot` to the hash's upper half. Contributions are summed, in any order. */
export function highShare(slot: number, value: number): number {
  return mixed(Math.imul(slot + 1, 0x9e3779b1) ^ Math.imul(value + 1, 0x85ebca6b));
}

export function lowShare(slot: number, value: number): number {
  return mixed((Math.imul(slot + 3, 0xc2b2ae35) + Math.imul(value + 7, 0x27d4eb2f)) ^ 0x165667b1);
}

/** The MurmurHash3 finalizer: each input bit affects about half of the output bits. */
function mixed(input: number): number {
  let bits = input ^ (input >>> 16);
  bits = Math.imul(bits, 0x85ebca6b);
  bits ^= bits >>> 13;
  bits = Math.imul(bits, 0xc2b2ae35);
  return bits ^ (bits >>> 16);
}
