/**
 * A cache with a size limit. When it is full, setting a new key evicts the key that was set longest ago.
 * Add entries only with `set`: the inherited `getOrInsert` and `getOrInsertComputed` bypass the limit.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number;

  constructor(sizeMax: number) {
    super();
    this.#sizeMax = sizeMax;
  }

  override set(key: Key, value: Value): this {
    this.delete(key);
    const oldest = this.size >= this.#sizeMax ? this.keys().next() : undefined;
    if (oldest?.done === false) this.delete(oldest.value);
    return super.set(key, value);
  }
}
