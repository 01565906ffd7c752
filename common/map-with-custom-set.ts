/**
 * The base class for a map that overrides `set`, for example to limit its size. The built-in `getOrInsert` and
 * `getOrInsertComputed` do not call `set`, so this class replaces them with versions that do.
 */
export abstract class MapWithCustomSet<Key, Value> extends Map<Key, Value> {
  override getOrInsert(key: Key, value: Value): Value {
    return this.getOrInsertComputed(key, () => value);
  }

  override getOrInsertComputed(key: Key, compute: (key: Key) => Value): Value {
    if (this.has(key)) return this.get(key) as Value;
    const value = compute(key);
    this.set(key, value);
    return value;
  }
}
