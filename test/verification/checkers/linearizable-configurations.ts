/**
 * Memoizes the failed configurations of the linearizability search: the linearized calls and the resulting state. A
 * configuration that failed also fails with fewer optional (indeterminate) calls left, so those are pruned too.
 */
export class Configurations {
  /** Maps the completed calls and the state to the sets of optional calls that were tried with them. */
  readonly #tried = new Map<string, Int32Array[]>();

  /**
   * Records a configuration, or returns false if it can be pruned. Both are bitsets; `answered` ends with the state.
   */
  add(answered: Int32Array, optional: Int32Array): boolean {
    const key = answered.join();
    const tried = this.#tried.get(key);
    if (tried === undefined) this.#tried.set(key, [optional.slice()]);
    else if (tried.some((earlier) => isWithin(earlier, optional))) return false;
    else tried.push(optional.slice());
    return true;
  }
}

function isWithin(some: Int32Array, all: Int32Array): boolean {
  return some.every((word, index) => (word & ~(all[index] ?? 0)) === 0);
}
