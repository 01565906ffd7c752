/**
 * Maximum entries in one Map: half of the 2^23 live entries that are safe. V8 throws when a Map needs more than 2^24
 * slots. Deleted entries occupy slots until a rehash, and a full Map doubles unless half of its entries are deleted.
 */
const MAP_ENTRIES_MAX = 2 ** 22;

/** A map without V8's limit on the number of entries. A lookup checks one Map for every `mapEntriesMax` entries. */
export class LargeMap<Key, Value extends NonNullable<unknown>> {
  readonly #maps: Map<Key, Value>[] = [];
  readonly #mapEntriesMax: number;

  constructor(mapEntriesMax = MAP_ENTRIES_MAX) {
    this.#mapEntriesMax = mapEntriesMax;
  }

  get(key: Key): Value | undefined {
    for (const map of this.#maps) {
      const value = map.get(key);
      if (value !== undefined) return value;
    }
    return undefined;
  }

  set(key: Key, value: Value): void {
    const map = this.#maps.find((one) => one.has(key)) ?? this.#maps.find(({ size }) => size < this.#mapEntriesMax);
    if (map === undefined) this.#maps.push(new Map([[key, value]]));
    else map.set(key, value);
  }

  delete(key: Key): void {
    for (const map of this.#maps) if (map.delete(key)) return;
  }

  /** Iterates over the values, in no particular order. */
  *values(): Generator<Value> {
    for (const map of this.#maps) yield* map.values();
  }
}
